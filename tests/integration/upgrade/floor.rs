//! Replicas and workers of the releases below the floor are refused, and their cluster moves with a full stop.

#![cfg(all_tests)]

use std::path::{Path, PathBuf};

use stint_core::Level;

use super::{mixed_cluster, released_programs, wait_until_ready};
use crate::support::program::{STINT, run_program};
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options, wait_for};

fn older_releases() -> Vec<PathBuf> {
    let mut all = released_programs();
    all.retain(|program| {
        let version = run_program(program, &["--version"]).out;
        version.contains(" 0.1.") || version.contains(" 0.2.")
    });
    assert!(!all.is_empty(), "STINT_RELEASED needs a program before 0.3.0");
    all
}

fn start_upgraded(cluster: &mut Cluster, i: usize) {
    Path::new(STINT).clone_into(&mut cluster.replicas[i].program);
    cluster.spawn(i);
}

#[test]
#[ignore = "needs the released programs that STINT_RELEASED names"]
fn an_older_cluster_upgrades_only_with_a_full_stop() {
    for program in older_releases() {
        let mut cluster = mixed_cluster(&program, 3);
        cluster.spawn_all();
        wait_until_ready(&cluster, 0);
        let mut jobs = vec![cluster.run_job(0, r#"{"action":"talk"}"#)];

        assert_eq!(cluster.stop(0), Some(0));
        start_upgraded(&mut cluster, 0);
        assert_ne!(cluster.wait_for_exit(0), Some(0));
        assert!(cluster.log_tail(0).contains("stop all replicas"), "{}", cluster.log_tail(0));
        wait_until_ready(&cluster, 1);
        jobs.push(cluster.run_job(1, r#"{"action":"talk"}"#));

        // The third replica never returns.
        assert_eq!([1, 2].map(|i| cluster.stop(i)), [Some(0); 2]);
        (0..2).for_each(|i| start_upgraded(&mut cluster, i));
        for i in 0..2 {
            wait_until_ready(&cluster, i);
            assert_eq!(cluster.status(i)["featureLevel"], Level::NEWEST.get());
            jobs.push(cluster.run_job(i, r#"{"action":"talk"}"#));
            assert!(jobs.iter().all(|job| cluster.job(i, job)["status"] == "done"));
        }
    }
}

#[test]
#[ignore = "needs the released programs that STINT_RELEASED names"]
fn older_workers_are_told_to_upgrade() {
    let cluster = Cluster::for_remote_workers(Options::one_replica()).start_replicas();
    // The first release has no remote workers.
    let has_workers = |it: &PathBuf| run_program(it, &["worker", "run", "--help"]).code == Some(0);
    for program in older_releases().into_iter().filter(has_workers) {
        let mut worker = RemoteWorker::new(&cluster, "");
        worker.program = program;
        worker.assert_rejected(&cluster, "upgrade the worker");
    }
    wait_for("the warning", || {
        let status = cluster.status(0).to_string();
        if status.contains("is too old") { Ok(()) } else { Err(status) }
    });
}
