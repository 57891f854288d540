//! A firewall blocks some of the connections between replicas. The simulation tries all combinations.

#![cfg(all_tests)]

use crate::support::{Cluster, Options, text, wait_for};

#[test]
#[ignore = "needs root, iproute2 and iptables; run by .ci/run"]
fn a_linked_majority_serves_and_status_names_the_broken_link() {
    let cluster = Cluster::start(&Options { simulate_hosts: true, ..Options::default() });
    // Each pair is a caller and its target, counted from the leader. Then follow the replicas that have to serve.
    let cases: [(&[_], &[_]); 3] = [
        (&[(1, 0), (2, 0)], &[1, 2]),
        (&[(1, 0), (0, 1)], &[0, 1, 2]),
        (&[(1, 0), (0, 2)], &[1, 2]),
    ];
    for (blocked, serving) in cases {
        cluster.wait_until_healthy();
        let leader = cluster.leader();
        let status = |i| cluster.get_with_retry(i, "/api/v0/meta/cluster_status");
        let members = status(leader)["members"].clone();
        let at = |offset: usize| (leader + offset) % 3;
        for (from, to) in blocked {
            cluster.hosts().block_port(at(*to), at(*from), text(&members[at(*to)]["peerAddress"]));
        }
        wait_for("the broken link in the status", || {
            let (status, port) = (status(at(1)), text(&members[leader]["peerAddress"]));
            let is_named =
                status.to_string().contains(&format!("at {port}, although it is running"));
            (is_named && status["failuresTolerated"] == 0).then_some(()).ok_or(status)
        });
        for offset in serving {
            cluster.submit(at(*offset), r#"{"action":"noop"}"#);
        }
        (0..3).for_each(|i| cluster.hosts().clear_filters(i));
    }
}
