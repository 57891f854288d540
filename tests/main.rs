//! End-to-end tests of stint on real processes, sockets, signals and disks.
//!
//! `README.md` in this directory explains how to run them, and which ones need root.

#![allow(
    clippy::indexing_slicing,
    clippy::string_slice,
    reason = "an index out of bounds should fail the test"
)]
#![cfg_attr(
    not(all_tests),
    allow(dead_code, unused_imports, reason = "the quick tests use only some of the helpers")
)]

#[cfg(all_tests)]
mod benchmarks;
mod support;

/// Guarantees that hold when processes, disks, clocks and networks fail.
mod faults {
    pub(crate) mod crons;
    mod disaster;
    mod disconnect;
    mod disk;
    mod drill;
    mod failover;
    mod failpoints;
    pub(crate) mod fencing;
    mod nemesis;
    mod power_loss;
    mod random_operations;
}

/// Features, as clients and operators use them.
mod integration {
    mod access;
    pub(crate) mod actions;
    mod alarms;
    mod api_v0;
    mod backfill;
    mod bad_input;
    mod batches;
    mod bench;
    mod cli;
    mod cluster;
    pub(crate) mod containers;
    mod declarations;
    mod defaults;
    mod failures;
    mod lifecycle;
    mod lists;
    mod maintenance;
    pub(crate) mod members;
    pub(crate) mod notifications;
    pub(crate) mod operations;
    mod overload;
    mod overview;
    mod parity;
    mod placement;
    mod policies;
    mod proxy;
    mod results;
    mod retention;
    mod secrets;
    pub(crate) mod setup;
    pub(crate) mod sign_in;
    mod stats;
    mod teams;
    mod top;
    pub(crate) mod upgrade;
    pub(crate) mod workers;
    mod workflow_guide;
}
