//! What may be asked twice: the only place that decides it.
//!
//! A failed attempt is one of three: the replica has answered; it certainly has not carried the
//! call out; or nobody knows. Only the last needs care.

use std::error;
use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::time::Duration;

use tokio::time::Instant;
use tonic::metadata::MetadataMap;
use tonic::{Code as Grpc, ConnectError, Status};
use tonic_types::{ErrorInfo, StatusExt as _};

use crate::endpoints::{Endpoint, Endpoints};
use crate::error::{Code, Error, Failure};
use crate::limits;
use crate::reason::{Reason, TLS_ONLY, Weight, causes};

/// What a repetition of a call could do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// Nothing that the first one would not have done.
    Harmless,
    /// The same once more: it is repeated only if it has certainly not been carried out.
    Harmful,
}

/// Why an attempt gave no result.
#[derive(Debug)]
pub(crate) enum Attempt {
    /// The replica said no, under this code.
    Answered(Code, String),
    /// It was not sent, or the replica says that nothing was done.
    NotCarriedOut(Reason),
    /// It was sent, and nobody knows.
    Unknown(Reason),
}

impl Attempt {
    pub(crate) fn of(status: &Status) -> Self {
        let info = status.get_details_error_info();
        let info_is_missing = info.is_none();
        let is_unknown = info.as_ref().is_some_and(says_unknown);
        let code = info.map(|info| Code::from(info.reason.as_str()));
        let grpc = status.code();
        if info_is_missing && grpc == Grpc::PermissionDenied && is_of_hyper(status) {
            return Self::NotCarriedOut(Reason::lasting(TLS_ONLY));
        }
        if info_is_missing && !was_sent(status) {
            // Such as what still waited for a connection that a replica which stops has closed.
            return Self::NotCarriedOut(Reason::of(status));
        }
        if code == Some(Code::NoLeader) || grpc == Grpc::Unavailable {
            let says_so = code == Some(Code::NoLeader) && !is_unknown;
            let reason = Reason::of(status);
            return if says_so || !was_sent(status) {
                Self::NotCarriedOut(reason)
            } else {
                Self::Unknown(reason)
            };
        }
        // A deadline that passed somewhere on the way, or a stream that was reset; and without our
        // details, the transport, or something in between.
        let is_unclear = matches!(grpc, Grpc::DeadlineExceeded | Grpc::Cancelled | Grpc::Aborted);
        match code {
            Some(code) if !is_unclear => Self::Answered(code, status.message().to_owned()),
            None if !is_unclear && !is_of_the_transport(grpc) => {
                Self::Answered(named(grpc), status.message().to_owned())
            }
            Some(_) | None => Self::Unknown(Reason::of(status)),
        }
    }

    /// The replica said nothing for too long.
    pub(crate) fn silence(waited: Duration) -> Self {
        Self::Unknown(Reason::silence(waited))
    }
}

/// Whether the replica itself does not know if the call was carried out.
fn says_unknown(info: &ErrorInfo) -> bool {
    info.metadata.get("outcome").is_some_and(|outcome| outcome == "unknown")
}

/// Whether HTTP/2 itself speaks, and not a server: that is how a port that speaks TLS refuses plain
/// text, before it looks at any request.
fn is_of_hyper(status: &Status) -> bool {
    causes(status).any(<dyn error::Error>::is::<hyper::Error>)
}

/// Whether a code without our details comes from the transport rather than from a server.
fn is_of_the_transport(grpc: Grpc) -> bool {
    matches!(grpc, Grpc::Unknown | Grpc::Internal | Grpc::DataLoss | Grpc::Ok)
}

/// Whether the request may have been looked at. What never left is known by its cause, and so is what
/// a replica that stops has said it did not begin with.
fn was_sent(status: &Status) -> bool {
    let was_dropped = |error: &hyper::Error| error.is_canceled();
    let was_ignored = |error: &h2::Error| {
        error.is_go_away() && error.is_remote() && error.reason() == Some(h2::Reason::NO_ERROR)
    };
    !causes(status).any(|error| {
        error.is::<ConnectError>()
            || error.downcast_ref().is_some_and(was_dropped)
            || error.downcast_ref().is_some_and(was_ignored)
    })
}

/// The v0 code that comes closest to a gRPC code without details.
fn named(code: Grpc) -> Code {
    match code {
        Grpc::InvalidArgument | Grpc::OutOfRange => Code::InvalidParameters,
        Grpc::NotFound => Code::NotFound,
        Grpc::AlreadyExists | Grpc::FailedPrecondition | Grpc::Aborted => Code::Conflict,
        Grpc::PermissionDenied => Code::NotAuthorized,
        Grpc::Unauthenticated => Code::NotAuthenticated,
        Grpc::ResourceExhausted => Code::TooManyRequests,
        Grpc::Unimplemented => Code::Other("UNIMPLEMENTED".to_owned()),
        Grpc::Ok
        | Grpc::Cancelled
        | Grpc::Unknown
        | Grpc::DeadlineExceeded
        | Grpc::Internal
        | Grpc::Unavailable
        | Grpc::DataLoss => Code::InternalError,
    }
}

/// How long one call looks for a replica that answers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Patience {
    pub(crate) deadline: Duration,
    /// The same while nobody listens anywhere, and nobody ever has.
    pub(crate) absence: Duration,
}

/// The search of one call for a replica that answers: whose turn it is, and how long still.
#[derive(Debug)]
pub(crate) struct Search {
    number: usize,
    /// Whether it asks there because that may be the leader. Reads do not follow it.
    is_at_leader: bool,
    began: Instant,
    patience: Patience,
    in_this_round: usize,
    pause: Duration,
    /// Of each endpoint, by its place, the failure that tells most; of several the last.
    failures: Vec<Option<Reason>>,
}

impl Search {
    /// Begins with the endpoint that answered last.
    pub(crate) fn begin(endpoints: &Endpoints, patience: Patience) -> Self {
        Self {
            number: endpoints.last_good(),
            is_at_leader: false,
            began: Instant::now(),
            patience,
            in_this_round: 0,
            pause: limits::PAUSE_MIN,
            failures: vec![None; endpoints.len()],
        }
    }

    /// Begins with the leader instead, as far as that is known.
    pub(crate) fn prefer_leader(&mut self, endpoints: &Endpoints) {
        if let Some(place) = endpoints.leader.lock().guess() {
            (self.number, self.is_at_leader) = (place, true);
        }
    }

    /// Its answer had these headers.
    pub(crate) fn hear(&self, endpoints: &Endpoints, headers: &MetadataMap) {
        endpoints.leader.lock().hear(self.number % endpoints.len(), headers);
    }

    /// It has given no result.
    pub(crate) fn has_failed(&self, endpoints: &Endpoints, reason: &Reason) {
        let mut leader = endpoints.leader.lock();
        leader.doubt();
        if reason.weight != Weight::Passing {
            leader.avoid(self.number % endpoints.len());
        }
    }

    /// Begins anew where it stands, with the whole time before it.
    pub(crate) fn renew(&mut self) {
        self.began = Instant::now();
        self.in_this_round = 0;
        self.pause = limits::PAUSE_MIN;
        self.failures.fill(None);
    }

    /// Whose turn it is.
    pub(crate) fn endpoint<'a>(&self, endpoints: &'a Endpoints) -> &'a Endpoint {
        endpoints.get(self.number)
    }

    /// It has answered: others are to ask it first.
    pub(crate) fn has_answered(&self, endpoints: &Endpoints) {
        if !self.is_at_leader {
            endpoints.has_answered(self.number);
        }
    }

    /// How long it may take to answer, if no answer may take longer than this.
    pub(crate) fn attempt_max(&self, longest: Duration) -> Duration {
        self.left().min(longest)
    }

    fn left(&self) -> Duration {
        self.patience.deadline.saturating_sub(self.began.elapsed())
    }

    /// Goes on to the next endpoint; after a whole round in vain not without a pause.
    pub(crate) async fn go_on(
        &mut self,
        endpoints: &Endpoints,
        reason: Reason,
    ) -> Result<(), Error> {
        let endpoint = self.endpoint(endpoints);
        tracing::debug!(
            endpoint = endpoint.url,
            reason = reason.text,
            "no answer, asking the next"
        );
        self.has_failed(endpoints, &reason);
        self.is_at_leader = false;
        let place = self.number % endpoints.len();
        if let Some(failure) = self.failures.get_mut(place) {
            let is_known = failure.as_ref().is_some_and(|known| known.weight > reason.weight);
            *failure = if is_known { failure.take() } else { Some(reason) };
        }
        if self.is_hopeless() || self.is_nobody_there(endpoints) {
            return Err(self.unreachable(endpoints));
        }
        self.number = place + 1;
        self.in_this_round += 1;
        let pause = if self.in_this_round < endpoints.len() {
            Duration::ZERO
        } else {
            self.in_this_round = 0;
            let longest = self.pause;
            self.pause = (longest * 2).min(limits::PAUSE_MAX);
            jittered(longest)
        };
        if pause >= self.left() {
            return Err(self.unreachable(endpoints));
        }
        tokio::time::sleep(pause).await;
        Ok(())
    }

    /// Whether each replica has said what does not change by waiting.
    fn is_hopeless(&self) -> bool {
        let is_lasting = |reason: &Reason| reason.weight == Weight::Lasting;
        self.failures.iter().all(|failure| failure.as_ref().is_some_and(is_lasting))
    }

    /// Whether there seems to be no cluster, and that for long enough.
    fn is_nobody_there(&self, endpoints: &Endpoints) -> bool {
        let is_absent = |reason: &Reason| reason.weight == Weight::Absence;
        !endpoints.are_known()
            && self.began.elapsed() >= self.patience.absence
            && self.failures.iter().all(|failure| failure.as_ref().is_some_and(is_absent))
    }

    fn unreachable(&self, endpoints: &Endpoints) -> Error {
        let failure = |(place, reason): (usize, &Option<Reason>)| {
            let endpoint = endpoints.get(place).url.clone();
            reason.clone().map(|reason| Failure { endpoint, reason: reason.text })
        };
        Error::Unreachable {
            waited: self.began.elapsed(),
            failures: self.failures.iter().enumerate().filter_map(failure).collect(),
        }
    }
}

/// Between half of `longest` and all of it, so that clients that failed together do not come back
/// together. The standard library's hash keys are random, which is random enough here.
pub(crate) fn jittered(longest: Duration) -> Duration {
    let drawn = RandomState::new().build_hasher().finish() % 512;
    let share = u32::try_from(512 + drawn).unwrap_or(512);
    longest * share / 1_024
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashMap;
    use tonic_types::ErrorDetails;

    fn answer(grpc: Grpc, reason: &str, metadata: &[(&str, &str)]) -> Status {
        let metadata: HashMap<String, String> =
            metadata.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        let details = ErrorDetails::with_error_info(reason, "stint", metadata);
        Status::with_error_details(grpc, "no", details)
    }

    fn kind(status: &Status) -> String {
        match Attempt::of(status) {
            Attempt::Answered(code, _) => code.as_str().to_owned(),
            Attempt::NotCarriedOut(_) => "not carried out".to_owned(),
            Attempt::Unknown(_) => "unknown".to_owned(),
        }
    }

    #[test]
    fn only_what_was_certainly_not_carried_out_counts_as_such() {
        let unreachable = Status::from_error(Box::new(ConnectError("connection refused".into())));
        for (status, expected) in [
            (answer(Grpc::Unavailable, "NO_LEADER", &[]), "not carried out"),
            (answer(Grpc::Unavailable, "NO_LEADER", &[("outcome", "unknown")]), "unknown"),
            (unreachable, "not carried out"),
            (Status::unavailable("connection reset"), "unknown"),
            (Status::deadline_exceeded("late"), "unknown"),
            (Status::internal("h2 protocol error"), "unknown"),
            (answer(Grpc::Internal, "INTERNAL_ERROR", &[]), "INTERNAL_ERROR"),
            (answer(Grpc::NotFound, "NO_SUCH_JOB", &[]), "NO_SUCH_JOB"),
            (Status::not_found("no such job"), "NOT_FOUND"),
            (Status::unimplemented("no such call"), "UNIMPLEMENTED"),
        ] {
            assert_eq!(kind(&status), expected, "{status:?}");
        }
    }

    #[test]
    fn a_pause_is_at_least_half_and_at_most_all_of_its_length() {
        let longest = Duration::from_secs(1);
        for _ in 0..1_000 {
            let pause = jittered(longest);
            assert!((longest / 2..=longest).contains(&pause), "{pause:?}");
        }
    }

    #[tokio::test]
    async fn a_search_for_a_cluster_that_never_was_there_ends_early() {
        let endpoints = Endpoints::new(&["a:1".into(), "b:2".into()], None).unwrap();
        let patience = Patience { deadline: Duration::from_mins(1), absence: Duration::ZERO };
        let absent = || Reason { text: "connection refused".to_owned(), weight: Weight::Absence };
        let mut search = Search::begin(&endpoints, patience);
        search.go_on(&endpoints, absent()).await.unwrap();
        assert!(search.go_on(&endpoints, absent()).await.is_err());

        // One that has answered comes back.
        endpoints.has_answered(0);
        let mut search = Search::begin(&endpoints, patience);
        for _ in 0..3 {
            search.go_on(&endpoints, absent()).await.unwrap();
        }
    }

    #[tokio::test]
    async fn a_search_ends_when_each_replica_has_said_what_does_not_change_by_waiting() {
        let endpoints = Endpoints::new(&["a:1".into(), "b:2".into()], None).unwrap();
        let patience = Patience { deadline: Duration::from_mins(1), absence: Duration::MAX };
        let mut search = Search::begin(&endpoints, patience);
        let silence = || Reason::silence(Duration::ZERO);
        for reason in [Reason::lasting("it speaks TLS only"), silence(), silence()] {
            search.go_on(&endpoints, reason).await.unwrap();
        }
        let error = search.go_on(&endpoints, Reason::lasting("another name")).await.unwrap_err();
        let text = error.to_string();
        assert!(
            text.ends_with("http://a:1: it speaks TLS only; http://b:2: another name"),
            "{text}"
        );
    }
}
