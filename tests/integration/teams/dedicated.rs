//! The workers of a team, which run other jobs only if the action names them.

#![cfg(all_tests)]

use serde_json::json;

use super::{cluster, start_worker};
use crate::support::{Cluster, text, wait_for};

const PAY: &str = "[actions.pay]\nshell = 'true'\n";

fn submit(cluster: &Cluster, action: &str) -> String {
    cluster.submit(0, &json!({"action": action}).to_string())
}

fn wait_until_blocked(cluster: &Cluster, job: &str) {
    wait_for("the reason to wait", || {
        let job = cluster.get_json(0, &format!("/api/v0/jobs/{job}"));
        job["waitReason"].to_string().contains("dedicated to a team").then_some(()).ok_or(job)
    });
}

#[test]
fn other_jobs_wait_for_a_worker_outside_the_teams() {
    let cluster = cluster();
    let _amber = start_worker(&cluster, "amber");
    wait_until_blocked(&cluster, &submit(&cluster, "noop"));
    let workflow = "[actions.flow]\nworkspace = true\nsteps.only.shell = 'true'\n";
    let notifier = "[notifiers.ops]\nwebhook.url = 'http://127.0.0.1:9/'\n";
    let applied =
        cluster.try_apply(&format!("{PAY}{workflow}{notifier}"), &["--yes"]).assert_code(0);
    assert!(format!("{applied:?}").contains("dedicated to a team"), "{applied:?}");
    let jobs = ["pay", "noop", "flow"].map(|action| submit(&cluster, action));

    let warnings = cluster.status(0)["clusterWarnings"].to_string();
    assert_eq!(warnings.matches("dedicated to a team").count(), 3, "{warnings}");
    let notifiers = cluster.get_json(0, "/api/v0/notifiers").to_string();
    assert!(notifiers.contains("dedicated to a team"), "{notifiers}");
    let listed = cluster.get_json(0, "/api/v0/workers").to_string();
    assert!(!listed.contains("\"pay\"") && !listed.contains("\"noop\""), "{listed}");

    let general = start_worker(&cluster, "general");
    let finished = jobs.map(|job| cluster.wait_for_finish(0, &job));
    assert!(finished.iter().all(|job| job["status"] == "done"), "{finished:?}");
    assert_eq!(text(&finished[0]["workerID"]), general.id());
}

#[test]
fn an_action_that_names_a_teams_workers_runs_there() {
    let cluster = cluster();
    let amber = start_worker(&cluster, "amber");
    cluster.apply(&format!("{PAY}where = 'pool != cobalt'"));
    let job = submit(&cluster, "pay");
    wait_until_blocked(&cluster, &job);

    cluster.apply(&format!("{PAY}where = 'pool == amber'"));

    assert_eq!(text(&cluster.wait_for_finish(0, &job)["workerID"]), amber.id());
}

#[test]
fn a_worker_that_leaves_its_team_runs_other_jobs() {
    let cluster = cluster();
    cluster.apply(PAY);
    let _amber = start_worker(&cluster, "amber");
    let job = submit(&cluster, "pay");

    cluster.apply(&super::TEAMS.replace("== amber", "== elsewhere"));

    assert_eq!(cluster.wait_for_finish(0, &job)["status"], "done");
}
