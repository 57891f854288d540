//! Runs workflows, and releases jobs that wait for other jobs.
//!
//! The end of a job only records its outcome, and marks the run, fan-out or dependant that it affects. [`settle`] then
//! reviews the marked jobs before the entry ends. So each end takes effect in its own entry, a long chain needs no
//! recursion, and a command that loops over jobs never finds that ending one has ended a later one.

use std::sync::Arc;

use crate::change::{advance, alarm, family};
use crate::record::{
    Answer, EndKind, EndReason, Event, Events, Job, JobId, JobRole, Reply, Status, limits,
};
use crate::state::{ListKey, State};

pub(super) mod after;
pub(super) mod approval;
pub(super) mod check;
pub(super) mod create;
mod fan_out;
mod parameters;
pub(super) mod run;

/// Reviews the marked jobs and starts the runs that their limits admit, until nothing is left to do.
pub(crate) fn settle(state: &mut State, events: &mut Events) {
    let mut budget = limits::RELEASES_PER_ENTRY_MAX;
    loop {
        while let Some(id) = state.flows.to_review.pop_first() {
            review(state, events, id, &mut budget);
        }
        // If the budget is used up, `State::next_deadline` makes the leader propose another entry.
        let Some(id) = state.next_run_to_start().filter(|_| budget > 0) else { return };
        budget = budget.saturating_sub(state.expect_run(id).steps.len());
        run::start(state, events, id);
    }
}

fn review(state: &mut State, events: &mut Events, id: JobId, budget: &mut usize) {
    let Some(job) = state.jobs.get(&id) else { return };
    if job.is_blocked() {
        after::review(state, events, id);
    } else if job.is_started_run() {
        run::review(state, events, id);
    } else if job.fan_out().is_some() {
        fan_out::review(state, events, id, budget);
    }
}

/// Replaces the job in the reply to a submission by its latest record. The same entry may have started a run, or
/// released or skipped a blocked job.
pub(crate) fn update_reply(state: &State, events: &[Event], reply: &mut Answer) {
    if let Ok(Reply::Submitted(job)) = reply
        && job.flow.is_some()
    {
        let id = job.id;
        let ended = || events.iter().rev().filter_map(Event::job).find(|other| other.id == id);
        if let Some(latest) = state.jobs.get(&id).or_else(ended) {
            *job = Arc::clone(latest);
        }
    }
}

/// Drops the data that a job needed only while it was unfinished, so that history does not store it.
pub(crate) fn before_end(state: &mut State, id: JobId) {
    if state.expect_job(id).has_process() {
        return;
    }
    state.resize(id, |job| match &mut job.flow_mut().role {
        JobRole::Run(run) => run.steps.iter_mut().for_each(|record| record.result = None),
        JobRole::FanOut(fan_out) => drop(std::mem::take(&mut fan_out.pending)),
        JobRole::Process | JobRole::Approval(_) => {}
    });
}

/// Passes the end of a job on to its run or fan-out, and to the jobs that wait for it.
pub(crate) fn job_ended(state: &mut State, job: &Job) {
    after::predecessor_ended(state, job);
    let Some(link) = job.step() else { return };
    match link.item {
        None => run::step_ended(state, job, link),
        Some(index) => fan_out::item_ended(state, job, link, index),
    }
}

/// Handles the blocked jobs that expire, the approvals that time out and the runs that reach their deadline.
pub(crate) fn time_out_due(state: &mut State, events: &mut Events) {
    for _ in 0..limits::TIMEOUTS_PER_ENTRY_MAX {
        let first = state.flows.timeouts.first().filter(|(at, _)| *at <= state.now);
        let Some((_, id)) = first.copied() else { return };
        let job = state.expect_job(id);
        if job.is_blocked() {
            advance::expire(state, events, id);
        } else if job.approval().is_some() {
            approval::time_out(state, events, id);
        } else {
            state.change(id, |job| job.run_mut().is_past_deadline = true);
            run::stop(state, events, id);
        }
    }
}

/// Unblocks a job. A job with a process, or a run, enters its queue.
fn release(state: &mut State, events: &mut Events, id: JobId) {
    let now = state.now;
    let job = state.change(id, |job| {
        job.last_updated = now;
        let flow = job.flow_mut();
        (flow.is_blocked, flow.released_at) = (false, Some(now));
    });
    if !job.is_claimable() {
        return events.push(Event::Released(job));
    }
    drop(job);
    let job = alarm::start(state, id);
    events.push(Event::Released(Arc::clone(&job)));
    if !state.later.contains(&ListKey::of(&job)) {
        events.push(Event::Due(job));
    }
}

/// Ends a job as `cancel`, because it need not or must not run.
pub(crate) fn skip(state: &mut State, events: &mut Events, id: JobId, reason: EndReason) {
    let now = state.now;
    state.change(id, |job| {
        // The transition table has no direct way from `running` to `cancel`.
        if job.status == Status::Running {
            job.set_status(Status::CancelRequest, now);
        }
        job.flow_mut().end_reason = Some(reason);
    });
    family::end(state, events, id, Status::Cancel);
}

/// Ends a job that has no running process as `done`, or as `error` with a reason. It is not retried.
fn conclude(state: &mut State, events: &mut Events, id: JobId, failure: Option<EndReason>) {
    let (now, status) = (state.now, if failure.is_some() { Status::Error } else { Status::Done });
    state.change(id, |job| {
        if job.status == Status::Waiting {
            job.set_status(Status::Running, now);
        }
        job.flow_mut().end_reason = failure;
    });
    family::end(state, events, id, status);
}

/// Builds an end reason. The description can become the parameter of a notification, which must not contain NUL.
pub(crate) fn reason(kind: EndKind, detail: &str) -> EndReason {
    let mut detail = detail.replace('\0', "");
    detail.truncate(detail.floor_char_boundary(limits::REASON_BYTES_MAX));
    EndReason { kind, detail }
}

/// Builds the reason for not running a job. `cause` names the predecessor that decided it.
fn skip_reason(kind: EndKind, cause: &str) -> EndReason {
    let detail = if kind == EndKind::UpstreamFailed {
        format!("{cause} did not succeed")
    } else if kind == EndKind::UpstreamSkipped {
        format!("{cause} was skipped")
    } else {
        "it runs only after a failure".to_owned()
    };
    reason(kind, &detail)
}
