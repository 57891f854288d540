//! The requests that a replica serves: proposals, reads, job lists and backups.

pub(crate) mod audit;
pub(crate) mod backup;
pub(crate) mod batcher;
pub(crate) mod compaction;
mod count;
pub(crate) mod disk_space;
pub(crate) mod job_status;
pub(crate) mod memory;
pub(crate) mod page;
pub(crate) mod propose;
pub(crate) mod read;
