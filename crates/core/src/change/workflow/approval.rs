//! Handles steps that wait for a person.

use crate::change::workflow::release;
use crate::change::{ending, notify};
use crate::record::bounds::at_most;
use crate::record::{
    Answer, Decision, EndKind, Events, JobId, JobRole, Notification, Occasion, Refusal, Reply,
    Span, limits,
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
    let within = timeout.map(|timeout| format!(" within {timeout}")).unwrap_or_default();
    let separator = if approval.message.is_empty() { "" } else { ": " };
    let detail =
        format!("step \"{}\" needs approval{within}{separator}{}", link.name, approval.message);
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
    let by = if by.is_empty() { String::new() } else { format!(" by {by}") };
    let separator = if comment.is_empty() { "" } else { ": " };
    let detail = format!("rejected{by}{separator}{comment}");
    let failure = (!is_approved).then(|| ending::reason(EndKind::Rejected, &detail));
    state.change(id, |job| {
        if let JobRole::Approval(approval) = &mut job.flow_mut().role {
            approval.decision = Some(decision);
        }
    });
    ending::without_process(state, events, id, failure);
    Ok(Reply::Ok)
}

pub(super) fn time_out(state: &mut State, events: &mut Events, id: JobId) {
    let reason = ending::reason(EndKind::ApprovalTimeout, "it was not approved in time");
    ending::without_process(state, events, id, Some(reason));
}
