//! The worker's host: its accounts, control groups, guardian executable, processes and load.

pub(crate) mod account;
pub(crate) mod admission;
pub(crate) mod cgroup;
pub(crate) mod disk_use;
pub(crate) mod files;
pub(crate) mod guardian;
pub(crate) mod images;
pub(crate) mod mounts;
pub(crate) mod orphans;
pub(crate) mod path;
pub(crate) mod proc;
pub(crate) mod service;
pub(crate) mod wait;
