//! Reads the process information from `/proc` that only the worker needs.

use std::sync::LazyLock;
use std::{fs, io};

use rustix::process::Pid;
use stint_core::{JobId, Labels, LeaseId};

use stint_guardian::proc::LastPid;
pub(crate) use stint_guardian::proc::{Stat, all, descendants, signal, stat};

/// The identity of a run. Its processes inherit it through their environment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RunId {
    pub(crate) lease: LeaseId,
    pub(crate) job: JobId,
}

/// Returns the kernel's ID for this boot.
pub(crate) fn boot_id() -> io::Result<String> {
    Ok(fs::read_to_string("/proc/sys/kernel/random/boot_id")?.trim().to_owned())
}

/// Returns the labels that every worker on this host has.
pub(crate) fn host_labels() -> Labels {
    let host = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let labels =
        [("os", std::env::consts::OS), ("arch", std::env::consts::ARCH), ("host", host.trim())];
    labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
}

/// Returns the most recently allocated PID, if the kernel shows it.
pub(crate) fn last_pid() -> Option<u32> {
    static COUNTER: LazyLock<LastPid> = LazyLock::new(LastPid::default);
    COUNTER.read()
}

/// Counts the threads of a user, as the kernel does for `RLIMIT_NPROC`.
pub(crate) fn threads_of(uid: u32) -> u64 {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let counts = entries.filter_map(|entry| {
        entry.file_name().to_str()?.parse::<u32>().ok()?;
        let status = fs::read(entry.path().join("status")).ok()?;
        let status = String::from_utf8_lossy(&status);
        let number = |key: &str| {
            let values = status.lines().find_map(|line| line.strip_prefix(key))?;
            values.split_whitespace().next()?.parse::<u64>().ok()
        };
        number("Threads:").filter(|_| number("Uid:") == Some(uid.into()))
    });
    counts.sum()
}

/// Reads the run ID from a process's environment.
pub(crate) fn run_id(pid: Pid) -> Option<RunId> {
    let environment = fs::read(format!("/proc/{}/environ", pid.as_raw_nonzero())).ok()?;
    let value = |name: &str| {
        let mut variables = environment.split(|byte| *byte == 0);
        variables.find_map(|variable| str::from_utf8(variable.strip_prefix(name.as_bytes())?).ok())
    };
    let lease = LeaseId(value("STINT_LEASE=")?.parse().ok()?);
    Some(RunId { lease, job: value("STINT_JOB_ID=")?.parse().ok()? })
}
