//! Operating a cluster: configuration, monitoring and installation.

mod bounded;
mod bundle;
mod configuration;
mod crowd;
mod deploy;
mod local;
mod logs;
mod memory;
mod metrics;
mod names;
mod readiness;
mod status;
mod supervisor;
mod traces;
