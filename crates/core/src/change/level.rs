//! Raises the cluster's feature level.

use crate::change::{defaults, hold, members};
use crate::record::{Answer, Events, Feature, Level, OldRule, Reply};
use crate::state::State;

/// Raises the feature level. Idempotent. The leader has already checked that all members support the level. A
/// join by an older replica is ordered with this entry by the log, and the later of the two is refused.
pub(crate) fn raise(state: &mut State, events: &mut Events, to: Level) -> Answer {
    if to > state.level {
        members::check_joiners_support(state, to)?;
        if state.level.replays(OldRule::NoIdentities) && !to.replays(OldRule::NoIdentities) {
            state.start_identities();
        }
        let from = std::mem::replace(&mut state.level, to);
        state.update_ranking();
        if !from.supports(Feature::PeriodOutcomes) && to.supports(Feature::PeriodOutcomes) {
            state.adopt_holes();
        }
        if !from.supports(Feature::HeldJobs) {
            hold::hold_restored_work(state, events);
        }
        if to.supports(Feature::LastingWork) && !from.supports(Feature::LastingWork) {
            defaults::start(state);
        }
        if !to.replays(OldRule::FullTeamsHoldLimits) {
            state.continue_flows(state.flows_without_storage());
        }
    }
    Ok(Reply::Ok)
}
