//! Describes why an attempt failed, and ranks how informative that is.

use std::error::Error;
use std::io::{self, ErrorKind};
use std::iter::successors;
use std::time::Duration;

use tonic::{ConnectError, Status};

use crate::error::TlsOnly;

/// Why an attempt failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Reason {
    pub(crate) text: String,
    pub(crate) kind: FailureKind,
}

/// The kinds of failure, from least to most informative.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FailureKind {
    /// The attempt timed out.
    Timeout,
    /// The connection was refused, or the host name is unknown.
    Unavailable,
    /// A failure that may go away by itself.
    Transient,
    /// A failure that persists until the configuration is fixed.
    Permanent,
}

impl Reason {
    /// Creates a reason that may go away by itself.
    pub(crate) fn transient(text: impl Into<String>) -> Self {
        Self { text: text.into(), kind: FailureKind::Transient }
    }

    /// Creates a reason that needs a configuration change.
    pub(crate) fn permanent(text: impl Into<String>) -> Self {
        Self { text: text.into(), kind: FailureKind::Permanent }
    }

    /// Creates the reason for a timeout.
    pub(crate) fn timeout(waited: Duration) -> Self {
        let text = format!("no answer within {:.1} s", waited.as_secs_f32());
        Self { text, kind: FailureKind::Timeout }
    }

    /// Combines a status message with its innermost cause, which is usually the operating system's error.
    pub(crate) fn of(status: &Status) -> Self {
        if causes(status).any(is_tls_only) {
            return Self::permanent(TlsOnly.to_string());
        }
        let mut text = status.message().to_owned();
        if let Some(innermost) = causes(status).last().map(ToString::to_string)
            && !text.contains(&innermost)
        {
            text = if text.is_empty() { innermost } else { format!("{text}: {innermost}") };
        }
        if text.is_empty() {
            status.code().description().clone_into(&mut text);
        }
        // Only give advice for connection errors: a replica's message about its peers can contain the same
        // words.
        let is_connected = !causes(status).any(<dyn Error>::is::<ConnectError>);
        if let Some(text) =
            stint_tls::describe_unsupported_algorithm(&text).filter(|_| !is_connected)
        {
            return Self::permanent(text);
        }
        match advice(&text).filter(|_| !is_connected) {
            Some(advice) => Self::permanent(format!("{text}; {advice}")),
            None => Self { kind: kind(status, &text), text },
        }
    }
}

/// Returns the causes of a status, from outermost to innermost.
pub(crate) fn causes(status: &Status) -> impl Iterator<Item = &(dyn Error + 'static)> {
    successors(status.source(), |&error| error.source())
}

/// Detects [`TlsOnly`], which an `io::Error` wraps without reporting it as its source.
fn is_tls_only(error: &(dyn Error + 'static)) -> bool {
    let wrapped = error.downcast_ref().and_then(io::Error::get_ref);
    wrapped.is_some_and(<dyn Error + Send + Sync>::is::<TlsOnly>)
}

fn kind(status: &Status, text: &str) -> FailureKind {
    let io_kind =
        causes(status).filter_map(|error| error.downcast_ref()).map(io::Error::kind).last();
    // Resolver errors have no `ErrorKind`. A temporary DNS failure does not mean that the host is unknown.
    let is_unknown_host =
        text.contains("failed to lookup address") && !text.contains("Temporary failure");
    match io_kind {
        Some(ErrorKind::TimedOut) => FailureKind::Timeout,
        Some(ErrorKind::ConnectionRefused) => FailureKind::Unavailable,
        _ if is_unknown_host => FailureKind::Unavailable,
        _ => FailureKind::Transient,
    }
}

/// Returns advice for a failed TLS handshake, recognized by the text of rustls's error. This crate reaches rustls
/// only through tonic, which does not export the error's type.
fn advice(text: &str) -> Option<&'static str> {
    let mentions = |words: &[&str]| words.iter().any(|word| text.contains(word));
    if mentions(&["UnknownIssuer", "BadSignature", "CaUsedAsEndEntity"]) {
        return Some(
            "the server's certificate is not signed by a trusted CA; name its CA with --ca FILE or \
             STINT_CA, which replaces the system's",
        );
    }
    if mentions(&["not valid for name", "NotValidForName"]) {
        return Some("use a host name or IP address that is in the server's certificate");
    }
    mentions(&["InvalidContentType"]).then_some("the server does not use TLS: use http://host:port")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed(kind: ErrorKind) -> Reason {
        Reason::of(&Status::from_error(Box::new(ConnectError(Box::new(io::Error::from(kind))))))
    }

    #[test]
    fn a_failure_is_described_by_its_innermost_cause() {
        let reason = failed(ErrorKind::ConnectionRefused);
        assert!(reason.text.contains("connection refused"), "{reason:?}");
    }

    #[test]
    fn a_tls_only_port_is_recognized_by_its_error_type() {
        let of = |error: io::Error| {
            Reason::of(&Status::from_error(Box::new(ConnectError(error.into()))))
        };
        assert_eq!(of(io::Error::other(TlsOnly)), Reason::permanent(TlsOnly.to_string()));
        assert_eq!(of(io::Error::other(TlsOnly.to_string())).kind, FailureKind::Transient);
    }

    #[test]
    fn an_unsupported_signature_is_described_in_words() {
        let text = "invalid peer certificate: UnsupportedSignatureAlgorithmContext { id: [6, 8] }";
        let reason = Reason::of(&Status::from_error(Box::new(ConnectError(text.into()))));
        assert!(reason.text.ends_with("SHA-384 or SHA-512"), "{reason:?}");
    }

    #[test]
    fn permanent_failures_outrank_timeouts() {
        let permanent = io::Error::other("invalid peer certificate: UnknownIssuer");
        let permanent =
            Reason::of(&Status::from_error(Box::new(ConnectError(Box::new(permanent)))));
        assert!(permanent.text.contains("--ca FILE"), "{permanent:?}");
        let all = [
            Reason::timeout(Duration::ZERO),
            failed(ErrorKind::ConnectionRefused),
            failed(ErrorKind::ConnectionReset),
            permanent,
        ];
        assert!(all.is_sorted_by(|a, b| a.kind < b.kind), "{all:?}");
        assert_eq!(failed(ErrorKind::TimedOut).kind, FailureKind::Timeout);
        let quoted = Status::unavailable("no leader: a peer's certificate: UnknownIssuer");
        assert_eq!(Reason::of(&quoted).kind, FailureKind::Transient);
    }
}
