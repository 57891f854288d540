//! Examples for listing, inviting and revoking workers.

use serde_json::json;

use super::{Example, WORKER, body, both, empty_request, query, with_id};

pub(super) fn for_operation(operation: &str) -> Vec<Example> {
    match operation {
        "ListWorkers" => vec![
            both(empty_request()).ignoring(&["heartbeatExpiration"]),
            both(query([("where", "os"), ("status", "running"), ("id", WORKER), ("limit", "1")]))
                .ignoring(&["heartbeatExpiration"]),
            both(query([("where", "!os")])),
            both(query([("after", WORKER), ("limit", "1")])),
            both(query([("where", "(os")])).fails_with("INVALID_PARAMETERS"),
            both(query([("status", "tired")])).fails_with("INVALID_PARAMETERS"),
        ],
        "InviteWorker" => vec![
            both(empty_request()).ignoring(&["invitation", "expiresAt"]),
            both(body(json!({"labels": {"gpu": ""}, "uses": 40, "expiresIn": "30d"})))
                .ignoring(&["invitation", "expiresAt"]),
            both(body(json!({"labels": {"a b": "c"}}))).fails_with("INVALID_PARAMETERS"),
            both(body(json!({"uses": 0}))).fails_with("INVALID_PARAMETERS"),
            both(body(json!({"expiresIn": "400d"}))).fails_with("INVALID_PARAMETERS"),
        ],
        "ReadmitWorkers" => vec![both(empty_request())],
        _ => vec![
            both(with_id(WORKER)).fails_with("CONFLICT"),
            both(with_id("00000000ffff")).fails_with("NO_SUCH_WORKER"),
        ],
    }
}
