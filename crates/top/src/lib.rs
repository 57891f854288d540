//! `stint top`: a live view of a cluster in the terminal.
//!
//! It is an ordinary API client. `source` fetches and watches data, `App` holds the state and handles keys,
//! and `draw` and `screen` render it. State and rendering do no I/O, so tests can inspect the frames. Start
//! at [`run`].
#![deny(missing_docs)]

mod app;
mod cells;
mod command;
mod data;
mod draw;
mod error;
mod fields;
mod filter;
mod limits;
mod names;
mod once;
mod operation;
mod output;
mod run;
mod screen;
mod source;
mod steps;
mod terminal;
mod text;

pub use error::Error;
pub use fields::{Field, job_fields, status_with_percent, step_name};
pub use names::{NamedWorker, WorkerNames, full_worker_name, worker_host};
pub use once::once;
pub use run::run;
pub use screen::cluster::replica_role;
pub use steps::{StepRow, step_reason, step_rows};
pub use text::{bytes as format_bytes, held, or_dash};

use std::sync::Arc;
use std::time::Duration;

use stint_client::Client;

/// Builds a client for the given replica addresses and timeout.
pub type Connect =
    Arc<dyn Fn(&[String], Duration) -> Result<Client, stint_client::Error> + Send + Sync>;

/// How to reach the cluster and how to display it.
#[derive(Clone)]
pub struct Options {
    /// The replicas' addresses.
    pub addresses: Vec<String>,
    /// Builds clients with the caller's token and TLS settings.
    pub connect: Connect,
    /// How long to try to reach a replica.
    pub timeout: Duration,
    /// Whether to use colours.
    pub has_colours: bool,
}

impl std::fmt::Debug for Options {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Options").field("addresses", &self.addresses).finish_non_exhaustive()
    }
}
