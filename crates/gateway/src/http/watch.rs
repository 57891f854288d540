//! Serves a watch as newline-delimited JSON or as server-sent events.

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures_util::{Stream, stream};
use http::HeaderMap;
use stint_proto::v0;

use super::accept::Kind;
use super::{answer, sse, status};
use crate::api::{ApiError, Call, Message, Position, WatchQuery, WatchReader};
use crate::limits::HEARTBEAT_INTERVAL;
use crate::parse::quoted;
use crate::shape;

/// Handles `GET /watch`. An error after the response has started is sent as the last message.
pub(super) async fn get(
    call: &Call,
    request: v0::WatchRequest,
    kind: Kind,
    headers: &HeaderMap,
) -> Result<Response, ApiError> {
    let query = WatchQuery::from_request(&request)?;
    let query = match sse::last_id(headers)? {
        "" => query,
        id => after(id, query)?,
    };
    let reader = call.watch(query).await?;
    let chunks = chunks(reader, kind);
    Ok(match kind {
        Kind::Json => answer::lines(Body::from_stream(chunks)),
        Kind::Events => {
            answer::events(Body::from_stream(sse::with_heartbeat(chunks, HEARTBEAT_INTERVAL)))
        }
    })
}

/// Builds the query that resumes after the event with this id.
fn after(id: &str, query: WatchQuery) -> Result<WatchQuery, ApiError> {
    let invalid = || sse::invalid_id(&quoted(id));
    let parsed = match id.split_once('.') {
        None => id.parse().ok().and_then(|index: u64| Some((index.checked_add(1)?, None))),
        Some((index, number)) => index
            .parse()
            .ok()
            .zip(number.parse().ok())
            .map(|(index, number)| (index, Some(Position { index, number }))),
    };
    let (from, seen) = parsed.ok_or_else(invalid)?;
    Ok(WatchQuery { from: Some(from), seen, ..query })
}

fn chunks(
    reader: WatchReader,
    kind: Kind,
) -> impl Stream<Item = Result<Bytes, ApiError>> + Send + 'static {
    stream::unfold(Some(reader), move |reader| async move {
        let mut reader = reader?;
        let mut bytes = Vec::new();
        let has_more = match reader.next().await {
            Ok(messages) => {
                for message in &messages? {
                    put(&mut bytes, message, kind);
                }
                true
            }
            Err(error) => {
                put_error(&mut bytes, &error, kind);
                false
            }
        };
        Some((Ok(bytes.into()), has_more.then_some(reader)))
    })
}

fn put(bytes: &mut Vec<u8>, message: &Message, kind: Kind) {
    let shape = shape::message(message);
    match kind {
        Kind::Json => answer::put_line(bytes, &shape),
        Kind::Events => {
            let Position { index, number } = message.position;
            // If more events of the entry follow, the id must include the event's number.
            let is_complete = message.next > index;
            let id = if is_complete { index.to_string() } else { format!("{index}.{number}") };
            sse::put(bytes, Some(&id), message.kind, &shape);
        }
    }
}

fn put_error(bytes: &mut Vec<u8>, error: &ApiError, kind: Kind) {
    match kind {
        Kind::Json => answer::put_line(bytes, &status::shape(error)),
        Kind::Events => sse::put(bytes, None, "error", &status::shape(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_event_id_sets_the_resume_position() {
        for (id, from, seen) in [
            ("0", 1, None),
            ("41", 42, None),
            ("41.3", 41, Some(Position { index: 41, number: 3 })),
        ] {
            let query = after(id, WatchQuery::default()).unwrap();
            assert_eq!((query.from, query.seen), (Some(from), seen), "{id}");
        }
        for id in ["x", "-1", "1.", ".1", "1.2.3", "18446744073709551615"] {
            let code = after(id, WatchQuery::default()).unwrap_err().code();
            assert_eq!(code, "INVALID_PARAMETERS", "{id}");
        }
    }
}
