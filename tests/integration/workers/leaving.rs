//! Remote workers that are drained, stopped, revoked or forgotten.

#![cfg(all_tests)]

use rustix::process::Signal;
use serde_json::{Value, json};

use super::{small_cluster, submit_and_wait};
use crate::faults::fencing::heartbeats::Heartbeats;
use crate::support::remote::RemoteWorker;

#[test]
fn jobs_of_a_departing_worker_move_without_overlap() {
    let cluster = small_cluster();
    let heartbeats = Heartbeats::new(cluster.dir());
    cluster.apply(&format!("{}stop_timeout = '1s'\n", heartbeats.action()));
    let config = "[worker]\ndeclared_actions = true\nfinish_limit = '0s'";
    let [mut departing, other] =
        [(); 2].map(|()| RemoteWorker::new(&cluster, config).start(&cluster));
    for method in ["drain", "stop", "revoke"] {
        cluster.stint_with_retry(&["worker", "drain", &other.id()]);
        cluster.stint_with_retry(&["worker", "resume", &departing.id()]);
        let id = cluster.submit(0, r#"{"action":"beat"}"#);
        heartbeats.wait_for(&id);
        cluster.stint_with_retry(&["worker", "resume", &other.id()]);
        match method {
            "drain" => {
                drop(cluster.stint_with_retry(&[
                    "worker",
                    "drain",
                    &departing.id(),
                    "--limit",
                    "1s",
                ]));
            }
            "stop" => departing.stop(),
            _ => drop(cluster.stint_with_retry(&["worker", "revoke", &departing.id()])),
        }
        let job = cluster.wait_for_status(0, &id, "done");
        heartbeats.assert_fenced(&job);
        assert_eq!(job["attempts"][0]["workerID"], departing.id(), "{method}");
        assert_eq!(job["workerID"], other.id(), "{method}");
        if method == "stop" {
            departing.spawn(&cluster);
        }
    }
    assert_eq!(departing.wait_for_exit(), Some(2));
    departing.wait_for_text("log", "was revoked");
    departing.wait_for(&cluster, "no such worker", Value::is_null);
    departing.assert_rejected(&cluster, "was revoked");
}

#[test]
fn worker_revoked_while_offline_needs_a_new_invitation() {
    let cluster = small_cluster();
    let mut remote =
        RemoteWorker::with_args(&cluster.invite_workers(&["--uses", "9"])).start(&cluster);
    for failed_starts in [2, 0] {
        let id = remote.id();
        remote.stop();
        cluster.stint_with_retry(&["worker", "revoke", &id]);
        for _ in 0..failed_starts {
            remote.assert_rejected(&cluster, "was revoked");
        }
        remote.args = cluster.invite_workers(&[]);
        remote = remote.start(&cluster);
        assert_ne!(remote.id(), id);
    }
}

#[test]
fn forgotten_worker_rejoins_only_with_an_invitation() {
    let cluster = small_cluster();
    let forget_after =
        |time| cluster.stint_with_retry(&["settings", "set", "--forget-workers-after", time]);
    let printed = cluster.stint_with_retry(&["worker", "invite", "--uses", "9"]);
    let [invited_worker, mut uninvited_worker] = [(); 2].map(|()| {
        let remote =
            RemoteWorker::with_args(&["--invitation-file=invited", "--set=worker.lease_ttl=2s"]);
        remote.write("invited", &printed);
        remote.start(&cluster)
    });
    let id = invited_worker.id();
    invited_worker.signal(Signal::STOP);
    uninvited_worker.kill();
    std::fs::remove_file(uninvited_worker.file("invited")).unwrap();
    forget_after("1s");
    invited_worker.wait_for(&cluster, "the worker to be forgotten", Value::is_null);
    uninvited_worker.wait_for(&cluster, "the worker to be forgotten", Value::is_null);
    forget_after("1h");

    uninvited_worker.assert_rejected(&cluster, "forgotten");
    invited_worker.signal(Signal::CONT);
    invited_worker.wait_for_status(&cluster, "running");
    assert_eq!(submit_and_wait(&cluster, "done", &json!({"action": "noop"}))["workerID"], id);
}
