//! The headers on every response: the request id, the cluster, the responding replica and the leader.
//!
//! Replicas are identified by id, not address. The addresses that the cluster knows may be unreachable for
//! the client, and a client should send its token only to addresses that it was configured with.

use std::sync::atomic::{AtomicU64, Ordering};

use http::{HeaderMap, HeaderName, HeaderValue};
use stint_consensus::Replica;
use uuid::Uuid;

use crate::limits;

/// Identifies a request in responses and logs.
const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

const CLUSTER: HeaderName = HeaderName::from_static("stint-cluster");
const REPLICA: HeaderName = HeaderName::from_static("stint-replica");
const LEADER: HeaderName = HeaderName::from_static("stint-leader");

/// Adds these headers to responses.
pub(super) struct ResponseHeaders {
    replica: Replica,
    cluster: HeaderValue,
    own: HeaderValue,
    ids: RequestIds,
}

impl ResponseHeaders {
    pub(super) fn new(replica: Replica) -> Self {
        Self {
            cluster: name(hex::encode(replica.cluster())),
            own: name(replica.id()),
            replica,
            ids: RequestIds::new(),
        }
    }

    /// Returns the id for a request with these headers.
    pub(super) fn id(&self, request: &HeaderMap) -> HeaderValue {
        self.ids.of(request)
    }

    pub(super) fn put(&self, id: HeaderValue, response: &mut HeaderMap) {
        response.insert(REQUEST_ID, id);
        response.insert(CLUSTER, self.cluster.clone());
        response.insert(REPLICA, self.own.clone());
        if let Some(leader) = self.replica.leader() {
            let is_own = leader == self.replica.id();
            response.insert(LEADER, if is_own { self.own.clone() } else { name(leader) });
        }
    }
}

fn name(id: impl std::fmt::Display) -> HeaderValue {
    HeaderValue::try_from(id.to_string()).expect("hex digits are valid in a header")
}

/// Generates request ids from a random per-process prefix and a counter.
struct RequestIds {
    prefix: String,
    next: AtomicU64,
}

impl RequestIds {
    fn new() -> Self {
        let text = Uuid::now_v7().simple().to_string();
        let prefix = text.get(20..).unwrap_or_default().to_owned();
        Self { prefix, next: AtomicU64::new(1) }
    }

    /// Returns the client's own id if it is valid, otherwise a new one.
    fn of(&self, headers: &HeaderMap) -> HeaderValue {
        if let Some(id) = headers.get(REQUEST_ID).filter(|id| is_valid(id.as_bytes())) {
            return id.clone();
        }
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let mut id = HeaderValue::try_from([&self.prefix, "-", &number.to_string()].concat())
            .expect("hex digits and a hyphen are valid in a header");
        // The id never repeats, so keep it from evicting useful headers from the HPACK table.
        id.set_sensitive(true);
        id
    }
}

fn is_valid(id: &[u8]) -> bool {
    let is_token = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    !id.is_empty() && id.len() <= limits::REQUEST_ID_BYTES_MAX && id.iter().all(is_token)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_request_ids_are_kept() {
        let ids = RequestIds::new();
        let id_for = |id: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(REQUEST_ID, id.parse().unwrap());
            ids.of(&headers)
        };
        assert_eq!(id_for("build-42.a_b"), "build-42.a_b");
        for id in ["", "a b", "a\"b", "a;b", &"x".repeat(65)] {
            assert_ne!(id_for(id), id);
        }
        assert_ne!(id_for(""), id_for(""));
    }
}
