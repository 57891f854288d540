//! A worker is unreachable, and the cluster waits for its runs.

use rustix::process::Signal;
use serde_json::json;

use super::{assert_first_attempt, cluster, heartbeat_worker, start_heartbeat_job, submit};
use crate::faults::fencing::heartbeats::Heartbeats;
use crate::support::guardians::{guardians, signal};
use crate::support::wait_for;

const ONE_HOUR_TIMEOUT: &str = "disconnect_timeout = '1h'\n";

#[cfg(all_tests)]
#[test]
fn a_dead_worker_keeps_its_runs_and_their_limits() {
    let cluster = cluster(1);
    let heartbeats = Heartbeats::new(cluster.dir());
    let remote = heartbeat_worker(&cluster, &heartbeats, "a", ONE_HOUR_TIMEOUT);
    cluster.apply("actions.beat.max_running = 2");
    let [kept, canceled] =
        ["a || b"; 2].map(|selector| start_heartbeat_job(&cluster, &heartbeats, selector));
    let _spare = heartbeat_worker(&cluster, &heartbeats, "b", ONE_HOUR_TIMEOUT);
    let rejected = cluster.stint(&["worker", "confirm-off", &remote.id()]);
    assert!(rejected.err.contains("still has its lease"), "{rejected:?}");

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
    heartbeats.wait_for(&third);
    assert_eq!(remote.wait_for_status(&cluster, "running")["epoch"], 1);
    assert_first_attempt(&cluster.job(0, &kept), "running");
    assert!(!heartbeats.alive(&kept).is_empty());
}

#[cfg(all_tests)]
#[test]
fn run_is_killed_and_reported_after_its_disconnect_timeout() {
    let mut cluster = cluster(3);
    let heartbeats = Heartbeats::new(cluster.dir());
    let remote = heartbeat_worker(&cluster, &heartbeats, "a", "disconnect_timeout = '5s'\n");
    cluster.apply(
        "notifiers.ops.action = 'page'\nactions.page.command = ['true']\nactions.beat.notify.failure = 'ops'",
    );
    let id = start_heartbeat_job(&cluster, &heartbeats, "a || b");
    let _spare = heartbeat_worker(&cluster, &heartbeats, "b", "");

    let guardians = guardians(remote.pid());
    remote.signal(Signal::STOP);
    signal(&guardians, Signal::STOP);
    remote.wait_for_status(&cluster, "dead");
    assert!(!heartbeats.alive(&id).is_empty(), "the run was killed when the lease expired");
    cluster.kill(cluster.leader());

    heartbeats.assert_fenced(&cluster.wait_for_status(cluster.running_replica(), &id, "done"));
    let notification = wait_for("a notification", || {
        cluster.list(cluster.running_replica(), "action=page")?.pop().ok_or_else(String::new)
    });
    assert!(notification["parameters"].to_string().contains("worker_lost"), "{notification}");
}

#[test]
fn restarted_worker_releases_its_runs_immediately() {
    let cluster = cluster(1);
    let heartbeats = Heartbeats::new(cluster.dir());
    let mut remote = heartbeat_worker(&cluster, &heartbeats, "a", ONE_HOUR_TIMEOUT);
    let id = start_heartbeat_job(&cluster, &heartbeats, "a");
    remote.kill();
    remote.wait_for_status(&cluster, "dead");
    assert_first_attempt(&cluster.job(0, &id), "running");
    remote.spawn(&cluster);
    heartbeats.assert_fenced(&cluster.wait_for_status(0, &id, "done"));
}

#[cfg(all_tests)]
#[test]
fn revoked_worker_keeps_its_runs_until_confirmed_off() {
    let cluster = cluster(1);
    let heartbeats = Heartbeats::new(cluster.dir());
    let mut remote = heartbeat_worker(&cluster, &heartbeats, "a", ONE_HOUR_TIMEOUT);
    let id = start_heartbeat_job(&cluster, &heartbeats, "a || b");
    let _spare = heartbeat_worker(&cluster, &heartbeats, "b", ONE_HOUR_TIMEOUT);
    remote.signal(Signal::STOP);
    cluster.stint_with_retry(&["worker", "revoke", &remote.id()]);
    remote.wait_for_status(&cluster, "dead");
    assert_first_attempt(&cluster.job(0, &id), "running");

    remote.kill();
    wait_for("its run to end", || {
        heartbeats.alive(&id).is_empty().then_some(()).ok_or("still running")
    });
    cluster.stint_with_retry(&["worker", "confirm-off", &remote.id()]);
    heartbeats.assert_fenced(&cluster.wait_for_status(0, &id, "done"));
    remote.wait_for(&cluster, "the worker's record to be removed", serde_json::Value::is_null);
    let audit = cluster.stint_with_retry(&["audit"]);
    assert!(audit.contains("ConfirmWorkerOff"), "{audit}");
}
