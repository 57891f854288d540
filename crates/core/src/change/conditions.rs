//! Conditions of the cluster start and end.
//!
//! The leader observes them and reports the whole list. An open condition is a failing subject in the state, so a
//! repeated report, or the first one of a new leader, causes no second message.

use std::collections::BTreeMap;

use crate::change::{health, notify};
use crate::record::bounds::at_most;
use crate::record::{
    Answer, Detail, Events, LastRun, Notification, Occasion, Reply, Status, Subject, limits,
};
use crate::state::State;

/// Opens the conditions that are new, and closes those that are no longer listed.
pub(crate) fn report(
    state: &mut State,
    events: &mut Events,
    mut current: BTreeMap<String, String>,
) -> Answer {
    at_most("list of conditions", current.len(), limits::CONDITIONS_MAX)?;
    for (title, detail) in &current {
        at_most("title of a condition", title.len(), limits::NAME_BYTES_MAX)?;
        let bytes_max = limits::CONDITION_DETAIL_BYTES_MAX;
        at_most("description of a condition", detail.len(), bytes_max)?;
    }
    let Some(names) = state.cluster_alerts().map(|alerts| alerts.notify) else {
        return Ok(Reply::Ok);
    };
    let open: Vec<_> = state.conditions().map(str::to_owned).collect();
    for title in open {
        if current.remove(&title).is_none() {
            let what = Notification::new(Occasion::Recovery, Subject::Condition(title), state.now);
            state.healths.remove(&what.subject);
            notify::notify_via(state, events, &names, &what);
        }
    }
    let run = LastRun { job: None, at: state.now, status: Status::Error, exit_code: None };
    for (title, detail) in current {
        let what = health::fail(state, Subject::Condition(title), run, None);
        let detail = Detail::verbatim(&detail);
        notify::notify_via(state, events, &names, &Notification { detail, ..what });
    }
    Ok(Reply::Ok)
}
