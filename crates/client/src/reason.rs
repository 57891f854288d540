//! Why an attempt gave no result: in words, and how much they tell.

use std::error::Error;
use std::io::{self, ErrorKind};
use std::iter::successors;
use std::time::Duration;

use tonic::{ConnectError, Status};

/// What a port that takes no plain text is said to answer.
pub(crate) const TLS_ONLY: &str = "it speaks TLS only: use https:// and give the CA certificate \
                                   (--ca FILE, STINT_CA or Builder::ca_certificate)";

/// Why an attempt gave no result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Reason {
    pub(crate) text: String,
    pub(crate) weight: Weight,
}

/// How much a reason tells whoever has to do something about it: the more, the greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Weight {
    /// Nothing came in time, and that is all.
    Silence,
    /// Nobody listens there.
    Absence,
    /// What may be otherwise in a moment.
    Passing,
    /// What stays as it is until somebody changes it.
    Lasting,
}

impl Reason {
    /// What is over in a moment, perhaps.
    pub(crate) fn passing(text: impl Into<String>) -> Self {
        Self { text: text.into(), weight: Weight::Passing }
    }

    /// What somebody has to change.
    pub(crate) fn lasting(text: impl Into<String>) -> Self {
        Self { text: text.into(), weight: Weight::Lasting }
    }

    /// The replica said nothing for too long.
    pub(crate) fn silence(waited: Duration) -> Self {
        let text = format!("no answer within {:.1} s", waited.as_secs_f32());
        Self { text, weight: Weight::Silence }
    }

    /// The message with its innermost cause, which is where the operating system speaks.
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
        // What a replica says of others may have the same words.
        let is_connected = !causes(status).any(<dyn Error>::is::<ConnectError>);
        match advice(&text).filter(|_| !is_connected) {
            Some(advice) => Self::lasting(format!("{text}; {advice}")),
            None => Self { weight: weight(status, &text), text },
        }
    }
}

/// What has caused a status, from the outermost to the innermost.
pub(crate) fn causes(status: &Status) -> impl Iterator<Item = &(dyn Error + 'static)> {
    successors(status.source(), |&error| error.source())
}

fn weight(status: &Status, text: &str) -> Weight {
    let kind = causes(status).filter_map(|error| error.downcast_ref()).map(io::Error::kind).last();
    // The resolver has no kind of its own; that it cannot be asked now is something else.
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

/// What to do about a handshake that failed, known by the words of TLS.
fn advice(text: &str) -> Option<&'static str> {
    let says = |words: &[&str]| words.iter().any(|word| text.contains(word));
    if says(&["UnknownIssuer", "BadSignature"]) {
        return Some(
            "its certificate is not signed by the CA certificate that was given (--ca FILE, \
             STINT_CA or Builder::ca_certificate)",
        );
    }
    if says(&["not valid for name", "NotValidForName"]) {
        return Some("address it by a name or number that its certificate has");
    }
    says(&["InvalidContentType"]).then_some("it does not speak TLS: use http://host:port")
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
