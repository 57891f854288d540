//! Prioritizes the worker and its guardians over runs for CPU, memory and I/O.
//!
//! With cgroup v2 they are siblings of the runs and get the highest weights. With v1 they stay outside the
//! worker's directory, so that all runs combined have the weight of one process.

use std::fs;
use std::path::{Path, PathBuf};

use super::Member;

/// The maximum weights. A run's weight is 100, so the worker keeps over a quarter of the machine even against
/// 256 runs.
const WEIGHTS: [(&str, &str); 3] =
    [("cpu.weight", "10000"), ("io.weight", "default 10000"), ("io.bfq.weight", "1000")];

/// The `memory.low` of the worker and of its guardians. This much is reclaimed only after the runs' memory.
const MEMORY_LOW: &str = "256M";

/// The cgroup v1 weight for nice 0. Each nice level changes it by a factor of 5/4.
const DEFAULT_SHARES: u64 = 1_024;

/// Prioritizes two sibling v2 cgroups. The worker also gets the `memory.min` of `parent_cgroup`, the cgroup that it was
/// started in. Controllers that were not delegated have no control files.
pub(super) fn protect(parent_cgroup: &Path, worker: &Path, guardians: &Path) {
    let set = |dir: &Path, file: &str, value: &str| {
        if let Err(error) = fs::write(dir.join(file), value) {
            tracing::debug!(dir = %dir.display(), file, %error, "cannot set a cgroup priority");
        }
    };
    for dir in [worker, guardians] {
        for (file, weight) in WEIGHTS {
            set(dir, file, weight);
        }
        set(dir, "memory.low", MEMORY_LOW);
    }
    // A cgroup's protection is capped by its parent's.
    let Some(parent) = worker.parent() else { return };
    set(parent, "memory.low", MEMORY_LOW);
    if let Ok(granted) = fs::read_to_string(parent_cgroup.join("memory.min")) {
        set(parent, "memory.min", &granted);
        set(worker, "memory.min", &granted);
    }
}

/// Returns the cgroup CPU weight that corresponds to an action's `nice`.
pub(super) fn of_run(member: &Member, nice: i32) -> (PathBuf, String) {
    if member.is_unified {
        return (member.dir.join("cpu.weight.nice"), nice.to_string());
    }
    let step = |shares: u64, _| if nice > 0 { shares * 4 / 5 } else { shares * 5 / 4 };
    (member.dir.join("cpu.shares"), (0..nice.abs()).fold(DEFAULT_SHARES, step).to_string())
}
