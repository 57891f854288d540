//! A worker that is paused for longer than its lease and then resumes.

#![cfg(all_tests)]

use std::time::Duration;

use stint_client::{Client, WatchRange};
use tokio::time::timeout;

use crate::support::{Cluster, Options, TIMEOUT};

use super::heartbeats::Heartbeats;

/// Returns a worker's epoch according to replica `i`.
fn epoch(cluster: &Cluster, i: usize, worker: usize) -> u64 {
    let workers = cluster.get_json(i, "/api/v0/workers");
    let id = cluster.replicas[worker].id.as_str();
    let mut workers = workers["workers"].as_array().into_iter().flatten();
    let actual = workers.find(|worker| worker["id"] == id).expect("no worker");
    actual["epoch"].as_u64().expect("no epoch")
}

/// Returns the kinds of all events of a job, up to its end.
async fn kinds(cluster: &Cluster, id: &str) -> Vec<String> {
    let addresses = cluster.endpoints();
    let client = Client::builder().endpoints(addresses).deadline(Duration::from_secs(30));
    let range = WatchRange { from: Some(0), kinds: vec!["jobs".to_owned()] };
    let mut watch = client.build().expect("client failed").watch(range);
    let mut kinds = Vec::new();
    while kinds.last().map(String::as_str) != Some("job_ended") {
        let next = timeout(TIMEOUT, watch.next()).await;
        let event = next.unwrap_or_else(|_| panic!("only {kinds:?}")).expect("no event");
        kinds.extend((event.name == id).then_some(event.kind));
    }
    kinds
}

#[tokio::test]
async fn job_resumes_on_its_only_worker_in_a_new_epoch() {
    let dir = tempfile::tempdir().expect("no temp dir");
    let heartbeats = Heartbeats::new(dir.path());
    let actions = Box::leak(heartbeats.action().into_boxed_str());
    let cluster = Cluster::start(&Options { actions, lease_ttl: "2s", ..Options::default() });
    let leader = cluster.leader();
    let only_worker = (leader + 1) % 3;
    let path = format!("/api/v0/workers/{}/capacity", cluster.replicas[only_worker].id);
    cluster.assert_post(leader, &path, r#"{"capacityMap":{"only":1}}"#, 202);

    let job = r#"{"action":"beat","capacityMap":{"only":1}}"#;
    let (id, victim) = heartbeats.start(&cluster, job);
    assert_eq!(victim, only_worker);
    assert!(heartbeats.alive(&id).len() >= 2);
    let before = epoch(&cluster, leader, victim);
    cluster.pause(victim);
    let job = cluster.wait_for_status(leader, &id, "worker_dead");
    assert_eq!(heartbeats.alive(&id), Vec::<String>::new(), "the lease has expired");
    let written = heartbeats.leases(&id).len();
    assert_eq!(cluster.replica_running(&job), victim);
    cluster.resume(victim);

    let job = cluster.wait_for_status(leader, &id, "done");
    heartbeats.assert_fenced(&job);
    let first = job["attempts"][0]["lease"].as_u64();
    let first_run_heartbeats =
        heartbeats.leases(&id).iter().filter(|lease| Some(lease.0) == first).count();
    assert_eq!(first_run_heartbeats, written, "the run wrote a heartbeat after its lease expired");
    let outcomes: Vec<_> = job["attempts"]
        .as_array()
        .expect("no attempts")
        .iter()
        .map(|attempt| attempt["end"].clone())
        .collect();
    // A busy machine may make the worker lose its lease again.
    let losses = (outcomes.len() - 1).max(1);
    assert_eq!(outcomes, [vec!["worker_dead"; losses], vec!["exited"]].concat(), "{job}");
    assert!(epoch(&cluster, leader, victim) > before);
    let kinds = kinds(&cluster, &id).await;
    let actual: Vec<_> =
        kinds.iter().map(String::as_str).filter(|kind| *kind != "job_due").collect();
    let lost = ["job_claimed", "job_worker_lost", "job_worker_returned", "job_resurrected"];
    let expected =
        [vec!["job_submitted"], lost.repeat(losses), vec!["job_claimed", "job_ended"]].concat();
    assert_eq!(actual, expected);
}
