//! The headers of every answer: which request it was, who answers, and who leads.
//!
//! Replicas are named by id. The addresses that the cluster knows may not be those by which a client gets
//! there, and a client should send its token nowhere but where it was told to.

use std::sync::atomic::{AtomicU64, Ordering};

use http::{HeaderMap, HeaderName, HeaderValue};
use stint_consensus::Replica;
use stint_core::WorkerId;
use uuid::Uuid;

use crate::limits;

/// Names a request in answers and in logs.
const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

const REPLICA: HeaderName = HeaderName::from_static("stint-replica");
const LEADER: HeaderName = HeaderName::from_static("stint-leader");

/// Puts them on answers.
pub(super) struct Marks {
    replica: Replica,
    own: HeaderValue,
    ids: RequestIds,
}

impl Marks {
    pub(super) fn new(replica: Replica) -> Self {
        Self { own: name(replica.id()), replica, ids: RequestIds::new() }
    }

    /// The id of the request with these headers.
    pub(super) fn id(&self, request: &HeaderMap) -> HeaderValue {
        self.ids.of(request)
    }

    pub(super) fn put(&self, id: HeaderValue, answer: &mut HeaderMap) {
        answer.insert(REQUEST_ID, id);
        answer.insert(REPLICA, self.own.clone());
        if let Some(leader) = self.replica.leader() {
            let is_own = leader == self.replica.id();
            answer.insert(LEADER, if is_own { self.own.clone() } else { name(leader) });
        }
    }
}

fn name(id: WorkerId) -> HeaderValue {
    HeaderValue::try_from(id.to_string()).expect("digits are a header value")
}

/// Draws ids for requests that bring none: random for the process, counted for the request.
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

    /// The client's own id if it is a sane token, else a new one.
    fn of(&self, headers: &HeaderMap) -> HeaderValue {
        if let Some(id) = headers.get(REQUEST_ID).filter(|id| is_sane(id.as_bytes())) {
            return id.clone();
        }
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let mut id = HeaderValue::try_from([&self.prefix, "-", &number.to_string()].concat())
            .expect("digits and a hyphen are a header value");
        // It never comes again: in the table of HTTP/2 it would only push out headers that do.
        id.set_sensitive(true);
        id
    }
}

fn is_sane(id: &[u8]) -> bool {
    let is_token = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    !id.is_empty() && id.len() <= limits::REQUEST_ID_BYTES_MAX && id.iter().all(is_token)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_keeps_its_id_if_it_is_a_token() {
        let ids = RequestIds::new();
        let of = |id: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(REQUEST_ID, id.parse().unwrap());
            ids.of(&headers)
        };
        assert_eq!(of("build-42.a_b"), "build-42.a_b");
        for id in ["", "a b", "a\"b", "a;b", &"x".repeat(65)] {
            assert_ne!(of(id), id);
        }
        assert_ne!(of(""), of(""));
    }
}
