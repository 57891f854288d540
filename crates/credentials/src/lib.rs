//! Tokens, invitations and first contact with a cluster, which the command line and the server both need.
//!
//! This crate stores nothing and decides no permissions. Start at [`Secret`], then read [`discover`].
#![deny(missing_docs)]

mod discovery;
mod invitation;
mod limits;
mod proof;
mod report;
mod terminal;
mod token;

pub use discovery::{
    Application, Discovered, Enrolled, Error, cause, discover, discover_by_secret, reason,
};
pub use invitation::Invitation;
pub use limits::SIGN_IN_TIMEOUT;
pub use proof::{is_challenge, prove_authorities};
pub use report::{MatchedRule, ReportedClaims, SignInReport};
pub use terminal::{SIGN_IN_METHODS_PATH, TerminalKey};
pub use token::{Secret, parse_run_token};
