//! Measures and prints the performance figures that the docs state, on real replicas. The default sizes are
//! small; environment variables select the documented sizes (see `docs/reference/benchmarks.md`).
//!
//! Correctness is always asserted. Speed depends on the machine, so its targets are enforced only in release
//! builds.
//!
//! Run them with `--ignored --test-threads=1 --skip=compare_with_etcd`.

mod crons;
mod etcd;
mod machine;
mod pages;
mod protocols;
mod recovery;
mod retention;

use serde_json::Value;

use crate::support::{Cluster, number};

/// Returns the size from `STINT_BENCHMARK_<name>`, or a small default.
fn size(name: &str, default: usize) -> usize {
    number(&format!("STINT_BENCHMARK_{name}"), default)
}

/// Runs `stint bench` and returns its figures.
fn bench(cluster: &Cluster, args: &[&str]) -> Value {
    cluster.stint_json(&[&["bench"], args].concat())
}

/// Runs at least `count` jobs to completion, and returns the actual number.
fn fill(cluster: &Cluster, count: usize) -> usize {
    let seconds = if count > 100_000 { "30" } else { "2" };
    let mut done = 0;
    while done < count {
        let figures = bench(cluster, &["life", "--keep", "--clients", "32", "--seconds", seconds]);
        done += usize::try_from(figures["done"].as_u64().expect("invalid number"))
            .expect("out of range");
    }
    done
}

/// Returns whether this build must meet the performance targets.
pub(crate) fn enforces_targets() -> bool {
    !cfg!(debug_assertions)
}

/// Returns the total CPU time of all replicas in milliseconds.
fn cpu_ms(cluster: &Cluster) -> u64 {
    let pids: Vec<_> = (0..cluster.replicas.len()).map(|i| cluster.pid(i)).collect();
    u64::try_from(machine::cpu_time(&pids).as_millis()).expect("out of range")
}
