//! A replica without a leader, or a leader without a majority, reports this after a while and then fails
//! requests immediately.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support::http::Response;
use crate::support::{Cluster, Options, wait_for};

/// The time that a request takes if it waits for a leader. An immediate failure is much faster.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends a request to the isolated replica, and returns the status and body.
type SendRequest<'a> = &'a dyn Fn(&[&str]) -> Result<(u16, String), String>;

#[test]
fn replica_fails_fast_while_the_majority_is_paused() {
    let cluster = Cluster::start(&Options::default());
    for is_follower in [true, false] {
        let leader = cluster.leader();
        let isolated = if is_follower { (leader + 1) % 3 } else { leader };
        let others: Vec<_> = (0..3).filter(|i| *i != isolated).collect();
        let job = cluster.submit(isolated, r#"{"action":"noop"}"#);
        for other in &others {
            cluster.pause(*other);
        }
        assert_fails_fast(&cluster, isolated, is_follower, &job, &|request| {
            let response = match request {
                [path] => cluster.get(isolated, path),
                [path, body] => cluster.post(isolated, path, body),
                _ => Err("no such request".to_owned()),
            };
            response.map(|Response { status, body, .. }| (status, body))
        });
        for other in others {
            cluster.resume(other);
        }
        (0..3).for_each(|i| cluster.wait_until_ready(i));
    }
}

#[cfg(all_tests)]
#[test]
#[ignore = "needs root, iproute2, nsenter, libfaketime and curl"]
fn partitioned_replica_fails_fast() {
    let cluster = Cluster::start(&Options { simulate_hosts: true, ..Options::default() });
    for is_follower in [true, false] {
        let leader = cluster.leader();
        let isolated = if is_follower { (leader + 1) % 3 } else { leader };
        let job = cluster.submit(isolated, r#"{"action":"noop"}"#);
        cluster.hosts().disconnect(isolated);
        assert_fails_fast(&cluster, isolated, is_follower, &job, &|request| {
            curl(&cluster, isolated, request)
        });
        cluster.hosts().reconnect(isolated);
        (0..3).for_each(|i| cluster.wait_until_ready(i));
    }
}

/// Sends a request from the replica's own host, because it is unreachable from outside.
fn curl(cluster: &Cluster, i: usize, request: &[&str]) -> Result<(u16, String), String> {
    let mut curl = cluster.hosts().enter(i);
    curl.args(["curl", "--silent", "--max-time", "20", "--write-out", "\n%{http_code}"]);
    if let Some(body) = request.get(1) {
        curl.args(["--header", "content-type: application/json", "--data", body]);
    }
    let path = request.first().ok_or("no such request")?;
    curl.arg(format!("http://{}{path}", cluster.replicas[i].address));
    let output = curl.output().map_err(|error| error.to_string())?;
    let message = String::from_utf8_lossy(&output.stdout).into_owned();
    let (body, status) = message.rsplit_once('\n').ok_or_else(|| message.clone())?;
    Ok((status.parse().map_err(|_| message.clone())?, body.to_owned()))
}

fn assert_fails_fast(
    cluster: &Cluster,
    isolated: usize,
    is_follower: bool,
    job: &str,
    send: SendRequest<'_>,
) {
    let expected = if is_follower {
        "no contact with a leader for "
    } else {
        "this replica was the leader, but has had no contact with a majority for "
    };
    wait_for("the isolated replica to report its state", || {
        let (status, message) = send(&["/readyz"])?;
        if status == 503 && message.starts_with(expected) { Ok(()) } else { Err(message) }
    });
    // The liveness probe still passes, because a restart would not help.
    assert_eq!(send(&["/healthz"]).expect("request failed").0, 200);
    let (status, report) = send(&["/api/v0/meta/cluster_status"]).expect("request failed");
    assert_eq!(status, 200, "{report}");
    let report: Value = serde_json::from_str(&report).expect("invalid JSON");
    assert_eq!(report["leaderID"], "", "{report}");
    let health = &report["replica_health"][&cluster.replicas[isolated].id];
    assert!(health.as_str().is_some_and(|health| health.starts_with(expected)), "{report}");
    let warning = &report["clusterWarnings"][0];
    assert!(warning.as_str().is_some_and(|warning| warning.starts_with(expected)), "{report}");
    let (_, metrics) = send(&["/metrics"]).expect("request failed");
    assert_eq!(metric(&metrics, "stint_raft_has_leader"), Some(0.0), "{metrics}");
    // Alerts rely on this to detect a leader that has lost its majority.
    assert_eq!(metric(&metrics, "stint_raft_is_leader"), Some(0.0), "{metrics}");
    let silence = metric(&metrics, "stint_raft_leader_silence_seconds");
    assert!(silence.is_some_and(|seconds| seconds > 1.0), "{metrics}");
    // These requests would take the full timeout if they waited for a leader.
    let submission = r#"{"action":"noop"}"#;
    let path = format!("/api/v0/jobs/{job}");
    let requests: [&[&str]; 3] = [&["/api/v0/jobs", submission], &[&path], &["/api/v0/jobs"]];
    for request in requests {
        let sent_at = Instant::now();
        let (status, message) = send(request).expect("request failed");
        assert_eq!(status, 503, "{request:?}: {message}");
        assert!(
            message.contains("NO_LEADER") && message.contains(expected),
            "{request:?}: {message}"
        );
        assert!(sent_at.elapsed() < REQUEST_TIMEOUT, "{request:?} took {:?}", sent_at.elapsed());
    }
}

fn metric(metrics: &str, name: &str) -> Option<f64> {
    let values = metrics.lines().filter_map(|line| line.split_once(' '));
    values.into_iter().find(|(key, _)| *key == name)?.1.parse().ok()
}
