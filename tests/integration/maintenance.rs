//! Maintenance from the command line.

use std::fs;

use crate::support::cluster::path;
use crate::support::{Cluster, Options, wait_for};

const JOBS: &str = r#"
limits.db.max_running = 9
actions.load.shell = "true"
actions.report = { shell = "true", uses = "db", schedules = [{ schedule = "0 0 29 2 *" }] }
[actions.etl]
uses = "db"
steps.extract.shell = 'touch DIR/began; for i in $(seq 3000); do [ -e DIR/go ] && break; sleep 0.1; done'
steps.publish = { action = "load", after = ["extract"] }
"#;

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Starts a cluster with a run whose first step is running, and returns the run's id.
fn with_started_run() -> (Cluster, String) {
    let cluster =
        Cluster::start(&Options { worker: "declared_actions = true", ..Options::one_replica() });
    cluster.wait_for_newest_level();
    cluster.apply(&JOBS.replace("DIR", path(cluster.dir())));
    let run = cluster.submit(0, r#"{"action": "etl"}"#);
    wait_for("the first step", || fs::metadata(cluster.dir().join("began")));
    (cluster, run)
}

#[test]
fn a_started_run_stays_held_across_a_restart() {
    let (mut cluster, run) = with_started_run();
    let id = cluster.stint_ok(&words("maintenance start --uses db --for 1h --reason vacuum")).out;
    let listed = &cluster.stint_json(&words("maintenance list"))["maintenance"][0];
    assert_eq!(listed["actions"], serde_json::json!(["etl", "report"]));
    assert_eq!(listed["running"], 1);
    fs::write(cluster.dir().join("go"), "").expect("I/O error");
    let second = cluster.stint_ok(&words("maintenance start --action etl --for 9m --wait")).out;
    cluster.stint_ok(&["maintenance", "end", second.trim()]);
    cluster.kill(0);
    cluster.spawn(0);
    cluster.wait_until_healthy();

    cluster.run_job(0, r#"{"action": "load"}"#);
    let attention = cluster.get_json(0, "/api/v0/attention");
    assert!(!attention["items"].to_string().contains("vacuum"), "it is no problem: {attention}");
    let get = format!("job get {run}");
    let lists = ["job list", "cron list", "queue list", "status"];
    for line in lists.into_iter().chain([get.as_str(), "cron get report", "action show etl"]) {
        let shown = cluster.stint(&words(line)).out;
        assert!(shown.contains("(vacuum)") && shown.contains("until "), "{line}: {shown}");
    }
    cluster.stint_ok(&["maintenance", "end", id.trim()]);
    cluster.wait_for_status(0, &run, "done");
}

#[cfg(all_tests)]
#[test]
fn a_renamed_action_stays_held() {
    let cluster =
        Cluster::start(&Options { worker: "declared_actions = true", ..Options::one_replica() });
    cluster.wait_for_newest_level();
    cluster.apply("actions.dump.shell = 'true'");
    let id = cluster.stint_ok(&words("maintenance start --action dump --for 1h")).out;
    let job = cluster.submit(0, r#"{"action": "dump"}"#);
    cluster.apply("actions.export = { shell = 'true', renamed_from = 'dump' }");
    assert_eq!(cluster.stint_json(&["job", "get", &job])["waitDetail"]["kind"], "maintenance");
    cluster.stint_ok(&["maintenance", "end", id.trim()]);
    cluster.wait_for_status(0, &job, "done");
}

#[cfg(all_tests)]
#[test]
fn a_pause_names_the_steps_that_still_start() {
    let (cluster, _) = with_started_run();
    let paused = cluster.stint_ok(&words("queue pause etl"));
    assert!(paused.err.contains("still start these steps: publish\n"), "{paused:?}");
}

#[cfg(all_tests)]
#[test]
fn a_wait_includes_prefetched_jobs() {
    let cluster =
        Cluster::start(&Options { worker: "declared_actions = true", ..Options::one_replica() });
    cluster.wait_for_newest_level();
    let ledger = cluster.dir().join("ledger");
    let script = format!("echo >> {}; sleep 0.1", path(&ledger));
    cluster
        .apply(&format!("actions.send = {{ shell = '{script}', max_running = 1, prefetch = 16 }}"));
    cluster.submit_many(200, &serde_json::json!({"action": "send"}));
    wait_for("the first job", || fs::metadata(&ledger));
    cluster.stint_ok(&words("maintenance start --action send --for 1h --wait"));
    let sent = fs::metadata(&ledger).expect("I/O error").len();
    assert_eq!(cluster.get_json(0, "/api/v0/maintenance")["maintenance"][0]["held"], 200 - sent);
}

#[cfg(all_tests)]
#[test]
fn a_wait_fails_if_the_maintenance_ends_first() {
    let (cluster, _) = with_started_run();
    let run = cluster.stint(&words("maintenance start --all --for 2s --wait")).assert_code(1);
    assert!(run.err.contains("ended before its running jobs"), "{run:?}");
}

#[cfg(all_tests)]
#[test]
fn a_misspelled_name_holds_nothing() {
    let (cluster, _) = with_started_run();
    let run =
        cluster.stint(&words("maintenance start --uses db --uses bd --for 1h")).assert_code(7);
    assert!(run.err.contains("\"bd\""), "{run:?}");
    assert_eq!(cluster.stint_ok(&words("maintenance list")).out, "");
}
