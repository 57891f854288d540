//! Selects the next run of a workflow to start.
//!
//! Runs wait in the queue of their action, so pauses, priorities and all kinds of limits apply to them. They have a
//! shape of their own that no worker takes, and the state machine starts them itself.

use std::collections::{BTreeMap, BTreeSet};

use super::{OpenJobs, Order, WaitingLine};
use crate::record::{ActionName, JobId, OldRule, limits};
use crate::state::limiters::Passed;
use crate::state::{Runner, Shape, State};

/// The workflows whose first run may be able to start, so that an entry does not examine all that wait.
#[derive(Debug, Clone, Eq, Default)]
pub(crate) struct RunCandidates {
    open: BTreeSet<ActionName>,
    /// The other workflows that a limiter holds back, by that limiter.
    held: BTreeMap<usize, BTreeSet<ActionName>>,
}

/// The candidates only save time, and a restored state starts with more of them.
impl PartialEq for RunCandidates {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl RunCandidates {
    pub(super) fn of(workflows: &BTreeSet<ActionName>) -> Self {
        Self { open: workflows.clone(), held: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, action: &ActionName) {
        self.open.insert(action.clone());
    }

    /// Adds the workflows that these limiters have held back.
    pub(crate) fn release(&mut self, limiters: &[usize]) {
        self.open.extend(limiters.iter().filter_map(|limiter| self.held.remove(limiter)).flatten());
    }
}

impl State {
    /// Returns the number of workflows that have a due run.
    pub(crate) fn waiting_workflow_count(&self) -> usize {
        self.queue.workflows.len()
    }

    /// Returns the first due run that its limits admit.
    pub(crate) fn next_run_to_start(&self) -> Option<JobId> {
        let heads = self.queue.candidates.open.iter().filter_map(|action| {
            // Teams take turns, as they do for workers.
            let account =
                self.teams.account_for(action).filter(|_| !self.level.replays(OldRule::NoQuotas));
            Some((
                account.map(|it| it.last_lease),
                self.startable_run(action, |it| &it.open)?,
                action,
            ))
        });
        let (team, (_, id), action) = heads.clone().min()?;
        let Some((_, keyed)) = self.queue.turns_of(action) else { return Some(id) };
        let rivals = heads.filter(|(other, _, it)| *other == team && keyed.actions.contains(*it));
        let by_turn =
            rivals.filter_map(|(.., action)| self.startable_run(action, |it| &it.by_turn));
        Some(by_turn.min().map_or(id, |(_, id)| id))
    }

    /// Removes the candidates that cannot start a run now.
    pub(crate) fn set_held_runs_aside(&mut self) {
        let mut open = std::mem::take(&mut self.queue.candidates.open);
        for action in open
            .extract_if(.., |action| self.startable_run(action, |it| &it.open).is_none())
            .collect::<Vec<_>>()
        {
            if let Some(limiter) = self.closed_limiter(&action) {
                self.queue.candidates.held.entry(limiter).or_default().insert(action);
            }
        }
        self.queue.candidates.open = open;
    }

    /// Returns a run that could start although its workflow is no candidate, which is a bug.
    pub(crate) fn overlooked_run(&self) -> Option<JobId> {
        let mut others = self.queue.workflows.difference(&self.queue.candidates.open);
        others.find_map(|action| self.startable_run(action, |it| &it.open)).map(|(_, id)| id)
    }

    /// Returns the first run that can start, in the order that `jobs` selects.
    fn startable_run(
        &self,
        action: &str,
        jobs: fn(&WaitingLine) -> &OpenJobs,
    ) -> Option<(Order, JobId)> {
        if self.is_paused_or_held(action) || self.closed_limiter(action).is_some() {
            return None;
        }
        let shape = Shape { runner: Runner::Cluster, ..Shape::default() };
        let queued = jobs(self.queue.shapes.get(action)?.get(&shape)?).entries();
        let queued = queued.map(|(place, job)| (place, job.id));
        queued.take(limits::HELD_RUNS_SCANNED_MAX).find(|(_, id)| !self.job_lacks_storage(*id))
    }

    fn closed_limiter(&self, action: &str) -> Option<usize> {
        let is_closed =
            |at: &usize| self.limiters.closed(&[*at], &Passed::new(), self.now).is_some();
        let closed = self.limiters.of(action).iter().copied().find(is_closed);
        closed.or_else(|| Some(self.limit_at_share(action)?.at))
    }
}
