//! Handles a worker's report that runs have ended.

use crate::change::attempt::{self, Loss};
use crate::change::{consequence, ending, failures, lines, retry, workflow};
use crate::record::bounds::{encoding_within_limits, result_within_limits};
use crate::record::{
    Answer, AttemptEnd, Backoff, Detail, Ending, Epoch, Events, Exit, ExitCause, Feature, Finished,
    JobId, Phrase, Reply, Span, Status, WorkerId, limits,
};
use crate::state::State;

/// Ends several runs of a worker. Each lease is checked separately, and a refused run does not affect the
/// others.
pub(crate) fn finish(
    state: &mut State,
    events: &mut Events,
    worker: WorkerId,
    epoch: Epoch,
    runs: Vec<Finished>,
) -> Answer {
    state.live_worker(worker, epoch)?;
    let answers = runs
        .into_iter()
        .map(|run| {
            let job = state.job_under_lease(worker, epoch, run.job, run.lease)?;
            // The worker decides by the definition that the run has started with, which may have changed since.
            let bytes_max = job.result_bytes_max(state.level.supports(Feature::LargeValues));
            // An interrupted run is repeated, and the result comes from the next run.
            let is_cut_short = matches!(
                run.exit.cause,
                ExitCause::Shutdown
                    | ExitCause::LeaseLost
                    | ExitCause::Unstarted
                    | ExitCause::Interrupted
                    | ExitCause::Snooze(_)
            );
            run.result_encoding.as_deref().map_or(Ok(()), encoding_within_limits)?;
            let mut is_masked = false;
            if let Some(result) = run.result.filter(|_| !is_cut_short) {
                result_within_limits(&result, bytes_max)?;
                is_masked = run.exit == Exit { cause: ExitCause::Own, code: 0, signal: None }
                    && state
                        .jobs
                        .get(&run.job)
                        .is_some_and(|job| state.may_be_masked(worker, job, &result));
                state.resize(run.job, |job| job.extra_mut().result = Some(result));
            }
            if run.result_encoding.is_some() && !is_cut_short {
                state.resize(run.job, |job| job.extra_mut().result_encoding = run.result_encoding);
            }
            if let Some(output) = run.output {
                // The run ends even if the job has reached its limit of lines.
                drop(lines::append(state, events, worker, epoch, run.job, run.lease, *output));
            }
            if run.usage.is_some() {
                state.change(run.job, |job| {
                    if let Some(attempt) = job.extra_mut().attempts.last_mut() {
                        attempt.usage = run.usage;
                    }
                });
            }
            failures::note_error_line(state, run.job, &run.exit, run.error_line.as_deref());
            finish_one(state, events, run.job, run.exit, is_masked);
            Ok(())
        })
        .collect();
    Ok(Reply::Finished { runs: answers, claimed: 0 })
}

fn finish_one(state: &mut State, events: &mut Events, id: JobId, exit: Exit, is_masked: bool) {
    if let ExitCause::HoldKey(span) = exit.cause {
        state.hold_keys(id, Some(state.now.plus(span.min(limits::BACKOFF_MAX))));
    }
    if let ExitCause::AskedToWait(span) = exit.cause {
        set_retry_delay(state, id, |backoff| backoff.max(span));
    } else if let ExitCause::RetryAfter(span) | ExitCause::HoldKey(span) = exit.cause {
        set_retry_delay(state, id, |_| span);
    } else if is_masked || matches!(exit.cause, ExitCause::NoRetry | ExitCause::BadResult(_)) {
        state.change(id, |job| job.retries_left = 0);
    }
    let end = match exit.cause {
        _ if is_masked => AttemptEnd::BadResult(Phrase::masked_result().store(state.level)),
        ExitCause::Own
        | ExitCause::AskedToWait(_)
        | ExitCause::RetryAfter(_)
        | ExitCause::HoldKey(_)
        | ExitCause::NoRetry => {
            exit.signal.map_or(AttemptEnd::Exited(exit.code), AttemptEnd::Signaled)
        }
        ExitCause::Canceled => AttemptEnd::Canceled,
        ExitCause::Deadline => AttemptEnd::DeadlineExceeded,
        ExitCause::Shutdown => return attempt::lose(state, events, id, Loss::Shutdown),
        ExitCause::LeaseLost => return attempt::lose(state, events, id, Loss::Outage),
        ExitCause::Interrupted => return attempt::lose(state, events, id, Loss::Interruption),
        ExitCause::Unstarted => return attempt::give_back(state, events, id),
        ExitCause::Snooze(delay) => return attempt::snooze(state, events, id, Some(delay)),
        ExitCause::CouldNotStart(reason) => AttemptEnd::CouldNotStart(truncated(reason)),
        ExitCause::BadResult(reason) => AttemptEnd::BadResult(Detail::verbatim(&truncated(reason))),
    };
    let (is_success, was_stopped) = (end == AttemptEnd::Exited(0), end == AttemptEnd::Canceled);
    let Some(job) = attempt::end_run(state, id, end) else { return };
    state.record_length(&job, is_success);
    let is_canceled = was_stopped && job.status == Status::CancelRequest;
    let skipped = workflow::run::skipped_by_exit(state, &job);
    drop(job);
    if is_success {
        ending::conclude(state, events, id, Ending::Success);
    } else if is_canceled {
        ending::end(state, events, id, Status::Cancel);
    } else if let Some(reason) = skipped {
        ending::skip(state, events, id, reason);
    } else {
        ending::conclude(state, events, id, Ending::Failure);
    }
    consequence::follow(state, events);
}

fn truncated(mut reason: String) -> String {
    reason.truncate(reason.floor_char_boundary(limits::REASON_BYTES_MAX));
    reason.shrink_to_fit();
    reason
}

/// Replaces the delay before the retry of a running job. `delay` gets the backoff that would apply, and its result is
/// stored in the traits of the failed attempt.
fn set_retry_delay(state: &mut State, id: JobId, delay: impl FnOnce(Span) -> Span) {
    state.change(id, |job| {
        let wait = delay(retry::backoff_of(job));
        if let Some(run) = job.extra_mut().attempts.last_mut() {
            run.traits.backoff = Backoff::constant(wait);
        }
    });
}
