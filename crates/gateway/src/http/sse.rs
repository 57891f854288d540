//! Server-sent events: framing, resumption and heartbeats.

use std::fmt::Display;
use std::io::Write as _;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use http::HeaderMap;
use serde::Serialize;

use crate::api::ApiError;

/// The header in which a reconnecting client sends the id of its last event.
const LAST_EVENT_ID: &str = "last-event-id";

/// A comment line, which clients ignore.
const HEARTBEAT: &[u8] = b": still here\n\n";

/// Appends an event. Compact JSON contains no newline, so the data fits on one line.
pub(super) fn put(
    bytes: &mut Vec<u8>,
    id: Option<&dyn Display>,
    kind: &str,
    data: &impl Serialize,
) {
    let infallible = "writing to memory does not fail";
    if let Some(id) = id {
        writeln!(bytes, "id: {id}").expect(infallible);
    }
    write!(bytes, "event: {kind}\ndata: ").expect(infallible);
    serde_json::to_writer(bytes.by_ref(), data).expect(infallible);
    bytes.extend_from_slice(b"\n\n");
}

/// Returns the `Last-Event-ID` header, or an empty string if it is missing.
pub(super) fn last_id(headers: &HeaderMap) -> Result<&str, ApiError> {
    let Some(value) = headers.get(LAST_EVENT_ID) else { return Ok("") };
    value.to_str().map_err(|_| invalid_id("non-ASCII bytes"))
}

/// Builds the error for an invalid event id.
pub(super) fn invalid_id(got: &str) -> ApiError {
    ApiError::field("Last-Event-ID", "the id of an event of this stream", got)
}

/// Inserts a heartbeat comment whenever the stream has been silent for `interval`.
pub(super) fn with_heartbeat<S>(
    chunks: S,
    interval: Duration,
) -> impl Stream<Item = Result<Bytes, ApiError>> + Send
where
    S: Stream<Item = Result<Bytes, ApiError>> + Send + 'static,
{
    stream::unfold(Box::pin(chunks), move |mut chunks| async move {
        match tokio::time::timeout(interval, chunks.next()).await {
            Ok(chunk) => chunk.map(|chunk| (chunk, chunks)),
            Err(_) => Some((Ok(Bytes::from_static(HEARTBEAT)), chunks)),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_have_an_id_a_type_and_json_data() {
        let mut bytes = Vec::new();
        put(&mut bytes, Some(&7), "line", &"a\nb");
        put(&mut bytes, None, "end", &());
        let expected = "id: 7\nevent: line\ndata: \"a\\nb\"\n\nevent: end\ndata: null\n\n";
        assert_eq!(String::from_utf8(bytes).unwrap(), expected);
    }

    #[tokio::test]
    async fn idle_streams_send_heartbeat_comments() {
        let one = stream::once(async { Ok(Bytes::from_static(b"one")) });
        let chunks = with_heartbeat(one.chain(stream::pending()), Duration::from_millis(1));
        let seen: Vec<_> = chunks.take(3).map(Result::unwrap).collect().await;
        assert_eq!(seen, [b"one", HEARTBEAT, HEARTBEAT]);
    }
}
