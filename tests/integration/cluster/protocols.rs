//! The gRPC health service on the client port.

#![cfg(all_tests)]

use crate::support::{Cluster, Options, runtime};

#[test]
fn health_watch_reports_loss_of_quorum() {
    use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

    let mut cluster = Cluster::start(&Options::default());
    let endpoint = format!("http://{}", cluster.replicas[0].address);
    // The remaining replica has known a leader, and may have been the leader.
    for lost in [1, 2] {
        cluster.kill(lost);
    }
    runtime().block_on(async {
        let channel = tonic::transport::Endpoint::new(endpoint).expect("invalid endpoint");
        let mut health = HealthClient::new(channel.connect().await.expect("connection failed"));
        let request = || HealthCheckRequest { service: "stint.v0.Jobs".to_owned() };
        let mut updates = health.watch(request()).await.expect("request failed").into_inner();
        let mut wait_for_health = async |status| {
            let reached = async {
                while updates.message().await.expect("watch failed").expect("stream ended").status
                    != status
                {}
            };
            let waited = tokio::time::timeout(crate::support::TIMEOUT, reached).await;
            assert!(waited.is_ok(), "health status {status} was not reported");
        };
        wait_for_health(2).await;
        let now = health.check(request()).await.expect("request failed").into_inner();
        assert_eq!(now.status, 2);
        cluster.spawn(1);
        wait_for_health(1).await;
    });
}
