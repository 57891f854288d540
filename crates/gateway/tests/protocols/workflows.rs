//! Runs of workflows and jobs with `after`. Approval steps stand in for commands, so no worker is needed.

use serde_json::{Value, json};

use crate::harness::{TestCluster, until};

const DECLARED: &str = r#"
[actions.inner.steps.check]
approval = {}
[actions.release.steps.first]
approval = { message = "ship it?" }
[actions.release.steps.second]
action = "inner"
after = ["first"]
[actions.release.steps.cleanup]
approval = {}
after = ["second"]
when = "always"
[actions.pair.steps.legal]
approval = {}
[actions.pair.steps.sales]
approval = {}
"#;

async fn start() -> TestCluster {
    let cluster = TestCluster::start().await;
    post(&cluster, "/declarations", json!({"text": DECLARED}), 200).await;
    cluster
}

async fn post(cluster: &TestCluster, path: &str, body: Value, status: u16) -> Value {
    let response = cluster.post(&format!("/api/v0{path}"), &body.to_string()).await;
    assert_eq!(response.status, status, "{path}: {response:?}");
    if status == 204 { Value::Null } else { response.json() }
}

async fn get(cluster: &TestCluster, path: &str) -> Value {
    cluster.get(&format!("/api/v0{path}")).await.json()
}

fn text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// Submits a job, and returns its id.
async fn submit(cluster: &TestCluster, body: Value) -> String {
    text(&post(cluster, "/jobs", body, 202).await, "/id").to_owned()
}

async fn wait_for(cluster: &TestCluster, id: &str, status: &str) {
    let path = format!("/jobs/{id}");
    until(status, async || text(&get(cluster, &path).await, "/status") == status).await;
}

async fn states(cluster: &TestCluster, run: &str) -> String {
    let run = get(cluster, &format!("/jobs/{run}/steps")).await;
    [0, 1, 2].map(|step| text(&run, &format!("/steps/{step}/state"))).join(" ")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resumed_run_adopts_its_approved_step() {
    let cluster = start().await;
    let run = submit(&cluster, json!({"action": "release"})).await;
    wait_for(&cluster, &run, "running").await;
    assert_eq!(states(&cluster, &run).await, "waiting blocked blocked");
    post(&cluster, &format!("/jobs/{run}/resume"), json!({}), 409).await;
    post(&cluster, &format!("/jobs/{run}/approve"), json!({"step": "missing"}), 400).await;
    let first =
        post(&cluster, &format!("/jobs/{run}/approve"), json!({"comment": "ok"}), 200).await;
    assert_eq!((text(&first, "/step"), text(&first, "/runID")), ("first", run.as_str()));
    assert_eq!(text(&first, "/approval/decision"), "approved");
    post(&cluster, &format!("/jobs/{}/retry", text(&first, "/id")), json!({}), 409).await;
    post(&cluster, &format!("/jobs/{run}/reject"), json!({"step": "second/check"}), 200).await;
    post(&cluster, &format!("/jobs/{run}/approve"), json!({}), 200).await;
    wait_for(&cluster, &run, "error").await;
    assert_eq!(states(&cluster, &run).await, "succeeded failed succeeded");

    let resumed = post(&cluster, &format!("/jobs/{run}/resume"), json!({}), 202).await;

    wait_for(&cluster, text(&resumed, "/id"), "running").await;
    post(&cluster, &format!("/jobs/{run}/resume"), json!({}), 409).await;
    let runs = get(&cluster, "/runs?action=release").await;
    assert_eq!(text(&runs, "/runs/0/resumedFromID"), run);
    assert_eq!(text(&runs, "/runs/0/steps/0/jobID"), text(&first, "/id"));
    assert_eq!(text(&runs, "/runs/1/failedStep"), "second/check");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_two_waiting_approvals_must_be_named() {
    let cluster = start().await;
    let run = submit(&cluster, json!({"action": "pair"})).await;
    let path = format!("/jobs/{run}/approve");
    let refused = post(&cluster, &path, json!({}), 400).await.to_string();
    assert!(refused.contains("(legal, sales); name one of them, with --step"), "{refused}");
    post(&cluster, &path, json!({"step": "sales"}), 200).await;
    assert_eq!(text(&post(&cluster, &path, json!({}), 200).await, "/step"), "legal");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_forced_cancel_skips_always_steps() {
    let cluster = start().await;
    let run = submit(&cluster, json!({"action": "release"})).await;
    wait_for(&cluster, &run, "running").await;
    post(&cluster, &format!("/jobs/{run}/cancel"), json!({}), 204).await;
    assert!(states(&cluster, &run).await.ends_with(" waiting"));
    post(&cluster, &format!("/jobs/{run}/cancel?force=true"), json!({}), 204).await;
    wait_for(&cluster, &run, "cancel").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_judges_live_and_finished_predecessors() {
    let cluster = start().await;
    let first = submit(&cluster, json!({"action": "inner"})).await;
    let after = |when: &str| json!({"action": "inner", "after": [first], "when": when});
    let early = submit(&cluster, after("success")).await;
    let blocked = get(&cluster, &format!("/jobs/{early}")).await;
    assert_eq!(text(&blocked, "/waitDetail/kind"), "after");
    assert_eq!(text(&blocked, "/after/0"), first);
    wait_for(&cluster, &first, "running").await;

    post(&cluster, &format!("/jobs/{first}/reject"), json!({}), 200).await;

    wait_for(&cluster, &early, "cancel").await;
    let skipped = get(&cluster, &format!("/jobs/{early}")).await;
    assert_eq!(text(&skipped, "/endReason"), "upstream_failed");
    wait_for(&cluster, &submit(&cluster, after("failure")).await, "running").await;
    let batch = post(&cluster, "/jobs/batch", json!({"jobs": [after("success")]}), 202).await;
    wait_for(&cluster, text(&batch, "/jobs/0/id"), "cancel").await;
    for (fields, status) in [
        (json!({"action": "inner", "when": "always"}), 400),
        (json!({"action": "inner", "after": ["1fcf"]}), 400),
        (json!({"action": "inner", "after": ["1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b"]}), 404),
        (after("sometimes"), 400),
    ] {
        post(&cluster, "/jobs", fields, status).await;
    }
    cluster.stop().await;
}
