//! A planned stop or a drain repeats no work, and strands none.

#![cfg(all_tests)]

use std::fs;

use rustix::process::Signal;
use serde_json::json;

use super::small_cluster;
use crate::integration::actions::scripts::{start_job, wait_for_finish};
use crate::support::guardians::signal;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options};

const WAITING: &str = "waits for its running jobs";

/// Returns a script that runs until the test calls `release`.
fn held_script(cluster: &Cluster) -> String {
    format!("echo up; until [ -e {}/end ]; do sleep 0.05; done", cluster.dir().display())
}

fn release(cluster: &Cluster) {
    fs::write(cluster.dir().join("end"), "").expect("I/O error");
}

fn start_worker(cluster: &Cluster, finish_limit: &str) -> RemoteWorker {
    let config = format!(
        "[worker]\ndeclared_actions = true\nlease_ttl = '1m'\nfinish_limit = '{finish_limit}'"
    );
    RemoteWorker::new(cluster, &config).start(cluster)
}

fn start_held_job(cluster: &Cluster) -> String {
    cluster.apply(&format!("actions.held.shell = '{}'", held_script(cluster)));
    start_job(cluster, &json!({"action": "held"}))
}

#[test]
fn a_stopping_worker_finishes_only_its_running_jobs() {
    let cluster = small_cluster();
    let config = "[worker]\ndeclared_actions = true\nlease_ttl = '1m'";
    let mut remote = RemoteWorker::new(&cluster, config).start(&cluster);
    let running = start_held_job(&cluster);

    remote.signal(Signal::TERM);
    remote.wait_for_text("log", WAITING);
    let later = cluster.submit(0, r#"{"action":"held"}"#);
    release(&cluster);

    assert_eq!(remote.wait_for_exit(), Some(0));
    let job = cluster.job(0, &running);
    assert!(job["status"] == "done" && job["attempt"] == 1, "{job}");
    assert_eq!(cluster.job(0, &later)["status"], "waiting");
}

#[test]
fn a_job_is_stopped_after_the_finish_limit() {
    let cluster = small_cluster();
    let mut remote = start_worker(&cluster, "300ms");
    let id = start_held_job(&cluster);

    remote.stop();

    cluster.wait_for_status(0, &id, "worker_shutdown");
}

#[test]
fn a_second_signal_ends_the_wait_for_jobs() {
    let cluster = small_cluster();
    let mut remote = start_worker(&cluster, "1h");
    start_held_job(&cluster);

    remote.signal(Signal::TERM);
    remote.wait_for_text("log", WAITING);
    remote.signal(Signal::TERM);

    assert_eq!(remote.wait_for_exit(), Some(1));
}

#[test]
fn a_replica_serves_while_its_jobs_finish() {
    let worker = "declared_actions = true";
    let mut cluster =
        Cluster::start(&Options { worker, lease_ttl: "1m", ..Options::one_replica() });
    cluster.wait_for_newest_level();
    let id = start_held_job(&cluster);

    signal(&[cluster.pid(0)], Signal::TERM);
    cluster.wait_for_log(0, WAITING);
    assert_eq!(cluster.job(0, &id)["status"], "running");
    release(&cluster);
    assert_eq!(cluster.wait_for_exit(0), Some(0));

    cluster.spawn(0);
    cluster.wait_until_ready(0);
    assert_eq!(wait_for_finish(&cluster, &id).out, ["up"]);
}

/// Starts a run with a workspace and two steps, and returns its ID once the worker has the first step.
fn start_workspace_run(cluster: &Cluster, remote: &RemoteWorker) -> String {
    cluster.wait_for_newest_level();
    cluster.apply(&format!(
        "[actions.load]\nworkspace = true\nsteps.fetch.shell = '{}'\n\
         steps.store = {{ after = 'fetch', shell = 'true' }}",
        held_script(cluster)
    ));
    let run = cluster.submit(0, r#"{"action":"load"}"#);
    remote.wait_for(cluster, "the first step", |worker| worker["running"] == 1);
    run
}

#[test]
fn a_drain_waits_for_the_runs_in_its_workspaces() {
    let cluster = small_cluster();
    let remote = start_worker(&cluster, "0s");
    let run = start_workspace_run(&cluster, &remote);

    let drained = cluster.stint(&["worker", "drain", &remote.id()]).assert_code(0);
    assert!(drained.err.contains(&run), "{drained:?}");
    release(&cluster);
    cluster.stint(&["worker", "drain", &remote.id(), "--wait"]).assert_code(0);

    assert_eq!(cluster.job(0, &run)["status"], "done");
}

#[test]
fn a_drain_names_the_runs_that_its_limit_strands() {
    let cluster = small_cluster();
    let remote = start_worker(&cluster, "0s");
    let run = start_workspace_run(&cluster, &remote);

    let drained = cluster.stint(&["worker", "drain", &remote.id(), "--limit=100ms", "--wait"]);

    let expected = format!("but is still holding the workspace of run {run}");
    assert!(drained.code != Some(0) && drained.err.contains(&expected), "{drained:?}");
    release(&cluster);
    cluster.stint(&["worker", "resume", &remote.id()]).assert_code(0);
    cluster.wait_for_status(0, &run, "done");
}
