//! Connects workers to the log. It routes updates to each worker, offers claims, and carries both over a
//! stream to remote workers.
//!
//! This crate runs no jobs, and the state machine decides which worker gets one. Start at [`Dispatcher`],
//! which runs in every replica, then read [`connect`], the remote worker's side.
#![deny(missing_docs)]

mod limits;
mod proofs;
mod remote;
mod replica;
mod wire;

pub use proofs::{SecretFiles, ticket};
pub use remote::{Credential, Route, Tls, connect, join, join_with};
pub use replica::Dispatcher;
pub use replica::enrollment::probe;
pub use wire::Identity;
