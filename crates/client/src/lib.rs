//! Talks to a stint cluster: finds a replica that answers, retries what is safe to retry.
//!
//! It speaks gRPC to any replica. A read starts at the one that answered last, a change at the leader
//! once that is known. Each goes on to the next one when there is no answer, for as long as the deadline
//! of the [`Builder`]. What may be asked twice is decided in one place, by what a repetition could
//! do: reads and calls that can be repeated are, a submission only where it is known not to have
//! been carried out. Otherwise the answer is [`Error::OutcomeUnknown`], and never a second job.
//!
//! ```no_run
//! use stint_client::{Client, v0};
//!
//! # async fn example() -> Result<(), stint_client::Error> {
//! let client = Client::builder().endpoints(["10.0.0.1:7400", "10.0.0.2:7400"]).build()?;
//! let job = v0::SubmitJobRequest { action: "sleep".into(), ..Default::default() };
//! let job = client.submit_job(job).await?;
//! let job = client.wait_job(&job.id, None).await?;
//! println!("{} ended as {}", job.id, job.status);
//! # Ok(())
//! # }
//! ```
//!
//! Start at [`Client`]; the messages are those of [`v0`].
//!
//! # Compatibility
//!
//! A program keeps compiling with later releases if it follows protobuf's rule: **messages gain fields**.
//!
//! - Build a message with `..Default::default()`, even if you set every field or it has none, and destructure it
//!   with `..`. Fields are never removed, renamed or given another type.
//! - The `*_server` traits in [`v0`] gain methods. They are for stint itself.
//! - [`Error`], [`Code`], [`Failure`], [`LogRange`], [`WatchRange`] and [`Written`] gain no variants and no fields, so
//!   exhaustive matches and full literals are safe. A new error code arrives as [`Code::Other`].
#![deny(missing_docs)]

mod action_configs;
mod actions;
mod attention;
mod audit;
mod authority;
mod batch;
mod bearer;
mod builder;
mod client;
mod cluster;
mod crons;
mod declarations;
mod dial;
mod endpoints;
mod error;
mod jobs;
mod leader;
mod level;
mod limits;
mod logs;
mod queues;
mod reason;
mod retry;
mod settings;
#[cfg(test)]
mod tests;
mod tokens;
mod wait;
mod watch;
mod workers;
mod written;

pub use builder::Builder;
pub use client::Client;
pub use cluster::Backup;
pub use crons::OneCron;
pub use error::{Code, Error, Failure};
pub use logs::{LogRange, Logs};
/// An instant as the messages have it; it prints and parses as RFC 3339.
pub use prost_types::Timestamp;
/// The messages of the API, whose names and meanings are those of the v0 JSON.
pub use stint_proto::v0;
pub use wait::is_over;
pub use watch::{Watch, WatchRange};
pub use written::Written;
