//! Indexes the jobs that have a [`Hold`], by what they wait for.
//!
//! Such a job is in no queue, and has neither its unique key nor a slot of any limit, so it delays nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use crate::record::{ActionName, Hold, Job, JobId, MaintenanceId};
use crate::state::State;
use crate::state::maps::{decrement, move_entry};

/// A held job, sorted by its hold and then by its creation, so that a run returns before its steps.
type Entry = (Hold, u64, JobId);

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Holds {
    jobs: BTreeSet<Entry>,
    /// The finished jobs that others are still [`Hold::Behind`].
    ended: BTreeSet<JobId>,
    /// The number of jobs that would be in each action's queue.
    claimable: BTreeMap<ActionName, BTreeMap<Hold, usize>>,
}

/// The values of a held job that [`Holds::update`] needs from before a change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct HoldKey {
    hold: Hold,
    is_claimable: bool,
}

impl HoldKey {
    pub(super) fn of(job: &Job) -> Option<Self> {
        Some(Self { hold: job.hold()?, is_claimable: job.is_claimable() })
    }
}

const fn first_of(hold: Hold) -> Entry {
    (hold, 0, JobId::from_bytes([0; 16]))
}

const fn last_of(hold: Hold) -> Entry {
    (hold, u64::MAX, JobId::from_bytes([u8::MAX; 16]))
}

impl Holds {
    /// Indexes these jobs, which must be all live ones.
    pub(super) fn of<'a>(jobs: impl Iterator<Item = &'a Arc<Job>> + Clone) -> Self {
        let mut holds = Self::default();
        jobs.clone().for_each(|job| holds.update(job, None, HoldKey::of(job)));
        holds.ended = holds.jobs.iter().filter_map(|(hold, ..)| hold.job()).collect();
        for job in jobs {
            holds.ended.remove(&job.id);
        }
        holds
    }

    pub(super) fn insert(&mut self, job: &Job) {
        // An idempotency key can give a new job the id of a deleted one.
        self.ended.remove(&job.id);
        self.update(job, None, HoldKey::of(job));
    }

    pub(super) fn remove(&mut self, job: &Job) {
        self.update(job, HoldKey::of(job), None);
        if self.with(Hold::Behind(job.id)).next().is_some() {
            self.ended.insert(job.id);
        }
    }

    pub(super) fn update(&mut self, job: &Job, before: Option<HoldKey>, after: Option<HoldKey>) {
        if before == after {
            return;
        }
        let action = &job.spec.action;
        let counts = self.claimable.entry(action.clone()).or_default();
        if let Some(HoldKey { hold, is_claimable }) = before {
            self.jobs.remove(&(hold, job.sequence, job.id));
            if is_claimable {
                decrement(counts, &hold);
            }
        }
        if let Some(HoldKey { hold, is_claimable }) = after {
            self.jobs.insert((hold, job.sequence, job.id));
            if is_claimable {
                *counts.entry(hold).or_default() += 1;
            }
        }
        if counts.is_empty() {
            self.claimable.remove(action);
        }
        if let Some(other) = before.and_then(|it| it.hold.job())
            && self.with(Hold::Behind(other)).next().is_none()
        {
            self.ended.remove(&other);
        }
    }

    pub(super) fn rename(&mut self, from: &ActionName, to: &ActionName) {
        move_entry(&mut self.claimable, from, to);
    }

    /// Returns the jobs that have this hold, oldest first.
    pub(crate) fn with(&self, hold: Hold) -> impl Iterator<Item = JobId> {
        self.jobs.range(first_of(hold)..=last_of(hold)).map(|(.., job)| *job)
    }

    /// Returns the number of an action's jobs that would be in its queue.
    pub(super) fn count_of(&self, action: &str) -> usize {
        self.claimable.get(action).map_or(0, |counts| counts.values().sum())
    }

    /// Returns each action with the number of jobs that would be in its queue without this maintenance.
    pub(super) fn counts_by(&self, id: MaintenanceId) -> impl Iterator<Item = (&str, usize)> {
        self.claimable.iter().filter_map(move |(action, counts)| {
            Some((action.as_str(), *counts.get(&Hold::Maintenance(id))?))
        })
    }

    /// Returns the maintenance that keeps jobs out of an action's queue.
    pub(super) fn holders_of(&self, action: &str) -> impl Iterator<Item = MaintenanceId> + use<'_> {
        let holds = self.claimable.get(action).into_iter().flat_map(BTreeMap::keys);
        holds.map_while(|hold| hold.maintenance())
    }

    /// Returns each maintenance that has held jobs, with the oldest of them.
    fn oldest_by_maintenance(&self) -> impl Iterator<Item = (MaintenanceId, JobId)> {
        let next = |(hold, ..): &&Entry| {
            self.jobs.range((Bound::Excluded(last_of(*hold)), Bound::Unbounded)).next()
        };
        std::iter::successors(self.jobs.first(), next)
            .map_while(|(hold, _, job)| Some((hold.maintenance()?, *job)))
    }
}

impl State {
    /// Returns a job whose hold has ended.
    pub(crate) fn next_with_ended_hold(&self) -> Option<JobId> {
        if let Some(ended) = self.holds.ended.first() {
            return self.holds.with(Hold::Behind(*ended)).next();
        }
        let mut oldest = self.holds.oldest_by_maintenance();
        oldest.find(|(id, _)| self.maintenance_in_progress(*id).is_none()).map(|(_, job)| job)
    }

    /// Replaces the hold of a job. Before a job returns, its unique key must be free.
    pub(crate) fn set_hold(&mut self, id: JobId, hold: Option<Hold>) {
        let Some(old) = self.jobs.get(&id).cloned() else { return };
        let held_by = old.extra().flow.as_ref().and_then(|flow| flow.held_by);
        if old.hold() == hold && held_by.is_none() {
            return;
        }
        if old.is_claimable() {
            self.dequeue(&old);
        }
        drop(old);
        let new = self.change(id, |job| job.set_hold(hold));
        if let Some(new) = new.filter(|new| new.is_claimable()) {
            self.enqueue(&new);
        }
    }

    /// Returns a job with which a held job must not run: one that has a slot that its workflow run needs back, or one
    /// of its schedule.
    pub(crate) fn rival_of(&self, job: &Job) -> Option<JobId> {
        let is_active = |job: &Job| job.hold().is_none() && !job.is_blocked();
        // The line is checked again before a blocked job is released.
        let ahead = || (!job.is_blocked()).then(|| self.job_ahead_among(job, is_active))?;
        self.rival_for_slot(job).or_else(ahead)
    }

    fn rival_for_slot(&self, run: &Job) -> Option<JobId> {
        let action = &run.spec.action;
        let full: Vec<_> = self.limiters.full(action).map(|(limit, _)| limit).collect();
        let per_key = self.queue.per_key(action);
        if !run.is_started_workflow() || full.is_empty() && per_key.is_none() {
            return None;
        }
        let leased = self.workers.values().flat_map(|worker| worker.runs.keys());
        let running = leased.chain(&self.flows.running).filter_map(|id| self.jobs.get(id));
        let mut holders = running.filter(|it| it.holds_slot());
        let in_limit = holders
            .clone()
            .find(|it| self.limiters.full(&it.spec.action).any(|(limit, _)| full.contains(&limit)));
        let rival = in_limit.or_else(|| {
            let limit = per_key?;
            let key = |job: &Job| limit.number(job.spec.parameters.as_ref());
            let last = usize::try_from(limit.max_running.get() - 1).ok()?;
            holders.by_ref().filter(|it| it.spec.action == *action && key(it) == key(run)).nth(last)
        });
        Some(rival?.id)
    }
}
