//! The `grpc-timeout` header, after which a client stops waiting for the response.

use std::time::Duration;

use http::HeaderMap;
use tokio::time::Instant;
use tonic::Status;

/// A request's deadline, stored in its extensions.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Deadline(pub(crate) Instant);

impl Deadline {
    /// Computes the deadline from the headers. A malformed value is ignored.
    pub(crate) fn from_headers(headers: &HeaderMap) -> Option<Self> {
        let text = headers.get("grpc-timeout")?.to_str().ok()?;
        Instant::now().checked_add(parse(text)?).map(Self)
    }

    /// Returns the time that leaves the answer a quarter of the deadline, up to [`crate::limits::DEADLINE_MARGIN`].
    pub(crate) fn answer_by(&self) -> Option<Instant> {
        self.0.checked_sub(
            (self.0.duration_since(Instant::now()) / 4).min(crate::limits::DEADLINE_MARGIN),
        )
    }

    /// Returns the status for a request that missed its deadline.
    pub(crate) fn exceeded() -> Status {
        Status::deadline_exceeded(
            "deadline exceeded; the request may or may not have been carried out",
        )
    }
}

/// Parses up to eight digits and a unit ("gRPC over HTTP2", Timeout).
fn parse(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if digits.is_empty() || digits.len() > 8 || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    let number: u64 = digits.parse().ok()?;
    match unit {
        "H" => Some(Duration::from_secs(number * 3_600)),
        "M" => Some(Duration::from_secs(number * 60)),
        "S" => Some(Duration::from_secs(number)),
        "m" => Some(Duration::from_millis(number)),
        "u" => Some(Duration::from_micros(number)),
        "n" => Some(Duration::from_nanos(number)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_grpc_timeout_headers() {
        for (text, expected) in [
            ("1S", Duration::from_secs(1)),
            ("2H", Duration::from_hours(2)),
            ("3M", Duration::from_mins(3)),
            ("99999999m", Duration::from_millis(99_999_999)),
            ("5u", Duration::from_micros(5)),
            ("6n", Duration::from_nanos(6)),
        ] {
            assert_eq!(parse(text), Some(expected), "{text}");
        }
        for text in ["", "S", "1", "1s", "+1S", "-1S", "1.5S", "100000000S", "1\u{b5}"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
