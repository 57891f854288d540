//! The command line and the remote worker of the last release, with a cluster at the newest feature level.

#![cfg(all_tests)]

use std::path::Path;

use super::last_release;
use crate::support::program::run_program;
use crate::support::remote::RemoteWorker;
use crate::support::{Cluster, Options};

const JOBS: &str = "set = 'jobs'\nactions.count.shell = 'seq 5000'\nactions.fail.shell = 'exit 3'";

#[test]
#[ignore = "needs the released programs that STINT_RELEASED names"]
fn released_workers_run_the_jobs_of_released_clients() {
    let cluster = Cluster::for_remote_workers(Options::one_replica()).start_replicas();
    cluster.wait_for_newest_level();
    cluster.apply(JOBS);
    let mut worker = RemoteWorker::new(&cluster, "worker.declared_actions = true");
    worker.program = last_release();
    let mut worker = worker.start(&cluster);
    call_with(&last_release(), &cluster, &worker.id());
    worker.stop();
}

fn call_with(program: &Path, cluster: &Cluster, worker: &str) {
    let (address, token) = (cluster.addresses(), cluster.admin.as_ref().expect("no token"));
    let call = |args: &str, code| {
        let line = format!("--address {address} --token {token} --timeout 3m {args}");
        run_program(program, &line.split(' ').collect::<Vec<_>>()).assert_code(code).out
    };
    let job = call("job submit count", 0).trim().to_owned();
    call(&format!("job wait {job}"), 0);
    let output = call(&format!("job logs {job}"), 0);
    assert!(output.lines().eq((1..=5_000).map(|line| line.to_string())), "{output}");
    call("job submit fail --wait", 1);
    for (args, expected) in [
        (format!("job get {job} --output=json").as_str(), worker),
        ("job list --output=json", &job),
        ("worker list", worker),
        ("action list", "count"),
        ("cluster status", &cluster.replicas[0].id),
    ] {
        let output = call(args, 0);
        assert!(output.contains(expected), "{}: {args}: {output}", program.display());
    }
}
