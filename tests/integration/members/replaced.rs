//! Removing and replacing lost replicas.

use std::fs;

use crate::support::program::stint;
use crate::support::{Cluster, Options, wait_for};

#[test]
fn removed_replica_is_replaced_and_cannot_return() {
    let options = Options::default();
    let mut cluster = Cluster::start(&options);
    let dead = (cluster.leader() + 1) % 3;
    let (via, other) = ((dead + 1) % 3, (dead + 2) % 3);
    cluster.kill(dead);
    // Removing a live replica would leave two members, one of them dead, and so no quorum.
    wait_for("the dead replica to be noticed", || {
        let response = cluster.remove(via, other);
        assert_eq!(
            (response.status, response.error_code().as_str()),
            (409, "CONFLICT"),
            "{response:?}"
        );
        let reason = response.body.clone();
        if reason.contains("would lose the quorum") { Ok(()) } else { Err(reason) }
    });
    let id = cluster.replicas[dead].id.clone();
    let addresses = cluster.replicas[via].address.clone();
    let run = stint(&["cluster", "remove", &id, "--address", &addresses]).assert_code(0);
    assert!(
        run.err.contains("2 replicas vote"),
        "expected a warning about an even number of voters: {run:?}"
    );
    let again = cluster.remove(via, dead);
    assert_eq!(again.status, 204, "removal should be idempotent: {again:?}");

    let new = cluster.add_replica(via, 4, &options);
    let members = cluster.members(new).expect("request failed");
    assert_eq!(members.len(), 3, "{members:?}");
    let job = cluster.submit(new, r#"{"action":"noop"}"#);
    cluster.wait_for_status(other, &job, "done");

    cluster.spawn(dead);
    assert_ne!(cluster.wait_for_exit(dead), Some(0));
    let log = cluster.log(dead);
    assert!(log.contains(&format!("replica {id} was removed from the cluster")), "{log}");
    let audit = cluster.get(via, "/api/v0/audit");
    let audit = audit.expect("request failed");
    assert!(
        audit.body.contains("RemoveReplica") && audit.body.contains("JoinReplica"),
        "{audit:?}"
    );
}

#[cfg(all_tests)]
#[test]
fn wiped_replica_stops_with_instructions() {
    let mut cluster = Cluster::start(&Options::default());
    let wiped = (cluster.leader() + 1) % 3;
    cluster.stop(wiped);
    let replica = &cluster.replicas[wiped];
    let (id, config) =
        (replica.id.clone(), replica.config.to_str().expect("invalid UTF-8").to_owned());
    fs::remove_dir_all(&replica.data_dir).expect("I/O error");
    // The running replicas make `stint init` refuse.
    let init = stint(&["init", "--config", &config]).assert_code(1);
    assert!(init.err.contains("with another disk") && !replica.data_dir.exists(), "{init:?}");
    // If no peer is reachable during `init`, the new disk is detected before the replica votes.
    let others: Vec<_> = (0..3).filter(|i| *i != wiped).collect();
    for i in &others {
        cluster.stop(*i);
    }
    stint(&["init", "--config", &config]).assert_code(0);
    for i in others.into_iter().chain([wiped]) {
        cluster.spawn(i);
    }
    assert_ne!(cluster.wait_for_exit(wiped), Some(0));
    let log = cluster.log(wiped);
    assert!(log.contains("with another disk") && log.contains("stint cluster remove"), "{log}");
    let via = (wiped + 1) % 3;
    cluster.run_job(via, r#"{"action":"noop"}"#);
    let join = stint(&[
        "cluster",
        "join",
        "--config",
        &config,
        "--invitation",
        &cluster.invite(via, "1h"),
    ]);
    assert_ne!(join.code, Some(0), "initial member {id} must not be able to join: {join:?}");
}
