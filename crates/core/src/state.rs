//! The replicated state: its records and the indexes derived from them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{
    ActionConfig, ActionName, Alarm, Calendar, Cron, Epoch, Event, Events, Generation, Job, JobId,
    LastRevision, LeaseId, Level, QueuePause, Refusal, Reservation, SetName, Settings, Status,
    TimeJump, Timestamp, Token, TokenId, Worker, WorkerId,
};

mod alarms;
mod backfills;
mod background;
mod backlog;
mod calendars;
mod child_numbers;
mod concurrency;
mod consequences;
mod credentials;
mod cron_kinds;
mod crons;
mod deadlock;
mod declared;
mod dedication;
mod disconnected;
mod failures;
mod family;
mod flows;
mod former_names;
mod healths;
mod holds;
mod identities;
mod index;
pub mod invariant;
mod jobs;
mod limiters;
mod line;
mod load;
mod maintenance;
mod maps;
mod members;
mod notifier_queues;
mod outdated;
mod parts;
mod periods;
mod preference;
mod query;
mod queue;
mod quotas;
mod recent;
mod remote_workers;
mod rename;
mod reserve;
mod retained;
mod rewind;
mod roster;
mod rule_table;
mod rules;
mod run_slots;
mod secrets;
mod selection;
mod series;
mod shape;
mod shared;
mod shares;
mod signatures;
mod stalled;
mod storms;
mod team_storage;
mod teams;
mod wait;
mod workspaces;

use alarms::Alarms;
use backfills::Backfills;
use concurrency::{ProcessId, SharedRuns};
use consequences::Consequences;
pub(crate) use consequences::Meter;
use credentials::Credentials;
use crons::Crons;
use declared::Declared;
pub(crate) use declared::Entries;
use failures::Failures;
use family::Family;
use flows::{FlowKeys, Flows};
use former_names::FormerNames;
use healths::Healths;
use holds::{HoldKey, Holds};
use index::Index;
use limiters::Limiters;
use load::Load;
pub(crate) use members::Members;
use preference::Preferences;
use queue::{Loans, Queue};
pub(crate) use queue::{Picked, SortBy};
use recent::Recent;
use remote_workers::RemoteWorkers;
pub(crate) use rename::NewNames;
use retained::Retained;
use roster::Roster;
use secrets::Secrets;
use series::{SeriesIndex, SeriesKey};
pub(crate) use shape::{Runner, Shape};
use storms::Storms;
use teams::Teams;

pub use cron_kinds::CronKinds;
pub use dedication::Dedications;
pub use identities::{Identities, StoredFilter};
pub use parts::{Outline, Parts};
pub use query::{Filter, ListKey, Order, Scan};
pub use queue::KeyBacklog;
pub use retained::RetainedRule;
pub use shared::Shared;
pub use stalled::Stuck;
pub use teams::TeamUsage;
pub use wait::{WaitReason, Waits};

/// The replicated state of the cluster, excluding finished jobs.
///
/// A finished job leaves the state in an [`Event::Ended`] and is kept in the on-disk history. Records are
/// behind `Arc`, so cloning the state for a checkpoint copies only pointers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct State {
    pub(crate) now: Timestamp,
    pub(crate) time_jump: Option<TimeJump>,
    pub(crate) sequence: u64,
    pub(crate) last_lease: LeaseId,
    pub(crate) last_job: u64,
    pub(crate) jobs: jobs::Jobs,
    /// The total size of the parameters in `jobs`.
    pub(crate) parameter_bytes: u64,
    /// The load of the jobs of each action, unless it is zero.
    pub(crate) loads: BTreeMap<ActionName, Load>,
    pub(crate) index: Index,
    pub(crate) submitters: shared::Submitters,
    pub(crate) queue: Queue,
    pub(crate) loans: Loans,
    /// Keyed by job.
    pub(crate) reservations: BTreeMap<JobId, Reservation>,
    /// See [`Parts::overtakes`].
    pub(crate) overtakes: u64,
    /// The claimable jobs after `due_cursor`, in the order in which they become due.
    pub(crate) later: BTreeSet<ListKey>,
    /// The claimable jobs that have an expiry time, earliest first.
    pub(crate) expiring: BTreeSet<(Timestamp, JobId)>,
    /// The paused queues, by action.
    pub(crate) paused: BTreeMap<ActionName, QueuePause>,
    /// The next job that has to take the current defaults of its action. See `change/defaults.rs`.
    pub(crate) refresh_from: Option<JobId>,
    pub(crate) maintenances: maintenance::Maintenances,
    pub(crate) holds: Holds,
    /// Claimable jobs up to this key are in `queue`, and later ones are in `later`.
    pub(crate) due_cursor: ListKey,
    pub(crate) workers: BTreeMap<WorkerId, Arc<Worker>>,
    pub(crate) roster: Roster,
    pub(crate) remote_workers: RemoteWorkers,
    pub(crate) preferences: Preferences,
    /// The actions whose last run was short.
    pub(crate) short_actions: BTreeSet<ActionName>,
    pub(crate) recent: Recent,
    pub(crate) failures: Failures,
    pub(crate) family: Family,
    pub(crate) flows: Flows,
    pub(crate) consequences: Consequences,
    pub(crate) meter: Meter,
    pub(crate) crons: Crons,
    pub(crate) backfills: Backfills,
    pub(crate) last_generation: Generation,
    /// Keyed by action.
    pub(crate) action_configs: BTreeMap<ActionName, Arc<ActionConfig>>,
    pub(crate) declared: Declared,
    /// Keyed by name.
    pub(crate) calendars: BTreeMap<String, Arc<Calendar>>,
    pub(crate) rules: rule_table::RuleTable,
    pub(crate) retained: Retained,
    pub(crate) teams: Teams,
    pub(crate) limiters: Limiters,
    pub(crate) series: SeriesIndex,
    pub(crate) shared_runs: SharedRuns,
    pub(crate) healths: Healths,
    pub(crate) alarms: Alarms,
    pub(crate) storms: Storms,
    pub(crate) declared_number: u64,
    pub(crate) revision: u64,
    pub(crate) last_revisions: BTreeMap<SetName, LastRevision>,
    pub(crate) former_names: FormerNames,
    pub(crate) identities: Identities,
    pub(crate) settings: Settings,
    pub(crate) tokens: BTreeMap<TokenId, Arc<Token>>,
    /// Whether the cluster has ever had a token.
    pub(crate) is_closed: bool,
    pub(crate) credentials: Credentials,
    pub(crate) secrets: Secrets,
    pub(crate) members: Members,
    pub(crate) level: Level,
}

impl State {
    /// Returns the earliest time at which the state changes without a command. The leader proposes
    /// [`Command::Tick`](crate::Command::Tick) then.
    pub fn next_deadline(&self) -> Option<Timestamp> {
        let due = self.later.first().map(|key| key.scheduled_at);
        let expires = self.expiring.first().map(|(at, _)| *at);
        let overdue = self.alarms.first_due().map(|(at, _)| at);
        let missing = self.healths.first_due().map(|(at, _)| *at);
        let all =
            [due, expires, overdue, missing, self.storms.first_end(), self.limiters.next_opening()];
        let of_workers = [self.next_reservation_check(), self.next_forgotten().map(|(at, _)| at)];
        let times_out = self.flows.timeouts.first().map(|(at, _)| *at);
        let has_work = self.has_pending_work()
            || self.jobs.has_old_records()
            || self.next_with_ended_hold().is_some()
            || self.refresh_from.is_some()
            || self.next_run_to_start().is_some();
        let of_flows = [times_out, has_work.then_some(self.now)];
        let backfill = self.running_backfills().any(|one| one.has_work()).then_some(self.now);
        all.into_iter()
            .chain(of_workers)
            .chain(of_flows)
            .chain([backfill, self.maintenances.deadline, self.queue.keys.next_timer()])
            .chain(self.reservations().map(|it| Some(it.until)))
            .flatten()
            .min()
    }

    /// Returns the time at which the next cron is due. The leader proposes
    /// [`Command::Fire`](crate::Command::Fire) then.
    pub fn next_cron_due(&self) -> Option<Timestamp> {
        self.crons.first_due()
    }

    /// Returns the crons that are due at `now`, earliest first.
    pub fn crons_due(&self, now: Timestamp) -> impl Iterator<Item = &Arc<Cron>> {
        self.crons.due(now)
    }

    /// Adds a claimable job to `queue` or `later` unless it is held, and returns whether it is due.
    pub(crate) fn enqueue(&mut self, job: &Job) -> bool {
        let key = ListKey::due(job);
        if let Some(at) = job.policy.expires_at {
            self.expiring.insert((at, job.id));
        }
        if job.hold().is_some() {
            return false;
        }
        if job.has_begun() {
            self.queue.keep_order(job, true);
        }
        let is_due = key <= self.due_cursor;
        if is_due {
            self.queue.insert(job);
            self.start_reservation(job);
        } else {
            self.later.insert(key);
        }
        is_due
    }

    pub(crate) fn dequeue(&mut self, job: &Job) {
        if let Some(at) = job.policy.expires_at {
            self.expiring.remove(&(at, job.id));
        }
        let was_in =
            job.hold().is_some() || self.later.remove(&ListKey::due(job)) || self.queue.remove(job);
        assert!(was_in, "job {} is claimable ({}) but not queued", job.id, job.status);
        self.queue.keep_order(job, false);
    }

    /// Counts a start against the rates of the job's limits and keys.
    pub(crate) fn count_start(&mut self, job: &Job) {
        self.limiters.count_start(&job.spec.action, self.now);
        self.queue.count_start(job, self.now);
    }

    /// Returns the job if this worker holds this lease on it in this epoch.
    pub(crate) fn job_under_lease(
        &self,
        worker: WorkerId,
        epoch: Epoch,
        id: JobId,
        lease: LeaseId,
    ) -> Result<&Arc<Job>, Refusal> {
        self.check_not_revoked_or_forgotten(worker)?;
        self.run_holder(worker, epoch)?;
        let job = self.jobs.get(&id).ok_or(Refusal::StaleLease { job: id, lease })?;
        let holds = job
            .running_attempt()
            .is_some_and(|run| run.lease == lease && run.worker == worker && run.epoch == epoch);
        if holds { Ok(job) } else { Err(Refusal::StaleLease { job: id, lease }) }
    }

    /// Returns the worker if it is alive in this epoch and has not been revoked.
    pub(crate) fn live_worker(&self, id: WorkerId, epoch: Epoch) -> Result<&Worker, Refusal> {
        self.check_not_revoked_or_forgotten(id)?;
        self.worker_in(id, epoch)
    }

    /// Returns the worker if it is alive in this epoch, even if it has been revoked.
    pub(crate) fn worker_in(&self, id: WorkerId, epoch: Epoch) -> Result<&Worker, Refusal> {
        let worker = self.workers.get(&id).ok_or(Refusal::NoSuchWorker(id))?;
        if worker.is_alive_in(epoch) {
            Ok(worker)
        } else {
            Err(Refusal::StaleEpoch { worker: id, epoch })
        }
    }

    /// Updates a worker, unless it has been forgotten. For fields that the roster indexes, use [`Self::relist_worker`].
    pub(crate) fn change_worker(&mut self, id: WorkerId, f: impl FnOnce(&mut Worker)) {
        if let Some(worker) = self.workers.get_mut(&id) {
            f(Arc::make_mut(worker));
        }
    }

    /// Emits the current record of a worker.
    pub(crate) fn announce(&self, events: &mut Events, id: WorkerId) {
        events.extend(self.workers.get(&id).map(Arc::clone).map(Event::WorkerChanged));
    }

    /// Inserts a new job and assigns its sequence number.
    pub(crate) fn insert(&mut self, events: &mut Events, mut job: Job) -> Arc<Job> {
        self.last_job += 1;
        job.sequence = self.last_job;
        if let Some(hold) = self.hold_of_new(&job) {
            job.set_hold(Some(hold));
        }
        let job = Arc::new(job);
        assert!(job.status == Status::Waiting, "new job {} has status {}", job.id, job.status);
        self.index.insert(&job);
        self.teams.count(&job.spec.action, None, Some(false));
        self.record_capacity_use(&job);
        self.flows.insert(&job);
        self.holds.update(None, &job);
        self.alarms.update(Alarm::Off, &job);
        self.count_load(&job.spec.action, Load::default(), Load::of(&job));
        let is_new = self.jobs.insert(Arc::clone(&job));
        assert!(is_new, "job {}: created twice", job.id);
        if let Some(parent) = job.extra().parent {
            self.family.insert(self.root_of(job.id), parent, job.id);
            self.change(parent, |parent| {
                // A retry replaces the child that it retries, so the total stays the same.
                parent.extra_mut().children.total += u32::from(job.retry_from == job.id);
                parent.extra_mut().children.left += 1;
            });
        }
        events.push(Event::Submitted(Arc::clone(&job)));
        if job.is_claimable() && self.enqueue(&job) {
            events.push(Event::Due(Arc::clone(&job)));
        }
        job
    }

    /// Updates a live job, and keeps the indexes and the queue in sync. Returns `None` if the job has ended, which any
    /// consequence of an earlier change may have caused.
    pub(crate) fn change(&mut self, id: JobId, f: impl FnOnce(&mut Job)) -> Option<Arc<Job>> {
        let slot = self.jobs.get_mut(id)?;
        let (worker, was_claimable) = (slot.extra().worker, slot.is_claimable());
        let before = (slot.extra().token, slot.extra().ending.is_some());
        let (status, alarm, had_run) = (slot.status, slot.extra().alarm, slot.holds_slot());
        let (was_running, flow_keys) = (slot.counts_as_running(), FlowKeys::of(slot));
        let (holder, process) = (teams::lease_holder(slot), ProcessId::of(slot));
        let (had_key, hold_key) = (slot.held_key().is_some(), HoldKey::of(slot));
        let (series_key, had_lease) = (SeriesKey::of(slot), slot.lease().is_some());
        let kept_order = slot.keeps_order();
        f(Arc::make_mut(slot));
        let job = Arc::clone(slot);
        if had_key != job.held_key().is_some() {
            self.index.update_key(&job);
        }
        self.holds.update(hold_key, &job);
        self.teams.count(
            &job.spec.action,
            Some(holder.is_some()),
            Some(teams::lease_holder(&job).is_some()),
        );
        self.teams.move_run(&job, holder, teams::lease_holder(&job));
        self.index.recount(&job, status, was_running);
        self.index.set_worker(ListKey::of(&job), worker, job.extra().worker);
        self.family.update(before, &job);
        self.flows.update(flow_keys, &job);
        self.alarms.update(alarm, &job);
        self.series.update(series_key, &job);
        self.shared_runs.update(process, &job);
        if had_lease && job.lease().is_none() {
            self.loans.remove(id);
        }
        if had_run != job.holds_slot() {
            self.limiters.count_run(&job.spec.action, !had_run);
            self.teams.count_slots(&self.limiters, &job);
            self.queue.count_run(&job, !had_run);
            if had_run {
                self.queue.candidates.release(self.limiters.of(&job.spec.action));
            }
        }
        match (was_claimable, job.is_claimable()) {
            (true, false) => self.dequeue(&job),
            (false, true) => {
                self.enqueue(&job);
            }
            (true, true) | (false, false) => {}
        }
        if kept_order || job.keeps_order() {
            self.queue.keep_order(&job, job.keeps_order());
        }
        Some(job)
    }

    /// Like [`Self::change`], for a change to the job's [`Load`].
    pub(crate) fn resize(&mut self, id: JobId, f: impl FnOnce(&mut Job)) -> Option<Arc<Job>> {
        let mut before = Load::default();
        let job = self.change(id, |job| {
            before = Load::of(job);
            f(job);
        })?;
        self.count_load(&job.spec.action, before, Load::of(&job));
        Some(job)
    }

    /// Like [`Self::resize`], for a change to the time, shape or parameters by which the queue and the index know a job.
    /// Also returns whether the job is due.
    pub(crate) fn requeue(
        &mut self,
        id: JobId,
        f: impl FnOnce(&mut Job),
    ) -> Option<(Arc<Job>, bool)> {
        let old = Arc::clone(self.jobs.get(&id)?);
        if old.is_claimable() {
            self.dequeue(&old);
        }
        let job = self.resize(id, f)?;
        self.index.remove(&old);
        self.index.insert(&job);
        let is_due = job.is_claimable() && self.enqueue(&job);
        Some((job, is_due))
    }

    /// Removes a live job from the state with its final status. Its children must have finished. Only
    /// `change/completion.rs` calls this.
    ///
    /// If deletion was requested, the job becomes `deleted` immediately.
    pub(crate) fn leave(
        &mut self,
        events: &mut Events,
        id: JobId,
        status: Status,
    ) -> Option<Arc<Job>> {
        let now = self.now;
        let root = self.root_of(id);
        self.count_record(id);
        let job = self.change(id, |job| {
            (job.extra_mut().ending, job.extra_mut().alarm) = (None, Alarm::Off);
            if job.status != status {
                job.set_status(status, now);
            }
            if job.extra().delete_requested && job.status != Status::Deleted {
                job.set_status(Status::Deleted, now);
            }
        })?;
        if job.is_claimable() {
            self.dequeue(&job);
        }
        self.index.remove(&job);
        self.teams.count(&job.spec.action, Some(job.running_attempt().is_some()), None);
        self.teams.move_run(&job, teams::lease_holder(&job), None);
        self.flows.remove(&job);
        self.holds.remove(&job);
        self.consequences.remove(id, job.extra().retried_by);
        self.jobs.remove(id);
        if let Some(parent) = job.extra().parent {
            self.family.remove(root, parent, id);
        }
        self.count_load(&job.spec.action, Load::of(&job), Load::default());
        self.recent.push(self.sequence, id);
        events.push(Event::Ended(Arc::clone(&job)));
        Some(job)
    }
}
