//! Serves a job's output as a JSON array, as newline-delimited JSON while following, or as server-sent
//! events.

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use http::{HeaderMap, StatusCode};
use serde::Serialize;
use stint_core::{Line, Timestamp};
use stint_proto::v0;

use super::accept::Kind;
use super::{answer, sse};
use crate::api::{ApiError, Call, LogQuery, LogReader, Page, source};
use crate::limits::HEARTBEAT_INTERVAL;
use crate::parse::{quoted, timestamp};

/// An output line. The text appears twice, because clients of version 2.4 and older read `Data`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct LogLine<'a> {
    data: &'a str,
    line_num: u64,
    source: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    at: Option<String>,
    #[serde(rename = "Data")]
    legacy_data: &'a str,
}

impl<'a> LogLine<'a> {
    fn of(number: u64, line: &'a Line, at: Option<Timestamp>) -> Self {
        Self {
            data: &line.text,
            line_num: number,
            source: source(line.stream),
            at: at.map(|at| timestamp(at).to_string()),
            legacy_data: &line.text,
        }
    }
}

/// Handles `GET /jobs/{id}/logs`. A single page is buffered, and longer output is streamed.
pub(super) async fn get(
    call: &Call,
    request: v0::GetJobLogsRequest,
    kind: Kind,
    headers: &HeaderMap,
) -> Result<Response, ApiError> {
    let (id, query) = (&request.id, LogQuery::from_request(&request));
    match kind {
        Kind::Events => events(call, id, query, sse::last_id(headers)?).await,
        Kind::Json if query.is_followed => {
            let reader = call.get_job_logs(id, query).await?;
            Ok(answer::lines(Body::from_stream(pages(reader, lines))))
        }
        Kind::Json => array(call.get_job_logs(id, query).await?).await,
    }
}

/// Streams each page as its lines are committed. If the gateway stops first, the stream is aborted so that
/// clients do not mistake that for the end of the job.
fn pages(
    reader: LogReader,
    bytes_of: fn(&Page) -> Vec<u8>,
) -> impl Stream<Item = Result<Bytes, ApiError>> + Send + 'static {
    stream::try_unfold(reader, move |mut reader| async move {
        let page = reader.next().await?;
        Ok::<_, ApiError>(page.map(|page| (bytes_of(&page).into(), reader)))
    })
}

fn lines(page: &Page) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (number, line, at) in page {
        answer::put_line(&mut bytes, &LogLine::of(*number, line, *at));
    }
    bytes
}

/// Sends an event for each line after `last_id`, then an `end` event. A client that reconnects after the end
/// gets a 204, which makes browsers stop reconnecting.
async fn events(
    call: &Call,
    id: &str,
    query: LogQuery,
    last_id: &str,
) -> Result<Response, ApiError> {
    let is_resuming = !last_id.is_empty();
    let Some(query) = after(query, last_id)? else {
        return Ok(answer::empty(StatusCode::NO_CONTENT));
    };
    let reader = call.get_job_logs(id, query).await?;
    if is_resuming && reader.is_at_end() {
        return Ok(answer::empty(StatusCode::NO_CONTENT));
    }
    let end = stream::once(async { Ok(Bytes::from_static(END)) });
    // Do not send the `end` event after an error.
    let chunks = pages(reader, line_events).chain(end).scan(false, |has_failed, chunk| {
        let should_report = !*has_failed;
        *has_failed |= chunk.is_err();
        std::future::ready(should_report.then_some(chunk))
    });
    Ok(answer::events(Body::from_stream(sse::with_heartbeat(chunks, HEARTBEAT_INTERVAL))))
}

/// The event that marks the end of the output.
const END: &[u8] = b"event: end\ndata: {}\n\n";

fn line_events(page: &Page) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (number, line, at) in page {
        sse::put(&mut bytes, Some(number), "line", &LogLine::of(*number, line, *at));
    }
    bytes
}

/// Narrows a query to the lines after `last_id`. Returns `None` if no lines remain.
fn after(query: LogQuery, last_id: &str) -> Result<Option<LogQuery>, ApiError> {
    if last_id.is_empty() {
        return Ok(Some(query));
    }
    let last: u64 = last_id.parse().map_err(|_| sse::invalid_id(&quoted(last_id)))?;
    let offset = last.saturating_add(1).max(query.offset);
    let limit = query.limit.saturating_sub(offset - query.offset);
    let has_remaining = query.limit == 0 || limit > 0;
    Ok(has_remaining.then_some(LogQuery { offset, limit, ..query }))
}

const END_OF_ARRAY: &[u8] = b"]\n";

/// Responds with a JSON array. An error on the first page becomes an error response. A later one aborts the
/// response.
async fn array(mut reader: LogReader) -> Result<Response, ApiError> {
    let first = reader.next().await?;
    let head = elements(b'[', &first.unwrap_or_default());
    if reader.is_at_end() {
        let mut bytes = head;
        bytes.extend_from_slice(END_OF_ARRAY);
        return Ok(answer::json_bytes(StatusCode::OK, bytes));
    }
    let rest = stream::try_unfold(Some(reader), async |left: Option<LogReader>| {
        let Some(mut reader) = left else { return Ok(None) };
        let page = reader.next().await?;
        Ok::<_, ApiError>(Some(match page {
            Some(page) => (elements(b',', &page), Some(reader)),
            None => (END_OF_ARRAY.to_vec(), None),
        }))
    });
    let body = Body::from_stream(stream::once(async { Ok(head) }).chain(rest));
    Ok(answer::json_bytes(StatusCode::OK, body))
}

/// Renders the byte `before`, followed by the comma-separated lines.
fn elements(before: u8, page: &Page) -> Vec<u8> {
    let mut bytes = vec![before];
    for (i, (number, line, at)) in page.iter().enumerate() {
        if i > 0 {
            bytes.push(b',');
        }
        answer::put(&mut bytes, &LogLine::of(*number, line, *at));
    }
    bytes
}

#[cfg(test)]
mod tests {
    use stint_core::Stream;

    use super::*;

    #[test]
    fn resuming_returns_the_remaining_lines() {
        let query =
            |offset, limit| LogQuery { offset, limit, is_followed: true, ..LogQuery::default() };
        for (requested, last_id, remaining) in [
            (query(0, 0), "", Some(query(0, 0))),
            (query(0, 0), "6", Some(query(7, 0))),
            (query(10, 0), "6", Some(query(10, 0))),
            (query(5, 10), "", Some(query(5, 10))),
            (query(5, 10), "7", Some(query(8, 7))),
            (query(5, 10), "14", None),
            (query(5, 10), "99", None),
        ] {
            assert_eq!(after(requested, last_id), Ok(remaining), "{requested:?} after {last_id}");
        }
        assert_eq!(after(query(0, 0), "x").unwrap_err().code(), "INVALID_PARAMETERS");
    }

    #[test]
    fn lines_include_their_source() {
        for (stream, source) in
            [(Stream::Out, "stdout"), (Stream::Err, "stderr"), (Stream::Note, "stint")]
        {
            let line = Line { stream, text: "a \"word\"\u{1b}".to_owned() };
            assert_eq!(
                serde_json::to_string(&LogLine::of(7, &line, None)).unwrap(),
                format!(
                    r#"{{"data":"a \"word\"\u001b","lineNum":7,"source":"{source}","Data":"a \"word\"\u001b"}}"#
                )
            );
        }
    }
}
