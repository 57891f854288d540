//! Accepted jobs survive a simultaneous power loss on all replicas at any time: from 50 ms after the first
//! start, under load, and during an election or a repair.
//!
//! Each replica has its own file system, and all are shut down within 5 ms without flushing their journals.
//! The test then kills the processes, checks and mounts the file systems, and restarts the replicas on what
//! is left. Needs root, loop devices, `mkfs.ext4` and `perl`.
//!
//! `STINT_POWER_CUTS` sets the number of cuts: the default of 60 takes two minutes, and 1,000 take half an
//! hour. `STINT_POWER_SEED` sets the first seed.

#![cfg(all_tests)]

mod expectations;
mod output;
mod setup;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use stint_test_rng::Rng;

use crate::support::{number, print};

use self::setup::{DiskFault, PowerCluster};

/// Default number of power cuts.
const CUTS: usize = 60;

/// Number of cuts per cluster. The first comes before or during its bootstrap.
const CUTS_PER_CLUSTER: usize = 10;

/// Number of clusters that run in parallel.
const PARALLEL_CLUSTERS: usize = 3;

/// Limit on the number of clusters, as a multiple of the number needed if no power cut has to be repeated.
const CLUSTERS_MAX_FACTOR: usize = 3;

/// A cut counts as simultaneous if all disks are shut down within this time.
const CUT_SPREAD_MAX: Duration = Duration::from_millis(5);

#[test]
#[ignore = "takes minutes; needs root and loop devices"]
fn simultaneous_power_loss_loses_no_accepted_job() {
    let wanted = number("STINT_POWER_CUTS", CUTS);
    let seed = number("STINT_POWER_SEED", usize::try_from(std::process::id()).unwrap_or(1));
    // A cut that took too long is repeated instead of failing the test, up to a limit.
    let clusters_max = CLUSTERS_MAX_FACTOR * wanted.div_ceil(CUTS_PER_CLUSTER);
    let (clusters, cuts) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let (accepted, disk_faults) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let run_clusters = || {
        while cuts.load(Ordering::Relaxed) < wanted {
            let number = clusters.fetch_add(1, Ordering::Relaxed);
            if number >= clusters_max {
                return;
            }
            let counts = run_cluster(seed + number);
            cuts.fetch_add(counts.cuts, Ordering::Relaxed);
            accepted.fetch_add(counts.accepted, Ordering::Relaxed);
            disk_faults.fetch_add(counts.disk_faults, Ordering::Relaxed);
        }
    };
    thread::scope(|scope| {
        let threads: Vec<_> = (0..PARALLEL_CLUSTERS).map(|_| scope.spawn(run_clusters)).collect();
        for handle in threads {
            handle.join().expect("thread panicked");
        }
    });
    let (cuts, disk_faults) = (cuts.into_inner(), disk_faults.into_inner());
    let clusters = clusters.into_inner().min(clusters_max);
    print(&format!(
        "{cuts} cuts of all replicas within {CUT_SPREAD_MAX:?} in {clusters} clusters, {disk_faults} disks wiped or \
         damaged meanwhile: all {} accepted jobs survived",
        accepted.into_inner()
    ));
    assert!(cuts >= wanted, "only {cuts} of {wanted} cuts were within {CUT_SPREAD_MAX:?}");
    assert!(disk_faults >= wanted / 10, "only {disk_faults} disks were wiped or damaged");
}

/// The counts from one cluster.
struct Counts {
    cuts: usize,
    accepted: usize,
    disk_faults: usize,
}

/// Creates a cluster and runs all its power cuts.
fn run_cluster(seed: usize) -> Counts {
    let mut rng = Rng::new(u64::try_from(seed).expect("out of range"));
    let mut setup = PowerCluster::prepare();
    let mut counts = Counts { cuts: 0, accepted: 0, disk_faults: 0 };
    for number in 0..CUTS_PER_CLUSTER {
        setup.start();
        let is_first = number == 0;
        // Some cuts come before the recovery from the previous one has been checked.
        let is_early = is_first || rng.below(5) == 0 && setup.disk_fault == DiskFault::None;
        if !is_early {
            counts.disk_faults += usize::from(setup.disk_fault != DiskFault::None);
            setup.replace_failed_replica();
            setup.check(&mut rng, false);
        }
        let delay_ms = match number {
            0 => 50 + rng.below(1_500),
            _ => 50 + rng.below(800),
        };
        thread::sleep(Duration::from_millis(delay_ms));
        let spread = setup.cut();
        counts.cuts += usize::from(spread <= CUT_SPREAD_MAX);
        print(&format!(
            "seed {seed}, cut {number}: {delay_ms} ms after {}, within {spread:?}, {} jobs accepted",
            if is_early { "the start" } else { "the last check" },
            setup.accepted()
        ));
        let last = number + 1 == CUTS_PER_CLUSTER;
        let disk_fault = match (number % 5, is_early || last) {
            (2, false) => DiskFault::Wiped(rng.index(3)),
            (3, false) => DiskFault::Damaged(rng.index(3)),
            _ => DiskFault::None,
        };
        setup.inject(disk_fault);
    }
    setup.start();
    setup.check(&mut rng, true);
    counts.accepted = setup.accepted();
    counts
}
