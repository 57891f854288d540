//! Tests of a whole store, with real processes and file systems.
//!
//! Acknowledged writes must survive crashes: `child` is the writing process, `kill` and `power_cut` crash it, and
//! `verify` checks the result.

#![expect(clippy::unwrap_used, reason = "test helpers should panic on any error")]

mod child;
mod directory;
mod disk;
mod disk_full;
mod kill;
mod old_output;
mod power_cut;
mod run;
mod verify;
