//! Tests that acknowledged writes survive kills and power cuts, with a real process and file system. `child`
//! is the writing process, `verify` checks the result, and `kill` and `power_cut` crash it. `disk_full` is
//! here because it also needs its own file system.

#![expect(clippy::unwrap_used, reason = "test helpers should panic on any error")]

mod child;
mod disk;
mod disk_full;
mod kill;
mod power_cut;
mod run;
mod verify;
