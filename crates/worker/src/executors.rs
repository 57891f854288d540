//! The ways to run a job: as a process, in a container, or inside the worker.

pub(crate) mod builtin;
pub(crate) mod compaction;
pub(crate) mod container;
pub(crate) mod notify;
pub(crate) mod process;
pub(crate) mod simulated;
pub(crate) mod webhook;
