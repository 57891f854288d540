//! Runs are fenced: whatever happens to a worker, its jobs' processes are gone before another worker starts
//! those jobs.

pub(crate) mod faults;
pub(crate) mod heartbeats;
mod hung;
mod refused;
mod remote_workers;
mod repeated;
mod stopped;
