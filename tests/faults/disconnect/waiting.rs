//! A worker is unreachable, and the cluster waits for its runs.

use rustix::process::Signal;
use serde_json::json;

use super::{assert_first_attempt, beating, cluster, start_beat, submit};
use crate::faults::fencing::beats::Beats;
use crate::support::guardians::{guardians, signal};
use crate::support::wait_for;

const HOUR: &str = "disconnect_timeout = '1h'\n";

#[test]
fn a_dead_worker_keeps_its_runs_and_their_limits() {
    let cluster = cluster(1);
    let beats = Beats::new(cluster.dir());
    let remote = beating(&cluster, &beats, "a", HOUR);
    cluster.apply("actions.beat.max_running = 2");
    let [kept, canceled] = ["a || b"; 2].map(|place| start_beat(&cluster, &beats, place));
    let _spare = beating(&cluster, &beats, "b", HOUR);
    let refused = cluster.stint(&["worker", "confirm-off", &remote.id()]);
    assert!(refused.err.contains("still has its lease"), "{refused:?}");

    remote.signal(Signal::STOP);
    assert_eq!(remote.wait_for_status(&cluster, "dead")["running"], 2);
    let third = submit(&cluster, &json!({"action": "beat", "where": "b"}));
    assert_eq!(cluster.job(0, &third)["waitDetail"]["kind"], "limit");
    let status = cluster.stint(&["status"]).out;
    assert!(status.contains("is disconnected and keeps 2 runs"), "{status}");
    cluster.post(0, &format!("/api/v0/jobs/{canceled}/cancel"), "").unwrap();
    assert_first_attempt(&cluster.job(0, &canceled), "cancel_request");

    remote.signal(Signal::CONT);
    assert_first_attempt(&cluster.wait_for_status(0, &canceled, "cancel"), "cancel");
    beats.wait_for(&third);
    assert_eq!(remote.wait_for_status(&cluster, "running")["epoch"], 1);
    assert_first_attempt(&cluster.job(0, &kept), "running");
    assert!(!beats.alive(&kept).is_empty());
}

#[test]
fn a_run_is_gone_and_reported_when_its_timeout_passes() {
    let mut cluster = cluster(3);
    let beats = Beats::new(cluster.dir());
    let remote = beating(&cluster, &beats, "a", "disconnect_timeout = '5s'\n");
    cluster.apply(
        "notifiers.ops.action = 'page'\nactions.page.command = ['true']\nactions.beat.notify.failure = 'ops'",
    );
    let id = start_beat(&cluster, &beats, "a || b");
    let _spare = beating(&cluster, &beats, "b", "");

    let guardians = guardians(remote.pid());
    remote.signal(Signal::STOP);
    signal(&guardians, Signal::STOP);
    remote.wait_for_status(&cluster, "dead");
    assert!(!beats.alive(&id).is_empty(), "the run was killed when the lease expired");
    cluster.kill(cluster.leader());

    beats.assert_fenced(&cluster.wait_for_status(cluster.running_replica(), &id, "done"));
    let notification = wait_for("a notification", || {
        cluster.list(cluster.running_replica(), "action=page")?.pop().ok_or_else(String::new)
    });
    assert!(notification["parameters"].to_string().contains("worker_lost"), "{notification}");
}

#[test]
fn a_restarted_worker_ends_the_wait_for_its_runs() {
    let cluster = cluster(1);
    let beats = Beats::new(cluster.dir());
    let mut remote = beating(&cluster, &beats, "a", HOUR);
    let id = start_beat(&cluster, &beats, "a");
    remote.kill();
    remote.wait_for_status(&cluster, "dead");
    assert_first_attempt(&cluster.job(0, &id), "running");
    remote.spawn(&cluster);
    beats.assert_fenced(&cluster.wait_for_status(0, &id, "done"));
}

#[test]
fn a_revoked_worker_keeps_its_runs_until_its_host_is_off() {
    let cluster = cluster(1);
    let beats = Beats::new(cluster.dir());
    let mut remote = beating(&cluster, &beats, "a", HOUR);
    let id = start_beat(&cluster, &beats, "a || b");
    let _spare = beating(&cluster, &beats, "b", HOUR);
    remote.signal(Signal::STOP);
    cluster.stint_with_retry(&["worker", "revoke", &remote.id()]);
    remote.wait_for_status(&cluster, "dead");
    assert_first_attempt(&cluster.job(0, &id), "running");

    remote.kill();
    wait_for("its run to end", || beats.alive(&id).is_empty().then_some(()).ok_or("still running"));
    cluster.stint_with_retry(&["worker", "confirm-off", &remote.id()]);
    beats.assert_fenced(&cluster.wait_for_status(0, &id, "done"));
    remote.wait_for(&cluster, "the worker's record to be removed", serde_json::Value::is_null);
    let audit = cluster.stint_with_retry(&["audit"]);
    assert!(audit.contains("ConfirmWorkerOff"), "{audit}");
}
