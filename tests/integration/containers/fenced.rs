//! A container is gone before its job runs elsewhere. Uses the same faults and checks as the tests for
//! processes.

use std::os::unix::fs::MetadataExt as _;

use rustix::process::Signal;
use serde_json::json;

use super::Engine;
use crate::faults::fencing::faults::{Fault, check_fault};
use crate::faults::fencing::heartbeats::Heartbeats;
use crate::integration::actions::scripts::start_job;
use crate::integration::workers::capabilities::unprivileged;
use crate::support::guardians::{guardians, signal};
use crate::support::program::stint;
use crate::support::{Cluster, Options};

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
