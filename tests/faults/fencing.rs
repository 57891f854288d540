//! Runs are fenced: whatever happens to a worker, its jobs' processes are gone before another worker starts
//! those jobs.
//!
//! The ignored tests lose a hundred workers, with freezes, partitions, wrong clocks, hung disks and each
//! optional kernel feature refused. They take six minutes.

pub(crate) mod faults;
pub(crate) mod heartbeats;
mod hung;
mod refused;
mod remote_workers;
mod repeated;
mod stopped;
