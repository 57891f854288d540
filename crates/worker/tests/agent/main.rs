//! Tests of a worker with a real replica and real processes.

mod claims;
mod declared;
mod harness;
mod hostile;
mod lease;
mod pids;
mod remote;
mod runs;
mod stopping;
