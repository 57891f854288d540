//! The steps of creating or repairing a data directory that need no terminal.

pub mod bootstrap;
pub mod first_token;
pub mod init;
pub mod invitation;
pub mod ownership;
pub mod reset_admin;
