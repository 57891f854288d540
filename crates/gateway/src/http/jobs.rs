//! Serializes a page of jobs.

use axum::body::Body;
use axum::response::Response;
use futures_util::{StreamExt as _, stream};
use http::StatusCode;

use super::answer;
use crate::api::{ApiError, JobView, JobsReader};
use crate::shape;

/// Responds with `{"jobs":[...]}`, buffered if it is small and streamed otherwise. An error in the first
/// chunk becomes an error response. A later one aborts the response.
pub(super) async fn page(mut reader: JobsReader) -> Result<Response, ApiError> {
    let head = b"{\"jobs\":[".to_vec();
    let (mut head, is_first) = reader.next(|jobs| put(head, jobs, true)).await?;
    if reader.is_at_end() {
        head.extend_from_slice(&end(&reader));
        return Ok(answer::json_bytes(StatusCode::OK, head));
    }
    let rest = stream::try_unfold(Some((reader, is_first)), async |left| {
        let Some((mut reader, is_first)) = left else { return Ok(None) };
        let (mut chunk, is_first) =
            reader.next(move |jobs| put(Vec::new(), jobs, is_first)).await?;
        if reader.is_at_end() {
            chunk.extend_from_slice(&end(&reader));
            return Ok::<_, ApiError>(Some((chunk, None)));
        }
        Ok(Some((chunk, Some((reader, is_first)))))
    });
    let body = Body::from_stream(stream::once(async { Ok(head) }).chain(rest));
    Ok(answer::json_bytes(StatusCode::OK, body))
}

/// Renders the end of the response. A cursor needs no JSON escaping.
fn end(reader: &JobsReader) -> Vec<u8> {
    let next = reader.rest().map_or_default(|next| format!(",\"next\":\"{next}\""));
    let from = reader.watch_from.map_or_default(|from| format!(",\"watchFrom\":{from}"));
    format!("]{next}{from}}}\n").into_bytes()
}

/// Serializes jobs as a JSON array.
pub(crate) fn list_of(jobs: &[JobView]) -> Vec<u8> {
    let (mut list, _) = put(b"[".to_vec(), jobs, true);
    list.push(b']');
    list
}

/// Appends comma-separated jobs to a chunk. Also returns whether no job has been written yet.
fn put(mut chunk: Vec<u8>, jobs: &[JobView], mut is_first: bool) -> (Vec<u8>, bool) {
    for job in jobs {
        if !std::mem::take(&mut is_first) {
            chunk.push(b',');
        }
        answer::put(&mut chunk, &shape::job(job));
    }
    (chunk, is_first)
}
