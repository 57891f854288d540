//! Edits of a jobs file: what stays behind, renames, revisions and rollbacks.

use serde_json::{Value, json};

use crate::support::{Cluster, Options};

#[cfg(all_tests)]
mod rollbacks;

const DUMP: &str = "[actions.dump]\nshell = 'true'\nschedules = [{ schedule = '@yearly' }]";
const EXPORT: &str = "[actions.export]\nrenamed_from = 'dump'\nshell = 'true'
    schedules = [{ name = 'yearly', renamed_from = '', schedule = '@yearly' }]";
const THREE_YEARS: [&str; 3] = ["--from=2020-01-01", "--to=2022-01-01", "--wait"];

fn cluster_with(file: &str) -> Cluster {
    let cluster =
        Cluster::start(&Options { worker: "declared_actions = true", ..Options::one_replica() });
    cluster.wait_for_newest_level();
    cluster.apply(file);
    cluster
}

/// Starts a cluster whose schedule of `dump` is paused, and has three finished periods.
fn cluster_with_periods() -> Cluster {
    let cluster = cluster_with(DUMP);
    backfill(&cluster, &["dump"]);
    cluster.stint_ok(&["cron", "pause", "dump"]);
    cluster
}

fn backfill(cluster: &Cluster, schedule: &[&str]) {
    cluster.stint_ok(&[&["cron", "backfill"], schedule, &THREE_YEARS].concat());
}

fn get(cluster: &Cluster, path: &str) -> Value {
    cluster.get(0, &format!("/api/v0{path}")).expect("request failed").json()
}

fn run(cluster: &Cluster, action: &str, status: &str) -> Value {
    cluster.wait_for_status(0, &cluster.submit(0, &json!({"action": action}).to_string()), status)
}

#[cfg(all_tests)]
#[test]
fn apply_names_what_still_differs() {
    let cluster = cluster_with(DUMP);
    let file = DUMP.replace("dump", "export");
    let applied = cluster.try_apply(&file, &[]).assert_code(0);
    assert!(applied.err.contains("add renamed_from = \"dump\""), "{applied:?}");
    cluster.stint_ok(&["cron", "pause", "export"]);
    let again = cluster.try_apply(&file, &["--dry-run"]).assert_code(0);
    for text in
        ["differs", "schedule of dump; remove with --prune", "still paused: schedule of export"]
    {
        assert!(again.err.contains(text), "{text}: {again:?}");
    }
}

#[cfg(all_tests)]
#[test]
fn a_prune_says_what_it_forgets() {
    let planned = cluster_with_periods()
        .try_apply("set = 'default'", &["--prune", "--dry-run"])
        .assert_code(2);
    for text in ["forgets the pause of: schedule of dump", "forgets which periods"] {
        assert!(planned.err.contains(text), "{text}: {planned:?}");
    }
}

#[test]
fn a_schedule_survives_a_rename_and_its_rollback() {
    let cluster = cluster_with_periods();
    let assert_intact = |action: &str, name: &str| {
        assert_eq!(get(&cluster, &format!("/crons/{action}?name={name}"))["isPaused"], true);
        let stats = get(&cluster, &format!("/crons/{action}/stats?name={name}"));
        assert_eq!(stats["daysTotal"]["runs"], 3, "{stats}");
        assert_eq!(cluster.list(0, &format!("action={action}")).unwrap().len(), 3);
    };
    cluster.apply(EXPORT);
    cluster.try_apply(EXPORT, &["--dry-run", "--prune"]).assert_code(0);
    backfill(&cluster, &["export", "--name=yearly"]);
    assert_intact("export", "yearly");
    cluster.stint_ok(&["revision", "rollback", "1", "--yes"]);
    cluster.try_apply(DUMP, &["--dry-run", "--prune"]).assert_code(0);
    backfill(&cluster, &["dump"]);
    assert_intact("dump", "");
}

#[cfg(all_tests)]
#[test]
fn the_old_name_is_accepted_while_the_key_is_there() {
    let cluster = cluster_with(DUMP);
    let submit = ["job", "submit", "dump", "--idempotency-key=one"];
    let first = cluster.stint_json(&submit);
    cluster.wait_for_status(0, first["id"].as_str().unwrap(), "done");
    cluster.apply(EXPORT);
    assert_eq!(cluster.stint_json(&submit)["id"], first["id"]);
    assert_eq!(run(&cluster, "dump", "done")["action"], "export");
    cluster.apply(&EXPORT.replace("renamed_from = 'dump'", ""));
    assert_eq!(cluster.post(0, "/api/v0/jobs", r#"{"action":"dump"}"#).unwrap().status, 404);
}

#[cfg(all_tests)]
#[test]
fn a_failed_run_is_resumed_under_its_new_name() {
    let steps =
        "steps.a.shell = 'true'\nsteps.b = { after = 'a', shell = 'test $STINT_ACTION = load.b' }";
    let cluster = cluster_with(&format!("[actions.etl]\n{steps}"));
    let failed = run(&cluster, "etl", "error");
    cluster.apply(&format!("[actions.load]\nrenamed_from = 'etl'\n{steps}"));
    let resumed = cluster.stint_json(&["job", "resume", failed["id"].as_str().unwrap()]);
    cluster.wait_for_status(0, resumed["id"].as_str().unwrap(), "done");
    assert_eq!(cluster.list(0, "action=load.a").unwrap().len(), 1);
}

#[cfg(all_tests)]
#[test]
fn a_wait_accepts_a_success_from_before_the_rename() {
    let cluster = cluster_with("actions.dump.shell = 'true'");
    let run_for_day = |action: &str| {
        let job = json!({"action": action, "scheduledAt": "2024-03-01T12:00:00Z"});
        cluster.wait_for_status(0, &cluster.submit(0, &job.to_string()), "done");
    };
    run_for_day("dump");
    cluster.apply("actions.export = { shell = 'true', renamed_from = 'dump' }\nactions.load.steps.a.wait_for.action = 'export'");
    run_for_day("load");
}

#[cfg(all_tests)]
#[test]
fn a_failure_can_be_traced_to_its_revision() {
    let mut cluster = cluster_with(DUMP);
    cluster.apply("actions.other.shell = 'true'");
    cluster.apply(&DUMP.replace("'true'", "'false'"));
    assert_eq!(run(&cluster, "dump", "error")["revision"], 3);
    cluster.kill(0);
    cluster.spawn(0);
    cluster.wait_until_healthy();
    let shown = cluster.stint(&["revision", "show", "3"]).assert_code(0).out;
    assert!(
        shown.contains("~ action dump\n    - shell = \"true\"\n    + shell = \"false\""),
        "{shown}"
    );
    cluster.stint_ok(&["revision", "rollback", "2", "--yes"]);
    assert_eq!(run(&cluster, "dump", "done")["revision"], 4);
    let listed = get(&cluster, "/revisions?action=dump");
    let numbers: Vec<_> =
        listed["revisions"].as_array().unwrap().iter().map(|it| it["number"].clone()).collect();
    assert_eq!(numbers, [4, 3, 1]);
}
