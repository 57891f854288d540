//! A replica that joins with an empty disk after a compaction.

#![cfg(all_tests)]

use serde_json::Value;

use crate::support::{Cluster, Options, wait_for};

use super::{ACTIONS, compact, list, settings};

/// Fetches everything that a replica stores, as raw bodies so that no difference is missed.
fn snapshot_of(cluster: &Cluster, i: usize, ids: &[String]) -> Vec<(String, String)> {
    let mut paths: Vec<_> = ["jobs?limit=0", "crons", "meta/settings", "action_configs"]
        .iter()
        .map(|path| format!("/api/v0/{path}"))
        .collect();
    for id in ids {
        let job = format!("/api/v0/jobs/{id}");
        paths.extend([format!("{job}/logs"), format!("{job}/attempts"), job]);
    }
    let send = |path: String| {
        let response = wait_for(&path, || {
            let response = cluster.get(i, &path)?;
            let is_definite = response.status == 200 || response.status == 404;
            if is_definite { Ok(response) } else { Err(format!("{response:?}")) }
        });
        // Strip the `replicaID` at the end of the settings.
        let body = response.body.split(",\"replicaID\"").next().unwrap_or_default().to_owned();
        (path, body)
    };
    paths.into_iter().map(send).collect()
}

#[test]
fn new_replica_gets_only_the_compacted_history() {
    let options = Options { actions: ACTIONS, ..Options::default() };
    let mut cluster = Cluster::start(&options);
    let ids: Vec<_> = (0..40)
        .map(|n| {
            let body = format!(r#"{{"action":"say","parameters":{{"N":"{n}"}}}}"#);
            cluster.submit(n % 3, &body)
        })
        .collect();
    for id in &ids {
        cluster.wait_for_status(0, id, "done");
    }
    let deleted = &ids[7];
    cluster.delete(1, &format!("/api/v0/jobs/{deleted}")).expect("request failed");
    settings(&cluster, r#"{"jobHistoryCompactionEnabled":true,"jobHistoryToKeep":10}"#);
    compact(&cluster);

    let leader = cluster.leader();
    let removed = if leader == 1 { 2 } else { 1 };
    let (via, other) = (0, 3 - removed);
    cluster.kill(removed);
    cluster.remove_with_retry(via, removed);
    let new = cluster.add_replica(via, 4, &options);

    let expected = snapshot_of(&cluster, via, &ids);
    let jobs: Value = serde_json::from_str(&expected[0].1).expect("invalid JSON");
    let remaining = jobs["jobs"].as_array().expect("no jobs");
    // The compaction job was still running when it counted the finished jobs, so it is kept too.
    assert_eq!(remaining.len(), 11, "{jobs}");
    assert_eq!(snapshot_of(&cluster, new, &ids), expected, "the new replica differs");
    assert_eq!(snapshot_of(&cluster, other, &ids), expected, "an original replica differs");
    for (path, body) in &expected {
        let is_kept = remaining.iter().any(|job| path.contains(job["id"].as_str().expect("no ID")));
        let is_missing = body.contains("NO_SUCH_JOB");
        let is_list = path.contains('?') || !path.contains("/jobs/");
        assert!(is_list || is_kept != is_missing || path.contains(deleted), "{path}: {body}");
    }
    // The new replica compacts like the others.
    settings(&cluster, r#"{"jobHistoryToKeep":3}"#);
    compact(&cluster);
    let expected = snapshot_of(&cluster, via, &ids);
    assert_eq!(snapshot_of(&cluster, new, &ids), expected, "after another compaction");
    assert_eq!(list(&cluster, new).matches("\"id\":").count(), 4, "{}", list(&cluster, new));
}
