//! Batch submissions are atomic and idempotent.

use std::fs;

use serde_json::{Value, json};
use stint_client::{Client, v0};

use crate::support::cluster::path;
use crate::support::program::stint;
use crate::support::{Cluster, Options, TIMEOUT, wait_for};

const ACTIONS: &str = r#"
[actions.scan]
command = ["/bin/true"]
parameters.N = { pattern = "[0-9]+" }
"#;

/// Starts a cluster with the `scan` queue paused, so that its jobs can be counted.
fn cluster(replicas: usize) -> Cluster {
    let cluster = Cluster::start(&Options { replicas, actions: ACTIONS, ..Options::default() });
    cluster.wait_for_newest_level();
    assert_eq!(cluster.stint(&["queue", "pause", "scan"]).code, Some(0));
    cluster
}

fn due_scan_count(cluster: &Cluster, i: usize) -> Value {
    wait_for("the queue", || {
        let all = cluster.get(i, "/api/v0/queues")?.json();
        let scan =
            all["queues"].as_array().into_iter().flatten().find(|queue| queue["action"] == "scan");
        scan.map(|queue| queue["due"].clone()).ok_or(all.to_string())
    })
}

#[test]
fn batch_is_atomic_and_shares_keys_with_single_jobs() {
    let mut cluster = cluster(1);
    let single =
        ["job", "submit", "noop", "--idempotency-key", "old", "--address", &cluster.addresses()];
    let finished = stint(&single).out.trim().to_owned();
    cluster.wait_for_status(0, &finished, "done");
    // After the restart, the job's record is only on disk.
    cluster.stop(0);
    cluster.spawn(0);
    cluster.wait_until_healthy();
    let post = |last: &Value| {
        let old = json!({"action": "noop", "idempotencyKey": "old"});
        let new = json!({"action": "scan", "idempotencyKey": "new", "uniqueKey": "one"});
        let batch = json!({"jobs": [old, new, {"action": "scan"}, new, last]});
        cluster.post(0, "/api/v0/jobs/batch", &batch.to_string()).expect("request failed")
    };
    for (last, status, expected_text) in [
        (json!({"action": "unheard-of"}), 404, "jobs[4]: action"),
        (json!({"action": "scan", "parameters": {"N": "x"}}), 400, "jobs[4].parameters.N: "),
        (json!({"action": "scan", "params": {}}), 400, "jobs[4].params: "),
        (json!("scan"), 400, "jobs[4]: expected an object"),
        (json!({"action": "noop", "idempotencyKey": "new"}), 409, "jobs[4]: an earlier job"),
    ] {
        let response = post(&last);
        assert!(
            response.status == status && response.body.contains(expected_text),
            "{last}: {response:?}"
        );
        assert_eq!(response.json()["errors"][0]["detail"]["jobIndex"], "4", "{last}");
    }
    let other = r#"{"jobs":[{"action":"scan"},{"action":"scan","idempotencyKey":"old"}]}"#;
    let response = cluster.post(0, "/api/v0/jobs/batch", other).expect("request failed");
    assert!(response.status == 409 && response.body.contains(&finished), "{response:?}");
    assert_eq!(due_scan_count(&cluster, 0), 0);

    let response = post(&json!({"action": "scan", "uniqueKey": "one"})).json();
    let (new, plain) = (&response["jobs"][1]["id"], &response["jobs"][2]["id"]);
    let expected =
        [(&json!(finished), true), (new, false), (plain, false), (new, true), (new, true)];
    let expected = expected.map(|(id, existing)| json!({"id": id, "existing": existing}));
    assert_eq!(response, json!({"jobs": expected}));
    assert_eq!(due_scan_count(&cluster, 0), 2);
}

#[cfg(all_tests)]
#[test]
fn batch_key_returns_the_same_jobs_after_failover() {
    let mut cluster = cluster(3);
    let runtime = tokio::runtime::Runtime::new().expect("no runtime");
    let client = Client::builder()
        .endpoints(cluster.endpoints())
        .deadline(TIMEOUT)
        .build()
        .expect("client failed");
    let submit = |key: &str| -> Vec<String> {
        let jobs = vec![v0::SubmitJobRequest { action: "scan".into(), ..Default::default() }; 300];
        let batch = client.submit_jobs(v0::SubmitJobsRequest { jobs, idempotency_key: key.into() });
        runtime.block_on(batch).expect("no IDs").into_iter().map(|job| job.id).collect()
    };
    let first = submit("monday");
    let leader = cluster.leader();
    cluster.kill(leader);
    assert_eq!(submit("monday"), first);
    assert_ne!(submit("tuesday"), first);
    assert_eq!(due_scan_count(&cluster, (leader + 1) % 3), 600);
}

#[cfg(all_tests)]
#[test]
fn resubmitting_a_corrected_file_creates_no_duplicates() {
    let cluster = cluster(1);
    let file = cluster.dir().join("jobs.jsonl");
    let submit = |first: &str, last: &str| {
        // Each line appears twice on purpose, and must create two jobs.
        let lines =
            (0..10_000).map(|n| json!({"parameters": {"N": (n / 2).to_string()}}).to_string());
        let lines = lines.collect::<Vec<_>>().join("\r\n");
        fs::write(&file, format!("\u{feff}{first}\r\n{lines}\r\n{last}")).expect("I/O error");
        cluster.stint(&["job", "submit", "scan", "--from", path(&file), "--timeout=3m"])
    };
    let run = submit("", r#"{"deadline":"soon"}"#);
    assert!(run.code == Some(2) && run.err.contains("jobs.jsonl:10002: deadline: "), "{run:?}");
    assert_eq!(due_scan_count(&cluster, 0), 0);

    let run = submit("", r#"{"action":"scna"}"#);
    assert!(run.code == Some(7) && run.err.contains("jobs.jsonl:10002: action"), "{run:?}");
    assert!(run.err.contains("10000 of 10001 jobs"), "{run:?}");

    let run = submit(r#"{"priority":1}"#, r#"{"action":"scan"}"#);
    assert_eq!((run.code, run.out.lines().count()), (Some(0), 10_002), "{}", run.err);
    assert_eq!(due_scan_count(&cluster, 0), 10_002);
    let tenth = cluster.job(0, run.out.lines().nth(9).expect("no ID"));
    assert_eq!(tenth["parameters"]["N"], "4");
}
