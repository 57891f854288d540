//! A watch continues when the replica that serves it dies.

use stint_checkers::check_order;

use super::{collect_until_ended, watch};
use crate::support::{Cluster, Options};

#[tokio::test]
async fn watch_fails_over_without_gaps_or_duplicates() {
    let mut cluster = Cluster::start(&Options::default());
    let addresses = cluster.endpoints();
    // Kill the leader first, then a follower.
    for round in 0..2 {
        let victim = (cluster.leader() + round) % 3;
        let earlier_jobs = 40 * round;
        let survivor = (victim + 2) % 3;
        // Connect to the victim first.
        let order = [&addresses[victim..], &addresses[..victim]].concat();
        let mut stream = watch(&order, 0);
        for _ in 0..20 {
            cluster.submit(survivor, r#"{"action":"noop"}"#);
        }
        let mut received = collect_until_ended(&mut stream, earlier_jobs + 5).await;
        cluster.kill(victim);
        for _ in 0..20 {
            cluster.submit(survivor, r#"{"action":"noop"}"#);
        }
        received.extend(collect_until_ended(&mut stream, 35).await);
        let positions = received.iter().map(|event| (event.index, event.number));
        assert_eq!(check_order(positions), Vec::<String>::new());
        let expected =
            collect_until_ended(&mut watch(&addresses[survivor..=survivor], 0), earlier_jobs + 40)
                .await;
        assert_eq!(received, expected);
        cluster.spawn(victim);
        cluster.wait_until_healthy();
    }
}
