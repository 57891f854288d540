//! The worker's host: its accounts, clock, control groups, processes and load.

pub(crate) mod account;
pub(crate) mod admission;
pub(crate) mod cgroup;
pub(crate) mod clock;
pub(crate) mod orphans;
pub(crate) mod proc;
