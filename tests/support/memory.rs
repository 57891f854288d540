//! Reads the memory use of a process.

use std::fs;

/// Returns the anonymous resident memory in KiB, or `None` if the process has exited.
pub(crate) fn anonymous_kib(pid: u32) -> Option<u64> {
    kib(pid, "RssAnon:")
}

/// Returns the total resident memory in KiB.
pub(crate) fn resident_kib(pid: u32) -> u64 {
    kib(pid, "VmRSS:").expect("not running")
}

fn kib(pid: u32, name: &str) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    Some(line.trim().trim_end_matches("kB").trim().parse().expect("invalid number"))
}
