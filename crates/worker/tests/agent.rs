//! Tests of a worker with a real replica and real processes.

#[path = "agent/declared.rs"]
mod declared;
#[path = "agent/ends.rs"]
mod ends;
#[path = "agent/harness.rs"]
mod harness;
#[path = "agent/lease.rs"]
mod lease;
#[path = "agent/machines.rs"]
mod machines;
#[path = "agent/pids.rs"]
mod pids;
#[path = "agent/runs.rs"]
mod runs;
#[path = "agent/zoo.rs"]
mod zoo;
