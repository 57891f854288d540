//! The client waits for jobs across the loss of its replica.

#![cfg(all_tests)]

use stint_client::Client;

use crate::support::{Cluster, Options, runtime};

#[test]
fn waiting_for_many_jobs_survives_a_killed_replica() {
    let mut cluster = Cluster::start(&Options::default());
    let later = r#"{"action":"noop","scheduledAt":"2099-01-01T00:00:00Z"}"#;
    let ids: Vec<_> = (0..4).map(|_| cluster.submit(0, later)).collect();
    let endpoints = cluster.replicas.iter().map(|replica| replica.address.clone());
    let runtime = runtime();
    let _entered = runtime.enter();
    let connect = |endpoints: Vec<String>| Client::builder().endpoints(endpoints).build().unwrap();
    let endpoints: Vec<_> = endpoints.collect();
    let (client, canceler) = (connect(endpoints.clone()), connect(endpoints));
    let mut finished = client.wait_jobs(&ids);
    let mut reported = Vec::new();
    for (index, id) in ids.iter().enumerate() {
        if index == 1 {
            // The stream is open on the first endpoint.
            cluster.kill(0);
        }
        runtime.block_on(canceler.delete_job(id)).unwrap();
        let waited = runtime.block_on(finished.next()).unwrap().unwrap();
        assert!(waited.job.unwrap().finished_at.is_some());
        reported.push(waited.id);
    }
    assert_eq!(runtime.block_on(finished.next()).unwrap(), None);
    assert_eq!(reported, ids);
}
