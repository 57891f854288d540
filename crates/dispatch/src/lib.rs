//! Connects workers to the log. It routes updates to each worker, offers claims, and carries both over a
//! stream to remote workers.
//!
//! This crate runs no jobs, and the state machine decides which worker gets one. Start at [`Dispatcher`],
//! which runs in every replica, then read [`connect`], the remote worker's side.
#![deny(missing_docs)]

mod compat;
mod limits;
mod remote;
mod replica;
mod wire;

pub use remote::discovery::{Application, Discovered, Enrolled, discover, refresh_authorities};
pub use remote::{Route, Tls, connect, join};
pub use replica::Dispatcher;
pub use replica::enrollment::probe;
pub use wire::Identity;
