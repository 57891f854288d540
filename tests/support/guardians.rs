//! Finds and signals the guardian processes of a replica.

use std::collections::BTreeMap;
use std::fs;

use rustix::process::{Pid, Signal, kill_process};

/// Returns the process IDs of all guardians under the process `replica`.
pub(crate) fn guardians(replica: u32) -> Vec<u32> {
    let entries = fs::read_dir("/proc").expect("/proc").flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let mut children: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
    for pid in pids {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        let after_name = stat.rsplit_once(") ").map(|(_, rest)| rest);
        let parent = after_name.and_then(|rest| rest.split(' ').nth(1)?.parse().ok());
        children.entry(parent.unwrap_or_default()).or_default().push(pid);
    }
    let mut guardians = Vec::new();
    let mut unvisited = vec![replica];
    while let Some(parent) = unvisited.pop() {
        for pid in children.remove(&parent).unwrap_or_default() {
            let program = fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default();
            if program.to_string_lossy().contains("-guardian") {
                guardians.push(pid);
                unvisited.push(pid);
            }
        }
    }
    guardians
}

/// Sends a signal to each process, ignoring those that have already exited.
pub(crate) fn signal(pids: &[u32], signal: Signal) {
    for pid in pids {
        let pid = i32::try_from(*pid).ok().and_then(Pid::from_raw);
        kill_process(pid.expect("invalid PID"), signal).ok();
    }
}
