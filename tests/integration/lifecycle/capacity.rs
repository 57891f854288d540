//! Changing a worker's capacity while jobs use it.

#![cfg(all_tests)]

use jiff::Timestamp;
use serde_json::json;

use super::{attempt_outcomes, worker};
use crate::support::{Cluster, Options, faketime, wait_for};

const SLEEPER: &str = "[actions.sleeper]\ncommand = [\"sleep\", \"{param:SECONDS}\"]\n";

fn sleeper(seconds: &str) -> String {
    let parameters = format!(r#""parameters":{{"SECONDS":"{seconds}"}}"#);
    format!(r#"{{"action":"sleeper","capacityMap":{{"scan":1}},{parameters}}}"#)
}

#[test]
fn lowering_capacity_blocks_only_new_jobs() {
    let options = Options { capacity: "{ scan = 3 }", actions: SLEEPER, ..Options::one_replica() };
    let cluster = Cluster::start(&options);
    let id = cluster.replicas[0].id.clone();
    let set = |amount: &str| {
        cluster.stint(&["worker", "capacity", &id, amount]).assert_code(0);
    };
    let running: Vec<_> = ["3", "600", "600"].map(|s| cluster.submit(0, &sleeper(s))).into();
    for job in &running {
        cluster.wait_for_status(0, job, "running");
    }
    set("scan=1");
    let record = worker(&cluster, 0, &id);
    assert_eq!(
        (&record["capacityMap"], &record["capacityInUse"]),
        (&json!({"scan":1}), &json!({"scan":3}))
    );
    let next = cluster.submit(0, &sleeper("0"));
    let waiting = cluster.job(0, &next);
    let detail = &waiting["waitDetail"];
    assert_eq!(detail["kind"], "capacity_in_use", "{waiting}");
    assert_eq!(detail["capacityMap"], json!({"scan":1}), "{waiting}");
    let mut holders = running.clone();
    holders.sort();
    assert_eq!(detail["jobIDs"], json!(holders), "{waiting}");
    // Two jobs remain after one ends, which still exceeds the capacity.
    cluster.wait_for_status(0, &running[0], "done");
    assert_eq!(cluster.job(0, &next)["status"], "waiting");
    set("scan=0");
    let waiting = cluster.job(0, &next);
    assert_eq!(waiting["waitDetail"]["kind"], "no_worker_has", "{waiting}");
    for job in &running[1..] {
        let job = cluster.job(0, job);
        assert_eq!(
            (&job["status"], attempt_outcomes(&job)),
            (&"running".into(), vec![""]),
            "{job}"
        );
    }
    set("scan=3");
    cluster.wait_for_status(0, &next, "done");
    for job in &running[1..] {
        cluster.delete(0, &format!("/api/v0/jobs/{job}")).expect("request failed");
    }
    wait_for("all capacity to be released", || {
        let record = worker(&cluster, 0, &id);
        if record["capacityInUse"] == json!({}) { Ok(()) } else { Err(record) }
    });
}

#[test]
#[ignore = "needs libfaketime"]
fn a_job_starts_when_a_reservation_lapses() {
    let options = Options { capacity: "{ scan = 4 }", actions: SLEEPER, ..Options::one_replica() };
    let mut cluster = Cluster::prepare(&options);
    let clock = faketime::install(&mut cluster);
    // The hour ends early in a minute, so that a search in each minute comes too late.
    faketime::set(&clock, -(Timestamp::now().as_second() % 60));
    cluster.spawn_all();
    cluster.wait_for_newest_level();
    let started_at = |id: &str| {
        let attempts = cluster.get_json(0, &format!("/api/v0/jobs/{id}/attempts"));
        let at = attempts["attempts"][0]["startedAt"].as_str().ok_or("no attempt");
        at.map(|at| at.parse::<Timestamp>().expect("invalid time").as_second())
    };
    let service = cluster.submit(0, &sleeper("600"));
    let lapse = wait_for("the service", || started_at(&service)) + 3_600;
    cluster.submit(0, r#"{"action":"noop","capacityMap":{"scan":4}}"#);
    let small = cluster.submit(0, &sleeper("0"));

    faketime::set(&clock, lapse - 3 - Timestamp::now().as_second());
    let delay = wait_for("the small job", || started_at(&small)) - lapse;
    assert!((0..30).contains(&delay), "it started {delay} s after the hour");
}
