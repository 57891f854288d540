//! Parses, validates and serializes the TOML in which users declare actions, schedules and rules.
//!
//! A replica's configuration and a cluster-wide jobs file share one action parser. The crate knows nothing
//! about clusters or processes. Start with [`Action`], which is what a worker needs to run a job, and
//! [`read`], which reports all problems in a file at once.

mod action;
mod error;
mod file;
mod foreign;
#[cfg(test)]
mod fuzz;
mod limits;
mod memory;
mod names;
mod notify;
mod problem;
mod schema;
mod sender;
mod source;
mod text;
mod toml_text;
mod unknown_key;

pub use action::application::{APPLICATION_LIMIT_PREFIX, Membership, application_in};
pub use action::command_line::{BadCommand, CommandLine};
pub use action::confinement::Confinement;
pub use action::container::{Container, Cpus, Gpus, MountOptions, Pull, SelinuxLabel, Volume};
pub use action::literal::{escape_script, escape_variable};
pub use action::parameters::validate_parameters;
pub use action::{Action, OutputLimits, Raw as RawAction, configured_action};
pub use error::KeyError;
pub use file::backup::{BACKUP_ACTION, REPLICA_LABEL, backup_directory, is_backup};
pub use file::{
    CHECK_OCCASIONS, Calendar, Difference, File, Schedule, Subject, differences, json_schema,
    misplaced, read, write,
};
pub use foreign::{Foreign, foreign};
pub use memory::memory_to_read;
pub use names::{capacity, is_name};
pub use problem::Problem;
pub use sender::{
    Destination, Encoding, Field, Form, Mail, MailTls, Mailbox, Sender, Template, Webhook,
    is_reserved_header, page_url,
};
pub use source::SourceFile;
pub use text::{Length, Size, duration, length};
pub use toml_text::{key as toml_key, text as toml_string};

/// The label of a worker that has no namespace for its jobs. Its value is `landlock` or `none`.
pub const ISOLATION_LABEL: &str = "stint.isolation";

/// The start of the tag with which `stint import` records an input that has no name. A hash of that input follows.
pub const INPUT_TAG_PREFIX: &str = "unnamed-input.";

/// Like [`INPUT_TAG_PREFIX`], for a crontab that has a path or a name. A hash of that follows.
pub const ORIGIN_TAG_PREFIX: &str = "imported-from.";
