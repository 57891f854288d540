//! Between the log and the workers: who hears what, who is offered a claim, and the stream that carries both
//! to machines without a vote.
//!
//! It runs no job and decides nothing about who gets one. Start at [`Dispatcher`], which each replica has, then
//! at [`connect`], which is the other end.
#![deny(missing_docs)]

mod limits;
mod machine;
mod replica;
mod wire;

pub use machine::{Route, Tls, connect, join};
pub use replica::Dispatcher;
pub use wire::Identity;
