//! Replicas and workers of the releases below the floor are refused, and their cluster moves with a full stop.

#![cfg(all_tests)]

use std::path::{Path, PathBuf};

use stint_core::Level;

use super::installation::{Installation, upgrade};
use super::{mixed_cluster, released_programs, wait_until_ready};
use crate::support::program::{STINT, run_program};
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options, wait_for};

/// Returns the released programs below the floor, oldest first.
pub(super) fn older_releases() -> Vec<PathBuf> {
    let mut all = released_programs();
    all.retain(|program| {
        let version = run_program(program, &["--version"]).out;
        [" 0.1.", " 0.2.", " 0.3."].iter().any(|older| version.contains(older))
    });
    assert!(!all.is_empty(), "STINT_RELEASED needs a program before 0.4.0");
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

        cluster.assert_post(1, "/api/v0/queues/talk/pause", "", 200);
        let queued = [1, 2, 1].map(|i| cluster.submit(i, r#"{"action":"talk"}"#));

        // The third replica never returns.
        assert_eq!([1, 2].map(|i| cluster.stop(i)), [Some(0); 2]);
        (0..2).for_each(|i| start_upgraded(&mut cluster, i));
        wait_until_ready(&cluster, 0);
        assert!(queued.iter().all(|job| cluster.job(0, job)["status"] == "waiting"));
        cluster.assert_post(0, "/api/v0/queues/talk/resume", "", 200);
        for job in queued {
            let done = cluster.wait_for_status(0, &job, "done");
            assert_eq!(done["attempts"].as_array().map(Vec::len), Some(1), "{done}");
            jobs.push(job);
        }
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
fn an_older_replica_is_not_upgraded_in_place() {
    let program = older_releases().pop().expect("there is one");
    let installation = Installation::new();
    installation.link_to(&program);
    let mut cluster = mixed_cluster(&installation.program(), 3);
    cluster.spawn_all();
    wait_until_ready(&cluster, 0);

    installation.link_to(Path::new(STINT));
    let refused = upgrade(cluster.pid(0)).assert_code(1);
    assert!(refused.err.contains("stop all replicas"), "{refused:?}");
    cluster.run_job(0, r#"{"action":"talk"}"#);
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
