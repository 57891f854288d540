//! Handles steps that wait for a person or an outside event.

use std::sync::Arc;

use crate::change::workflow::release;
use crate::change::{ending, notify};
use crate::record::bounds::{at_most, count};
use crate::record::{
    Answer, Decision, EndKind, Events, Feature, JobId, JobResult, JobRole, Notification, Occasion,
    Phrase, Quota, Refusal, Reply, Span, limits,
};
use crate::state::State;

/// Releases an approval step, and notifies the notifiers of its outermost run. A step that has its decision
/// ends instead.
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
    if let Some(decision) = &approval.decision {
        let failure = failure_of(decision);
        return ending::without_process(state, events, id, failure);
    }
    let request = match timeout {
        Some(timeout) => Phrase::needs_approval_within(&link.name, timeout),
        None => Phrase::needs_approval(&link.name),
    };
    let detail = with_any_note(request, &approval.message).store(state.level);
    let subject = state.subject_of(state.jobs.get(&link.root).unwrap_or(job));
    let what = Notification::new(Occasion::Approval, subject, state.now);
    notify::notify(state, events, &Notification { job: Some(id), detail, ..what });
}

/// Records the decision of an approval step, and ends the step unless it is still blocked.
pub(crate) fn decide(
    state: &mut State,
    events: &mut Events,
    id: JobId,
    mut decision: Decision,
) -> Answer {
    at_most("length of the user name", decision.by.len(), limits::NAME_BYTES_MAX)?;
    at_most("length of the comment", decision.comment.len(), limits::APPROVAL_TEXT_BYTES_MAX)?;
    let job = state.jobs.get(&id).ok_or(Refusal::NoSuchJob(id))?;
    let is_early = job.is_undecided() && job.is_blocked();
    if !(job.awaits_approval() || is_early && state.level.supports(Feature::OutsideEvents)) {
        return Err(Refusal::NotAwaitingApproval(id));
    }
    let result = decision.result.take().filter(|_| decision.is_approved);
    if let Some(bytes) = result.as_ref().map(String::len) {
        at_most("bytes of the result", bytes, job.result_bytes_max(false))?;
        state.check_quota(&job.spec.action, Quota::ParameterBytes, count(bytes))?;
        if state.shared_parameter_bytes() + count(bytes) > limits::LIVE_PARAMETER_BYTES_MAX {
            return Err(Refusal::QueueTooLarge { limit: limits::LIVE_PARAMETER_BYTES_MAX });
        }
    }
    let failure = failure_of(&decision);
    state.resize(id, |job| {
        job.extra_mut().result = result.map(|text| Arc::new(JobResult::Inline(text.into())));
        if let JobRole::Approval(approval) = &mut job.flow_mut().role {
            approval.decision = Some(decision);
        }
    });
    if !is_early {
        ending::without_process(state, events, id, failure);
    }
    Ok(Reply::Ok)
}

fn failure_of(Decision { is_approved, by, comment, .. }: &Decision) -> Option<ending::Reason> {
    let rejection = if by.is_empty() { Phrase::rejected() } else { Phrase::rejected_by(by) };
    (!is_approved).then(|| ending::reason(EndKind::Rejected, with_any_note(rejection, comment)))
}

pub(super) fn time_out(state: &mut State, events: &mut Events, id: JobId) {
    let reason = ending::reason(EndKind::ApprovalTimeout, Phrase::approval_timeout());
    ending::without_process(state, events, id, Some(reason));
}

fn with_any_note(what: Phrase, note: &str) -> Phrase {
    if note.is_empty() { what } else { Phrase::with_note(what, note) }
}
