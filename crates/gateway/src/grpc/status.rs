//! Maps API errors to gRPC statuses.

use std::collections::HashMap;

use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use crate::api::ApiError;
use crate::limits;

/// The `ErrorInfo` domain. Its reasons are the v0 error codes.
const DOMAIN: &str = "stint";

/// Converts an error to a status with `google.rpc` details.
pub(crate) fn status(error: &ApiError) -> Status {
    let (_, _, code) = error.codes();
    with_code(code, error)
}

/// Converts the error of a call that may have an idempotency key. With a key, an unknown outcome is safe to
/// retry, so it becomes `UNAVAILABLE`.
pub(super) fn for_submission(has_key: bool, error: &ApiError) -> Status {
    let is_unknown =
        matches!(error, ApiError::OutcomeUnknown(_) | ApiError::SubmissionUnknown { .. });
    if has_key && is_unknown { with_code(Code::Unavailable, error) } else { status(error) }
}

/// Builds a status that fits the headers of a response, by truncating its texts as far as necessary.
fn with_code(code: Code, error: &ApiError) -> Status {
    let mut text_bytes_max = limits::STATUS_BYTES_MAX;
    loop {
        let status = with_texts_of(code, error, text_bytes_max);
        if header_bytes(&status) <= limits::STATUS_BYTES_MAX || text_bytes_max == 0 {
            return status;
        }
        text_bytes_max = text_bytes_max * 3 / 4;
    }
}

/// Returns an upper bound for the size of a status: its message is percent-encoded, and its details are in base64.
fn header_bytes(status: &Status) -> usize {
    let message =
        status.message().bytes().map(|byte| if byte.is_ascii_alphanumeric() { 1 } else { 3 });
    message.sum::<usize>() + status.details().len().div_ceil(3) * 4
}

fn with_texts_of(code: Code, error: &ApiError, text_bytes_max: usize) -> Status {
    let short = |mut text: String| {
        stint_consensus::shorten(&mut text, text_bytes_max);
        text
    };
    let message = short(error.to_string());
    let metadata: HashMap<String, String> =
        error.detail().into_iter().map(|(name, value)| (name.to_owned(), short(value))).collect();
    let mut details = ErrorDetails::with_error_info(error.code(), DOMAIN, metadata);
    if let ApiError::InvalidField { field, .. } | ApiError::InvalidValue { field, .. } =
        error.cause()
    {
        details.add_bad_request_violation(short(field.clone()), &message);
    }
    // Only suggest a retry where it is safe.
    if error.is_retryable() && code != Code::DeadlineExceeded {
        details.set_retry_info(Some(limits::RETRY_AFTER));
    }
    Status::with_error_details(code, message, details)
}

impl From<ApiError> for Status {
    fn from(error: ApiError) -> Self {
        status(&error)
    }
}

#[cfg(test)]
mod tests {
    use stint_consensus::Error;
    use stint_core::{JobId, Refusal};

    use super::*;

    #[test]
    fn a_long_error_fits_the_headers_of_a_response() {
        for text in ["x", "é", " "].map(|text| text.repeat(100_000)) {
            let status = status(&ApiError::invalid_value(&text, &text));
            let mut headers = http::HeaderMap::new();
            status.add_header(&mut headers).unwrap();
            let bytes: usize = headers.values().map(http::HeaderValue::len).sum();
            assert!((4_000..16 * 1024).contains(&bytes), "{bytes} bytes");
            assert!(status.message().contains("(truncated from "), "{status}");
        }
    }

    #[test]
    fn only_safe_calls_get_a_retryable_status() {
        let cause = || "the reason".to_owned();
        let job = JobId::from_bytes([0xab; 16]);
        for (error, code, reason, may_retry) in [
            (Error::NoLeader(cause()).into(), Code::Unavailable, "NO_LEADER", true),
            (Error::ShuttingDown.into(), Code::Unavailable, "NO_LEADER", true),
            (Error::Unknown(cause()).into(), Code::DeadlineExceeded, "NO_LEADER", false),
            (
                ApiError::from_submit_error(Error::Unknown(cause()), job),
                Code::DeadlineExceeded,
                "NO_LEADER",
                false,
            ),
            (
                Error::DiskFull(cause()).into(),
                Code::ResourceExhausted,
                "INSUFFICIENT_STORAGE",
                false,
            ),
            (Error::MemoryFull(cause()).into(), Code::ResourceExhausted, "TOO_MANY_REQUESTS", true),
            (Error::Failed(cause()).into(), Code::Unavailable, "NO_LEADER", true),
            (ApiError::internal(&cause()), Code::Internal, "INTERNAL_ERROR", false),
            (
                Refusal::QueueFull { limit: 5 }.into(),
                Code::ResourceExhausted,
                "TOO_MANY_REQUESTS",
                true,
            ),
        ] {
            let status = status(&error);
            let details = status.get_error_details();
            let info = details.error_info().unwrap();
            assert_eq!((status.code(), info.reason.as_str()), (code, reason), "{error}");
            assert_eq!(details.retry_info().is_some(), may_retry, "{error}");
            let is_unknown = info.metadata.get("outcome").is_some_and(|text| text == "unknown");
            assert_eq!(is_unknown, code == Code::DeadlineExceeded, "{error}");
            let keyed = for_submission(true, &error);
            assert_eq!(keyed.code(), if is_unknown { Code::Unavailable } else { code }, "{error}");
            assert_eq!(keyed.get_details_error_info().unwrap().metadata, info.metadata);
            assert_eq!(for_submission(false, &error).code(), code, "{error}");
        }
    }
}
