//! Runs are fenced: whatever befalls a worker, its jobs' processes are gone before anybody else
//! starts those jobs.

pub(crate) mod beats;
pub(crate) mod faults;
mod hung;
mod machines;
mod repeated;
mod stopped;
