//! The API operations, independent of protocol. `handlers` authorizes a request and then calls these.

mod access;
mod action_configs;
mod actions;
mod after;
mod alerts;
mod attention;
mod audit;
mod authorize;
mod backup;
mod batch;
mod bulk;
mod checks;
mod children;
mod corrections;
mod crons;
mod declarations;
mod diagnostics;
mod events;
mod failures;
mod follow;
mod follow_ups;
mod foreign;
mod gauges;
pub(crate) mod health;
mod idempotency;
pub(crate) mod issues;
mod jobs;
mod logs;
mod maintenance;
mod members;
mod names;
mod notifiers;
pub(crate) mod offers;
mod overview;
mod page_rights;
mod patterns;
mod problems;
mod queues;
mod quotas;
mod retries;
mod run_stats;
mod run_waits;
mod secrets;
pub(crate) mod selection;
mod settings;
mod sign_in;
mod statistics;
mod submission;
mod tags;
mod teams;
mod time;
mod tokens;
mod triggers;
pub(crate) mod versions;
mod wait;
mod waiters;
mod work;
mod workers;
mod workflows;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use stint_consensus::{ClusterStatus, Replica};
use stint_core::{Command, Refusal, Reply, State};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

pub(crate) use access::{Caller, CallerInfo, RequestContext};
pub(crate) use actions::ActionView;
pub use alerts::{AlertSearch, ClusterConditions};
pub(crate) use audit::result;
pub(crate) use authorize::{Call, Resource};
pub(crate) use backup::BackupReader;
pub(crate) use batch::Batch;
pub(crate) use checks::PING_PATH;
pub(crate) use corrections::Correction;
pub(crate) use crons::CronRuns;
pub(crate) use events::{Message, Position, Subject, WatchQuery, WatchReader};
pub(crate) use idempotency::IdempotencyKey;
pub(crate) use jobs::{JobView, JobsReader, latest};
pub(crate) use logs::{LogQuery, LogReader, Page, source};
pub(crate) use maintenance::hold;
pub(crate) use members::Invited;
pub(crate) use names::Hosts;
pub(crate) use problems::health_message;
pub(crate) use queues::Backlog;
pub(crate) use run_stats::{Summary, Timeline};
pub(crate) use selection::cursor_after;
pub(crate) use settings::SettingsView;
pub(crate) use sign_in::{SignIn, SignIns};
pub(crate) use submission::{Submission, encoded};
pub(crate) use teams::View;
pub(crate) use triggers::{HOOKS_PATH, WebhookAnswer};
pub(crate) use wait::{Awaited, WaitChanges, WaitReader, Waited, wait_time};
pub(crate) use workflows::{RunPeriod, WorkflowRunView};

pub(crate) use crate::api_error::ApiError;

use crate::admission::{Clients, Connections, FairSlots, Quota, QuotaExceeded, QuotaPermit, Slot};
use crate::config::Config;
use crate::config::process_info::ProcessInfo;
use crate::limits;
use crate::metrics::Metrics;
use follow::Hub;
use jobs::expect_done;
use offers::Offers;
use problems::{KINDS, Reads, Scope, Search};
use run_waits::RunWaits;
use waiters::Waiters;

/// The permits that a log stream, watch or wait holds: one for the replica and one for its connection.
type StreamPermits = (QuotaPermit, OwnedSemaphorePermit);

/// The cluster as this replica sees it.
pub(crate) struct ClusterView {
    pub(crate) status: ClusterStatus,
    pub(crate) warnings: issues::Warnings,
}

/// The implementation of all API operations on this replica.
pub(crate) struct Api {
    replica: Replica,
    pub(crate) metrics: Metrics,
    offers: Offers,
    /// The path that links begin with behind a proxy. Usually empty.
    pub(crate) prefix: String,
    /// `None` without single sign-on.
    pub(crate) sign_ins: Option<SignIns>,
    refused_tokens: audit::RefusedTokens,
    /// Whether requests without a token are accepted until the cluster has its first token.
    is_open: bool,
    /// Whether this replica is about to shut down.
    is_leaving: AtomicBool,
    process_info: Arc<ProcessInfo>,
    hub: Arc<Hub>,
    followers: Arc<Quota>,
    waiters: Waiters,
    run_waits: Arc<RunWaits>,
    earlier_children: children::EarlierChildren,
    /// One permit for each id of each open wait.
    awaited: Arc<Quota>,
    clients: Arc<Clients>,
    calls: Arc<FairSlots>,
    pages: Arc<FairSlots>,
    stream_starts: Arc<FairSlots>,
    slot_timeout: Duration,
    backups: Arc<Semaphore>,
    /// One permit, for an edit with `ifVersion`.
    edits: Semaphore,
    stopping: watch::Receiver<bool>,
}

impl Api {
    /// Creates the API for `replica`. Streams and background tasks end when `stopping` becomes true.
    pub(crate) fn new(replica: Replica, config: &Config, stopping: watch::Receiver<bool>) -> Self {
        let followers_each = config.followers_max / limits::FOLLOWERS_CLIENT_DIVISOR;
        Self {
            offers: Offers::default(),
            metrics: Metrics::new(replica.clone(), Arc::new(Connections::new(config))),
            prefix: config.public_url.as_ref().map_or_default(|url| url.prefix().to_owned()),
            sign_ins: config.single_sign_on.clone().map(SignIns::new),
            refused_tokens: audit::RefusedTokens::default(),
            is_open: config.is_open,
            is_leaving: AtomicBool::new(false),
            process_info: Arc::clone(&config.process_info),
            hub: Arc::new(Hub::default()),
            followers: Arc::new(Quota::new(config.followers_max, followers_each)),
            waiters: Waiters::default(),
            run_waits: Arc::default(),
            earlier_children: children::EarlierChildren::default(),
            awaited: Arc::new(Quota::new(limits::AWAITED_JOBS_MAX, limits::AWAITED_JOBS_MAX / 2)),
            clients: Arc::new(Clients::new(config)),
            slot_timeout: config.slot_timeout,
            calls: Arc::new(FairSlots::new(config.calls_at_once)),
            pages: Arc::new(FairSlots::with_one_reserved(config.pages_at_once)),
            stream_starts: Arc::new(FairSlots::with_one_reserved(config.pages_at_once)),
            backups: Arc::new(Semaphore::new(limits::BACKUPS_MAX)),
            edits: Semaphore::new(1),
            replica,
            stopping,
        }
    }

    /// Forwards job events to log followers and waiters, and reports the waits of runs, until the gateway stops. Call it once.
    pub(crate) async fn run_hub(&self) {
        let waiters = self.waiters.run(&self.replica, self.stopping.clone());
        let run_waits = self.run_waits.run(&self.replica, self.stopping.clone());
        let followers = self.hub.run(&self.replica, self.stopping.clone());
        futures_util::future::join3(followers, waiters, run_waits).await;
    }

    /// Updates the metrics from log events until the gateway stops. Call it once.
    pub(crate) async fn run_metrics(&self) {
        self.metrics.run(self.stopping.clone()).await;
    }

    pub(crate) fn clients(&self) -> Arc<Clients> {
        Arc::clone(&self.clients)
    }

    /// Admits a log stream or watch.
    fn admit_stream(&self, caller: &Caller) -> Result<StreamPermits, ApiError> {
        self.clients.charge_stream(&caller.client(), tokio::time::Instant::now())?;
        self.stream_permits(caller)
    }

    /// Takes the permits for a request that stays open. A wait is cheap to start, so it needs only these.
    fn stream_permits(&self, caller: &Caller) -> Result<StreamPermits, ApiError> {
        let client = caller.client();
        let on_connection = caller.acquire_connection_permit()?;
        let share = self.followers.take(client.clone()).map_err(|taken| {
            let message = match taken {
                QuotaExceeded::Total => "too many log streams and watches are open".to_owned(),
                QuotaExceeded::PerClient(each) => format!(
                    "{client}: {each} log streams and watches are open on this replica, which is \
                     the limit per client"
                ),
            };
            ApiError::TooManyRequests(format!("{message}; try another replica"))
        })?;
        Ok((share, on_connection))
    }

    /// Waits for a call slot, which a write or a single-record read needs.
    async fn acquire_call_slot(&self, caller: &Caller) -> Result<Slot, stint_consensus::Error> {
        acquire_slot(&self.calls, caller, self.slot_timeout).await
    }

    /// Waits for a page slot, which CPU-heavy work such as building a list or parsing a large body needs.
    pub(crate) async fn acquire_page_slot(
        &self,
        caller: &Caller,
    ) -> Result<Slot, stint_consensus::Error> {
        acquire_slot(&self.pages, caller, self.slot_timeout).await
    }

    /// Waits for a slot to start a watch. Its first batch costs as much as a page.
    async fn acquire_stream_slot(&self, caller: &Caller) -> Result<Slot, stint_consensus::Error> {
        acquire_slot(&self.stream_starts, caller, self.slot_timeout).await
    }

    /// Returns this replica's view of the cluster. Works without a leader.
    pub(crate) fn cluster_status(&self) -> ClusterView {
        let (status, now) = (self.replica.status(), self.replica.now());
        let reads =
            Reads { backups: backup::scheduled::problems(&self.replica), ..Reads::default() };
        let warnings = self.replica.scan_state(|state| {
            let search = Search::new(state, &status, now, &self.offers, &reads, Scope::Cluster);
            issues::warnings(&search, KINDS)
        });
        ClusterView { status, warnings }
    }

    /// Runs a linearizable read of many records in a page slot.
    async fn list<T>(
        &self,
        caller: &Caller,
        read: impl FnOnce(&State) -> T,
    ) -> Result<T, ApiError> {
        self.barrier().await?;
        let _slot = self.acquire_page_slot(caller).await?;
        Ok(self.replica.scan_state(read))
    }

    /// Like `list`, but in steps, because a long read of the state blocks the apply loop. The callback
    /// appends the next few items after a name, and returns the name to continue from.
    async fn list_by_name<T>(
        &self,
        caller: &Caller,
        after: &str,
        mut some: impl FnMut(&State, &str, &mut Vec<T>) -> Option<String>,
    ) -> Result<Vec<T>, ApiError> {
        self.barrier().await?;
        let _slot = self.acquire_page_slot(caller).await?;
        let (mut all, mut next) = (Vec::new(), Some(after.to_owned()));
        while let Some(after) = next {
            next = self.replica.scan_state(|state| some(state, &after, &mut all));
        }
        Ok(all)
    }

    /// Runs a linearizable read of one record in a call slot.
    async fn find<T>(
        &self,
        caller: &Caller,
        read: impl FnOnce(&State) -> T,
    ) -> Result<T, ApiError> {
        let _slot = self.acquire_call_slot(caller).await?;
        self.barrier().await?;
        Ok(self.replica.with_state(read))
    }

    /// Proposes a command, with the caller as its origin for the audit log.
    async fn propose(
        &self,
        caller: &Caller,
        mut command: Command,
    ) -> Result<Result<Reply, Refusal>, stint_consensus::Error> {
        // A job that another job submits names that job instead.
        if let Some(user) = caller.user()
            && caller.parent().is_none()
        {
            let is_restricted = caller.view().names_actions()
                && self.replica.with_state(State::level).supports(stint_core::Feature::LastingWork);
            command.set_submitter(user, is_restricted);
        }
        let _slot = self.acquire_call_slot(caller).await?;
        self.replica.propose_for(&caller.origin(), command).await
    }

    /// Proposes a command whose reply carries no data.
    pub(crate) async fn execute(&self, caller: &Caller, command: Command) -> Result<(), ApiError> {
        expect_done(&self.propose(caller, command).await??)
    }

    /// Waits until this replica has applied everything that was committed before the call.
    async fn barrier(&self) -> Result<(), ApiError> {
        self.replica.barrier().await.map_err(ApiError::from_read_error)
    }

    /// Makes readiness probes fail from now on.
    pub(crate) fn leave(&self) {
        self.is_leaving.store(true, Ordering::Relaxed);
    }

    /// Returns a flag that becomes true when the gateway stops.
    pub(crate) fn stopping(&self) -> watch::Receiver<bool> {
        self.stopping.clone()
    }

    /// Checks that callers should be sent to this replica. The error is the reason why not.
    pub(crate) async fn readiness(&self) -> Result<(), String> {
        self.check_not_leaving()?;
        self.replica.check_ready().await
    }

    /// Like [`Self::readiness`], without asking the leader.
    pub(crate) fn is_ready_now(&self) -> bool {
        self.check_not_leaving().is_ok() && self.replica.check_ready_now().is_ok()
    }

    fn check_not_leaving(&self) -> Result<(), String> {
        let is_leaving = self.is_leaving.load(Ordering::Relaxed) || *self.stopping.borrow();
        if is_leaving { Err("this replica is shutting down".to_owned()) } else { Ok(()) }
    }
}

/// Waits for a slot, up to `timeout`.
async fn acquire_slot(
    slots: &Arc<FairSlots>,
    caller: &Caller,
    timeout: Duration,
) -> Result<Slot, stint_consensus::Error> {
    let client = caller.client();
    let slot = tokio::time::timeout(timeout, slots.take(&client)).await;
    slot.map_err(|_| {
        let waited = timeout.as_secs();
        stint_consensus::Error::Unavailable(format!(
            "{client}: this replica is overloaded and did not start the request within \
             {waited} s; retry, or use another replica"
        ))
    })
}
