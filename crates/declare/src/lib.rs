//! What users write down: actions, when they run by themselves, and the text in which it stands.
//!
//! A replica's own file and what is declared for a whole cluster have the same actions, and one parser. It
//! knows no cluster and no process. Start at [`Action`], which is what a worker needs to run a job, and at
//! [`read`], which tells all that is wrong in a file at once.
#![deny(missing_docs)]

mod action;
mod command_line;
mod confinement;
mod container;
mod file;
mod foreign;
mod limits;
mod names;
mod parameters;
mod places;
mod problem;
mod sender;
mod source;
mod text;
mod toml_text;
mod wrong;

pub use action::{Action, OutputLimits, Written as WrittenAction, action};
pub use command_line::{BadCommand, CommandLine};
pub use confinement::Confinement;
pub use container::{Container, Pull, Volume};
pub use file::{
    Calendar, Difference, File, OCCASIONS_OF_A_CHECK, Schedule, Subject, differences, misplaced,
    read, write,
};
pub use foreign::{Foreign, foreign};
pub use names::{capacity, is_name};
pub use parameters::keeps_to;
pub use problem::Problem;
pub use sender::{
    Destination, Encoding, Field, Form, Mail, MailTls, Mailbox, Sender, Template, Webhook,
    is_reserved_header, page_url,
};
pub use source::Source;
pub use text::{Length, Size, duration, length};
pub use toml_text::{key as toml_key, text as toml_string};
pub use wrong::Wrong;
