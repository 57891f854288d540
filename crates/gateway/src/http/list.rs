//! Serializes a list as JSON, buffered if it is small and in chunks otherwise.

use std::convert::Infallible;
use std::iter::Peekable;
use std::vec::IntoIter;

use axum::body::Body;
use futures_util::{StreamExt as _, stream};

use crate::limits;

/// The items that remain to be written, and the function that writes one.
struct Rest<T, W> {
    items: Peekable<IntoIter<T>>,
    write: W,
    /// The bytes that follow the last item.
    end: Vec<u8>,
}

/// Builds the body `{"name":[...]}`. The JSON is never held in memory as a whole, because a thousand jobs or
/// crons can have 250 MB of parameters.
pub(super) fn body<T, W>(name: &str, items: Vec<T>, write: W) -> Body
where
    T: Send + 'static,
    W: Fn(&mut Vec<u8>, &T) -> serde_json::Result<()> + Send + 'static,
{
    within(format!("{{\"{name}\":[]}}\n").into_bytes(), items, write)
}

/// Inserts the items into a serialized response whose first field is an empty list.
pub(super) fn within<T, W>(mut first: Vec<u8>, items: Vec<T>, write: W) -> Body
where
    T: Send + 'static,
    W: Fn(&mut Vec<u8>, &T) -> serde_json::Result<()> + Send + 'static,
{
    let end = first.iter().position(|byte| *byte == b']').expect("the response has a list");
    let mut rest = Rest { items: items.into_iter().peekable(), write, end: first.split_off(end) };
    rest.fill(&mut first);
    if rest.items.len() == 0 {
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

impl<T, W: Fn(&mut Vec<u8>, &T) -> serde_json::Result<()>> Rest<T, W> {
    /// Appends items until the chunk is large enough, and the closing bytes after the last item.
    fn fill(&mut self, chunk: &mut Vec<u8>) {
        while let Some(item) = self.items.next() {
            (self.write)(chunk, &item)
                .expect("API types have string keys, and writing to memory cannot fail");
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
        let body = body("things", vec!["x".repeat(bytes); count], |chunk, item| {
            serde_json::to_writer(chunk, item)
        });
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
