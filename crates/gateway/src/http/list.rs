//! Serializes a list as JSON, buffered if it is small and in chunks otherwise.

use std::convert::Infallible;
use std::iter::Peekable;

use axum::body::Body;
use axum::response::Response;
use futures_util::{StreamExt as _, stream};
use http::StatusCode;
use serde::Serialize;
use stint_proto::v0;

use super::answer;
use crate::handlers::Items;
use crate::limits;

/// The items that remain to be written.
struct Rest<T> {
    items: Peekable<Items<T>>,
    /// The bytes that follow the last item.
    end: Vec<u8>,
}

/// Responds with `{"name":[...]}`. The JSON is never held in memory as a whole.
pub(super) fn of<T: Serialize + Send + 'static>(name: &str, items: Items<T>) -> Response {
    answer::json_bytes(StatusCode::OK, within(format!("{{\"{name}\":[]}}\n").into_bytes(), items))
}

pub(super) fn workers(
    (envelope, workers): (v0::ListWorkersResponse, Items<v0::Worker>),
) -> Response {
    answer::json_bytes(StatusCode::OK, within(answer::text(&envelope), workers))
}

/// Inserts the items into a serialized response whose first field is an empty list.
fn within<T: Serialize + Send + 'static>(mut first: Vec<u8>, items: Items<T>) -> Body {
    let end = first.iter().position(|byte| *byte == b']').expect("the response has a list");
    let mut rest = Rest { items: items.peekable(), end: first.split_off(end) };
    rest.fill(&mut first);
    if rest.items.peek().is_none() {
        return first.into();
    }
    let rest = stream::unfold(rest, async |mut rest| {
        rest.items.peek()?;
        let mut chunk = Vec::new();
        rest.fill(&mut chunk);
        Some((chunk, rest))
    });
    Body::from_stream(stream::iter([first]).chain(rest).map(Ok::<_, Infallible>))
}

impl<T: Serialize> Rest<T> {
    /// Appends items until the chunk is large enough, and the closing bytes after the last item.
    fn fill(&mut self, chunk: &mut Vec<u8>) {
        while let Some(item) = self.items.next() {
            answer::put(chunk, &item);
            if self.items.peek().is_none() {
                break;
            }
            chunk.push(b',');
            if chunk.len() >= limits::CHUNK_BYTES_MIN {
                return;
            }
        }
        chunk.append(&mut self.end);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn pieces(count: usize, bytes: usize) -> Vec<Vec<u8>> {
        let body = of("things", Box::new(vec!["x".repeat(bytes); count].into_iter())).into_body();
        body.into_data_stream().map(|chunk| chunk.unwrap().to_vec()).collect().await
    }

    #[tokio::test]
    async fn only_large_lists_are_streamed_in_chunks() {
        assert_eq!(pieces(0, 0).await, [b"{\"things\":[]}\n"]);
        for (count, bytes, pieces_min) in
            [(1, 10, 1), (9, 10, 1), (200, 20_000, 20), (3, 70_000, 3)]
        {
            let pieces = pieces(count, bytes).await;
            assert!(pieces.len() >= pieces_min, "{} pieces of {count} things", pieces.len());
            let longest = pieces.iter().map(Vec::len).max().unwrap();
            assert!(longest < limits::CHUNK_BYTES_MIN + bytes + 1_000, "{longest} bytes");
            let json: serde_json::Value = serde_json::from_slice(&pieces.concat()).unwrap();
            assert_eq!(json["things"].as_array().unwrap().len(), count);
        }
    }
}
