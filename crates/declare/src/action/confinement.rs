//! The user, priority and resource limits of a job's processes.

use std::time::Duration;

/// The identity and resource limits of a job's processes. For `None`, they inherit the worker's value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Confinement {
    /// The user to run as, by name or id.
    pub user: Option<String>,
    /// The group to run as, by name or id. `None` means the user's primary group.
    pub group: Option<String>,
    pub umask: Option<u32>,
    /// The scheduling priority, from -20 (highest) to 19 (lowest).
    pub nice: Option<i32>,
    /// The memory limit for all processes together.
    pub memory_bytes: Option<u64>,
    /// The most processes and threads at once.
    pub pids: Option<u64>,
    /// The CPU time limit per process.
    pub cpu_time: Option<Duration>,
    /// The most open files per process.
    pub open_files: Option<u64>,
    /// Whether the job gets its own PID namespace, so that the kernel kills its processes with the guardian.
    /// `None` uses one if the host allows it.
    pub private_pids: Option<bool>,
}
