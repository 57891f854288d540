//! Runs clusters of real processes, each on its own loopback addresses.

mod batch;
pub(crate) mod certificates;
pub(crate) mod cluster;
pub(crate) mod disk;
pub(crate) mod document;
pub(crate) mod faketime;
pub(crate) mod freezer;
pub(crate) mod guardians;
pub(crate) mod hosts;
pub(crate) mod http;
pub(crate) mod joining;
mod lifecycle;
pub(crate) mod load;
pub(crate) mod loopback;
pub(crate) mod memory;
pub(crate) mod program;
pub(crate) mod records;
pub(crate) mod reflection;
pub(crate) mod remote;
pub(crate) mod requests;
pub(crate) mod stall;
pub(crate) mod tls;
mod values;
pub(crate) mod wait;
pub(crate) mod watcher;
pub(crate) mod worker_fault;

pub(crate) use cluster::{Cluster, Options};
pub(crate) use values::{lock, number, percentile, print, read_repository_file, runtime, text};
pub(crate) use wait::{TIMEOUT, wait_for};
