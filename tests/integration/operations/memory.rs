//! A cluster that runs low on memory.

use crate::support::memory::anonymous_kib;
use crate::support::{Cluster, Options, http::Response, wait_for};

/// Maximum number of jobs to try. Their parameters alone exceed the replica's memory limit.
const JOBS_MAX: usize = 1_000;

/// The replica's memory limit.
const MEMORY_MIB: u64 = 96;

/// Returns a job that stays waiting and has a 100 KiB parameter.
fn large() -> String {
    let text = "x".repeat(100 * 1024);
    format!(
        r#"{{"action":"noop","scheduledAt":"2099-01-01T00:00:00Z","parameters":{{"text":"{text}"}}}}"#
    )
}

/// Returns whether a submission was rejected because replica `id` is low on memory. A 503 is inconclusive.
fn is_rejected(response: &Response, id: &str) -> bool {
    if [202, 503].contains(&response.status) {
        return false;
    }
    assert_eq!((response.status, response.error_code().as_str()), (429, "TOO_MANY_REQUESTS"));
    assert!(response.body.contains("memory") && response.body.contains(id), "{response:?}");
    true
}

/// All replicas hold the same state, so the cluster rejects new jobs when any one of them runs low.
#[test]
fn new_jobs_are_rejected_while_any_replica_lacks_memory() {
    let mut cluster = Cluster::prepare(&Options::default());
    let limited = 2;
    cluster.edit_config(
        limited,
        "[replica]\n",
        &format!("[replica]\nmemory = \"{MEMORY_MIB}MiB\"\n"),
    );
    cluster.spawn_all();
    let id = cluster.replicas[limited].id.clone();
    let small = r#"{"action":"noop","scheduledAt":"2099-01-01T00:00:00Z"}"#;
    let first = cluster.submit(0, small);

    let large = large();
    let submit = |i: usize| cluster.post(i, "/api/v0/jobs", &large).expect("request failed");
    let accepted = (0..JOBS_MAX).take_while(|n| !is_rejected(&submit(n % 3), &id)).count();
    assert!((100..JOBS_MAX).contains(&accepted), "{accepted} jobs were accepted");
    let used = anonymous_kib(cluster.pid(limited)).expect("not running");
    assert!(used < MEMORY_MIB * 1024, "the replica uses {used} KiB");
    // Every replica rejects jobs, unless memory was just freed, and the status warns about it.
    for i in 0..3 {
        wait_for("a refusal", || {
            let response = submit(i);
            if is_rejected(&response, &id) { Ok(()) } else { Err(format!("{response:?}")) }
        });
    }
    let status = cluster.get(limited, "/api/v0/meta/cluster_status").expect("request failed").body;
    let is_warned = status.contains("MiB of memory") && status.contains("new jobs are refused");
    assert!(is_warned, "{status}");
    // Operations on existing jobs still work.
    cluster.assert_post(1, &format!("/api/v0/jobs/{first}/cancel"), "", 204);

    // A restart must also fit within the limit.
    cluster.kill(limited);
    cluster.spawn(limited);
    cluster.wait_until_healthy();
    let after_restart = anonymous_kib(cluster.pid(limited)).expect("not running");
    assert!(
        after_restart < MEMORY_MIB * 1024,
        "{after_restart} KiB after a restart, {used} before"
    );

    let bulk = r#"{"operation":"delete","all":true}"#;
    wait_for("all jobs to be deleted", || {
        let done = cluster.post(1, "/api/v0/jobs/bulk", bulk)?.json();
        if done["matched"] == 0 { Ok(()) } else { Err(done) }
    });
    cluster.post_until(0, "/api/v0/jobs", small, 202);
}

#[cfg(all_tests)]
#[test]
fn a_batch_is_accepted_if_its_defaults_fit_in_memory() {
    let mut cluster = Cluster::prepare(&Options::default());
    cluster.edit_config(2, "[replica]\n", "[replica]\nmemory = \"512MiB\"\n");
    cluster.spawn_all();
    let job = serde_json::json!({"action": "noop", "scheduledAt": "2099-01-01T00:00:00Z"});
    let batch = |jobs: usize| serde_json::json!({"jobs": vec![&job; jobs]}).to_string();
    cluster.post_until(2, "/api/v0/jobs/batch", &batch(1), 202);
    let config = serde_json::json!({"action": "noop", "parameters": {"text": "x".repeat(100_000)}});
    cluster.assert_post(2, "/api/v0/action_configs", &config.to_string(), 202);

    // This one fits alone, but not if each replica accepts one at the same time.
    let response = cluster.post(2, "/api/v0/jobs/batch", &batch(1_500)).expect("request failed");
    assert!(is_rejected(&response, &cluster.replicas[2].id), "{}", response.status);
    cluster.assert_post(2, "/api/v0/jobs/batch", &batch(800), 202);
}
