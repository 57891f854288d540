//! Handles history compaction.

use crate::record::bounds::at_most;
use crate::record::{Answer, Compaction, Event, Events, Refusal, Reply, limits};
use crate::state::State;

/// Removes finished jobs from history, unless the retention settings have changed since they were selected.
pub(crate) fn compact(state: &mut State, events: &mut Events, compaction: Compaction) -> Answer {
    let Compaction { worker, epoch, job, lease, by, mut jobs } = compaction;
    at_most("number of jobs to compact", jobs.len(), limits::COMPACTED_PER_ENTRY_MAX)?;
    state.job_under_lease(worker, epoch, job, lease)?;
    if state.settings.retention() != Some(by) {
        return Err(Refusal::RetentionChanged);
    }
    // Never compact a live job, even if the command lists one.
    jobs.retain(|id| !state.jobs.contains_key(id));
    for id in &jobs {
        state.failures.discard(*id, state.now);
    }
    if !jobs.is_empty() {
        events.push(Event::Compacted(jobs));
    }
    Ok(Reply::Ok)
}
