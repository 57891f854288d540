//! Raises the cluster's feature level.

use crate::change::members;
use crate::record::{Answer, Level, OldRule, Reply};
use crate::state::State;

/// Raises the feature level. Idempotent. The leader has already checked that all members support the level. A
/// join by an older replica is ordered with this entry by the log, and the later of the two is refused.
pub(crate) fn raise(state: &mut State, to: Level) -> Answer {
    if to > state.level {
        members::check_joiners_support(state, to)?;
        if state.level.replays(OldRule::NoIdentities) && !to.replays(OldRule::NoIdentities) {
            state.start_identities();
        }
        state.level = to;
        if !to.replays(OldRule::FullTeamsHoldLimits) {
            state.continue_flows(state.flows_without_storage());
        }
    }
    Ok(Reply::Ok)
}
