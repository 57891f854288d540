//! Records that a worker is saturated, or no longer is.

use std::sync::Arc;

use crate::record::bounds::at_most;
use crate::record::{
    Answer, Epoch, Events, Reply, SATURATED_ACTIONS_MAX, SATURATION_TTL, Saturated, Saturation,
    WorkerId, limits,
};
use crate::state::State;

/// Replaces the worker's report. A repeated report only extends it, and creates no event.
pub(crate) fn report(
    state: &mut State,
    events: &mut Events,
    id: WorkerId,
    epoch: Epoch,
    report: Option<Saturation>,
) -> Answer {
    let now = state.now;
    let previous = state.live_worker(id, epoch)?.saturated_at(now);
    if let Some(Saturation { oversized, .. }) = &report {
        at_most("number of oversized actions", oversized.len(), SATURATED_ACTIONS_MAX)?;
        let longest = oversized.iter().map(String::len).max().unwrap_or_default();
        at_most("length of an action name", longest, limits::NAME_BYTES_MAX)?;
    }
    let since = previous.map_or(now, |previous| previous.since);
    let is_repeat = previous.is_some_and(|previous| Some(&previous.report) == report.as_ref());
    let until = now.plus(SATURATION_TTL);
    let saturated = report.map(|report| Arc::new(Saturated { report, since, until }));
    state.change_worker(id, |worker| worker.saturated = saturated);
    if !is_repeat {
        state.announce(events, id);
    }
    Ok(Reply::Ok)
}
