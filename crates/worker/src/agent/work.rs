//! Starts the runs of claimed jobs, and reports their results.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use stint_core::{
    Attempt, COMPACTION_ACTION, Command, Epoch, Exit, ExitCause, Job, LeaseId, WorkerStatus,
};
use stint_declare::{Action, OutputLimits};
use stint_failpoint::failpoint;
use stint_worker_api::{Update, WorkerState};
use tokio::sync::watch;
use tokio::task::{AbortHandle, Id, JoinError};
use tokio::time::Instant;

use super::Agent;
use super::claims::Share;
use super::inventory::EndedRun;
use super::phase::Phase;
use super::proposals::Proposal;
use crate::config::accepts::Rule;
use crate::executors::notify::{self, SendPolicy};
use crate::executors::{self, builtin, compaction, simulated, webhook};
use crate::host::proc::RunId;
use crate::limits::ALONE_REUSE;
use crate::output::pump::OutputSink;
use crate::requirements::secret_names;
use crate::run::kept::Kept;
use crate::run::orders::Orders;
use crate::run::{self, ClaimedJob, Context, Report};

/// The kind of process that a claimed job needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// The one that its attempt names.
    Ordinary,
    /// One of its own, because its shared process has returned it.
    Alone,
    /// One of its own, which gets a notification's variables.
    Notification,
}

impl Agent {
    /// Reports the next batch of finished runs, and claims their successors if any are waiting.
    pub(super) fn report(&mut self, now: Instant) {
        let Some(epoch) = self.reporting_epoch() else { return };
        if self.delays_results(now) {
            return;
        }
        let frees_slot = !self.is_within_series(now);
        self.series.continued.clear();
        self.series.completed.clear();
        let Some(runs) = self.inventory.take_ended() else { return };
        self.in_flight.is_finish = true;
        let may_claim =
            frees_slot && self.continues_streak(now) && !self.must_withhold(&Proposal::Claim);
        let claim = may_claim.then(|| self.begin_claim(now, true)).flatten();
        let proposal =
            Proposal::Finish { runs: runs.clone(), has_claim: claim.is_some(), sent: now };
        let command = Command::Finish { worker: self.me, epoch, runs, claim };
        self.propose(failpoint!("worker::work::finish"), proposal, command);
    }

    /// Returns the epoch in which to report, or `None` if results have to wait for an event.
    fn reporting_epoch(&self) -> Option<Epoch> {
        let (Phase::Registered(epoch) | Phase::Active(epoch)) = self.phase else { return None };
        let is_blocked =
            self.in_flight.is_finish || self.paused_until.is_some() || self.awaits_claim();
        (!is_blocked).then_some(epoch)
    }

    /// Returns when delayed results must be reported.
    pub(super) fn report_due(&self) -> Option<Instant> {
        self.reporting_epoch().and(self.in_flight.results_due)
    }

    pub(super) fn on_update(&mut self, update: Update) {
        match update {
            Update::Resync { epoch, leases } => self.reconcile(epoch, &leases),
            Update::WorkerState(state) => self.on_worker_state(state),
            Update::Offered { max, is_exempt } => {
                self.offered =
                    self.work_request.take().map(|_| Share { max, is_exempt }).or(self.offered);
            }
            Update::Claimed { job, is_notification, has_backlog, has_rate, parents } => {
                if self.accept_claimed(&job) {
                    let kind = if is_notification { Kind::Notification } else { Kind::Ordinary };
                    let is_held = self.hold(&job, kind, &parents);
                    self.in_flight.claim.on_job(&job.spec.action, has_backlog, is_held);
                    if !is_held {
                        self.start_job(&job, kind, &parents, None, has_rate.then(Instant::now));
                    }
                } else {
                    self.watch_adopted(&job);
                    self.note_if_delivered(&job);
                }
            }
            Update::Canceled(lease) => {
                if let Some(run_id) = self.series.remove(lease) {
                    self.give_back(run_id);
                }
                self.inventory.order(lease, |orders| orders.is_canceled = true);
            }
            Update::Lost(lease) => {
                self.series.remove(lease);
                self.inventory.order(lease, |orders| orders.is_lost = true);
            }
            Update::Declared => {
                self.declared.invalidate();
                self.shared.close_with_secrets();
            }
            Update::ClockAhead(minutes) => self.on_clock_skew(minutes),
            Update::Stopped(error) => self.on_fatal_error(error),
        }
    }

    /// Resynchronizes after missed updates. Runs whose lease is not in `granted` are killed.
    fn reconcile(&mut self, epoch: Epoch, granted: &BTreeSet<LeaseId>) {
        (self.work_request, self.offered) = (None, None);
        self.stop_counting_jobs(Instant::now());
        self.series.end_all(Instant::now());
        self.declared.invalidate();
        self.shared.close_with_secrets();
        self.disconnects.delivered.clear();
        if self.phase.epoch() != Some(epoch) {
            return;
        }
        for lease in self.inventory.running().filter(|lease| !granted.contains(lease)) {
            self.inventory.order(lease, |orders| orders.is_lost = true);
        }
    }

    /// Handles the end of a run's task.
    pub(super) fn on_run_ended(&mut self, task: Id, mut result: Result<Option<Exit>, JoinError>) {
        // A run that its guardian killed at lease expiry may end before the expiry event arrives. That signal
        // must not be reported as the job's result.
        self.check_lease();
        let Some(ended) = self.inventory.end(task, Instant::now()) else {
            if let Err(error) = result {
                tracing::error!(%error, "the task of a shared process crashed, which is a bug");
                self.inventory.remove_orphaned_rows();
                self.end_epoch("a run crashed");
            }
            return;
        };
        self.disk.end(ended.run_id.lease, result.as_mut().ok().and_then(Option::as_mut));
        let mut report = self.context.take_report(ended.run_id.lease);
        if let Some(usage) =
            report.usage.as_mut().filter(|_| !self.context.records.cgroups.has_memory_peak())
        {
            // The guardian then knows only the peak of the largest process.
            let sampled = self.load.admission.peak_bytes(ended.run_id.lease);
            usage.peak_memory_bytes = usage.peak_memory_bytes.max(sampled);
        }
        if let Some((action, took)) = report.process_time.take() {
            let cpu = report.usage.map(|usage| Duration::from_micros(usage.cpu_us));
            self.short_actions.record(&action, took, cpu, Instant::now());
        }
        self.series.kept.extend(report.kept.take().map(|kept| (ended.run_id.lease, kept)));
        self.load.admission.ended(ended.run_id.lease, Instant::now());
        self.context.roots.remove(ended.run_id.lease);
        if self.context.records.take_disk_failure() {
            self.load.admission.disk_failed(Instant::now());
            self.series.end_all(Instant::now());
        }
        self.queue_result(&ended, result, report);
    }

    /// Queues the result of a run for reporting, or handles its lack of one.
    pub(super) fn queue_result(
        &mut self,
        ended: &EndedRun,
        result: Result<Option<Exit>, JoinError>,
        report: Report,
    ) {
        if self.phase == Phase::CleaningUp {
            // One search covers all leftovers once the last run has ended.
            return;
        }
        if ended.has_process && self.context.records.has(ended.run_id.lease) {
            self.runs_to_sweep.insert(ended.run_id);
        }
        if let Ok(exit) = &result
            && self.handle_lost_run(ended.run_id, exit.is_some(), ended.is_lost)
        {
            return;
        }
        match result {
            Ok(Some(exit)) => self.inventory.report_run(ended.run_id, exit, report),
            Ok(None) if ended.is_lost => {}
            Ok(None) => self.end_epoch("a run has lost its lease"),
            Err(error) => {
                tracing::error!(job = %ended.run_id.job, %error, "a run crashed, which is a bug");
                self.end_epoch("a run crashed");
            }
        }
    }

    /// Records a claimed job's lease. Returns false for duplicates and claims of other epochs.
    fn accept_claimed(&mut self, job: &Job) -> bool {
        let Some(attempt) = job.running_attempt() else { return false };
        let is_ours = attempt.worker == self.me && Some(attempt.epoch) == self.phase.epoch();
        if !is_ours || attempt.lease <= self.last_lease {
            return false;
        }
        self.last_lease = attempt.lease;
        true
    }

    pub(super) fn start_job(
        &mut self,
        job: &Arc<Job>,
        kind: Kind,
        parents: &[String],
        kept: Option<Kept>,
        rated_since: Option<Instant>,
    ) {
        let Some(attempt) = job.running_attempt() else { return };
        let run_id = RunId { lease: attempt.lease, job: job.id };
        if self.decline_if_expired(run_id) {
            return;
        }
        if self.stopping.is_some() || self.is_drain_overdue {
            let exit = Exit { cause: ExitCause::Shutdown, code: 0, signal: None };
            self.inventory.report(run_id, exit);
            return;
        }
        if let Some(exit) = builtin::instant(&job.spec.action) {
            self.load.admission.started_built_in(true, Instant::now());
            self.inventory.report(run_id, exit);
            return;
        }
        let may_share = kind == Kind::Ordinary && attempt.traits.is_shared();
        if !may_share || self.start_shared(run_id, job, parents, rated_since).is_none() {
            self.start_task(job, attempt, kind, parents, kept, rated_since);
        }
    }

    fn start_task(
        &mut self,
        job: &Arc<Job>,
        attempt: &Attempt,
        kind: Kind,
        parents: &[String],
        kept: Option<Kept>,
        rated_since: Option<Instant>,
    ) {
        let run_id = RunId { lease: attempt.lease, job: job.id };
        let (sender, orders) = watch::channel(Orders::default());
        let name = &job.spec.action;
        let action = self.find_action(name);
        let has_process = action.is_some();
        let claimed = || ClaimedJob { job: Arc::clone(job), attempt: attempt.clone() };
        let task = if let Some((action, rule)) = action {
            let mut context = self.context.configured(&self.config, rule);
            context.parent_results = self.parent_results(job, &action, parents);
            context.rated_since = rated_since;
            self.start_command(context, claimed(), action, kind, kept, orders)
        } else if let Some((parameter, _)) = job.inputs().next() {
            let reason =
                format!("\"{name}\" has no command here to read the input \"{parameter}\"");
            self.inventory.report(run_id, run::could_not_start(reason));
            return;
        } else if let Some(sender) = self.declared.sender(name) {
            let context = self.context.clone();
            if let Some(runner) = context.runner.clone() {
                let limits = OutputLimits::default();
                let run = simulated::command(context, claimed(), limits, vec![], runner, orders);
                self.runs.spawn(run)
            } else {
                let policy = SendPolicy::of(&self.config).within(self.declared.scopes().of(name));
                let sender = Arc::clone(sender);
                self.runs.spawn(notify::send(context, claimed(), policy, sender, orders))
            }
        } else if job.spec.action == "sleep" {
            let (job, parking) = (Arc::clone(job), self.context.parking.clone());
            self.runs.spawn(async move { builtin::sleep(&job, run_id, &parking, orders).await })
        } else if job.spec.action == "webhook" {
            let (context, webhooks) = (self.context.clone(), Arc::clone(&self.config.webhooks));
            self.runs.spawn(webhook::deliver(context, claimed(), webhooks, orders))
        } else if job.spec.action == COMPACTION_ACTION {
            let sink = OutputSink::of(self.cluster(), job.id, attempt);
            self.runs.spawn(compaction::compact(sink, Arc::clone(job), orders))
        } else if job.extra().revision > 0 {
            // A declared action was renamed while this worker's connection was down, and after the claim.
            return self.give_back(run_id);
        } else {
            let reason = format!("this worker does not offer \"{}\"", job.spec.action);
            self.inventory.report(run_id, run::could_not_start(reason));
            return;
        };
        if has_process {
            self.load.admission.started(run_id.lease, name, Instant::now());
            if self.in_flight.claim.is_exempt() {
                self.load.admission.exempt(run_id.lease);
            }
        } else {
            self.load.admission.started_built_in(false, Instant::now());
        }
        self.disconnects.add(run_id.lease, run::disconnect_timeout(attempt), has_process);
        self.inventory.begin(run_id, sender, task.id(), has_process, Instant::now());
    }

    /// Looks up an action by name. For a declared action, also returns the rule to check when it starts.
    pub(super) fn find_action(&self, name: &str) -> Option<(Arc<Action>, Option<Rule>)> {
        let local = self.actions.get(name).map(|action| (Arc::clone(action), None));
        local
            .or_else(|| Some((Arc::clone(self.declared.get(name)?), self.config.accepts.rule())))
            .or_else(|| self.previous_actions.get(name).cloned())
    }

    fn start_command(
        &mut self,
        mut context: Context,
        claimed: ClaimedJob,
        mut action: Arc<Action>,
        kind: Kind,
        kept: Option<Kept>,
        orders: watch::Receiver<Orders>,
    ) -> AbortHandle {
        let ClaimedJob { job, attempt } = &claimed;
        context.owner = self.owner_of(&job.spec.action, &action);
        if action.traits.is_shared() && action.reuse == 0 {
            // After a crash, a hundred short jobs need not start a hundred processes.
            Arc::make_mut(&mut action).reuse = ALONE_REUSE;
        }
        // That process would not reach the results that this job may read.
        let kept =
            kept.filter(|it| it.previous().is_some_and(|it| it.context.owner == context.owner));
        self.watch_disk(job, attempt.lease, &context.owner, SystemTime::now());
        if !self.actions.contains_key(claimed.job.spec.action.as_str()) {
            context.secrets.scope = self.declared.scopes().of(&claimed.job.spec.action);
            context.code = self.declared.applications.code_of(&claimed.job.spec.action);
        }
        let notification = (kind == Kind::Notification)
            .then(|| notify::parse_notification(&claimed.job))
            .flatten();
        if let Some(runner) = context.runner.clone() {
            let (limits, names) = (action.output, secret_names(&action));
            self.runs.spawn(simulated::command(context, claimed, limits, names, runner, orders))
        } else if let Some(notification) = notification {
            let page_url = self.config.page_url.clone();
            self.runs.spawn(notify::command(
                context,
                claimed,
                action,
                notification,
                page_url,
                orders,
            ))
        } else {
            self.runs.spawn(executors::command(context, claimed, action, kept, orders))
        }
    }

    fn on_worker_state(&mut self, state: WorkerState) {
        // An update about an older epoch is a replay after a resync.
        let Some(epoch) = self.phase.epoch().filter(|epoch| state.epoch >= *epoch) else {
            return;
        };
        if state.epoch == epoch && state.status == WorkerStatus::Running {
            self.is_drain_overdue = false;
            self.drain_deadline = state.stops_in.and_then(|left| Instant::now().checked_add(left));
        } else if self.stopping.is_some() && state.status == WorkerStatus::Shutdown {
            self.on_left();
        } else if state.epoch > epoch
            || state.status != WorkerStatus::Dead
            || !self.outlives_lease()
        {
            self.end_epoch("the cluster ended the epoch");
        }
    }
}
