//! Measures and prints the performance figures that the docs state, on real replicas. The default sizes are
//! small; environment variables select the documented sizes (see `README.md`).
//!
//! Correctness is always asserted. Speed depends on the machine, so its targets are enforced only in release
//! builds.

mod crons;
mod failover;
mod pages;
mod protocols;
mod recovery;
mod retention;

use std::fs;

use serde_json::Value;

use crate::support::{Cluster, number};

/// Returns the size from `STINT_FIGURES_<name>`, or a small default.
fn size(name: &str, default: usize) -> usize {
    number(&format!("STINT_FIGURES_{name}"), default)
}

/// Runs `stint bench` and returns its figures.
fn bench(cluster: &Cluster, what: &[&str]) -> Value {
    cluster.stint_json(&[&["bench"], what].concat())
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
    let ticks_per_second = rustix::param::clock_ticks_per_second();
    let of = |i: usize| {
        let path = format!("/proc/{}/stat", cluster.pid(i));
        let stat = fs::read_to_string(path).expect("not running");
        let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
        // proc(5) numbers the fields from 1, and the first field after the name is number 3.
        let times =
            fields.skip(14 - 3).take(2).map(|time| time.parse::<u64>().expect("invalid number"));
        times.sum::<u64>() * 1_000 / ticks_per_second
    };
    (0..cluster.replicas.len()).map(of).sum()
}
