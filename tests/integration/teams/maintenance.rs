//! Teams see and hold only their own work.

#![cfg(all_tests)]

use serde_json::json;

use super::routes::jobs_file;
use super::{User, assert_refused, cluster};
use crate::support::Cluster;

fn with_actions() -> Cluster {
    let cluster = cluster();
    cluster.apply(&jobs_file("amber"));
    cluster.apply(&jobs_file("cobalt"));
    cluster
}

#[test]
fn the_maintenance_of_a_team_does_not_reach_another() {
    let cluster = with_actions();
    let [amber, cobalt] = ["amber", "cobalt"].map(|team| User::of_team(&cluster, team, "operator"));
    let id = amber.stint(&["maintenance", "start", "--all", "--for=1h"]).assert_code(0).out;
    let listed = cluster.get_json(0, "/api/v0/maintenance");
    assert_eq!(listed["maintenance"][0]["actions"], json!(["amber-flow", "amber-task"]));
    assert_eq!(cobalt.get("/maintenance").json(), json!({"maintenance": []}));
    assert!(!cobalt.get("/attention").body.contains(id.trim()));
    assert_refused(&cobalt.stint(&["maintenance", "end", id.trim()]), "no such maintenance");
    amber.stint(&["maintenance", "end", id.trim()]).assert_code(0);
}

#[test]
fn a_team_sees_its_part_of_the_maintenance_of_the_cluster() {
    let cluster = with_actions();
    let amber = User::of_team(&cluster, "amber", "admin");
    let id = cluster.stint_ok(&["maintenance", "start", "--all", "--for=1h", "--reason=move"]).out;
    cluster.stint_ok(&["job", "submit", "cobalt-task"]);
    let job = amber.get(&format!("/jobs/{}", amber.submit("amber-task"))).json();
    assert_eq!(job["waitDetail"]["maintenance"]["reason"], "move");
    let seen = &amber.get("/maintenance").json()["maintenance"][0];
    assert_eq!(json!([seen["actionCount"], seen["held"], seen["mayEnd"]]), json!([2, 1, false]));
    assert_refused(&amber.stint(&["maintenance", "end", id.trim()]), "is not limited to teams");
}

#[test]
fn a_viewer_with_an_action_submits_under_its_name() {
    let cluster = with_actions();
    let support =
        User::with_options(&cluster, "support", &["--role=viewer", "--action=amber-flow"]);
    support.submit("amber-flow");
    assert_eq!(support.post("/jobs", &json!({"action": "amber-task"})).status, 403);
    let jobs = &support.get("/jobs").json()["jobs"];
    assert_eq!(
        [&jobs[0]["submitter"], &jobs[1]["submitter"]],
        ["support"; 2],
        "a run and its step"
    );
}
