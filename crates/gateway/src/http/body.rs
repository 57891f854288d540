//! Reads request bodies, with size limits.

use axum::body::{Body, HttpBody as _};
use axum::extract::Request;
use bytes::{Bytes, BytesMut};
use http::{HeaderMap, header};
use stint_consensus::blocking;

use crate::api::{ApiError, Call};
use crate::identity::session::is_from_program;
use crate::limits;
use crate::parse::quoted;

/// Parses a body. A large one takes milliseconds and several times its size in memory, so it is parsed on a
/// blocking thread, in a page slot.
pub(super) async fn parse<T: Send + 'static>(
    call: &Call,
    body: Bytes,
    parse: impl FnOnce(&[u8]) -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    if body.len() <= limits::SMALL_BODY_BYTES_MAX {
        return parse(&body);
    }
    let _slot = call.acquire_page_slot().await?;
    let parsed = blocking(move || parse(&body)).await;
    parsed.unwrap_or_else(|_| Err(stint_consensus::Error::ShuttingDown.into()))
}

/// Reads a whole body of at most `limit` bytes.
pub(super) async fn read(headers: &HeaderMap, body: Body, limit: usize) -> Result<Bytes, ApiError> {
    if !body.is_end_stream() {
        check_kind(headers)?;
    }
    read_any(headers, body, limit).await
}

/// Like [`read`], for any content type.
pub(super) async fn read_any(
    headers: &HeaderMap,
    body: Body,
    limit: usize,
) -> Result<Bytes, ApiError> {
    let declared = body.size_hint().lower();
    let readable = limit.saturating_add(limits::BODY_DRAINED_BYTES_MAX);
    let is_finished = |max: usize| u64::try_from(max).is_ok_and(|max| declared > max);
    // Reject before reading if the client waits for `100 Continue`, or if the body is too large to drain.
    if is_finished(readable) || is_finished(limit) && headers.contains_key(header::EXPECT) {
        return Err(ApiError::TooLarge { what: "the body", limit });
    }
    collect(body, limit, readable).await
}

/// Checks whether a body says nothing, as those do that HTTP libraries send without being given one.
pub(super) async fn is_blank(body: Body) -> Result<bool, ApiError> {
    let bytes = collect(body, limits::BODY_BYTES_MAX, limits::BODY_BYTES_MAX).await?;
    Ok(matches!(bytes.trim_ascii(), b"" | b"{}" | b"null"))
}

/// Reads a small URL-encoded browser form.
pub(super) async fn read_form(request: Request) -> Result<String, ApiError> {
    let limit = limits::FORM_BYTES_MAX;
    let bytes = collect(request.into_body(), limit, limit).await?;
    let undecodable = || ApiError::InvalidParameters("the form is not valid UTF-8".to_owned());
    String::from_utf8(bytes.to_vec()).map_err(|_| undecodable())
}

/// Returns the last bytes of any body as text. If the body is cut off or too long, it returns what has
/// arrived: a failure must be reported even if its output is incomplete.
pub(super) async fn end(mut body: Body, bytes_max: usize) -> String {
    let (mut end, mut bytes) = (Vec::new(), 0);
    while bytes < limits::PING_BODY_BYTES_MAX
        && let Ok(Some(frame)) = next_frame(&mut body).await
    {
        bytes += frame.len();
        end.extend_from_slice(&frame);
        end.drain(..end.len().saturating_sub(bytes_max));
    }
    String::from_utf8_lossy(&end).into_owned()
}

/// Concatenates all frames. An oversized body is drained up to `readable` bytes and then rejected.
async fn collect(mut body: Body, limit: usize, readable: usize) -> Result<Bytes, ApiError> {
    let mut whole = Bytes::new();
    let mut joined = BytesMut::new();
    let mut bytes = 0_usize;
    while let Some(frame) = next_frame(&mut body).await? {
        bytes = bytes.saturating_add(frame.len());
        if bytes > readable {
            break;
        }
        if bytes > limit {
            joined = BytesMut::new();
            whole = Bytes::new();
        } else if whole.is_empty() && joined.is_empty() {
            // Most bodies arrive in one frame, which needs no copy.
            whole = frame;
        } else {
            joined.extend_from_slice(&std::mem::take(&mut whole));
            joined.extend_from_slice(&frame);
        }
    }
    if bytes > limit {
        return Err(ApiError::TooLarge { what: "the body", limit });
    }
    Ok(if joined.is_empty() { whole } else { joined.freeze() })
}

/// Returns the next data frame, skipping trailers.
async fn next_frame(body: &mut Body) -> Result<Option<Bytes>, ApiError> {
    loop {
        let frame = std::future::poll_fn(|cx| std::pin::Pin::new(&mut *body).poll_frame(cx)).await;
        match frame {
            None => return Ok(None),
            Some(Ok(frame)) => {
                if let Ok(data) = frame.into_data() {
                    return Ok(Some(data));
                }
            }
            Some(Err(error)) => return Err(ApiError::from_body_error(&error)),
        }
    }
}

/// Checks the content type and encoding. The type may be missing, because old scripts send none. Compressed
/// bodies are rejected (RFC 9110, 15.5.16), because a megabyte could expand to a gigabyte.
fn check_kind(headers: &HeaderMap) -> Result<(), ApiError> {
    let coded = headers.get_all(header::CONTENT_ENCODING).iter().find(|coding| {
        let coding = coding.as_bytes().trim_ascii();
        !coding.is_empty() && !coding.eq_ignore_ascii_case(b"identity")
    });
    if let Some(coding) = coded {
        let coding = String::from_utf8_lossy(coding.as_bytes());
        let kind = format!("(content encoding {})", quoted(&coding));
        return Err(ApiError::UnsupportedMediaType(kind));
    }
    let Some(value) = headers.get(header::CONTENT_TYPE) else { return Ok(()) };
    let text = String::from_utf8_lossy(value.as_bytes());
    let kind = text.split(';').next().unwrap_or_default().trim();
    if kind.is_empty() || kind.eq_ignore_ascii_case("application/json") {
        return Ok(());
    }
    // `curl -d` sends this type by default. Browsers may not use it, because a page on another site can send
    // it without a preflight.
    if kind.eq_ignore_ascii_case("application/x-www-form-urlencoded") && is_from_program(headers) {
        return Ok(());
    }
    Err(ApiError::UnsupportedMediaType(quoted(&text)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind(value: &str) -> Result<(), ApiError> {
        sent(header::CONTENT_TYPE, value)
    }

    fn sent(name: header::HeaderName, value: &str) -> Result<(), ApiError> {
        check_kind(&HeaderMap::from_iter([(name, value.parse().unwrap())]))
    }

    #[test]
    fn compressed_bodies_are_unsupported() {
        for coding in ["", "identity", " Identity "] {
            assert_eq!(sent(header::CONTENT_ENCODING, coding), Ok(()), "{coding}");
        }
        for coding in ["gzip", "deflate, identity", "x"] {
            let refusal = sent(header::CONTENT_ENCODING, coding).unwrap_err();
            assert_eq!(refusal.code(), "UNSUPPORTED_MEDIA_TYPE", "{coding}");
        }
    }

    #[test]
    fn content_type_and_charset_are_optional() {
        for value in ["application/json", "Application/JSON;charset=UTF-8", "", " ; x=y"] {
            assert_eq!(kind(value), Ok(()), "{value}");
        }
        assert_eq!(check_kind(&HeaderMap::new()), Ok(()));
        for value in ["text/plain", "multipart/form-data; boundary=x", "application/jsonp"] {
            assert_eq!(kind(value).unwrap_err().code(), "UNSUPPORTED_MEDIA_TYPE", "{value}");
        }
    }
}
