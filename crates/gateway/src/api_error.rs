//! The errors of API operations, with one variant for each case that a client may handle differently.

use http::StatusCode as Http;
use stint_consensus::Error;
use stint_core::{
    CronKey, JobId, MembersRefusal, Refusal, RemoteWorkerRefusal, RuleKey, SENDER_PREFIX,
    SecretRefusal, Subject,
};
use stint_schedule::ScheduleError;
use thiserror::Error as ThisError;
use tonic::Code as Grpc;

mod detail;

/// An API error. `http/status.rs` and `grpc/status.rs` map it to each protocol.
#[derive(Debug, Clone, PartialEq, Eq, ThisError)]
pub(crate) enum ApiError {
    /// The body is not a JSON object.
    #[error("{0}")]
    InvalidJson(String),
    /// One field or query parameter is invalid.
    #[error("{field}: expected {expected}, got {got}")]
    InvalidField { field: String, expected: String, got: String },
    /// One field failed to parse or validate, with a free-form reason.
    #[error("{field}: {problem}")]
    InvalidValue { field: String, problem: String },
    /// The request as a whole is invalid.
    #[error("{0}")]
    InvalidParameters(String),
    #[error("job {0}: no such job")]
    NoSuchJob(String),
    #[error("worker {0}: no such worker")]
    NoSuchWorker(String),
    #[error("{0}")]
    NoSuchAction(String),
    #[error("{0}")]
    NoSuchCheck(String),
    #[error("{0}")]
    NoSuchNotifier(String),
    #[error("invitation {0}: no such invitation, or it can no longer be used")]
    NoSuchInvitation(String),
    #[error("{0}")]
    NoSuchSecret(String),
    #[error("maintenance {0}: no such maintenance, or it has ended")]
    NoSuchMaintenance(String),
    #[error(
        "set {set:?} has no revision {number}; `stint revision list` shows those that are kept"
    )]
    NoSuchRevision { set: String, number: u32 },
    #[error("token {0}: no such token")]
    NoSuchToken(String),
    #[error("replica {0}: no such member of this cluster")]
    NoSuchMember(String),
    /// The caller has no valid credentials.
    #[error("{0}")]
    NotAuthenticated(&'static str),
    /// The caller is authenticated but lacks permission.
    #[error("{0}")]
    NotAuthorized(String),
    #[error("action \"{}\" has no {}", .0.action, .0)]
    NoSuchCron(CronKey),
    #[error("action \"{0}\" has no action config")]
    NoSuchActionConfig(String),
    /// No operation has this path.
    #[error("{0}: no such path")]
    NotFound(String),
    /// The path exists but does not support this method.
    #[error("method {0} is not allowed for this path; see the Allow header")]
    NotAllowed(String),
    #[error("the response is application/json, which the Accept header excludes")]
    NotAcceptable,
    /// The requested events are no longer retained.
    #[error("{why}")]
    Compacted { oldest: u64, why: String },
    /// The request conflicts with the current state.
    #[error("{0}")]
    Conflict(String),
    #[error("{what} has more than {limit} bytes")]
    TooLarge { what: &'static str, limit: usize },
    #[error("unsupported body type {0}; send application/json")]
    UnsupportedMediaType(String),
    /// The client sends too slowly.
    #[error("the body did not arrive within {0} s")]
    TooSlow(u64),
    /// A rate, concurrency or capacity limit was reached.
    #[error("{0}")]
    TooManyRequests(String),
    /// The cluster is temporarily unavailable. Nothing was changed.
    #[error("{0}")]
    NoLeader(String),
    /// The proposal did not commit in time. It may have been applied, or may still be.
    #[error("{0}")]
    OutcomeUnknown(String),
    /// Like `OutcomeUnknown`, for the creation of the job with this id.
    #[error("{why}; check whether job {job} exists before you submit it again")]
    SubmissionUnknown { job: JobId, why: String },
    /// The disks of the cluster are full.
    #[error("{0}")]
    InsufficientStorage(String),
    #[error("{0}")]
    Internal(String),
    /// Another error, with a detail that locates it in the request. Match on [`Self::cause`] to look through it.
    #[error("{error}")]
    Located { error: Box<Self>, name: &'static str, place: String },
}

impl ApiError {
    /// Extracts the reason why reading a body failed from the source chain of axum's error.
    pub(crate) fn from_body_error(error: &axum::Error) -> Self {
        let mut cause: Option<&(dyn std::error::Error + 'static)> = Some(error);
        while let Some(error) = cause {
            if let Some(refusal) = error.downcast_ref::<Self>() {
                return refusal.clone();
            }
            cause = error.source();
        }
        Self::InvalidJson(error.to_string())
    }

    /// Returns the v0 error code, which is also the `ErrorInfo` reason in gRPC.
    pub(crate) const fn code(&self) -> &'static str {
        self.codes().0
    }

    /// Returns the v0 error code, the HTTP status and the gRPC code.
    pub(crate) const fn codes(&self) -> (&'static str, Http, Grpc) {
        match self {
            Self::InvalidJson(_) => ("INVALID_JSON", Http::BAD_REQUEST, Grpc::InvalidArgument),
            Self::InvalidField { .. } | Self::InvalidValue { .. } | Self::InvalidParameters(_) => {
                ("INVALID_PARAMETERS", Http::BAD_REQUEST, Grpc::InvalidArgument)
            }
            Self::NoSuchJob(_) => ("NO_SUCH_JOB", Http::NOT_FOUND, Grpc::NotFound),
            Self::NoSuchWorker(_) => ("NO_SUCH_WORKER", Http::NOT_FOUND, Grpc::NotFound),
            Self::NoSuchAction(_) => ("NO_SUCH_ACTION", Http::NOT_FOUND, Grpc::NotFound),
            Self::NoSuchCheck(_) => ("NO_SUCH_CHECK", Http::NOT_FOUND, Grpc::NotFound),
            Self::NoSuchNotifier(_) => ("NO_SUCH_NOTIFIER", Http::NOT_FOUND, Grpc::NotFound),
            Self::NoSuchRevision { .. } => ("NO_SUCH_REVISION", Http::NOT_FOUND, Grpc::NotFound),
            Self::NoSuchInvitation(_) => ("NO_SUCH_INVITATION", Http::NOT_FOUND, Grpc::NotFound),
            Self::NoSuchSecret(_) => ("NO_SUCH_SECRET", Http::NOT_FOUND, Grpc::NotFound),
            Self::NoSuchMaintenance(_) => ("NO_SUCH_MAINTENANCE", Http::NOT_FOUND, Grpc::NotFound),
            Self::NoSuchToken(_) => ("NO_SUCH_TOKEN", Http::NOT_FOUND, Grpc::NotFound),
            Self::NoSuchMember(_) => ("NO_SUCH_MEMBER", Http::NOT_FOUND, Grpc::NotFound),
            Self::NotAuthenticated(_) => {
                ("NOT_AUTHENTICATED", Http::UNAUTHORIZED, Grpc::Unauthenticated)
            }
            Self::NotAuthorized(_) => ("NOT_AUTHORIZED", Http::FORBIDDEN, Grpc::PermissionDenied),
            Self::NoSuchCron(_) => ("NO_SUCH_CRON", Http::NOT_FOUND, Grpc::NotFound),
            Self::NoSuchActionConfig(_) => {
                ("NO_SUCH_ACTION_CONFIG", Http::NOT_FOUND, Grpc::NotFound)
            }
            Self::NotFound(_) => ("NOT_FOUND", Http::NOT_FOUND, Grpc::Unimplemented),
            Self::NotAllowed(_) => ("NOT_ALLOWED", Http::METHOD_NOT_ALLOWED, Grpc::Unimplemented),
            Self::NotAcceptable => ("NOT_ACCEPTABLE", Http::NOT_ACCEPTABLE, Grpc::InvalidArgument),
            Self::Compacted { .. } => ("COMPACTED", Http::GONE, Grpc::OutOfRange),
            Self::Conflict(_) => ("CONFLICT", Http::CONFLICT, Grpc::FailedPrecondition),
            Self::TooLarge { .. } => {
                ("TOO_LARGE", Http::PAYLOAD_TOO_LARGE, Grpc::ResourceExhausted)
            }
            Self::UnsupportedMediaType(_) => {
                ("UNSUPPORTED_MEDIA_TYPE", Http::UNSUPPORTED_MEDIA_TYPE, Grpc::InvalidArgument)
            }
            Self::TooSlow(_) => ("REQUEST_TIMEOUT", Http::REQUEST_TIMEOUT, Grpc::DeadlineExceeded),
            Self::TooManyRequests(_) => {
                ("TOO_MANY_REQUESTS", Http::TOO_MANY_REQUESTS, Grpc::ResourceExhausted)
            }
            Self::NoLeader(_) => ("NO_LEADER", Http::SERVICE_UNAVAILABLE, Grpc::Unavailable),
            // Not UNAVAILABLE, which clients retry automatically. gRPC defines this code as meaning that the
            // operation may have completed.
            Self::OutcomeUnknown(_) | Self::SubmissionUnknown { .. } => {
                ("NO_LEADER", Http::SERVICE_UNAVAILABLE, Grpc::DeadlineExceeded)
            }
            Self::InsufficientStorage(_) => {
                ("INSUFFICIENT_STORAGE", Http::INSUFFICIENT_STORAGE, Grpc::ResourceExhausted)
            }
            Self::Internal(_) => ("INTERNAL_ERROR", Http::INTERNAL_SERVER_ERROR, Grpc::Internal),
            Self::Located { error, .. } => error.codes(),
        }
    }

    /// Returns whether the same request may succeed shortly.
    pub(crate) fn is_retryable(&self) -> bool {
        matches!(
            self.cause(),
            Self::TooManyRequests(_)
                | Self::NoLeader(_)
                | Self::OutcomeUnknown(_)
                | Self::SubmissionUnknown { .. }
        )
    }

    /// Creates an error for a field, given what was expected and what was received.
    pub(crate) fn field(
        field: impl Into<String>,
        expected: impl Into<String>,
        got: impl Into<String>,
    ) -> Self {
        Self::InvalidField { field: field.into(), expected: expected.into(), got: got.into() }
    }

    /// Creates an error for a field with a free-form reason.
    pub(crate) fn invalid_value(field: impl Into<String>, problem: impl Into<String>) -> Self {
        Self::InvalidValue { field: field.into(), problem: problem.into() }
    }

    /// Creates the error for a rule that is not declared.
    pub(crate) fn undeclared(key: &RuleKey) -> Self {
        let message = format!("{key} is not declared");
        match key {
            RuleKey::Notifier(_) => Self::NoSuchNotifier(message),
            RuleKey::Alerts(Subject::Check(_)) => Self::NoSuchCheck(message),
            RuleKey::Alerts(_)
            | RuleKey::Pool(_)
            | RuleKey::Default(_)
            | RuleKey::Limits(_)
            | RuleKey::Exclusive(_)
            | RuleKey::RenamedFrom(_)
            | RuleKey::Team(_)
            | RuleKey::Owner(_)
            | RuleKey::Cluster => Self::InvalidParameters(message),
        }
    }

    /// Converts the error of a read. A read changes nothing, so its outcome is never unknown.
    pub(crate) fn from_read_error(error: Error) -> Self {
        if let Error::Unknown(reason) = error {
            Self::NoLeader(format!(
                "cannot serve a consistent read: {reason}; retry, or use another replica"
            ))
        } else {
            error.into()
        }
    }

    /// Converts an error that follows a committed change of the same request. It must not promise that nothing changed.
    pub(crate) fn after_change(self) -> Self {
        let (Self::NoLeader(why) | Self::TooManyRequests(why)) = &self else { return self };
        Self::OutcomeUnknown(format!(
            "outcome unknown: the request has taken effect at least in part, but then failed: {why}"
        ))
    }

    /// Converts the error of a submission. An unknown outcome includes the job's id.
    pub(crate) fn from_submit_error(error: Error, job: JobId) -> Self {
        if let Error::Unknown(_) = error {
            Self::SubmissionUnknown { job, why: error.to_string() }
        } else {
            error.into()
        }
    }
}

impl From<ScheduleError> for ApiError {
    fn from(error: ScheduleError) -> Self {
        let is_zone =
            matches!(error, ScheduleError::UnknownTimeZone(_) | ScheduleError::TwoTimeZones { .. });
        let field = if is_zone { "timeZone" } else { "schedule" };
        Self::InvalidValue { field: field.to_owned(), problem: error.to_string() }
    }
}

impl From<getrandom::Error> for ApiError {
    fn from(error: getrandom::Error) -> Self {
        Self::internal(&format!("failed to generate random bytes: {error}"))
    }
}

impl From<Error> for ApiError {
    fn from(error: Error) -> Self {
        let message = error.to_string();
        match error {
            Error::NoLeader(_)
            | Error::Unavailable(_)
            | Error::ShuttingDown
            | Error::LevelTooLow { is_held: false, .. }
            | Error::TooOld { .. }
            | Error::Removed(_) => Self::NoLeader(message),
            Error::NoSuchMember(id) => Self::NoSuchMember(id.to_string()),
            Error::MembershipRefused(_)
            | Error::LevelTooLow { is_held: true, .. }
            | Error::SecretUnreadable(_)
            | Error::SecretKeyUnreachable(_) => Self::Conflict(message),
            Error::Unknown(_) => Self::OutcomeUnknown(message),
            Error::Compacted { oldest, .. } => Self::Compacted { oldest, why: message },
            Error::DiskFull(_) => Self::InsufficientStorage(message),
            Error::MemoryFull(_) => Self::TooManyRequests(message),
            // Another replica can serve the request.
            Error::Failed(_) | Error::Aborted(_) => {
                tracing::error!("{message}");
                Self::NoLeader(message)
            }
            Error::Invalid(_) | Error::Storage(_) => Self::internal(&message),
        }
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        let message = refusal.to_string();
        Self::from_refusal(refusal, message)
    }
}

impl ApiError {
    /// Converts a refusal, with `message` in place of its own text.
    #[expect(clippy::too_many_lines, reason = "one arm for each refusal")]
    pub(crate) fn from_refusal(refusal: Refusal, message: String) -> Self {
        match refusal {
            Refusal::NoSuchJob(id) => Self::NoSuchJob(id.to_string()),
            Refusal::NoSuchWorker(id) => Self::NoSuchWorker(id.to_string()),
            Refusal::NoSuchAction(action) if action.starts_with(SENDER_PREFIX) => {
                let reason = "these jobs cannot be submitted; the cluster creates them for declared notifiers";
                Self::NoSuchAction(format!("action \"{action}\": {reason}"))
            }
            Refusal::NoSuchAction(_) => Self::NoSuchAction(message),
            Refusal::Undeclared(key) => Self::undeclared(&key),
            Refusal::BadParameter { action, parameter, problem } => Self::InvalidValue {
                field: format!("parameters.{parameter}"),
                problem: format!("this parameter {problem} (action \"{action}\")"),
            },
            Refusal::Secrets(SecretRefusal::NoSuchSecret(_)) => Self::NoSuchSecret(message),
            Refusal::SubmitTooLate(_)
            | Refusal::Secrets(SecretRefusal::Changed)
            | Refusal::TicksChanged(_)
            | Refusal::DeclarationsChanged { .. } => Self::NoLeader(message),
            Refusal::Change { refusal, .. } => {
                Self::from(*refusal).with_declaration_message(message)
            }
            Refusal::OverQuota { quota, .. } if quota.is_of_queue() => {
                Self::TooManyRequests(message)
            }
            Refusal::QueueFull { .. }
            | Refusal::TeamQueueFull { .. }
            | Refusal::QueueTooLarge { .. }
            | Refusal::TooManyShapes { .. }
            | Refusal::TooManyCrons { .. }
            | Refusal::TooManyActionConfigs { .. }
            | Refusal::TooManyWorkers { .. }
            | Refusal::TooManyTokens { .. }
            | Refusal::TooManyChildren { .. }
            | Refusal::TooManyPausedQueues { .. } => Self::TooManyRequests(message),
            Refusal::NoSuchCron(cron) => Self::NoSuchCron(cron),
            Refusal::NoSuchActionConfig(action) => Self::NoSuchActionConfig(action),
            Refusal::NoRole(_) => Self::NotAuthorized(message),
            Refusal::NoSuchToken(id) => Self::NoSuchToken(id.to_string()),
            Refusal::IdTaken(_)
            | Refusal::TokenTaken(_)
            | Refusal::CredentialRetired
            | Refusal::LastAdmin(_)
            | Refusal::ClusterIsOpen
            | Refusal::NoMoreChildren(_)
            | Refusal::WorkerInUse(_)
            | Refusal::WorkerAlive(_)
            | Refusal::NoWorkerFor(_)
            | Refusal::PredecessorEnded(_)
            | Refusal::NotAwaitingApproval(_)
            | Refusal::BeingResumed(_)
            | Refusal::AlreadyHandled(_)
            | Refusal::BackfillRunning(_)
            | Refusal::LogTimeChanged
            | Refusal::NotFinished(_) => Self::Conflict(message),
            Refusal::Members(reason) => Self::from_members_refusal(&reason, message),
            Refusal::RemoteWorkers(reason) => Self::from_machines_refusal(&reason, message),
            Refusal::BadLabels(problem) => Self::invalid_value("labels", problem),
            Refusal::InBatch { index, refusal } => Self::from(*refusal).in_batch(index),
            Refusal::ExpiresTooEarly { expires_at, due_at, .. } => Self::field(
                "expiresAt",
                format!("a time after the job is due, at {} ms since 1970", due_at.as_ms()),
                format!("{} ms", expires_at.as_ms()),
            ),
            Refusal::OverLimit { .. }
            | Refusal::BuiltInAction(_)
            | Refusal::BadStep { .. }
            | Refusal::BadRun { .. }
            | Refusal::BadPredecessor { .. }
            | Refusal::BadUser(_)
            | Refusal::Secrets(
                SecretRefusal::BadName
                | SecretRefusal::TooLarge(_)
                | SecretRefusal::TeamHasSecrets(_),
            )
            | Refusal::NoSuchTeam(_)
            | Refusal::OverQuota { .. }
            | Refusal::OutsideTeam { .. }
            | Refusal::BadCronName(_)
            | Refusal::NoSuchCalendar { .. }
            | Refusal::CalendarInUse { .. }
            | Refusal::TokenExpiresTooEarly { .. } => Self::InvalidParameters(message),
            Refusal::LeaseTooShort { .. }
            | Refusal::StaleLease { .. }
            | Refusal::StaleEpoch { .. }
            | Refusal::Renewed { .. }
            | Refusal::NotConfirmed(_)
            | Refusal::LineGap { .. }
            | Refusal::TooManyLines { .. }
            | Refusal::RetentionChanged
            | Refusal::NextRunTooEarly { .. } => Self::internal(&message),
        }
    }
}

impl ApiError {
    /// Converts the refusal of one declaration into the error for the whole request.
    fn with_declaration_message(self, message: String) -> Self {
        if matches!(self, Self::NoLeader(_)) {
            Self::NoLeader(message)
        } else if matches!(self, Self::TooManyRequests(_)) {
            Self::TooManyRequests(message)
        } else {
            Self::InvalidParameters(message)
        }
    }

    fn from_members_refusal(reason: &MembersRefusal, message: String) -> Self {
        match reason {
            MembersRefusal::InvitationTime => Self::InvalidParameters(message),
            MembersRefusal::TooManyInvitations { .. } => Self::TooManyRequests(message),
            MembersRefusal::NoSuchInvitation
            | MembersRefusal::InvitationExpired(_)
            | MembersRefusal::InvitationTaken(_)
            | MembersRefusal::DuplicateInvitation
            | MembersRefusal::ReplicaRemoved(_)
            | MembersRefusal::TooOld { .. }
            | MembersRefusal::Standby(_)
            | MembersRefusal::JoinInProgress { .. } => Self::Conflict(message),
        }
    }

    fn from_machines_refusal(reason: &RemoteWorkerRefusal, message: String) -> Self {
        match reason {
            RemoteWorkerRefusal::BadInvitation => Self::InvalidParameters(message),
            RemoteWorkerRefusal::TooManyInvitations => Self::TooManyRequests(message),
            RemoteWorkerRefusal::NoSuchInvitation
            | RemoteWorkerRefusal::InvitationExpired(_)
            | RemoteWorkerRefusal::InvitationUsedUp { .. }
            | RemoteWorkerRefusal::DuplicateInvitation
            | RemoteWorkerRefusal::IdInUse(_)
            | RemoteWorkerRefusal::Revoked(_)
            | RemoteWorkerRefusal::Forgotten(_)
            | RemoteWorkerRefusal::NotRemote(_) => Self::Conflict(message),
        }
    }

    /// Creates an internal error and logs it, because the client sees few details.
    pub(crate) fn internal(message: &str) -> Self {
        tracing::error!(message, "internal error while handling a request");
        Self::Internal(message.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `/readyz` is tested at this level because a failed process exits too quickly to be probed reliably.
    #[test]
    fn a_replica_that_has_failed_says_so_where_it_is_asked_whether_it_is_ready() {
        let failed = Error::Failed("log: the sync failed".to_owned());
        let text = ApiError::from_read_error(failed).to_string();
        assert_eq!(text, "this replica has failed: log: the sync failed; see its log for details");
        let no_leader =
            ApiError::from_read_error(Error::NoLeader("none answered".to_owned())).to_string();
        assert!(no_leader.starts_with("no leader: none answered"), "{no_leader}");
    }
}
