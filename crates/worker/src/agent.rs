//! The worker's event loop.
//!
//! The agent starts jobs from applied log entries, never from the response to a claim, because a response can
//! be lost. After each event it checks everything that may be due, so the order of events does not matter.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use stint_core::{Epoch, Exit, LeaseId, WorkerId};
use stint_declare::Action;
use stint_pause::RetryPause;
use stint_worker_api::{Cluster, Error, Update, Want};
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::task::{Id, JoinError, JoinSet};
use tokio::time::Instant;

use crate::config::Config;
use crate::executors::shared::Event;
use crate::host::proc::RunId;
use crate::host::wait::{next, sleep_until};
use crate::limits::{BACKOFF_MIN, LEFTOVER_PAUSE, UNREPORTED_RUNS_MAX};
use crate::run::Context;

mod applications;
mod claim_count;
mod claim_tracker;
mod claims;
mod declared;
mod disconnect;
mod disk_reserve;
pub(crate) mod finishing;
pub(crate) mod handover;
mod inventory;
mod load;
mod local;
mod offer;
mod owners;
mod phase;
mod profile;
mod proposals;
mod scopes;
mod series;
mod shared;
mod short_actions;
mod stopping;
mod work;

use claim_tracker::ClaimTracker;
use claims::Share;
use declared::{Declared, Refreshed};
use disconnect::Disconnects;
use disk_reserve::{DiskReserve, Reading};
use finishing::{FinishRequest, Finishing};
use handover::Upgrade;
use inventory::Inventory;
use load::{Load, LoadEvent};
use offer::PendingOffer;
use owners::Owners;
use phase::{PendingRegistration, Phase, Renewal};
use profile::{HostFacts, Inspection};
use proposals::ProposalResult;
use series::HeldSeries;
use shared::SharedProcesses;
use short_actions::ShortActions;
use stopping::Stopping;

/// The state of the worker's event loop.
pub(crate) struct Agent {
    me: WorkerId,
    config: Config,
    configs: watch::Receiver<Config>,
    actions: BTreeMap<String, Arc<Action>>,
    /// The actions from before the last reload. Their jobs can still be claimed until the cluster has the new
    /// offer. A declared action comes with the rule that it was accepted under.
    previous_actions: BTreeMap<String, (Arc<Action>, Option<crate::Rule>)>,
    /// The actions that are declared for the whole cluster.
    declared: Declared,
    owners: Owners,
    disk: DiskReserve,
    pending_offer: PendingOffer,
    /// Notified when the code of an application can run other jobs than before.
    code_changed: Arc<Notify>,
    host_facts: HostFacts,
    context: Context,
    updates: mpsc::Receiver<Update>,
    shutdown: oneshot::Receiver<()>,

    phase: Phase,
    /// The epoch that ended most recently.
    last_epoch: Option<Epoch>,
    pending_registration: Option<PendingRegistration>,
    renewal: Renewal,
    disconnects: Disconnects,
    inventory: Inventory,
    series: HeldSeries,
    shared: SharedProcesses,
    short_actions: ShortActions,
    load: Load,
    /// The tasks of runs and of shared processes.
    runs: JoinSet<Option<Exit>>,
    /// The highest lease ID seen. IDs only grow, so a claim at or below it is a duplicate.
    last_lease: LeaseId,
    /// The request for work that the dispatcher has not answered yet.
    work_request: Option<Want>,
    /// The offer that the dispatcher has just made.
    offered: Option<Share>,

    proposals: JoinSet<ProposalResult>,
    in_flight: InFlight,
    /// After a failed proposal, only renewals are proposed until this time.
    paused_until: Option<Instant>,
    backoff: RetryPause,

    /// Finished runs that may have left processes behind.
    runs_to_sweep: BTreeSet<RunId>,
    /// The running search for processes to kill, if any.
    searches: JoinSet<SearchResult>,
    search_at: Instant,
    /// The backoff to apply if the next search finds processes.
    search_pause: RetryPause,
    /// When leftover processes were last logged. A search that finds none resets it.
    leftovers_logged_at: Option<Instant>,

    upgrade: Upgrade,
    finishing: Finishing,
    /// Whether the worker holds a lease and is not stopping.
    is_ready: watch::Sender<bool>,
    stopping: Option<Stopping>,
    /// When the drain deadline passes and the remaining runs are stopped.
    drain_deadline: Option<Instant>,
    /// Whether that deadline has passed. A step that was claimed just before it can still arrive.
    is_drain_overdue: bool,
    /// The fatal error that stops the worker.
    fatal_error: Option<Error>,
}

/// The unanswered proposals of this epoch.
#[derive(Debug, Default)]
struct InFlight {
    /// A `Register`, `Confirm` or `Leave` command.
    is_epoch_change: bool,
    renewals: usize,
    claim: ClaimTracker,
    /// When the last standing claim was left.
    stood_at: Option<Instant>,
    /// Until this time, a claim may accompany results.
    streak_ends_at: Option<Instant>,
    /// Until this time, queued results wait for those of other short runs.
    results_due: Option<Instant>,
    is_finish: bool,
    /// The time that the last report took, up to [`crate::limits::SERIES_RESULT_DELAY_MAX`].
    round_trip: Duration,
}

/// The scope of a search for processes to kill.
#[derive(Debug)]
enum Search {
    /// The processes of every run that has a record.
    Leftovers,
    /// The processes that these finished runs left behind.
    Escaped(BTreeSet<RunId>),
}

/// The result of a search.
#[derive(Debug)]
struct SearchResult {
    search: Search,
    /// The number of processes found and sent SIGKILL.
    found: io::Result<usize>,
    took: Duration,
}

/// An event that wakes the agent.
enum Wake {
    Updates(Vec<Update>),
    Proposed(ProposalResult),
    RunEnded(Id, Result<Option<Exit>, JoinError>),
    Shared(Vec<(RunId, Event)>),
    SearchResult(SearchResult),
    Refreshed(Option<Refreshed>),
    Inspection(Inspection),
    DiskReading(Reading),
    Load(LoadEvent),
    LeaseExpired,
    Handover(handover::Event),
    FinishRequested(FinishRequest),
    ShutdownRequested,
    Reconfigured,
    CodeChanged,
    Retired,
    TimerDue,
}

impl Agent {
    pub(crate) fn new(
        context: Context,
        updates: mpsc::Receiver<Update>,
        mut configs: watch::Receiver<Config>,
        shutdown: oneshot::Receiver<()>,
    ) -> Self {
        let config = configs.borrow_and_update().clone();
        Self {
            me: context.cluster.me(),
            actions: share_actions(&config.actions),
            previous_actions: BTreeMap::new(),
            declared: Declared::stale(),
            owners: Owners::default(),
            disk: DiskReserve::new(config.runner.is_none()),
            pending_offer: PendingOffer::default(),
            code_changed: Arc::default(),
            host_facts: HostFacts::new(&config, context.cluster.host().is_none()),
            load: Load::new(&config, &context.roots),
            disconnects: Disconnects::new(&config, context.cluster.host().is_none()),
            config,
            configs,
            updates,
            context,
            shutdown,
            phase: Phase::CleaningUp,
            last_epoch: None,
            pending_registration: None,
            renewal: Renewal::new(),
            inventory: Inventory::default(),
            series: HeldSeries::default(),
            shared: SharedProcesses::new(),
            short_actions: ShortActions::default(),
            runs: JoinSet::new(),
            last_lease: LeaseId::default(),
            work_request: None,
            offered: None,
            proposals: JoinSet::new(),
            in_flight: InFlight::default(),
            paused_until: None,
            backoff: RetryPause::new(BACKOFF_MIN, crate::limits::BACKOFF_MAX),
            runs_to_sweep: BTreeSet::new(),
            searches: JoinSet::new(),
            search_at: Instant::now(),
            search_pause: RetryPause::new(LEFTOVER_PAUSE, crate::limits::LEFTOVER_PAUSE_MAX),
            leftovers_logged_at: None,
            upgrade: Upgrade::new(),
            finishing: Finishing::new(),
            is_ready: watch::Sender::default(),
            stopping: None,
            drain_deadline: None,
            is_drain_overdue: false,
            fatal_error: None,
        }
    }

    /// Runs the loop until shutdown or a fatal error.
    pub(crate) async fn work(mut self) -> Result<(), Error> {
        loop {
            self.do_due_work(Instant::now());
            if self.is_done(Instant::now()) {
                break;
            }
            if let Some(outgoing) = self.hand_over(Instant::now()) {
                self.release(outgoing).await;
                break;
            }
            let wake = self.next_wake().await;
            self.handle(wake);
        }
        self.context.lease.end();
        self.proposals.shutdown().await;
        self.runs.shutdown().await;
        self.searches.shutdown().await;
        self.leave_if_revoked().await;
        self.fatal_error.take().map_or(Ok(()), Err)
    }

    pub(crate) fn readiness(&self) -> watch::Receiver<bool> {
        self.is_ready.subscribe()
    }

    fn cluster(&self) -> &Cluster {
        &self.context.cluster
    }

    /// Waits for the next event. Other ready events stay pending.
    async fn next_wake(&mut self) -> Wake {
        let (timer, mut batch, mut events) = (self.next_timer(), Vec::new(), Vec::new());
        let reads_updates = self.fatal_error.is_none() && self.upgrade.has_loaded_actions();
        tokio::select! {
            () = self.context.lease.expired() => Wake::LeaseExpired,
            _ = self.updates.recv_many(&mut batch, UNREPORTED_RUNS_MAX), if reads_updates => Wake::Updates(batch),
            Some(ended) = self.runs.join_next_with_id() => match ended {
                Ok((task, exit)) => Wake::RunEnded(task, Ok(exit)),
                Err(error) => Wake::RunEnded(error.id(), Err(error)),
            },
            _ = self.shared.events.recv_many(&mut events, UNREPORTED_RUNS_MAX) => Wake::Shared(events),
            answer = next(&mut self.proposals) => Wake::Proposed(answer),
            result = next(&mut self.searches) => Wake::SearchResult(result),
            refreshed = next(self.declared.refreshes()) => Wake::Refreshed(refreshed),
            inspected = next(&mut self.host_facts.inspections) => Wake::Inspection(inspected),
            reading = next(&mut self.disk.checks) => Wake::DiskReading(reading),
            event = next(&mut self.load.tasks) => Wake::Load(event),
            event = self.upgrade.next() => Wake::Handover(event),
            Some(request) = self.finishing.requests.recv() => Wake::FinishRequested(request),
            _ = &mut self.shutdown, if self.stopping.is_none() => Wake::ShutdownRequested,
            Ok(()) = self.configs.changed() => Wake::Reconfigured,
            () = self.code_changed.notified() => Wake::CodeChanged,
            () = self.context.retiring.next_exit() => Wake::Retired,
            () = sleep_until(timer) => Wake::TimerDue,
        }
    }

    fn handle(&mut self, wake: Wake) {
        match wake {
            Wake::Updates(batch) if batch.is_empty() => self.on_fatal_error(Error::ReplicaStopped),
            Wake::Updates(batch) => batch.into_iter().for_each(|update| self.on_update(update)),
            Wake::Proposed(result) => self.on_proposal_result(result),
            Wake::RunEnded(task, result) => self.on_run_ended(task, result),
            Wake::Shared(all) => all.into_iter().for_each(|(id, it)| self.on_shared_event(id, it)),
            Wake::SearchResult(result) => self.on_search_result(result),
            Wake::Refreshed(refreshed) => self.on_refreshed(refreshed),
            Wake::Inspection(inspected) => self.on_inspection(inspected),
            Wake::DiskReading(reading) => self.on_disk_reading(reading),
            Wake::Load(event) => self.load.handle(event),
            Wake::LeaseExpired => self.check_lease(),
            Wake::Handover(event) => self.on_handover_event(event),
            Wake::FinishRequested(request) => self.begin_finishing(request),
            Wake::ShutdownRequested => self.begin_shutdown(),
            Wake::Reconfigured => self.reconfigure(),
            Wake::CodeChanged => {
                self.shared.close_outdated();
                self.pending_offer.add();
            }
            Wake::Retired | Wake::TimerDue => {}
        }
    }

    /// Handles a fatal error, after which no more updates arrive.
    fn on_fatal_error(&mut self, error: Error) {
        if self.fatal_error.is_none() {
            self.end_epoch(&error.to_string());
            self.fatal_error = Some(error);
        }
    }

    /// Performs all work that is due.
    fn do_due_work(&mut self, now: Instant) {
        if self.paused_until.is_some_and(|until| until <= now) {
            self.paused_until = None;
        }
        self.search(now);
        self.maintain_epoch(now);
        self.enforce_timeouts(now);
        self.end_drain(now);
        self.advance_series(now);
        self.report(now);
        self.refresh(now);
        self.inspect(now);
        self.check_disk(now);
        self.confirm_adoption();
        self.offer();
        self.watch_load(now);
        self.claim(now);
        self.end_finishing(now);
        self.leave(now);
        let is_ready = matches!(self.phase, Phase::Active(_)) && !self.is_leaving();
        self.is_ready.send_if_modified(|was| std::mem::replace(was, is_ready) != is_ready);
    }

    /// Returns the earliest time at which the agent must wake without an event.
    fn next_timer(&self) -> Option<Instant> {
        [self.paused_until, self.renewal_due(), self.search_due(), self.shutdown_due()]
            .into_iter()
            .chain([
                self.drain_deadline,
                self.finishing_due(),
                self.series.due(Instant::now()),
                self.declared.refresh_due(),
                self.host_facts.inspection_due(),
                self.disk.due(),
            ])
            .chain([self.load.due(), self.disconnects.next_kill(), self.report_due()])
            .flatten()
            .min()
    }

    fn is_done(&self, now: Instant) -> bool {
        self.stopping.as_ref().is_some_and(|stopping| stopping.is_finished(now))
            || (self.fatal_error.is_some() && self.phase == Phase::Unregistered)
    }
}

fn share_actions(actions: &BTreeMap<String, Action>) -> BTreeMap<String, Arc<Action>> {
    actions.iter().map(|(name, action)| (name.clone(), Arc::new(action.clone()))).collect()
}

impl Drop for Agent {
    /// Kills all runs, also when the agent panics.
    fn drop(&mut self) {
        self.context.lease.end();
    }
}

#[cfg(test)]
mod tests;
