//! Numbers the revisions of each set.

use crate::record::bounds::{at_most, count};
use crate::record::{Declare, NewRevision, Refusal, SetName, limits};
use crate::state::State;

pub(super) fn within_limits(new: &Declare) -> Result<(), Refusal> {
    at_most("number of revisions", new.revisions().count(), limits::REVISIONS_PER_ENTRY_MAX)?;
    for NewRevision { note, body } in new.revisions() {
        at_most("bytes of a revision", body.len(), limits::REVISION_BYTES_MAX)?;
        at_most(
            "length of a revision's summary",
            note.summary.len(),
            limits::REVISION_SUMMARY_BYTES_MAX,
        )?;
        let names: usize = note.actions.iter().map(|id| id.key().len()).sum();
        at_most("bytes of a revision's action names", names, limits::REVISION_ACTIONS_BYTES_MAX)?;
        at_most(
            "length of the team name",
            note.team.as_deref().map_or(0, str::len),
            limits::NAME_BYTES_MAX,
        )?;
    }
    Ok(())
}

/// Counts the revisions that an entry has added to a set.
pub(super) fn count_up(state: &mut State, set: SetName, added: usize) {
    if added == 0 {
        return;
    }
    let all = &mut state.last_revisions;
    let last = all.entry(set).or_default();
    last.number += count(added);
    last.sequence = state.sequence;
    if all.len() > limits::REVISED_SETS_MAX {
        let oldest = all.values().map(|last| last.sequence).min();
        all.retain(|_, last| Some(last.sequence) != oldest);
    }
}
