//! Transferring leadership to a named replica.

#![cfg(all_tests)]

use crate::support::program::stint;
use crate::support::{Cluster, Options};

#[test]
fn leadership_transfers_only_to_a_member() {
    let cluster = Cluster::start(&Options::default());
    let addresses = cluster.addresses();
    for _ in 0..3 {
        let next = (cluster.leader() + 1) % 3;
        let id = &cluster.replicas[next].id;
        stint(&["cluster", "transfer-leader", id, "--address", &addresses]).assert_code(0);
        assert_eq!(cluster.leader(), next);
        let again = stint(&["cluster", "transfer-leader", id, "--address", &addresses]);
        assert_eq!(
            again.code,
            Some(0),
            "a transfer to the current leader should succeed: {again:?}"
        );
    }
    let audit = cluster.get(0, "/api/v0/audit").expect("request failed");
    assert!(audit.body.contains("TransferLeader"), "{audit:?}");
    let run = stint(&["cluster", "transfer-leader", "00000000ffff", "--address", &addresses]);
    assert!(run.code != Some(0) && run.err.contains("no such member"), "{run:?}");
    let after = cluster.get(0, "/api/v0/audit").expect("request failed");
    assert!(!after.body.contains("00000000ffff"), "the refusal looks like a transfer: {after:?}");
}
