//! Maps API errors to HTTP responses.

use axum::response::Response;
use http::{HeaderValue, header};
use serde::{Serialize, Serializer};

use super::answer::{self, JSON};
use crate::api::ApiError;
use crate::limits;

/// The error body of the v0 API.
#[derive(Serialize)]
struct Errors {
    errors: [Shape; 1],
}

#[derive(Serialize)]
struct Shape {
    code: &'static str,
    message: String,
    detail: Detail,
}

/// Serializes as an object of strings, or as null if it is empty.
struct Detail(Vec<(&'static str, String)>);

impl Serialize for Detail {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.0.is_empty() {
            return serializer.serialize_none();
        }
        serializer.collect_map(self.0.iter().map(|(name, value)| (name, value)))
    }
}

/// Returns the response body for an error.
pub(super) fn shape(error: &ApiError) -> impl Serialize {
    let message = error.to_string();
    Errors { errors: [Shape { code: error.code(), message, detail: Detail(error.detail()) }] }
}

/// Renders an error as a raw HTTP/1.1 response that closes a connection that is being refused.
pub(crate) fn closing_response(error: &ApiError) -> Vec<u8> {
    let (_, status, _) = error.codes();
    let body = answer::text(&shape(error));
    let head = format!(
        "HTTP/1.1 {status}\r\ncontent-type: {JSON}\r\nretry-after: {}\r\nconnection: close\r\n\
         content-length: {}\r\n\r\n",
        limits::RETRY_AFTER.as_secs(),
        body.len()
    );
    [head.into_bytes(), body].concat()
}

/// Converts an error to a response, also for a request that is rejected before routing.
pub(crate) fn response(error: &ApiError) -> Response {
    let (_, status, _) = error.codes();
    let mut response = answer::json(status, &shape(error));
    if error.is_retryable() {
        let seconds = HeaderValue::from(limits::RETRY_AFTER.as_secs());
        response.headers_mut().insert(header::RETRY_AFTER, seconds);
    }
    if let ApiError::NotAuthenticated(_) = error {
        // Old clients use Basic, and send it only after a challenge.
        let challenges = [r#"Basic realm="stint", charset="UTF-8""#, r#"Bearer realm="stint""#];
        for challenge in challenges.map(HeaderValue::from_static) {
            response.headers_mut().append(header::WWW_AUTHENTICATE, challenge);
        }
    }
    response
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use futures_util::StreamExt as _;
    use stint_consensus::Error;
    use stint_core::{JobId, Refusal};

    use super::*;

    async fn text(body: Body) -> String {
        let chunks = body.into_data_stream().map(|chunk| chunk.unwrap().to_vec());
        String::from_utf8(chunks.collect::<Vec<_>>().await.concat()).unwrap()
    }

    #[tokio::test]
    async fn retryable_errors_set_retry_after() {
        let reason = || "the reason".to_owned();
        let full = || ApiError::from(Refusal::QueueFull { limit: 5 });
        for (error, status, code, is_retryable) in [
            (Error::NoLeader(reason()).into(), 503, "NO_LEADER", true),
            (Error::Unavailable(reason()).into(), 503, "NO_LEADER", true),
            (Error::ShuttingDown.into(), 503, "NO_LEADER", true),
            (Error::Unknown(reason()).into(), 503, "NO_LEADER", true),
            (Error::DiskFull(reason()).into(), 507, "INSUFFICIENT_STORAGE", false),
            (Error::MemoryFull(reason()).into(), 429, "TOO_MANY_REQUESTS", true),
            (Error::Failed(reason()).into(), 503, "NO_LEADER", true),
            (ApiError::internal(&reason()), 500, "INTERNAL_ERROR", false),
            (full(), 429, "TOO_MANY_REQUESTS", true),
        ] {
            let error: ApiError = error;
            let response = response(&error);
            assert_eq!(response.status(), status, "{error}");
            let retry_after = response.headers().get(header::RETRY_AFTER);
            assert_eq!(retry_after.map(HeaderValue::as_bytes), is_retryable.then_some(&b"1"[..]));
            let text = text(response.into_body()).await;
            assert!(text.contains(&format!("\"code\":\"{code}\"")), "{text}");
        }
    }

    #[tokio::test]
    async fn unknown_outcome_includes_the_job_id() {
        let job = JobId::from_bytes([0xab; 16]);
        let error = ApiError::from_submit_error(Error::Unknown("no quorum".to_owned()), job);
        let id = "abababab-abab-abab-abab-abababababab";
        let expected = format!(
            "{{\"errors\":[{{\"code\":\"NO_LEADER\",\"message\":\"outcome unknown: no quorum; the request may \
             or may not have been applied; check whether job {id} exists before you submit it again\",\
             \"detail\":{{\"outcome\":\"unknown\",\"jobID\":\"{id}\"}}}}]}}\n"
        );
        assert_eq!(text(response(&error).into_body()).await, expected);
    }
}
