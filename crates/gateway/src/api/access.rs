//! Authentication. `authorize` decides what a caller may do.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, OnceLock};

use stint_consensus::{Origin, team_of_token};
use stint_core::{
    Grants, Job, JobId, Parent, Role, State, TeamName, Timestamp, Token, TokenHash, TokenId,
};
use stint_trace::TraceParent;
use subtle::ConstantTimeEq as _;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::{Api, ApiError, View};
use crate::admission::Client;
use crate::identity::{Credentials, PresentedToken};
use crate::limits::{self, TOKEN_CHECK_INTERVAL};
use crate::operation::Operation;

/// The error for a run token that is no longer valid.
pub(super) const INVALID_RUN_TOKEN: &str =
    "the token is not valid: its run has ended or does not exist, or its job has left its team";

/// Per-request information that does not depend on authentication.
#[derive(Debug, Clone)]
pub(crate) struct RequestContext {
    /// The address of the client or its proxy.
    pub(crate) remote: SocketAddr,
    /// `remote` as text.
    pub(crate) remote_text: Arc<str>,
    pub(crate) request_id: String,
    /// The job that the request refers to, once known.
    pub(crate) subject: Arc<OnceLock<JobId>>,
    /// The connection's permits for log streams and watches.
    pub(crate) followers: Arc<Semaphore>,
    /// The request's `traceparent` header.
    pub(crate) trace: Option<TraceParent>,
}

/// An authenticated caller.
#[derive(Debug, Clone)]
pub(crate) struct Caller {
    pub(super) context: RequestContext,
    pub(super) auth: Auth,
    /// The part of the cluster that it has in the current operation.
    pub(super) view: View,
}

/// The caller's identity, as `GET /caller` reports it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct CallerInfo {
    /// Empty in an open cluster.
    pub(crate) user: String,
    /// The role in the whole cluster. `None` for a run token, and for a token that only has grants.
    pub(crate) role: Option<Role>,
    pub(crate) grants: Grants,
    /// `None` in an open cluster.
    pub(crate) token: Option<TokenId>,
    /// When the token expires.
    pub(crate) expires_at: Option<Timestamp>,
}

/// How a caller was authenticated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Auth {
    /// The cluster is open and needs no token.
    Open,
    /// A user's token.
    User(Arc<Token>),
    /// A run token, which a job's process holds.
    Run(RunIdentity),
    /// A check URL, valid for one report. The user name is `check:NAME`.
    Check { user: String, check: String },
    /// A webhook with a valid signature. The user name is `trigger:SCHEME`.
    Trigger { user: String },
}

/// The identity behind a run token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RunIdentity {
    parent: Parent,
    token: TokenId,
    /// `job:ID`, used in place of a user name. It cannot collide, because user names have no colon.
    pub(super) name: String,
    /// The team of its job, whose actions alone it may submit.
    pub(super) team: Option<TeamName>,
    /// Whether it is a run of `[cluster.backup]`.
    pub(super) may_back_up: bool,
    /// The first job of its retry chain.
    pub(super) first: JobId,
    /// The actions that it submits as follow-ups.
    pub(super) submits: BTreeSet<String>,
    /// Whether it may submit other actions, as children.
    pub(super) has_children: bool,
}

impl Caller {
    /// Creates the caller for a request that presented this check's secret.
    pub(super) fn for_check(context: RequestContext, name: &str) -> Self {
        Self {
            context,
            auth: Auth::Check { user: format!("check:{name}"), check: name.to_owned() },
            view: View::ALL,
        }
    }

    /// Records the request's job for the log and the trace. Only the first call has an effect.
    pub(super) fn set_job(&self, job: JobId) {
        if self.context.subject.set(job).is_ok() {
            tracing::Span::current().record("job", tracing::field::display(job));
        }
    }

    /// Takes one of the connection's permits for log streams and watches.
    pub(super) fn acquire_connection_permit(&self) -> Result<OwnedSemaphorePermit, ApiError> {
        Arc::clone(&self.context.followers).try_acquire_owned().map_err(|_| {
            ApiError::TooManyRequests(format!(
                "{} log streams and watches are open on this connection, which is the limit; close \
                 some, or open another connection",
                limits::FOLLOWERS_PER_CONNECTION_MAX
            ))
        })
    }

    /// Returns the origin that the audit log records.
    pub(crate) fn origin(&self) -> Origin {
        Origin {
            user: self.user().unwrap_or_default().to_owned(),
            token: match &self.auth {
                Auth::Open | Auth::Check { .. } | Auth::Trigger { .. } => None,
                Auth::User(token) => Some(token.id),
                Auth::Run(run) => Some(run.token),
            },
            remote: String::from(&*self.context.remote_text),
            request_id: self.context.request_id.clone(),
        }
    }

    /// Returns the user name, which is never empty. For a run token it is `job:ID`.
    pub(crate) fn user(&self) -> Option<&str> {
        match &self.auth {
            Auth::Open => None,
            Auth::User(token) => Some(&token.user),
            Auth::Run(run) => Some(&run.name),
            Auth::Check { user, .. } | Auth::Trigger { user } => Some(user),
        }
    }

    /// Returns whether the job names the caller's user as its submitter.
    pub(super) fn is_submitter_of(&self, job: &Job) -> bool {
        job.submitter.as_ref().is_some_and(|user| Some(user.as_str()) == self.user())
    }

    /// Returns the name under which its idempotency keys are unique. Teams may have users of the same name, so the name of
    /// a token with grants includes them. It cannot collide, because user names have no control characters.
    pub(super) fn key_owner(&self) -> Cow<'_, str> {
        match &self.auth {
            Auth::User(token) if token.role < Some(Role::Operator) => {
                let names = std::iter::once(token.user.as_str()).chain(token.grants.names());
                names.collect::<Vec<_>>().join("\n").into()
            }
            Auth::User(_)
            | Auth::Open
            | Auth::Run(_)
            | Auth::Check { .. }
            | Auth::Trigger { .. } => self.user().unwrap_or_default().into(),
        }
    }

    pub(crate) const fn view(&self) -> &View {
        &self.view
    }

    /// Returns the highest role that a user token has, in the cluster or in any team.
    pub(crate) fn role(&self) -> Option<Role> {
        let Auth::User(token) = &self.auth else { return None };
        token.grants.teams.values().copied().chain(token.role).max()
    }

    pub(crate) fn info(&self) -> CallerInfo {
        match &self.auth {
            Auth::User(token) => CallerInfo {
                user: token.user.clone(),
                role: token.role,
                grants: token.grants.clone(),
                token: Some(token.id),
                expires_at: token.expires_at,
            },
            Auth::Check { user, .. } | Auth::Trigger { user } => {
                CallerInfo { user: user.clone(), ..CallerInfo::default() }
            }
            Auth::Open => CallerInfo { role: Some(Role::Admin), ..CallerInfo::default() },
            Auth::Run(run) => CallerInfo {
                user: run.name.clone(),
                token: Some(run.token),
                ..CallerInfo::default()
            },
        }
    }

    /// Returns the identity that rate limits apply to.
    pub(crate) fn client(&self) -> Client {
        let team = match &self.auth {
            Auth::User(token) => team_of_token(token),
            Auth::Run(run) => run.team.as_ref(),
            Auth::Open | Auth::Check { .. } | Auth::Trigger { .. } => None,
        };
        team.cloned()
            .map_or_else(|| Client::new(self.user(), self.context.remote.ip()), Client::Team)
    }

    /// Returns the calling run, if any. Jobs that it submits become its children or follow-ups.
    pub(crate) fn parent(&self) -> Option<Parent> {
        if let Auth::Run(run) = &self.auth { Some(run.parent) } else { None }
    }
}

impl Api {
    /// Returns whether requests are accepted without a token.
    pub(crate) fn is_open(&self) -> bool {
        self.is_open && !self.replica.with_state(State::is_closed)
    }

    /// Authenticates from local state only, which may be stale.
    pub(crate) fn authenticate_locally(
        &self,
        context: &RequestContext,
        credentials: Option<&Credentials>,
    ) -> Option<Caller> {
        let caller_with = |auth| {
            // `Call::begin` replaces this view with the one for its operation.
            let view = View::of(&auth, Operation::ListJobs);
            Caller { context: context.clone(), auth, view }
        };
        // Run tokens count in an open cluster too, so that submitted jobs become children.
        if let Some(Credentials { token: PresentedToken::Run(hash, _), .. }) = credentials {
            return self.run_of(*hash).map(Auth::Run).map(caller_with);
        }
        if self.is_open() {
            return Some(caller_with(Auth::Open));
        }
        let Credentials { user, token: PresentedToken::User(hash, of_file) } = credentials? else {
            return None;
        };
        let token = self.token_of(*hash).or_else(|| self.token_of(*of_file)).filter(|token| {
            token.is_valid_at(self.replica.now())
                && user.as_ref().is_none_or(|user| *user == token.user)
        })?;
        Some(caller_with(Auth::User(token)))
    }

    /// Looks up a user token by hash.
    fn token_of(&self, hash: TokenHash) -> Option<Arc<Token>> {
        // The id covers only 122 bits derived from the hash, so compare the full hash as well.
        self.token(TokenId::of(hash)).filter(|token| bool::from(token.hash.0.ct_eq(&hash.0)))
    }

    /// Looks up a run by its token hash, if the run still holds its lease.
    fn run_of(&self, hash: TokenHash) -> Option<RunIdentity> {
        let token = TokenId::of(hash);
        let (job, team) = self.replica.with_state(|state| {
            let job = state.job_of_valid_token(token)?;
            Some((Arc::clone(job), state.team_of_action(&job.spec.action).cloned()))
        })?;
        let is_match = job.extra().token.is_some_and(|known| bool::from(known.0.ct_eq(&hash.0)));
        let lease = job.lease().filter(|_| is_match)?;
        Some(RunIdentity {
            may_back_up: self
                .replica
                .with_state(|state| super::backup::scheduled::may_back_up(state, &job)),
            parent: Parent { job: job.id, lease },
            token,
            name: format!("job:{}", job.id),
            team,
            first: job.first(),
            submits: self.replica.with_state(|state| super::follow_ups::allowed(state, &job)),
            has_children: job.extra().submits.is_empty()
                || job.running_attempt()?.traits.has_children,
        })
    }

    /// Authenticates a request. The error deliberately does not reveal why a token is invalid.
    pub(crate) async fn authenticate(
        &self,
        context: RequestContext,
        credentials: Option<Credentials>,
    ) -> Result<Caller, ApiError> {
        let is_unknown = credentials.as_ref().is_some_and(|sent| match sent.token {
            PresentedToken::User(hash, of_file) => {
                self.token_of(hash).or_else(|| self.token_of(of_file)).is_none()
            }
            PresentedToken::Run(hash, _) => self.run_of(hash).is_none(),
        });
        if is_unknown {
            // The token may have just been created through another replica.
            self.catch_up().await?;
            if let Some(Credentials { token: PresentedToken::Run(_, job), .. }) = credentials {
                self.wait_for_run_token(job).await?;
            }
        }
        let reason = match &credentials {
            None => {
                "a token is needed: send \"Authorization: Bearer stint_...\", or use HTTP Basic \
                 with the user name and the token"
            }
            Some(Credentials { token: PresentedToken::User(..), .. }) => {
                "the token is not valid: it is unknown, revoked or expired, or belongs to another \
                 user"
            }
            Some(Credentials { token: PresentedToken::Run(..), .. }) => INVALID_RUN_TOKEN,
        };
        // A new cluster refuses even its first token until that is committed, which is no cause for alarm.
        let has_tokens = self.replica.with_state(State::is_closed);
        let caller = self.authenticate_locally(&context, credentials.as_ref());
        if let (true, None, Some(sent)) = (has_tokens, &caller, credentials) {
            self.audit_refused_token(&context, Some(sent.token)).await;
        }
        caller.ok_or(ApiError::NotAuthenticated(reason))
    }

    /// Waits until a running job has a token. Its worker may register that only once the job uses it or is not short.
    async fn wait_for_run_token(&self, job: JobId) -> Result<(), ApiError> {
        let is_pending = |state: &State| {
            state.job(job).is_some_and(|job| job.lease().is_some() && job.extra().token.is_none())
        };
        let registered = async {
            let mut pause = limits::RUN_TOKEN_PAUSE_MIN;
            while self.replica.with_state(is_pending) {
                self.replica.token_requests().notify_waiters();
                tokio::time::sleep(pause).await;
                pause += pause / 2;
            }
        };
        tokio::time::timeout(limits::UNKNOWN_TOKEN_WAIT, registered).await.map_err(|_| {
            ApiError::NoLeader("the job's worker has not registered its token yet".to_owned())
        })
    }

    /// Looks up a token in the local state.
    fn token(&self, id: TokenId) -> Option<Arc<Token>> {
        self.replica.with_state(|state| state.token(id).map(Arc::clone))
    }

    /// Runs a read barrier with a short timeout.
    async fn catch_up(&self) -> Result<(), ApiError> {
        let outcome = tokio::time::timeout(limits::UNKNOWN_TOKEN_WAIT, self.barrier()).await;
        outcome.unwrap_or_else(|_| {
            Err(ApiError::NoLeader(
                "this replica is behind and cannot verify the token yet".to_owned(),
            ))
        })
    }

    /// Awaits `next`, but fails as soon as the caller's credentials are no longer valid.
    pub(crate) async fn while_authorized<T>(
        &self,
        caller: &Caller,
        next: impl Future<Output = Result<T, ApiError>>,
    ) -> Result<T, ApiError> {
        let mut next = pin!(next);
        loop {
            if !self.is_still_authorized(caller) {
                return Err(ApiError::NotAuthenticated(
                    "the stream was closed because its token was revoked or has expired or lost rights, or \
                     because the cluster now requires a token",
                ));
            }
            if let Ok(outcome) = tokio::time::timeout(TOKEN_CHECK_INTERVAL, next.as_mut()).await {
                return outcome;
            }
        }
    }

    /// Returns whether the caller's credentials are still valid.
    fn is_still_authorized(&self, caller: &Caller) -> bool {
        match &caller.auth {
            Auth::Open => self.is_open(),
            Auth::Check { .. } | Auth::Trigger { .. } => false,
            Auth::User(token) => {
                token.is_valid_at(self.replica.now())
                    && self.token(token.id).is_some_and(|now| now.grants == token.grants)
            }
            Auth::Run(run) => self.replica.with_state(|state| {
                let job = state.job_of_valid_token(run.token);
                job.is_some_and(|job| job.lease() == Some(run.parent.lease))
            }),
        }
    }
}
