//! End-to-end tests of stint on real processes, sockets, signals and disks.
//!
//! `README.md` in this directory explains how to run them, and which ones need root.

#![allow(
    clippy::indexing_slicing,
    clippy::string_slice,
    reason = "an index out of bounds should fail the test"
)]

mod access;
mod actions;
mod alarms;
mod alike;
mod api_v0;
mod batches;
mod bench;
mod cli;
mod cluster;
mod containers;
mod crons;
mod declarations;
mod disaster;
mod disconnect;
mod disk;
mod failover;
mod failpoints;
mod fencing;
mod figures;
mod harness;
mod hostile;
mod life;
mod lists;
mod members;
mod nemesis;
mod notifications;
mod operations;
mod overload;
mod placement;
mod policies;
mod power;
mod results;
mod retention;
mod top;
mod upgrade;
mod workers;
