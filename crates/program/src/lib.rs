//! The little that the command line and the server share, so that neither depends on the other.
//!
//! This crate knows no arguments and prints nothing. Start at [`usage`], whose errors make the program exit with 2.

pub mod cluster;
pub mod runtime;
pub mod shutdown;
pub mod usage;
pub mod version;
