//! Runs jobs as processes. Claims through the log, obeys its lease, ends what it started.
//!
//! It decides nothing about who gets a job: that is `stint-core`'s. It knows no HTTP and no disk
//! but the small notes by which it finds what a former life of it left running. Start at
//! [`Worker`], then `agent`, `run`, `stop` and `process`; what keeps a run within its lease is
//! `guardian`, a process of its own.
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
