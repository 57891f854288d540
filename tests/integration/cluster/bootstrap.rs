//! A new cluster starts at the newest feature level that its running members support.

#![cfg(all_tests)]

use crate::support::{Cluster, Options};

fn assert_accepts_batch(cluster: &Cluster, i: usize) {
    let batch = r#"{"jobs":[{"action":"noop"},{"action":"noop"}]}"#;
    cluster.assert_post(i, "/api/v0/jobs/batch", batch, 202);
}

#[test]
fn a_new_cluster_accepts_a_batch_once_it_is_ready() {
    for replicas in [1, 3] {
        let mut cluster = Cluster::prepare(&Options { replicas, ..Options::default() });
        (0..replicas).for_each(|i| cluster.spawn(i));
        for i in 0..replicas {
            cluster.wait_until_ready(i);
            assert_accepts_batch(&cluster, i);
            let status = cluster.status(i);
            assert_eq!(status["featureLevel"], status["newestFeatureLevel"], "{status}");
        }
    }
}

#[test]
fn a_new_cluster_does_not_wait_for_an_absent_member() {
    let mut cluster = Cluster::prepare(&Options::default());
    cluster.spawn(0);
    cluster.spawn(1);
    cluster.wait_until_ready(0);
    cluster.wait_for_status(0, &cluster.submit(0, r#"{"action":"noop"}"#), "done");
    assert_eq!(cluster.status(0)["featureLevel"], stint_core::Level::NEWEST.get());

    cluster.spawn(2);
    cluster.wait_until_ready(2);
    (0..3).for_each(|i| assert_accepts_batch(&cluster, i));
}
