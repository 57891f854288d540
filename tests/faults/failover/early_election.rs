//! A killed leader is replaced without an election timeout. The simulation covers the cases in which it must not be.

#![cfg(all_tests)]

use crate::support::{Cluster, Options};

#[test]
fn a_killed_leader_is_replaced_before_any_timeout() {
    let mut cluster = Cluster::start(&Options { tls: true, ..Options::default() });
    cluster.make_leader(0, 0);
    for follower in [1, 2] {
        cluster.kill(follower);
        let timeouts = "election_min = '59s'\nelection_max = '1m'\nrequest_timeout = '1m'";
        cluster.append_config(follower, &format!("[raft]\n{timeouts}\n"));
        cluster.spawn(follower);
        cluster.wait_until_ready(follower);
    }
    let job = r#"{"action":"noop"}"#;
    let before = cluster.submit(1, job);
    cluster.job(2, &before);
    assert_eq!(cluster.leader(), 0);

    cluster.kill(0);

    cluster.assert_post(1, "/api/v0/jobs", job, 202);
    assert_eq!(cluster.job(2, &before)["id"], before);
}
