//! Records that running jobs wait for other jobs, which may then start in their place.

use crate::change::workflow;
use crate::record::bounds::at_most;
use crate::record::{Answer, Event, Events, Reply, RunWait, limits};
use crate::state::State;

/// Opens or extends a loan for each wait. A workflow run that needs one starts at once, because no worker claims it.
pub(crate) fn report(state: &mut State, events: &mut Events, waits: Vec<RunWait>) -> Answer {
    at_most("number of waits", waits.len(), limits::LOANS_PER_ENTRY_MAX)?;
    let longest = waits.iter().map(|wait| wait.awaited.len()).max().unwrap_or(0);
    at_most("number of awaited jobs", longest, limits::LOAN_AWAITED_MAX)?;
    let mut awaited = Vec::new();
    for wait in waits {
        let ids = wait.awaited.clone();
        if state.record_wait(wait) {
            awaited.extend(ids);
        }
    }
    if !awaited.is_empty() {
        events.push(Event::LimitFreed);
    }
    for id in awaited {
        if state.meter.may_release()
            && let Some(lenders) = state.lenders_for(id, None)
        {
            state.borrow(id, &lenders);
            workflow::run::start(state, events, id);
        }
    }
    Ok(Reply::Ok)
}
