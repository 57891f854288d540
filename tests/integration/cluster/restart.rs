//! Accepted jobs survive restarts.

use serde_json::Value;

use crate::support::{Cluster, Options};

#[test]
fn accepted_jobs_survive_killing_all_replicas() {
    let mut cluster = Cluster::start(&Options::default());
    let later = r#"{"action":"noop","scheduledAt":"2099-01-01T00:00:00Z"}"#;
    let mut ids: Vec<_> = (0..50).map(|i| cluster.submit(i % 3, later)).collect();
    let finished = cluster.run_job(0, r#"{"action":"noop"}"#);
    ids.push(finished);
    ids.sort();
    for round in 0..3 {
        cluster.restart_all();
        for i in 0..3 {
            let jobs = cluster.list(i, "action=noop").expect("no list");
            let id = |job: &Value| job["id"].as_str().expect("no ID").to_owned();
            let mut found: Vec<_> = jobs.iter().map(id).collect();
            found.sort();
            assert_eq!(found, ids, "round {round}, replica {i}");
        }
    }
}
