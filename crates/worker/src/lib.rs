//! The worker: claims jobs through the log, runs them as processes, and kills them when its lease ends.
//!
//! `stint-core` decides which worker gets a job. This crate serves no API, and its main state on disk is a
//! small record per run, with which it finds leftover processes after a crash. Start reading at [`Worker`],
//! then `agent`, `run`, `stop` and `process`. `guardian` is the separate process that keeps a run within its
//! lease.
#![deny(missing_docs)]

mod accepts;
mod access;
mod account;
mod admission;
mod agent;
mod builtin;
mod cgroup;
mod claim_count;
mod clock;
mod compaction;
mod config;
mod container;
mod error;
mod feasible;
mod guardian;
mod handover;
mod inventory;
mod invocation;
mod lease;
mod limits;
mod mask;
mod notify;
mod orders;
mod orphans;
mod output;
mod preview;
mod proc;
mod process;
mod pump;
mod result;
mod run;
mod secrets;
mod simulated;
mod stop;
#[cfg(test)]
mod testing;
mod webhook;
mod worker;

pub use accepts::{Accepts, Rule};
pub use cgroup::memory_limit;
pub use config::Config;
pub use container::Containers;
pub use error::Error;
pub use feasible::obstacles;
pub use guardian::{guardian, role};
pub use handover::{
    Adoption, Files, Handover, Parcel, block_signals, forward_sigterm, unblock_signals,
};
pub use notify::{DirectSender, NotSent};
pub use preview::Preview;
pub use simulated::{RunOutput, Runner};
pub use stint_declare::{Action, CommandLine, Confinement, OutputLimits};
pub use webhook::{Allowed, Secret, Webhooks};
pub use worker::{Reloader, Worker};
