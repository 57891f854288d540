//! After a restart, a replica's event buffer starts at its last checkpoint. The other replicas still have
//! older events.

#![cfg(all_tests)]

use stint_client::v0;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{client, collect_until_ended, watch};
use crate::support::{Cluster, Options, TIMEOUT};

/// Enough entries for a stopping replica to write a checkpoint, and too few to fill an event buffer.
const ENTRIES: usize = 13_000;

/// Number of concurrent requests.
const CONCURRENCY: usize = 128;

const NOOP: &str = r#"{"action":"noop"}"#;

/// Fills the log with entries that produce no job events.
async fn fill(addresses: &[String]) {
    let mut changes = JoinSet::new();
    for i in 0..CONCURRENCY {
        let client = client(&addresses[i % addresses.len()..][..1]);
        changes.spawn(async move {
            for n in 0..ENTRIES.div_ceil(CONCURRENCY) {
                let job_history_to_keep = Some(u64::try_from(1_000 + n).expect("invalid number"));
                let change =
                    v0::ChangeSettingsRequest { job_history_to_keep, ..Default::default() };
                client.change_settings(change).await.expect("request failed");
            }
        });
    }
    while let Some(outcome) = changes.join_next().await {
        outcome.expect("thread panicked");
    }
}

/// Restarts a replica from a checkpoint that is well beyond the index `from`.
fn restart_after_checkpoint(cluster: &mut Cluster, i: usize, from: u64) {
    assert_eq!(cluster.stop(i), Some(0));
    cluster.spawn(i);
    cluster.wait_until_healthy();
    assert!(cluster.checkpoint_index(i) > from + 100, "replica {i} wrote no checkpoint");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "writes 13,000 entries, which takes half a minute"]
async fn watch_resumes_on_a_replica_that_has_the_events() {
    let mut cluster = Cluster::start(&Options::default());
    let addresses = cluster.endpoints();
    for _ in 0..20 {
        cluster.submit(0, NOOP);
    }
    let mut stream = watch(&addresses, 0);
    let mut received = collect_until_ended(&mut stream, 5).await;
    let from = stream.next_index().expect("no index");
    // The remaining events are still unread when the replica forgets them.
    drop(stream);
    fill(&addresses).await;
    let victim = (cluster.leader() + 1) % 3;
    restart_after_checkpoint(&mut cluster, victim, from);

    let path = format!("/api/v0/watch?from={from}&kinds=jobs");
    let response = cluster.get(victim, &path).expect("request failed");
    assert_eq!(
        (response.status, response.error_code().as_str()),
        (410, "COMPACTED"),
        "{response:?}"
    );
    let oldest = response.json()["errors"][0]["detail"]["oldest"].as_str().map(str::parse::<u64>);
    assert!(oldest.is_some_and(|oldest| oldest.is_ok_and(|at| at > from)), "{response:?}");
    // Try the restarted replica first.
    let order = [&addresses[victim..], &addresses[..victim]].concat();
    let mut stream = watch(&order, from);
    received.extend(collect_until_ended(&mut stream, 15).await);
    for _ in 0..5 {
        cluster.submit(victim, NOOP);
    }
    received.extend(collect_until_ended(&mut stream, 5).await);
    let positions: Vec<_> = received.iter().map(|event| (event.index, event.number)).collect();
    assert!(
        positions.is_sorted_by(|a, b| a < b),
        "events must be ordered and unique: {positions:?}"
    );
    let other = &addresses[(victim + 1) % 3..][..1];
    assert_eq!(received, collect_until_ended(&mut watch(other, 0), 25).await);
    // After all three restart, none has the events, and the error tells the client where it can resume.
    for i in 0..3 {
        restart_after_checkpoint(&mut cluster, i, from);
    }
    let error = loop {
        match timeout(TIMEOUT, watch(&order, from).next()).await.expect("request failed") {
            Ok(event) => panic!("{event:?}"),
            Err(error) if error.to_string().contains("no longer available") => break error,
            // Retry until all replicas have a leader.
            Err(stint_client::Error::Unreachable { .. }) => {}
            Err(error) => panic!("{error}"),
        }
    };
    assert!(error.to_string().contains("watch from its index"), "{error}");
}
