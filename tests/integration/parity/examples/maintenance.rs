//! Examples for maintenance. They hold an action that no other example runs.

use serde_json::json;

use super::{Example, UNKNOWN_ID, body, both, empty_request, separate, with_id};
use crate::support::Cluster;

pub(super) fn for_operation(operation: &str, cluster: &Cluster) -> Vec<Example> {
    let new = json!({"actions": ["webhook"], "duration": "1h", "reason": "an upgrade"});
    let start = || {
        let started = cluster.post_until(0, "/api/v0/maintenance", &new.to_string(), 201).json();
        with_id(started["id"].as_str().expect("no id"))
    };
    let first = start();
    match operation {
        "ListMaintenance" => vec![both(empty_request())],
        "StartMaintenance" => vec![
            both(body(new.clone())).ignoring(&["id", "startedAt", "until"]),
            both(body(json!({"tags": ["x"], "sets": ["x"], "uses": ["x"], "duration": "1h"})))
                .fails_with("NO_SUCH_ACTION"),
            both(body(json!({"duration": "1h"}))).fails_with("INVALID_PARAMETERS"),
            both(body(json!({"all": true, "duration": "721h"}))).fails_with("INVALID_PARAMETERS"),
        ],
        _ => vec![
            separate(first, start()),
            both(with_id(UNKNOWN_ID)).fails_with("NO_SUCH_MAINTENANCE"),
        ],
    }
}
