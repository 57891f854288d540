//! Stores maintenance periods, and determines which work they hold.
//!
//! A claim skips the queue of a held action. A held workflow can also have steps in the queues of other actions, among
//! jobs that must keep running. A claim that meets such a step gives it a [`Hold`], so the start of maintenance
//! visits no job.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{
    ActionName, BACKUP_ACTION, BUILT_IN_ACTIONS, COMPACTION_ACTION, Cron, Event, Events, Feature,
    Hold, Job, JobId, Maintenance, MaintenanceId, NewMaintenance, Rewind, Rule, SENDER_PREFIX,
    Span, Timestamp,
};
use crate::state::{NewNames, State};

type ById = BTreeMap<MaintenanceId, Arc<Maintenance>>;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Maintenances {
    by_id: ById,
    /// For each held action, the maintenance that holds it the longest.
    holders: BTreeMap<ActionName, MaintenanceId>,
    /// The earliest [`Maintenance::deadline`].
    pub(crate) deadline: Option<Timestamp>,
}

impl Maintenances {
    pub(super) fn new(all: Vec<Arc<Maintenance>>) -> Self {
        let mut new = Self::default();
        new.change(|by_id| by_id.extend(all.into_iter().map(|it| (it.request.id, it))));
        new
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &Arc<Maintenance>> {
        self.by_id.values()
    }

    /// Changes the records, and emits an event for each action that gets another holder.
    pub(crate) fn update(&mut self, events: &mut Events, f: impl FnOnce(&mut ById)) {
        let before = std::mem::take(&mut self.holders);
        self.change(f);
        let released = before.keys().filter(|action| !self.holders.contains_key(*action));
        let held = self.holders.iter().filter(|(action, id)| before.get(*action) != Some(*id));
        events.extend(
            released.chain(held.map(|(action, _)| action)).cloned().map(Event::HoldChanged),
        );
    }

    /// Changes the records, and rebuilds the indexes.
    fn change(&mut self, f: impl FnOnce(&mut ById)) {
        f(&mut self.by_id);
        self.deadline = self.values().map(|it| it.deadline()).min();
        let mut current: Vec<_> = self.by_id.values().filter(|it| !it.has_ended).collect();
        current.sort_by_key(|it| it.until);
        self.holders.clear();
        for one in current {
            self.holders.extend(one.actions.iter().map(|action| (action.clone(), one.request.id)));
        }
    }

    /// Keeps holding renamed actions, and delaying their alarms.
    pub(super) fn rename(&mut self, events: &mut Events, names: &NewNames) {
        self.update(events, |all| {
            for one in all.values_mut().map(Arc::make_mut) {
                for (from, to) in names {
                    if one.actions.remove(from) {
                        one.actions.insert(to.clone());
                        if one.request.selector.actions.remove(from) {
                            one.request.selector.actions.insert(to.clone());
                        }
                    }
                }
            }
        });
    }

    pub(super) fn rewind(&mut self, by: Rewind) {
        self.change(|all| {
            all.retain(|_, it| !it.has_ended);
            for one in all.values_mut().map(Arc::make_mut) {
                by.deadline(&mut one.until, one.started_at);
                by.event(&mut one.started_at);
            }
        });
    }
}

impl State {
    /// Returns the maintenance in progress, sorted by id.
    pub fn maintenances(&self) -> impl Iterator<Item = &Arc<Maintenance>> {
        self.maintenances.values().filter(|it| !it.has_ended)
    }

    /// Returns a maintenance period, which may have ended recently.
    pub fn maintenance(&self, id: MaintenanceId) -> Option<&Arc<Maintenance>> {
        self.maintenances.by_id.get(&id)
    }

    pub(super) fn maintenance_in_progress(&self, id: MaintenanceId) -> Option<&Arc<Maintenance>> {
        self.maintenance(id).filter(|it| !it.has_ended)
    }

    /// Returns the maintenance that holds an action the longest.
    pub fn maintenance_of(&self, action: &str) -> Option<&Arc<Maintenance>> {
        self.maintenance(*self.maintenances.holders.get(action)?)
    }

    /// Checks whether maintenance that is in progress, or has ended recently, held an action at this time.
    pub fn was_held_at(&self, action: &str, at: Timestamp) -> bool {
        let mut all = self.maintenances.values();
        all.any(|it| (it.started_at..=it.until).contains(&at) && it.actions.contains(action))
    }

    /// Returns the maintenance that holds a job the longest, by its action or by a workflow of which it is a step.
    pub fn maintenance_of_job(&self, job: &Job) -> Option<&Arc<Maintenance>> {
        // Every submission gets here, and usually there is no maintenance.
        self.maintenances.deadline?;
        let held_by = job.extra().flow.as_ref().and_then(|flow| flow.held_by);
        let held_by = job.hold().and_then(Hold::maintenance).or(held_by);
        let of_actions = self.with_runs(job).filter_map(|it| self.maintenance_of(&it.spec.action));
        let team = self.team_of_action(&job.spec.action);
        let allowed = of_actions.filter(|it| it.request.covers(team));
        let others =
            self.holder_of_shape(&job.spec.action, held_by).into_iter().chain(self.restore_of(job));
        allowed.chain(others).max_by_key(|it| it.until)
    }

    /// Checks whether a restore holds a job or still delays it, or whether the job is due and maintenance keeps it from starting.
    pub fn is_held(&self, job: &Job) -> bool {
        let is_due = job.is_claimable() && job.claimable_at() <= self.now;
        let root = job.step().and_then(|link| self.job(link.root)).map_or(job, AsRef::as_ref);
        let is_next_value = root.debounce().is_some() && matches!(root.hold(), Some(Hold::Key(_)));
        job.hold().is_some() && !is_next_value
            || self.restore_of(job).is_some()
            || is_due && self.maintenance_of_job(job).is_some()
    }

    /// Returns the maintenance that follows a restore, until it has been ended.
    pub fn restore(&self) -> Option<&Arc<Maintenance>> {
        self.maintenance_in_progress(NewMaintenance::RESTORE)
    }

    /// Returns the restore in progress if its jobs have their holds, which they get when the lost time is known.
    pub(crate) fn settled_restore(&self) -> Option<&Arc<Maintenance>> {
        let restore = self.restore().filter(|it| it.request.duration > Span::ZERO);
        restore.filter(|_| self.level.supports(Feature::HeldJobs))
    }

    /// Returns the restore that holds a job.
    pub fn restore_of(&self, job: &Job) -> Option<&Arc<Maintenance>> {
        let restore = self.restore()?;
        let is_held = job.hold() == Some(Hold::Maintenance(restore.request.id))
            || self.settled_restore().is_none() && self.is_lost_in(restore, job);
        is_held.then_some(restore)
    }

    /// Checks whether a job still has a run from before the restore in progress, which holds the job if that run is lost.
    /// A step is held with its workflow run instead.
    pub fn has_run_from_before_restore(&self, job: &Job) -> bool {
        let (Some(restore), Some(run)) = (self.settled_restore(), job.running_attempt()) else {
            return false;
        };
        // In a series, the start of an attempt moves to the end of the previous job.
        let since = if job.extra().series.is_some() { job.claimable_at() } else { run.started_at };
        since <= restore.started_at && job.step().is_none() && self.is_lost_in(restore, job)
    }

    /// Checks whether a job belongs to the backup, to a tick in the lost time, or to an earlier backfill.
    pub(crate) fn is_lost_in(&self, restore: &Maintenance, job: &Job) -> bool {
        let is_of_old_backfill = |job: &Job| {
            let mut crons = self.crons.of_action(&job.spec.action);
            let backfill = crons.find(|it| job.extra().cron.is_some_and(|link| link.id == it.id));
            backfill
                .and_then(|it| self.backfill(&it.key()))
                .is_some_and(|it| it.started_at <= restore.started_at)
        };
        let may_have_run = |job: &Job| {
            let tick =
                job.extra().cron.and_then(|link| link.tick).filter(|_| job.retry_from == job.id);
            job.created_at <= restore.started_at
                || if job.is_backfill() {
                    is_of_old_backfill(job)
                } else {
                    tick.is_some_and(|at| at <= restore.lost_until())
                }
        };
        self.with_runs(job).any(may_have_run) && !self.is_essential(&job.spec.action)
    }

    /// Returns the hold that a step or item takes from its parent.
    pub(crate) fn hold_of_run(&self, job: &Job) -> Option<Hold> {
        let parent = self.jobs.get(&job.step().and(job.extra().parent)?)?;
        let hold = parent.hold().filter(|_| !self.is_essential(&job.spec.action))?;
        Some(hold.maintenance().map_or(Hold::Parent(parent.id), Hold::Maintenance))
    }

    /// Returns the hold with which a job is created. Only the retry of a held job can find its unique key taken.
    pub(super) fn hold_of_new(&self, job: &Job) -> Option<Hold> {
        if job.step().is_some() {
            return self.hold_of_run(job);
        }
        let restore = self.settled_restore();
        if let Some(restore) = restore.filter(|it| self.is_lost_in(it, job) && !it.precedes(job)) {
            return Some(Hold::Maintenance(restore.request.id));
        }
        self.index.unique(&job.spec.action, job.held_key()?).map(Hold::Key)
    }

    /// Returns the maintenance that holds an action, or steps in its queue.
    pub(super) fn maintenance_of_queue(&self, action: &str) -> Option<&Arc<Maintenance>> {
        self.maintenances.deadline?;
        let of_shapes = self.queue.shapes_of(action).filter_map(|(_, shape, _)| shape.held_by);
        let mut holders = self.holds.holders_of(action).chain(of_shapes);
        self.maintenance_of(action)
            .or_else(|| holders.find_map(|id| self.holder_of_shape(action, Some(id))))
    }

    /// Returns the number of due jobs that maintenance holds, for each action that has any.
    pub fn held_counts<'a>(
        &'a self,
        of: &'a Maintenance,
    ) -> impl Iterator<Item = (&'a str, usize)> {
        let queued = self.queue.shapes().filter_map(|(action, shape, count)| {
            (shape.held_by == Some(of.request.id) || of.actions.contains(action))
                .then_some((action, count))
        });
        queued.chain(self.holds.counts_by(of.request.id))
    }

    /// Returns the jobs that maintenance selects, but that workers had already claimed.
    pub fn running_during<'a>(
        &'a self,
        maintenance: &'a Maintenance,
    ) -> impl Iterator<Item = &'a Arc<Job>> {
        let leased = self.workers.values().flat_map(|worker| worker.runs.keys());
        leased.filter_map(|id| self.jobs.get(id)).filter(|job| {
            self.with_runs(job).any(|it| maintenance.actions.contains(&it.spec.action))
        })
    }

    /// Returns the actions that maintenance would hold now.
    pub fn actions_held_by(&self, request: &NewMaintenance) -> BTreeSet<ActionName> {
        let mut known = BTreeSet::new();
        if request.teams.is_empty() {
            known = self.actions("", usize::MAX);
            known.extend(self.index.actions().map(ActionName::as_str).chain(BUILT_IN_ACTIONS));
        }
        let of_teams = request.teams.iter().filter_map(|team| self.actions_of_team(team)).flatten();
        known.extend(
            of_teams.map(ActionName::as_str).filter(|it| self.declared.for_jobs(it).is_some()),
        );
        known
            .into_iter()
            .filter(|action| self.would_hold(request, action))
            .map(Into::into)
            .collect()
    }

    /// Checks whether maintenance selects an action. Notifications, compaction and backups are held only by name.
    pub(crate) fn would_hold(&self, request: &NewMaintenance, action: &str) -> bool {
        request.id != NewMaintenance::RESTORE
            && request.covers(self.team_of_action(action))
            && self.selects(&request.selector, action)
            && (request.selector.actions.contains(action) || !self.is_essential(action))
    }

    pub(crate) fn is_essential(&self, action: &str) -> bool {
        let mut notifiers = self.rules().map_while(|declared| {
            if let Rule::Notifier(_, notifier) = &declared.rule { Some(notifier) } else { None }
        });
        action.starts_with(SENDER_PREFIX)
            || [COMPACTION_ACTION, BACKUP_ACTION].contains(&action)
            || notifiers.any(|notifier| notifier.action == action)
    }

    /// Returns the time until which an action's alarm with this threshold stays silent, if it does. A workflow is also
    /// silent if one of its steps is held.
    pub fn silenced_until(&self, action: &str, threshold: Span) -> Option<Timestamp> {
        self.maintenances.deadline?;
        let mut actions = BTreeSet::from([action]);
        let mut workflows = Vec::from_iter(self.workflow(action));
        while let Some(workflow) = workflows.pop() {
            let steps =
                workflow.steps().iter().map(|step| step.named_action().unwrap_or(&step.action));
            let new = steps.map(ActionName::as_str).filter(|action| actions.insert(*action));
            workflows.extend(new.filter_map(|action| self.workflow(action)));
        }
        let team = self.team_of_action(action);
        let own = self.maintenances.values().filter(|it| {
            it.request.covers(team) && actions.iter().any(|action| it.actions.contains(*action))
        });
        own.filter_map(|it| it.postpone(threshold, self.now)).max()
    }

    /// Like [`Self::silenced_until`], for a job and the workflow runs of which it is a step.
    pub(crate) fn job_silenced_until(&self, job: &Job, threshold: Span) -> Option<Timestamp> {
        self.with_runs(job).filter_map(|it| self.silenced_until(&it.spec.action, threshold)).max()
    }

    pub(super) fn is_paused_or_held(&self, action: &str) -> bool {
        self.paused.contains_key(action) || self.maintenances.holders.contains_key(action)
    }

    /// Returns the maintenance for which the steps of a subqueue were set aside, if it still holds them.
    pub(super) fn holder_of_shape(
        &self,
        action: &str,
        held_by: Option<MaintenanceId>,
    ) -> Option<&Arc<Maintenance>> {
        self.maintenance_in_progress(held_by?)
            .filter(|it| it.request.covers(self.team_of_action(action)))
    }

    /// Moves a queued job out of the way of claims if maintenance holds its workflow or a restore holds it, and returns whether it does.
    pub(crate) fn set_held_step_aside(&mut self, id: JobId) -> bool {
        let Some(job) = self.jobs.get(&id) else { return false };
        let Some(holder) = self.maintenance_of_job(job).map(|it| it.request.id) else {
            return false;
        };
        if self.level.supports(Feature::HeldJobs) {
            self.set_hold(id, Some(Hold::Maintenance(holder)));
            return true;
        }
        let job = Arc::clone(job);
        self.dequeue(&job);
        if let Some(job) = self.change(id, |job| job.flow_mut().held_by = Some(holder)) {
            self.enqueue(&job);
        }
        true
    }

    /// Checks whether a cron is held although its action is not, or the reverse.
    pub(crate) fn has_outdated_hold(&self, cron: &Cron) -> bool {
        cron.is_held() != self.maintenances.holders.contains_key(&cron.spec.action)
    }

    /// Returns a job, and then the workflow runs of which it is a step.
    fn with_runs<'a>(&'a self, job: &'a Job) -> impl Iterator<Item = &'a Job> {
        std::iter::successors(Some(job), |job| self.jobs.get(&job.step()?.run).map(Arc::as_ref))
    }
}
