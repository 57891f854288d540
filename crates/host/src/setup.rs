//! The subcommands that create or repair the data directory of a replica or worker.

pub(crate) mod admin_token;
pub(crate) mod create;
mod enroll;
pub(crate) mod host;
pub(crate) mod init;
pub(crate) mod join;
pub(crate) mod join_worker;
pub(crate) mod login;
pub(crate) mod repair;
pub(crate) mod restore;
