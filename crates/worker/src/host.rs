//! The worker's host: its accounts, control groups, guardian executable, processes and load.

pub(crate) mod account;
pub(crate) mod admission;
pub(crate) mod cgroup;
pub(crate) mod guardian;
pub(crate) mod orphans;
pub(crate) mod proc;
