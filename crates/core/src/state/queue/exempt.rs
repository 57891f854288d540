//! Decides which jobs of a busy worker's claim are exempt, and remembers which actions are short.

use std::collections::BTreeSet;

use crate::record::{Exemption, Job, OldRule, SENDER_PREFIX, Worker, limits};
use crate::state::State;

/// The exemptions that are left in one claim.
pub(super) struct ExemptSlots<'a> {
    state: &'a State,
    /// The actions with a run on the worker, or a job in this claim.
    running: BTreeSet<&'a str>,
    /// The actions with a run on the worker that is no longer short.
    overrun: BTreeSet<&'a str>,
    short_runs: usize,
    first_runs_left: u32,
}

impl<'a> ExemptSlots<'a> {
    pub(super) fn new(state: &'a State, worker: &Worker, first_runs_left: u32) -> Self {
        let (mut running, mut overrun, mut short_runs) = (BTreeSet::new(), BTreeSet::new(), 0);
        let leased = worker.runs.keys().filter_map(|id| state.jobs.get(id));
        for job in leased.filter(|job| job.holds_slot()) {
            let action = job.spec.action.as_str();
            let age = job.running_attempt().map(|attempt| state.now.since(attempt.started_at));
            running.insert(action);
            if age > Some(Exemption::SHORT_DURATION_MAX) {
                overrun.insert(action);
            } else if state.short_actions.contains(action) {
                short_runs += 1;
            }
        }
        Self { state, running, overrun, short_runs, first_runs_left }
    }

    /// Takes a slot for a job of this action, and returns whether there was one.
    pub(super) fn take(&mut self, action: &'a str) -> bool {
        if action.starts_with(SENDER_PREFIX) {
            return true;
        }
        let is_short = self.state.short_actions.contains(action) && !self.overrun.contains(action);
        // A job that waits only for runs of its own action is part of a backlog.
        let is_backlog = self.running.iter().eq([&action]);
        if is_short && !is_backlog && self.short_runs < Exemption::SHORT_RUNS_MAX {
            self.short_runs += 1;
        } else if self.first_runs_left > 0 && !self.running.contains(action) {
            self.first_runs_left -= 1;
        } else {
            return false;
        }
        self.running.insert(action);
        true
    }
}

impl State {
    /// Records whether the attempt that has just ended was short. A quick failure says nothing about the next run.
    pub(crate) fn record_length(&mut self, job: &Job, is_success: bool) {
        let Some(attempt) =
            job.extra().attempts.last().filter(|_| !self.level.replays(OldRule::NoShortActions))
        else {
            return;
        };
        let (all, action) = (&mut self.short_actions, &job.spec.action);
        if !Exemption::is_short(
            self.now.since(attempt.started_at),
            attempt.usage.unwrap_or_default(),
        ) {
            all.remove(action);
        } else if is_success && !all.contains(action) {
            // With this many names, most belong to removed actions.
            if all.len() >= limits::REMEMBERED_ACTIONS_MAX {
                all.clear();
            }
            all.insert(action.clone());
        }
    }
}
