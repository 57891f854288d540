//! A container is gone before its job runs elsewhere. Uses the same faults and checks as the tests for
//! processes.

use std::os::unix::fs::MetadataExt as _;

use rustix::process::Signal;
use serde_json::json;

use super::Engine;
use crate::faults::fencing::faults::{Fault, check_fault};
use crate::faults::fencing::heartbeats::Heartbeats;
use crate::integration::actions::scripts::{run, start_job};
use crate::integration::workers::capabilities::unprivileged;
use crate::support::guardians::{guardians, signal};
use crate::support::program::stint;
use crate::support::remote::RemoteWorker;
use crate::support::worker_fault::WorkerFault;
use crate::support::{Cluster, Options, wait_for};

#[test]
#[ignore = "needs root and a container engine"]
fn container_ends_with_its_lease_under_any_fault() {
    let (engine, dir) = (Engine::shared("stint-test-fenced"), tempfile::tempdir().unwrap());
    let heartbeats = Heartbeats::new(dir.path());
    let action = heartbeats.action() + "container = { image = '$IMAGE', volumes = ['$DIR:$DIR'] }";
    let options = Options { actions: action.leak(), lease_ttl: "5s", ..Options::default() };
    let mut cluster = engine.cluster(dir.path(), &options);
    for fault in [
        Fault::Killed,
        Fault::Restarted,
        Fault::Stopped,
        Fault::KilledWithGuardians,
        Fault::StoppedWithGuardians,
    ] {
        check_fault(&mut cluster, &heartbeats, fault);
        engine.wait_until_empty();
    }
}

#[test]
#[ignore = "needs root and a container engine"]
fn containers_of_a_killed_unprivileged_worker_are_removed() {
    let engine = Engine::shared("stint-test-untraced");
    let cluster = Cluster::for_remote_workers(Options::one_replica()).start_replicas();
    let group = std::fs::metadata(&engine.socket).unwrap().gid();
    let config = format!(
        "[worker.containers]\nsocket = '{}'\n\
         [actions.long]\nshell = 'echo up; sleep 600'\ncontainer.image = '{}'",
        engine.socket, engine.image
    );
    let mut remote = unprivileged(&cluster, &config, group);
    start_job(&cluster, &json!({"action": "long"}));
    remote.wait_for_text("log", "cannot trace");

    // This is what systemd does when a unit's main process dies.
    remote.signal(Signal::STOP);
    signal(&guardians(remote.pid()), Signal::KILL);
    remote.kill();
    assert!(engine.containers().contains(" Up "));
    let run = stint(&["worker", "remove-containers", remote.file("data").to_str().unwrap()]);
    assert_eq!((run.code, engine.containers().as_str()), (Some(0), ""), "{run:?}");
}

/// Prepares a worker that requires fencing, with the action `beat` in a container.
fn strict_worker(engine: &Engine, cluster: &Cluster, heartbeats: &Heartbeats) -> RemoteWorker {
    let dir = cluster.dir().display();
    let config = format!(
        "[worker.containers]\nsocket = '{}'\nrequire_fencing = true\nvolumes = ['{dir}']\n\
         {}container = {{ image = '{}', volumes = ['{dir}:{dir}'] }}",
        engine.socket,
        heartbeats.action(),
        engine.image
    );
    RemoteWorker::new(cluster, &config)
}

#[test]
#[ignore = "needs root and a container engine"]
fn required_fencing_starts_no_untraced_program() {
    let engine = Engine::shared("stint-test-required");
    for is_hidden in [true, false] {
        let cluster = Cluster::for_remote_workers(Options::one_replica()).start_replicas();
        let heartbeats = Heartbeats::new(cluster.dir());
        let remote = strict_worker(&engine, &cluster, &heartbeats);
        let remote = if is_hidden {
            remote.started_by("unshare --pid --fork --mount-proc --kill-child")
        } else {
            remote.without("ptrace")
        };
        let remote = remote.start(&cluster);

        let failed = run(&cluster, "beat", "");

        failed.assert_failed("cannot trace the container");
        assert_eq!(heartbeats.leases(failed.job["id"].as_str().unwrap()), []);
        engine.wait_until_empty();
        remote.wait_for(&cluster, "the warnings", |worker| {
            worker["warnings"].to_string().contains("cannot be fenced") == is_hidden
        });
    }
}

#[test]
#[ignore = "needs root and a container engine"]
fn a_container_dies_with_its_guardian_without_pidfds() {
    let engine = Engine::shared("stint-test-no-pidfd");
    let cluster = Cluster::for_remote_workers(Options::one_replica()).start_replicas();
    let heartbeats = Heartbeats::new(cluster.dir());
    let mut remote =
        strict_worker(&engine, &cluster, &heartbeats).without("new_calls").start(&cluster);
    let id = cluster.submit(0, r#"{"action":"beat"}"#);
    heartbeats.wait_for(&id);

    let fault = WorkerFault::KilledWithGuardians.inject(&mut remote, &cluster);

    wait_for("the container to exit", || heartbeats.alive(&id).pop().map_or(Ok(()), Err));
    fault.heal(&mut remote, &cluster);
    heartbeats.assert_fenced(&cluster.wait_for_status(0, &id, "done"));
}
