//! A container is gone before its job runs elsewhere. Uses the same faults and checks as the tests for
//! processes.

use std::os::unix::fs::MetadataExt as _;

use rustix::process::Signal;
use serde_json::json;

use super::Engine;
use crate::actions::scripts::begin;
use crate::fencing::beats::Beats;
use crate::fencing::faults::{Fault, suffer};
use crate::harness::guardians::{guardians, signal};
use crate::harness::program::stint;
use crate::harness::{Cluster, Options};
use crate::workers::abilities::unprivileged;

#[test]
#[ignore = "needs root and a container engine"]
fn container_ends_with_its_lease_under_any_fault() {
    let (engine, dir) = (Engine::shared("stint-test-fenced"), tempfile::tempdir().unwrap());
    let beats = Beats::new(dir.path());
    let action = beats.action() + "container = { image = '$IMAGE', volumes = ['$DIR:$DIR'] }";
    let options = Options { actions: action.leak(), lease_ttl: "5s", ..Options::default() };
    let mut cluster = engine.cluster(dir.path(), &options);
    for fault in
        [Fault::Killed, Fault::Restarted, Fault::Stopped, Fault::KilledWhole, Fault::StoppedWhole]
    {
        suffer(&mut cluster, &beats, fault);
        engine.wait_until_empty();
    }
}

#[test]
#[ignore = "needs root and a container engine"]
fn containers_of_a_killed_unprivileged_worker_are_removed() {
    let engine = Engine::shared("stint-test-untraced");
    let cluster = Cluster::for_machines(Options { replicas: 1, ..Options::default() }).started();
    let group = std::fs::metadata(&engine.socket).unwrap().gid();
    let config = format!(
        "[worker.containers]\nsocket = '{}'\n\
         [actions.long]\nshell = 'echo up; sleep 600'\ncontainer.image = '{}'",
        engine.socket, engine.image
    );
    let mut machine = unprivileged(&cluster, &config, group);
    begin(&cluster, &json!({"action": "long"}));
    machine.writes("log", "cannot trace");

    // This is what systemd does when a unit's main process dies.
    machine.signal(Signal::STOP);
    signal(&guardians(machine.pid()), Signal::KILL);
    machine.kill();
    assert!(engine.containers().contains(" Up "));
    let run = stint(&["worker", "remove-containers", machine.file("data").to_str().unwrap()]);
    assert_eq!((run.code, engine.containers().as_str()), (Some(0), ""), "{run:?}");
}
