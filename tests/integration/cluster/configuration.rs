//! Crons, action configs and settings are replicated and durable.

#![cfg(all_tests)]

use std::time::{Duration, SystemTime};

use serde_json::json;
use stint_client::Timestamp;

use crate::support::{Cluster, Options};

const ACTIONS: &str = "[actions.license_update]\ncommand = [\"true\"]\n";

const CRON: &str = "/api/v0/crons/license_update";
const CONFIG: &str = "/api/v0/action_configs/license_update";
const SETTINGS: &str = "/api/v0/meta/settings";

/// Posts to replica `i`, expects status 202 and returns the response body.
fn put(cluster: &Cluster, i: usize, path: &str, body: &str) -> String {
    let response = cluster.assert_post(i, path, body, 202);
    without_replica(&response.body)
}

fn get(cluster: &Cluster, i: usize, path: &str) -> String {
    let response = cluster.get(i, path).expect("request failed");
    assert_eq!(response.status, 200, "replica {i}, {path}: {response:?}");
    without_replica(&response.body)
}

/// Strips the trailing newline and the `replicaID` field from a response.
fn without_replica(body: &str) -> String {
    let body = body.trim_end();
    body.split_once(",\"replicaID\"").map_or(body, |(before, _)| before).to_owned()
}

#[test]
fn configuration_is_replicated_and_survives_a_full_crash() {
    let mut cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::default() });
    let before = SystemTime::now();
    let documented = r#"{"action":"license_update","schedule":"57 54 3 * * *","retries":2,
        "capacityMap":null,"parameters":null,"deadline":"","stopTimeout":""}"#;
    let cron = put(&cluster, 0, "/api/v0/crons", documented);
    let config = r#"{"action":"license_update","parameters":{"SERVER":"a"}}"#;
    let config = put(&cluster, 1, "/api/v0/action_configs", config);
    let settings = r#"{"jobHistoryToKeep":1000,"jobHistoryMaxAge":"720h"}"#;
    let settings = put(&cluster, 2, SETTINGS, settings);

    let json: serde_json::Value = serde_json::from_str(&cron).expect("invalid JSON");
    let next_run = json["nextRun"].as_str().expect("invalid time").to_owned();
    assert!(next_run.ends_with("T03:54:57Z"), "{next_run}");
    let next = SystemTime::try_from(next_run.parse::<Timestamp>().expect("invalid time"));
    let next = next.expect("time out of range");
    let day = Duration::from_hours(24);
    assert!(next > before && next <= SystemTime::now() + day, "{next_run} is not the next tick");
    let expected = json!({
        "id": json["id"], "action": "license_update", "schedule": "57 54 3 * * *", "retries": 2,
        "capacityMap": null, "parameters": null, "deadline": "", "stopTimeout": "",
        "nextRun": next_run, "missed": "one", "missedWindow": "10s", "overlap": "allow",
        "jitter": "", "isPaused": false, "fired": 0, "skipped": {}, "noRetries": false,
        "inWords": "at 03:54:57 every day", "isMissedAuto": true, "isOverlapAuto": true,
        "version": json["version"],
    });
    assert_eq!(json, expected);

    let all = [(CRON, &cron), (CONFIG, &config), (SETTINGS, &settings)];
    for i in 0..3 {
        for (path, body) in all {
            assert_eq!(&get(&cluster, i, path), body, "replica {i}, {path}");
        }
    }
    cluster.restart_all();
    for i in 0..3 {
        for (path, body) in all {
            assert_eq!(&get(&cluster, i, path), body, "replica {i}, {path}");
        }
        assert_eq!(get(&cluster, i, "/api/v0/crons"), format!("{{\"crons\":[{cron}]}}"));
    }
    let job = cluster.submit(1, r#"{"action":"license_update"}"#);
    assert_eq!(cluster.job(2, &job)["parameters"], json!({"SERVER": "a"}));

    for path in [CRON, CONFIG] {
        assert_eq!(cluster.delete(1, path).expect("request failed").status, 204, "{path}");
        assert_eq!(cluster.get(2, path).expect("request failed").status, 404, "{path}");
    }
}
