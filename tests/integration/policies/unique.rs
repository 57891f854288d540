//! A unique key has at most one unfinished job, across all replicas and leader changes.

use std::collections::BTreeSet;
use std::thread;

use serde_json::Value;

use crate::support::{Cluster, Options, http, wait_for};

/// Submissions per client and round.
const SUBMISSIONS_PER_CLIENT: usize = 15;

/// Submits to the replicas in turn until one accepts, and returns the response.
fn submit(addresses: &[String], first: usize, body: &str) -> Value {
    let mut next_address = first;
    wait_for("a submission to be accepted", || {
        let address = &addresses[next_address % addresses.len()];
        next_address += 1;
        let response = http::post(address, "/api/v0/jobs", body)?;
        match response.status {
            202 => Ok(response.json()),
            503 => Err(format!("{response:?}")),
            _ => panic!("{response:?}"),
        }
    })
}

/// Submits the same job from three clients per replica at once while a fault is injected, and returns the
/// responses.
fn submit_at_once(
    cluster: &mut Cluster,
    body: &str,
    inject_fault: impl FnOnce(&mut Cluster),
) -> Vec<Value> {
    let addresses = cluster.endpoints();
    let addresses = addresses.as_slice();
    thread::scope(|scope| {
        let clients: Vec<_> = (0..9)
            .map(|client| {
                scope.spawn(move || {
                    (0..SUBMISSIONS_PER_CLIENT)
                        .map(|_| submit(addresses, client, body))
                        .collect::<Vec<_>>()
                })
            })
            .collect();
        inject_fault(cluster);
        clients.into_iter().flat_map(|client| client.join().expect("client failed")).collect()
    })
}

fn ids(responses: &[Value]) -> BTreeSet<&str> {
    responses.iter().map(|job| job["id"].as_str().expect("no ID")).collect()
}

#[test]
fn unique_key_holds_under_concurrency_and_failover() {
    let mut cluster = Cluster::start(&Options::default());
    for round in 0..3 {
        let body = format!(
            r#"{{"action":"noop","scheduledAt":"2099-01-01T00:00:00Z","uniqueKey":"key {round}"}}"#
        );
        let leader = cluster.leader();
        let responses = submit_at_once(&mut cluster, &body, |cluster| {
            if round > 0 {
                cluster.kill(leader);
            }
        });
        assert_eq!(responses.len(), 9 * SUBMISSIONS_PER_CLIENT);
        assert_eq!(ids(&responses).len(), 1, "{responses:#?}");
        // The replica that created the job may have died before it responded.
        let new = responses.iter().filter(|job| job["existing"] != true).count();
        assert!(new <= 1 && (new == 1 || round > 0), "{new} responses reported a new job");
        if round > 0 {
            cluster.spawn(leader);
            cluster.wait_until_healthy();
        }
        for i in 0..3 {
            let list = cluster.get_json(i, "/api/v0/jobs?limit=0");
            let jobs = list["jobs"].as_array().expect("no jobs");
            let with_key = jobs.iter().filter(|job| job["uniqueKey"] == format!("key {round}"));
            assert_eq!(with_key.count(), 1, "at replica {i}: {list}");
        }
        let id = responses[0]["id"].as_str().expect("no ID");
        let path = format!("/api/v0/jobs/{id}/cancel");
        cluster.assert_post(1, &path, "", 204);
        let next = cluster.submit(2, &body);
        assert_ne!(next, id, "the key of a finished job should be free");
    }
}
