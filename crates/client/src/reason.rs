//! Describes why an attempt failed, and ranks how informative that is.

use std::error::Error;
use std::io::{self, ErrorKind};
use std::iter::successors;
use std::time::Duration;

use tonic::{ConnectError, Status};

/// The message for a TLS port that rejected a plain-text connection.
pub(crate) const TLS_ONLY: &str = "the server only accepts TLS: use https:// and give the CA \
     certificate (--ca FILE, STINT_CA or Builder::ca_certificate)";

/// Why an attempt failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Reason {
    pub(crate) text: String,
    pub(crate) weight: Weight,
}

/// The kinds of failure, from least to most informative.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Weight {
    /// The attempt timed out.
    Silence,
    /// The connection was refused, or the host name is unknown.
    Absence,
    /// A failure that may go away by itself.
    Passing,
    /// A failure that persists until the configuration is fixed.
    Lasting,
}

impl Reason {
    /// Creates a reason that may go away by itself.
    pub(crate) fn passing(text: impl Into<String>) -> Self {
        Self { text: text.into(), weight: Weight::Passing }
    }

    /// Creates a reason that needs a configuration change.
    pub(crate) fn lasting(text: impl Into<String>) -> Self {
        Self { text: text.into(), weight: Weight::Lasting }
    }

    /// Creates the reason for a timeout.
    pub(crate) fn silence(waited: Duration) -> Self {
        let text = format!("no answer within {:.1} s", waited.as_secs_f32());
        Self { text, weight: Weight::Silence }
    }

    /// Combines a status message with its innermost cause, which is usually the operating system's error.
    pub(crate) fn of(status: &Status) -> Self {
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
        match advice(&text).filter(|_| !is_connected) {
            Some(advice) => Self::lasting(format!("{text}; {advice}")),
            None => Self { weight: weight(status, &text), text },
        }
    }
}

/// Returns the causes of a status, from outermost to innermost.
pub(crate) fn causes(status: &Status) -> impl Iterator<Item = &(dyn Error + 'static)> {
    successors(status.source(), |&error| error.source())
}

fn weight(status: &Status, text: &str) -> Weight {
    let kind = causes(status).filter_map(|error| error.downcast_ref()).map(io::Error::kind).last();
    // Resolver errors have no `ErrorKind`. A temporary DNS failure does not mean that the host is unknown.
    let is_nowhere =
        text.contains("failed to lookup address") && !text.contains("Temporary failure");
    match kind {
        Some(ErrorKind::TimedOut) => Weight::Silence,
        Some(ErrorKind::ConnectionRefused) => Weight::Absence,
        _ if text == TLS_ONLY => Weight::Lasting,
        _ if is_nowhere => Weight::Absence,
        _ => Weight::Passing,
    }
}

/// Returns advice for a failed TLS handshake, recognized by its error text.
fn advice(text: &str) -> Option<&'static str> {
    let says = |words: &[&str]| words.iter().any(|word| text.contains(word));
    if says(&["UnknownIssuer", "BadSignature"]) {
        return Some(
            "the server's certificate is not signed by the given CA certificate (--ca FILE, \
             STINT_CA or Builder::ca_certificate)",
        );
    }
    if says(&["not valid for name", "NotValidForName"]) {
        return Some("use a host name or IP address that is in the server's certificate");
    }
    says(&["InvalidContentType"]).then_some("the server does not use TLS: use http://host:port")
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
    fn what_somebody_has_to_change_tells_more_than_that_nothing_came() {
        let lasting = io::Error::other("invalid peer certificate: UnknownIssuer");
        let lasting = Reason::of(&Status::from_error(Box::new(ConnectError(Box::new(lasting)))));
        assert!(lasting.text.contains("--ca FILE"), "{lasting:?}");
        let all = [
            Reason::silence(Duration::ZERO),
            failed(ErrorKind::ConnectionRefused),
            failed(ErrorKind::ConnectionReset),
            lasting,
        ];
        assert!(all.is_sorted_by(|a, b| a.weight < b.weight), "{all:?}");
        assert_eq!(failed(ErrorKind::TimedOut).weight, Weight::Silence);
        let quoted = Status::unavailable("no leader: a peer's certificate: UnknownIssuer");
        assert_eq!(Reason::of(&quoted).weight, Weight::Passing);
    }
}
