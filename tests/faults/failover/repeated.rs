//! Submissions that are retried because their outcome is unknown.

use crate::support::program::stint;
use crate::support::{Cluster, Options, http, wait_for};

const LATER: &str = r#"{"action":"noop","scheduledAt":"2099-01-01T00:00:00Z"}"#;
const NOW: &str = r#"{"action":"noop"}"#;

/// Retries a submission with an idempotency key at replica `i` until it is accepted, and returns the job ID.
fn submit(cluster: &Cluster, i: usize, key: &str, body: &str) -> String {
    wait_for("a submission to be accepted", || {
        let response = http::submit_with_key(&cluster.replicas[i].address, key, body)?;
        match response.status {
            202 => Ok(response.json()["id"].as_str().expect("no ID").to_owned()),
            503 => Err(format!("{response:?}")),
            _ => panic!("{response:?}"),
        }
    })
}

#[test]
fn idempotency_keys_survive_a_leader_kill() {
    let mut cluster = Cluster::start(&Options::default());
    let leader = cluster.leader();
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    let waiting = submit(&cluster, leader, "waiting", LATER);
    let finished = submit(&cluster, others[0], "over", NOW);
    cluster.wait_for_status(leader, &finished, "done");

    cluster.kill(leader);
    for i in others {
        assert_eq!(submit(&cluster, i, "waiting", LATER), waiting);
        assert_eq!(submit(&cluster, i, "over", NOW), finished);
    }
    let different = http::submit_with_key(&cluster.replicas[others[0]].address, "over", LATER);
    let different = different.expect("request failed");
    assert_eq!((different.status, different.error_code().as_str()), (409, "CONFLICT"));

    cluster.spawn(leader);
    cluster.wait_until_healthy();
    assert_eq!(submit(&cluster, leader, "waiting", LATER), waiting);
    assert_eq!(submit(&cluster, leader, "over", NOW), finished);
    let addresses = cluster.addresses();
    let retry_args =
        ["job", "submit", "noop", "--idempotency-key", "over", "--address", &addresses];
    let run = stint(&retry_args);
    assert_eq!((run.code, run.out.trim()), (Some(0), finished.as_str()), "{run:?}");
    let jobs = cluster.get_json(leader, "/api/v0/jobs");
    assert_eq!(jobs["jobs"].as_array().map(Vec::len), Some(2), "{jobs}");
}
