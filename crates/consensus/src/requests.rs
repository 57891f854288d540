//! The requests that a replica serves: proposals, reads, job lists and backups.

pub(crate) mod answers;
mod awaited_day;
pub(crate) mod backup;
pub(crate) mod batcher;
pub(crate) mod disk_space;
pub(crate) mod handle;
mod known_jobs;
mod level;
pub(crate) mod memory;
mod output_queue;
pub(crate) mod page;
mod past_ticks;
pub(crate) mod propose;
mod quotas;
pub(crate) mod read;
mod reset_time;
mod standing;
mod tries;
