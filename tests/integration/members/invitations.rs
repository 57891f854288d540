//! When an invitation is valid and when it is rejected.

#![cfg(all_tests)]

use std::fs;

use crate::support::records::parse_time;
use crate::support::{Cluster, Options, wait_for};

#[test]
fn used_expired_or_foreign_invitations_are_rejected() {
    let options = Options::one_replica();
    let mut cluster = Cluster::start(&options);
    let [first, second, third] = [2, 3, 4].map(|number| cluster.new_replica(number, &options));
    let invitation = cluster.invite(0, "1h");
    assert_eq!(cluster.join(first, &invitation).code, Some(0));
    let again = cluster.join(first, &invitation);
    assert_eq!(again.code, Some(0), "the same replica and disk may retry: {again:?}");
    let used = cluster.join(second, &invitation);
    assert!(used.code != Some(0) && used.err.contains("has been used"), "{used:?}");
    fs::remove_dir_all(&cluster.replicas[first].data_dir).expect("I/O error");
    let wiped = cluster.join(first, &invitation);
    assert!(wiped.code != Some(0) && wiped.err.contains("is already a member"), "{wiped:?}");

    let expired_invitation = expired(&cluster);
    let expired = cluster.join(second, &expired_invitation);
    assert_ne!(expired.code, Some(0), "{expired:?}");
    assert!(expired.err.contains("has expired"), "{expired:?}");
    let unknown = expired_invitation.replacen("stint_", "stint_AAAA", 1);
    let (secret, rest) = unknown.split_once('/').expect("malformed invitation");
    let unknown = format!("{}/{rest}", &secret[..49]);
    let rejected = cluster.join(second, &unknown);
    assert!(rejected.code != Some(0), "{rejected:?}");

    let other =
        cluster.invite(0, "1h").replace("000102030405060708090a0b0c0d0e0f", &"ab".repeat(16));
    let other = cluster.join(third, &other);
    assert!(other.code != Some(0) && other.err.contains("cluster.id"), "{other:?}");
    assert!(!cluster.replicas[third].data_dir.exists(), "no data directory should be created");
}

/// Returns an invitation that has expired by cluster time, which never goes back.
fn expired(cluster: &Cluster) -> String {
    // The request is rejected if the invitation expires before it is committed.
    let response =
        cluster.post_until(0, "/api/v0/meta/invitations", r#"{"expiresIn":"300ms"}"#, 201).json();
    let expires_at = parse_time(&response["expiresAt"]).expect("invalid time");
    wait_for("the invitation to expire", || {
        let id = cluster.submit(0, r#"{"action":"noop"}"#);
        let now = parse_time(&cluster.job(0, &id)["scheduledAt"]).expect("invalid time");
        if now > expires_at { Ok(()) } else { Err(now) }
    });
    response["invitation"].as_str().expect("no invitation").to_owned()
}

#[test]
fn replica_joins_a_cluster_with_tls_and_tokens() {
    let options = Options { tls: true, requires_token: true, ..Options::default() };
    let mut cluster = Cluster::start(&options);
    let new = cluster.add_replica(0, 4, &options);
    let members = cluster.members(new).expect("request failed");
    assert_eq!(members.len(), 4, "{members:?}");
    let job = cluster.submit(new, r#"{"action":"noop"}"#);
    cluster.wait_for_status(1, &job, "done");
    let removed = wait_for("the new replica to be removed", || {
        let response = cluster.remove(1, new);
        if response.status == 204 { Ok(response) } else { Err(response) }
    });
    assert_eq!(removed.status, 204);
    assert_ne!(cluster.wait_for_exit(new), Some(0));
    let log = cluster.log(new);
    assert!(log.contains("was removed from the cluster"), "{log}");
}
