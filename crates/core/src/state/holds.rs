//! Indexes the jobs that have a [`Hold`], by what they wait for.
//!
//! Such a job is in no queue, and has neither its unique key nor a slot of any limit, so it delays nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use crate::record::{ActionName, Hold, Job, JobId, MaintenanceId, limits};
use crate::state::maps::{decrement, move_entry};
use crate::state::{State, WaitReason};

/// A held job, sorted by its hold and then by its creation, so that a run returns before its steps.
type Entry = (Hold, u64, JobId);

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Holds {
    jobs: BTreeSet<Entry>,
    /// The holds in `jobs` that name a job which no longer causes them.
    ended: BTreeSet<Hold>,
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
        jobs.clone().for_each(|job| holds.index(job, None, HoldKey::of(job)));
        let all = holds.jobs.iter().map(|(hold, ..)| *hold);
        holds.ended = all.filter(|hold| hold.job().is_some()).collect();
        jobs.for_each(|job| holds.review(job, true));
        holds
    }

    pub(super) fn remove(&mut self, job: &Job) {
        self.index(job, HoldKey::of(job), None);
        self.review(job, false);
    }

    /// Follows a job that is new or has changed.
    pub(super) fn update(&mut self, before: Option<HoldKey>, job: &Job) {
        self.index(job, before, HoldKey::of(job));
        self.review(job, true);
    }

    /// Records which of the holds that name a job have ended.
    fn review(&mut self, job: &Job, is_live: bool) {
        if self.jobs.is_empty() {
            return;
        }
        for (hold, lasts) in Hold::caused_by(job) {
            if is_live && lasts {
                self.ended.remove(&hold);
            } else if self.with(hold).next().is_some() {
                self.ended.insert(hold);
            }
        }
    }

    fn index(&mut self, job: &Job, before: Option<HoldKey>, after: Option<HoldKey>) {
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
        if let Some(HoldKey { hold, .. }) = before
            && self.with(hold).next().is_none()
        {
            self.ended.remove(&hold);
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
            return self.holds.with(*ended).next();
        }
        let mut oldest = self.holds.oldest_by_maintenance();
        let ended = oldest.find(|(id, _)| self.maintenance_in_progress(*id).is_none());
        let mut runs = self.holds.with(Hold::Slot).take(limits::HELD_RUNS_SCANNED_MAX);
        let has_slot =
            |id: &JobId| self.job(*id).is_some_and(|run| self.why_no_slot(run).is_none());
        ended.map(|(_, job)| job).or_else(|| runs.find(has_slot))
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

    /// Returns the hold that a returning job gets because others have its slot, or the turn in its schedule.
    pub(crate) fn hold_by_rivals(&self, job: &Job) -> Option<Hold> {
        let is_active = |job: &Job| job.hold().is_none() && !job.is_blocked();
        // The line is checked again before a blocked job is released.
        let ahead = (!job.is_blocked()).then(|| self.job_ahead_among(job, is_active)).flatten();
        ahead.map(Hold::Turn).or_else(|| self.why_no_slot(job).map(|_| Hold::Slot))
    }

    /// Returns the limit that has no slot for a started run. It needs no token of a rate again.
    fn why_no_slot(&self, run: &Job) -> Option<WaitReason> {
        if !run.is_started_workflow() {
            return None;
        }
        if let Some((of, max_running)) = self.limiters.full(&run.spec.action).next() {
            return Some(WaitReason::Limit { of: of.clone(), max_running });
        }
        self.why_key_is_full(run)
    }

    /// Returns the reason for a hold that no maintenance in progress causes.
    pub(super) fn why_outside_queue(&self, job: &Job) -> Option<WaitReason> {
        match job.hold()? {
            Hold::Maintenance(_) => None,
            Hold::Slot => self.why_no_slot(job),
            Hold::Turn(other) | Hold::Key(other) => Some(WaitReason::After(vec![other])),
            Hold::Parent(parent) => self.why_outside_queue(self.job(parent)?),
        }
    }
}
