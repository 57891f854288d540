//! Remote workers that are drained, stopped, revoked or forgotten.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::{job_that_is, small};
use crate::fencing::beats::Beats;
use crate::harness::machine::Machine;

#[test]
fn jobs_of_a_departing_worker_move_without_overlap() {
    let cluster = small();
    let beats = Beats::new(cluster.dir());
    cluster.apply(&format!("{}stop_timeout = '1s'\n", beats.action()));
    let invited = cluster.invite_workers(&["--uses", "9"]);
    let [mut one, other] = [(); 2].map(|()| Machine::told(&invited).start(&cluster));
    for how in ["drain", "stop", "revoke"] {
        cluster.tell(&["worker", "drain", &other.id()]);
        cluster.tell(&["worker", "resume", &one.id()]);
        let id = cluster.submit(0, r#"{"action":"beat"}"#);
        beats.wait_for(&id);
        cluster.tell(&["worker", "resume", &other.id()]);
        match how {
            "drain" => drop(cluster.tell(&["worker", "drain", &one.id(), "--limit", "1s"])),
            "stop" => one.stop(),
            _ => drop(cluster.tell(&["worker", "revoke", &one.id()])),
        }
        let job = cluster.wait_for_status(0, &id, "done");
        beats.are_fenced(&job);
        assert_eq!(job["attempts"][0]["workerID"], one.id(), "{how}");
        assert_eq!(job["workerID"], other.id(), "{how}");
        if how == "stop" {
            one.spawn(&cluster);
        }
    }
    assert_eq!(one.wait_until_ended(), Some(2));
    one.writes("log", "was revoked");
    one.wait_for(&cluster, "no such worker", Value::is_null);
    one.is_refused(&cluster, "was revoked");
}

#[test]
fn worker_revoked_while_offline_needs_a_new_invitation() {
    let cluster = small();
    let mut machine = Machine::told(&cluster.invite_workers(&["--uses", "9"])).start(&cluster);
    for starts_in_vain in [2, 0] {
        let id = machine.id();
        machine.stop();
        cluster.tell(&["worker", "revoke", &id]);
        for _ in 0..starts_in_vain {
            machine.is_refused(&cluster, "was revoked");
        }
        machine.args = cluster.invite_workers(&[]);
        machine = machine.start(&cluster);
        assert_ne!(machine.id(), id);
    }
}

#[test]
fn forgotten_worker_rejoins_only_with_an_invitation() {
    let cluster = small();
    let forget_after = |time| cluster.tell(&["settings", "set", "--forget-workers-after", time]);
    let printed = cluster.tell(&["worker", "invite", "--uses", "9"]);
    let [with, mut without] = [(); 2].map(|()| {
        let machine = Machine::told(&["--invitation-file=invited", "--set=worker.lease_ttl=2s"]);
        machine.write("invited", &printed);
        machine.start(&cluster)
    });
    let id = with.id();
    with.signal(Signal::STOP);
    without.kill();
    std::fs::remove_file(without.file("invited")).unwrap();
    forget_after("1s");
    with.wait_for(&cluster, "the worker to be forgotten", Value::is_null);
    without.wait_for(&cluster, "the worker to be forgotten", Value::is_null);
    forget_after("1h");

    without.is_refused(&cluster, "forgotten");
    with.signal(Signal::CONT);
    with.wait_until(&cluster, "running");
    assert_eq!(job_that_is(&cluster, "done", &json!({"action": "noop"}))["workerID"], id);
}
