//! The worker: claims jobs through the log, runs them as processes, and kills them when its lease ends.
//!
//! `stint-core` decides which worker gets a job. This crate serves no API, and its main state on disk is a
//! small record per run, with which it finds leftover processes after a crash. Start reading at [`Worker`],
//! then `agent`, `executors` and `run`. The crate `stint-guardian` is the separate program that keeps a run
//! within its lease.
#![deny(missing_docs)]

mod agent;
mod config;
mod error;
mod executors;
mod handover;
mod host;
mod isolation;
mod limits;
mod output;
mod preview;
mod requirements;
mod run;
#[cfg(test)]
mod testing;
mod worker;

pub use config::Config;
pub use config::accepts::{Accepts, Rule};
pub use config::containers::Containers;
pub use config::environment::PassedEnvironment;
pub use config::private::{PrivatePaths, RESULTS};
pub use config::runner::{RunOutput, Runner};
pub use config::webhooks::{Allowed, Secret, Webhooks};
pub use error::Error;
pub use executors::notify::{DirectSender, NotSent};
pub use handover::{
    Adoption, Files, Handover, HandoverQueue, block_signals, forward_sigterm, unblock_signals,
};
pub use host::cgroup::memory_limit;
pub use preview::Preview;
pub use requirements::obstacles;
pub use stint_declare::{Action, CommandLine, Confinement, OutputLimits};
pub use worker::{Reloader, Worker};
