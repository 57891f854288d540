//! The retry policy. This is the only place that decides whether a call may be sent again.
//!
//! An attempt fails in one of three ways: the replica refused the call, the call certainly had no effect, or
//! the outcome is unknown. Only the last needs care.

use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::time::Duration;
use std::{error, fmt};

use stint_pause::RetryPause;
use stint_proto::schema::Safety;
use tokio::time::Instant;
use tonic::metadata::MetadataMap;
use tonic::{Code as Grpc, ConnectError, Status};
use tonic_types::{ErrorInfo, StatusExt as _};

use crate::error::{Code, Error, Failure, TlsOnly};
use crate::limits;
use crate::transport::endpoints::{Endpoint, Endpoints};
use crate::transport::reason::{FailureKind, Reason, causes};

/// Whether a call is safe to repeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retry {
    /// It is a read, or has the caller's idempotency key. Even a late copy has no effect.
    Keyed,
    /// Repeating it has no additional effect, but a late copy could undo a later call.
    Safe,
    /// Repeating it could apply it twice, so it is only retried if it certainly had no effect.
    Unsafe,
    /// It has this idempotency key, which the client generated. The client can repeat the call, but the caller
    /// cannot, because its next call gets another key.
    Generated(GeneratedKey),
}

impl From<Safety> for Retry {
    fn from(safety: Safety) -> Self {
        match safety {
            Safety::Read => Self::Keyed,
            Safety::Idempotent => Self::Safe,
            Safety::Unsafe => Self::Unsafe,
        }
    }
}

/// A random idempotency key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct GeneratedKey([u8; 16]);

impl GeneratedKey {
    /// Returns `None` if the system has no source of randomness.
    pub(crate) fn new() -> Option<Self> {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).ok().map(|()| Self(bytes))
    }
}

impl fmt::Display for GeneratedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

/// How an attempt failed.
#[derive(Debug)]
pub(crate) enum AttemptError {
    /// The replica refused the call with this code and message.
    Refused(Code, String),
    /// The request was not sent, or the replica reported that it had no effect.
    NoEffect(Reason),
    /// The request was sent and its outcome is unknown.
    Unknown(Reason),
}

impl AttemptError {
    pub(crate) fn of(status: &Status) -> Self {
        let info = status.get_details_error_info();
        let info_is_missing = info.is_none();
        let is_unknown = info.as_ref().is_some_and(reports_unknown_outcome);
        let code = info.map(|info| Code::from(info.reason.as_str()));
        let grpc = status.code();
        if info_is_missing && grpc == Grpc::PermissionDenied && is_from_hyper(status) {
            return Self::NoEffect(Reason::permanent(TlsOnly.to_string()));
        }
        if info_is_missing && !was_sent(status) {
            // For example, the request was still queued when a stopping replica closed the connection.
            return Self::NoEffect(Reason::of(status));
        }
        if code == Some(Code::NoLeader) || grpc == Grpc::Unavailable {
            let reports_no_effect = code == Some(Code::NoLeader) && !is_unknown;
            let reason = Reason::of(status);
            return if reports_no_effect || !was_sent(status) {
                Self::NoEffect(reason)
            } else {
                Self::Unknown(reason)
            };
        }
        // The outcome is unknown after an expired deadline or a reset stream, and after a transport or proxy
        // error, which lacks stint's error details.
        let is_unclear = matches!(grpc, Grpc::DeadlineExceeded | Grpc::Cancelled | Grpc::Aborted);
        match code {
            Some(code) if !is_unclear => Self::Refused(code, status.message().to_owned()),
            None if !is_unclear && !is_transport_code(grpc) => {
                let message = match status.message() {
                    "" => grpc.description(),
                    message => message,
                };
                Self::Refused(closest_code(grpc), message.to_owned())
            }
            Some(_) | None => Self::Unknown(Reason::of(status)),
        }
    }

    /// Returns the failure for a timeout.
    pub(crate) fn timeout(waited: Duration) -> Self {
        Self::Unknown(Reason::timeout(waited))
    }
}

/// Returns whether the replica reported that it does not know the outcome.
fn reports_unknown_outcome(info: &ErrorInfo) -> bool {
    info.metadata.get("outcome").is_some_and(|outcome| outcome == "unknown")
}

/// Returns whether the status comes from the HTTP/2 layer instead of a server. That is how a TLS port rejects
/// plain text, before it reads any request.
fn is_from_hyper(status: &Status) -> bool {
    causes(status).any(<dyn error::Error>::is::<hyper::Error>)
}

/// Returns whether a code without stint's error details comes from the transport instead of a server.
fn is_transport_code(grpc: Grpc) -> bool {
    matches!(grpc, Grpc::Unknown | Grpc::Internal | Grpc::DataLoss | Grpc::Ok)
}

/// Returns whether the replica may have processed the request. It has not after a connect error, a request
/// canceled before sending, or a graceful GOAWAY.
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

/// Returns the closest v0 code for a gRPC code without details.
fn closest_code(code: Grpc) -> Code {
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

/// How long one call keeps trying replicas.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Timeouts {
    pub(crate) deadline: Duration,
    /// The shorter limit that applies if all endpoints refuse connections and none has ever responded.
    pub(crate) absence: Duration,
}

/// The failover state of one call: the current endpoint, the backoff and the remaining time.
#[derive(Debug)]
pub(crate) struct Failover {
    pub(crate) number: usize,
    /// How long the replica may hold the call on purpose.
    pub(crate) held: Duration,
    /// Whether the endpoint was chosen as the likely leader. Such a choice does not redirect reads.
    is_at_leader: bool,
    began: Instant,
    timeouts: Timeouts,
    attempts: usize,
    pause: RetryPause,
    /// The most informative failure of each endpoint, by index. The latest wins a tie.
    failures: Vec<Option<Reason>>,
}

impl Failover {
    /// Starts at the endpoint that responded last.
    pub(crate) fn begin(endpoints: &Endpoints, timeouts: Timeouts) -> Self {
        Self {
            number: endpoints.last_good(),
            held: Duration::ZERO,
            is_at_leader: false,
            began: Instant::now(),
            timeouts,
            attempts: 0,
            pause: RetryPause::new(limits::BACKOFF_MIN, limits::BACKOFF_MAX),
            failures: vec![None; endpoints.len()],
        }
    }

    /// Starts at the leader instead, if it is known.
    pub(crate) fn prefer_leader(&mut self, endpoints: &Endpoints) {
        if let Some(index) = endpoints.leader.lock().guess() {
            (self.number, self.is_at_leader) = (index, true);
        }
    }

    /// Records the current endpoint's response headers.
    pub(crate) fn record_headers(&self, endpoints: &Endpoints, headers: &MetadataMap) {
        endpoints.leader.lock().record_headers(self.number % endpoints.len(), headers);
    }

    /// Records a failure of the current endpoint.
    pub(crate) fn record_failure(&self, endpoints: &Endpoints, reason: &Reason) {
        let mut leader = endpoints.leader.lock();
        leader.forget();
        if reason.kind != FailureKind::Transient {
            leader.avoid(self.number % endpoints.len());
        }
    }

    /// Continues at an endpoint that has answered before the current one, and lets later writes avoid that.
    pub(crate) fn switch_to(&mut self, endpoints: &Endpoints, number: usize) {
        endpoints.leader.lock().avoid(self.number % endpoints.len());
        (self.number, self.is_at_leader) = (number, false);
    }

    /// Returns how long a stream may be silent. It doubles with each further failure, to suit a slow cluster.
    pub(crate) fn idle_timeout(&self) -> Duration {
        limits::STREAM_IDLE_TIMEOUT * (1 << self.attempts.saturating_sub(1).min(4))
    }

    /// Resets the deadline and the backoff, staying at the current endpoint.
    pub(crate) fn reset(&mut self) {
        self.began = Instant::now();
        self.attempts = 0;
        self.pause.reset();
        self.failures.fill(None);
    }

    /// Returns the current endpoint.
    pub(crate) fn endpoint<'a>(&self, endpoints: &'a Endpoints) -> &'a Endpoint {
        endpoints.get(self.number)
    }

    /// Records a response, so that later calls try this endpoint first.
    pub(crate) fn record_response(&self, endpoints: &Endpoints) {
        if !self.is_at_leader {
            endpoints.record_response(self.number);
        }
    }

    /// Returns the timeout for the next attempt: `longest`, capped by the remaining time.
    pub(crate) fn attempt_timeout(&self, longest: Duration) -> Duration {
        self.left().min(longest)
    }

    fn left(&self) -> Duration {
        self.timeouts.deadline.saturating_sub(self.began.elapsed())
    }

    /// Moves to the next endpoint, backing off after each full round of failures.
    pub(crate) async fn advance(
        &mut self,
        endpoints: &Endpoints,
        reason: Reason,
    ) -> Result<(), Error> {
        let endpoint = self.endpoint(endpoints);
        tracing::debug!(
            endpoint = endpoint.url,
            reason = reason.text,
            "attempt failed, trying the next replica"
        );
        self.record_failure(endpoints, &reason);
        self.is_at_leader = false;
        let index = self.number % endpoints.len();
        if let Some(failure) = self.failures.get_mut(index) {
            let is_known = failure.as_ref().is_some_and(|known| known.kind > reason.kind);
            *failure = if is_known { failure.take() } else { Some(reason) };
        }
        if self.all_failed_permanently() || self.is_cluster_absent(endpoints) {
            return Err(self.unreachable(endpoints));
        }
        self.number = index + 1;
        self.attempts += 1;
        let is_end_of_round = self.attempts.is_multiple_of(endpoints.len());
        let pause = if is_end_of_round { jittered(self.pause.take()) } else { Duration::ZERO };
        if pause >= self.left() {
            return Err(self.unreachable(endpoints));
        }
        tokio::time::sleep(pause).await;
        Ok(())
    }

    /// Returns whether every replica has failed in a way that waiting cannot fix.
    fn all_failed_permanently(&self) -> bool {
        let is_permanent = |reason: &Reason| reason.kind == FailureKind::Permanent;
        self.failures.iter().all(|failure| failure.as_ref().is_some_and(is_permanent))
    }

    /// Returns whether the cluster appears not to exist, and has for long enough.
    fn is_cluster_absent(&self, endpoints: &Endpoints) -> bool {
        // An endpoint that waiting cannot fix is no reason to wait longer for the others.
        let is_absent = |reason: &Reason| {
            matches!(reason.kind, FailureKind::Unavailable | FailureKind::Permanent)
        };
        !endpoints.has_ever_responded()
            && self.began.elapsed() >= self.timeouts.absence
            && self.failures.iter().all(|failure| failure.as_ref().is_some_and(is_absent))
    }

    fn unreachable(&self, endpoints: &Endpoints) -> Error {
        let failure = |(index, reason): (usize, &Option<Reason>)| {
            let endpoint = endpoints.get(index).url.clone();
            reason.clone().map(|reason| Failure { endpoint, reason: reason.text })
        };
        Error::Unreachable {
            waited: self.began.elapsed(),
            failures: self.failures.iter().enumerate().filter_map(failure).collect(),
        }
    }
}

/// Returns a random duration from half of `longest` to all of it, so that clients that failed together do not
/// retry together. The standard library's random hash keys are random enough for this.
pub(crate) fn jittered(longest: Duration) -> Duration {
    let random = RandomState::new().build_hasher().finish() % 512;
    let share = u32::try_from(512 + random).unwrap_or(512);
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
        match AttemptError::of(status) {
            AttemptError::Refused(code, _) => code.as_str().to_owned(),
            AttemptError::NoEffect(_) => "no effect".to_owned(),
            AttemptError::Unknown(_) => "unknown".to_owned(),
        }
    }

    #[test]
    fn statuses_are_classified_by_possible_effect() {
        let unreachable = Status::from_error(Box::new(ConnectError("connection refused".into())));
        for (status, expected) in [
            (answer(Grpc::Unavailable, "NO_LEADER", &[]), "no effect"),
            (answer(Grpc::Unavailable, "NO_LEADER", &[("outcome", "unknown")]), "unknown"),
            (unreachable, "no effect"),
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
    fn unknown_method_gets_a_message() {
        let error = AttemptError::of(&Status::unimplemented(""));
        assert!(
            matches!(&error, AttemptError::Refused(_, text) if text.contains("not supported")),
            "{error:?}"
        );
    }

    #[test]
    fn jitter_is_between_half_and_all_of_the_backoff() {
        let longest = Duration::from_secs(1);
        for _ in 0..1_000 {
            let pause = jittered(longest);
            assert!((longest / 2..=longest).contains(&pause), "{pause:?}");
        }
    }

    #[tokio::test]
    async fn failover_ends_early_if_no_cluster_ever_responded() {
        let endpoints = Endpoints::new(&["a:1".into(), "b:2".into()], None).unwrap();
        let timeouts = Timeouts { deadline: Duration::from_mins(1), absence: Duration::ZERO };
        let absent =
            || Reason { text: "connection refused".to_owned(), kind: FailureKind::Unavailable };
        let mut failover = Failover::begin(&endpoints, timeouts);
        failover.advance(&endpoints, absent()).await.unwrap();
        assert!(failover.advance(&endpoints, absent()).await.is_err());

        // An endpoint that has responded before is expected to come back.
        endpoints.record_response(0);
        let mut failover = Failover::begin(&endpoints, timeouts);
        for _ in 0..3 {
            failover.advance(&endpoints, absent()).await.unwrap();
        }
    }

    #[tokio::test]
    async fn failover_ends_when_all_failures_are_permanent() {
        let endpoints = Endpoints::new(&["a:1".into(), "b:2".into()], None).unwrap();
        let timeouts = Timeouts { deadline: Duration::from_mins(1), absence: Duration::MAX };
        let mut failover = Failover::begin(&endpoints, timeouts);
        let silence = || Reason::timeout(Duration::ZERO);
        for reason in [Reason::permanent("TLS only"), silence(), silence()] {
            failover.advance(&endpoints, reason).await.unwrap();
        }
        let error =
            failover.advance(&endpoints, Reason::permanent("another name")).await.unwrap_err();
        let text = error.to_string();
        assert!(text.ends_with("http://a:1: TLS only; http://b:2: another name"), "{text}");
    }
}
