//! Handles steps that wait for a person.

use crate::change::workflow::release;
use crate::change::{ending, notify};
use crate::record::bounds::at_most;
use crate::record::{
    Answer, Decision, EndKind, Events, JobId, JobRole, Notification, Occasion, Phrase, Refusal,
    Reply, Span, limits,
};
use crate::state::State;

/// Releases an approval step, and notifies the notifiers of its outermost run.
pub(super) fn release(state: &mut State, events: &mut Events, id: JobId, timeout: Option<Span>) {
    let times_out_at = timeout.map(|timeout| state.now.plus(timeout));
    state.change(id, |job| {
        if let JobRole::Approval(approval) = &mut job.flow_mut().role {
            approval.times_out_at = times_out_at;
        }
    });
    release::release(state, events, id);
    let Some(job) = state.jobs.get(&id) else { return };
    let Some((link, approval)) = job.step().zip(job.approval()) else { return };
    let request = match timeout {
        Some(timeout) => Phrase::needs_approval_within(&link.name, timeout),
        None => Phrase::needs_approval(&link.name),
    };
    let detail = with_any_note(request, &approval.message).store(state.level);
    let subject = state.subject_of(state.jobs.get(&link.root).unwrap_or(job));
    let what = Notification::new(Occasion::Approval, subject, state.now);
    notify::notify(state, events, &Notification { job: Some(id), detail, ..what });
}

/// Ends an approval step with a person's decision.
pub(crate) fn decide(
    state: &mut State,
    events: &mut Events,
    id: JobId,
    decision: Decision,
) -> Answer {
    let Decision { is_approved, by, comment } = &decision;
    at_most("length of the user name", by.len(), limits::NAME_BYTES_MAX)?;
    at_most("length of the comment", comment.len(), limits::APPROVAL_TEXT_BYTES_MAX)?;
    if !state.jobs.get(&id).ok_or(Refusal::NoSuchJob(id))?.awaits_approval() {
        return Err(Refusal::NotAwaitingApproval(id));
    }
    let rejection = if by.is_empty() { Phrase::rejected() } else { Phrase::rejected_by(by) };
    let failure = (!is_approved)
        .then(|| ending::reason(EndKind::Rejected, with_any_note(rejection, comment)));
    state.change(id, |job| {
        if let JobRole::Approval(approval) = &mut job.flow_mut().role {
            approval.decision = Some(decision);
        }
    });
    ending::without_process(state, events, id, failure);
    Ok(Reply::Ok)
}

pub(super) fn time_out(state: &mut State, events: &mut Events, id: JobId) {
    let reason = ending::reason(EndKind::ApprovalTimeout, Phrase::approval_timeout());
    ending::without_process(state, events, id, Some(reason));
}

fn with_any_note(what: Phrase, note: &str) -> Phrase {
    if note.is_empty() { what } else { Phrase::with_note(what, note) }
}
