//! Admission control: per-client rate limits, concurrency limits and fair scheduling.

mod bucket;
mod clients;
mod connections;
mod shares;
mod turns;

pub(crate) use clients::{Client, Clients, Permit};
pub use connections::raise_open_files;
pub(crate) use connections::{Connected, Connections};
pub(crate) use shares::{Share, Shares, Taken};
pub(crate) use turns::{Turn, Turns};
