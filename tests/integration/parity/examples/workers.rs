//! Examples for listing, inviting and revoking workers.

use serde_json::json;

use super::{Example, WORKER, about, body, plain, query, same};

pub(super) fn of(operation: &str) -> Vec<Example> {
    match operation {
        "ListWorkers" => vec![
            same(plain()).ignoring(&["heartbeatExpiration"]),
            same(query([("where", "os"), ("status", "running"), ("id", WORKER), ("limit", "1")]))
                .ignoring(&["heartbeatExpiration"]),
            same(query([("where", "!os")])),
            same(query([("after", WORKER), ("limit", "1")])),
            same(query([("where", "(os")])).refused("INVALID_PARAMETERS"),
            same(query([("status", "tired")])).refused("INVALID_PARAMETERS"),
        ],
        "InviteWorker" => vec![
            same(plain()).ignoring(&["invitation", "expiresAt"]),
            same(body(json!({"labels": {"gpu": ""}, "uses": 40, "expiresIn": "30d"})))
                .ignoring(&["invitation", "expiresAt"]),
            same(body(json!({"labels": {"a b": "c"}}))).refused("INVALID_PARAMETERS"),
            same(body(json!({"uses": 0}))).refused("INVALID_PARAMETERS"),
            same(body(json!({"expiresIn": "400d"}))).refused("INVALID_PARAMETERS"),
        ],
        _ => vec![
            same(about(WORKER)).refused("CONFLICT"),
            same(about("00000000ffff")).refused("NO_SUCH_WORKER"),
        ],
    }
}
