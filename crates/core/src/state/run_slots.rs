//! Keeps a part of a shared worker's `runs_max` free for other teams.
//!
//! Turns only decide which team gets the next free slot, and long jobs free none. A team's share grows when a run on
//! that worker ends, or when the worker or the teams change. Each of those events already wakes the worker.

use crate::record::bounds::count;
use crate::record::{OldRule, ReserveUse, SENDER_PREFIX, TeamName, TeamReserve, Worker};
use crate::state::State;

/// A team leaves one in this many of the slots that are available to it, rounded down.
pub(super) const RESERVE_DIVISOR: u64 = 4;

/// The jobs that a claim has selected so far.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Selected {
    pub(super) all: usize,
    pub(super) of_team: u64,
}

impl State {
    /// Checks whether the action's team must leave the worker's remaining slots to other teams.
    pub(super) fn is_at_slot_share(
        &self,
        worker: &Worker,
        action: &str,
        selected: Selected,
    ) -> bool {
        let Some(team) = self.team_with_quotas(action) else { return false };
        let Some(free) = free_slots(self, worker) else { return false };
        let free = free.saturating_sub(count(selected.all));
        let reserved =
            (free + self.teams.runs_on(worker.id, team) + selected.of_team) / RESERVE_DIVISOR;
        reserved >= free.max(1)
            && !action.starts_with(SENDER_PREFIX)
            && self.leaves_slots(worker, team)
    }

    /// Returns a team's use of a worker's slots, if the worker has reported their number.
    pub fn run_slots_of(&self, worker: &Worker, team: &TeamName) -> Option<ReserveUse> {
        let used = self.teams.runs_on(worker.id, team);
        let available = free_slots(self, worker)? + used;
        let reserved =
            if self.leaves_slots(worker, team) { available / RESERVE_DIVISOR } else { 0 };
        let reserve = TeamReserve::RunSlots.to_string();
        Some(ReserveUse { team: team.clone(), reserve, used, limit: available - reserved })
    }

    fn leaves_slots(&self, worker: &Worker, team: &TeamName) -> bool {
        !self.level.replays(OldRule::NoQuotas)
            && self.team(team).is_some_and(|it| it.max_running.is_none())
            && self.teams().any(|(name, other)| name != team && self.works_for(worker, other))
    }
}

fn free_slots(state: &State, worker: &Worker) -> Option<u64> {
    let max = worker.profile.as_ref().map(|it| it.runs_max).filter(|max| *max > 0)?;
    Some(u64::from(max).saturating_sub(count(state.slots_used(worker))))
}
