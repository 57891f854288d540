//! The parts that all subcommands share: argument definitions, exit codes and terminal output.
//!
//! This crate runs no subcommand and knows nothing of a replica's internals. Start at [`args`], whose doc comments
//! are the `--help` text.

pub mod args;
pub mod connect;
pub mod contexts;
pub mod exit;
pub mod local;
pub mod print;
pub mod progress;
pub mod sockets;

pub use stint_program::{runtime, shutdown, usage, version};
