//! Returns a job to the queue if it could not start because the worker's disk is broken or full, or its guardian died.
//!
//! The job is not at fault and has not run, so it must not fail or use up a retry. The worker reports it as it
//! does a job that arrives during a shutdown. After a disk error it claims nothing for a while, so that another
//! worker gets the job.

use std::sync::Arc;

use stint_core::{Attempt, Exit, ExitCause, Job, Line, OnWorkerLoss, Stream};
use tokio::sync::watch;

use super::orders::{self, Orders};
use super::{Context, could_not_start};
use crate::host::wait::blocking;
use crate::limits::{CODE_SNOOZE, HAND_BACK_ATTEMPTS_MAX};
use crate::output::pump::{OutputSink, append_lines};

const HANDED_BACK: Exit = Exit { cause: ExitCause::Shutdown, code: 0, signal: None };

/// Returns whether this attempt may be handed back. The cluster would not requeue an `abandon` job, and a failure at
/// least allows its retries.
pub(crate) fn is_allowed(job: &Job, attempt: &Attempt) -> bool {
    attempt.traits.on_worker_loss != OnWorkerLoss::Abandon
        && job.extra().attempt_count < HAND_BACK_ATTEMPTS_MAX
}

/// The kill timer does this to a guardian that is blocked on a mount or cgroup, even while the worker keeps its lease.
pub(crate) const LOST_GUARDIAN: &str = "its guardian was killed before the job started";

/// Returns the exit and the note for a run whose process was gone before the job could start.
pub(crate) fn after_lost_process(reason: &str, is_allowed: bool) -> (Exit, Option<String>) {
    if is_allowed {
        (HANDED_BACK, Some(format!("the job waits again: {reason}")))
    } else {
        (could_not_start(reason.to_owned()), None)
    }
}

/// Snoozes a job that this worker's code cannot run. Returns `None` if the lease was lost.
pub(crate) async fn without_code(
    context: &Context,
    job: &Job,
    attempt: &Attempt,
    reason: &str,
    orders: &mut watch::Receiver<Orders>,
) -> Option<Exit> {
    let text = format!("this worker did not start the job: {reason}");
    let sink = OutputSink::of(&context.cluster, job.id, attempt);
    let note =
        append_lines(sink, job.extra().line_count, vec![Line { stream: Stream::Note, text }]);
    orders::unless_lease_lost(note, orders).await.ok()?.ok()?;
    Some(Exit { cause: ExitCause::Snooze(CODE_SNOOZE.into()), code: 1, signal: None })
}

/// Returns the exit for a run that failed to start for `reason`, or `None` if the lease was lost.
pub(crate) async fn after_failed_start(
    context: &Context,
    job: &Job,
    attempt: &Attempt,
    reason: String,
    orders: &mut watch::Receiver<Orders>,
) -> Option<Exit> {
    let records = Arc::clone(&context.records);
    let probe = blocking(move || records.probe_disk());
    let Err(error) = orders::unless_lease_lost(probe, orders).await.ok()? else {
        return Some(could_not_start(reason));
    };
    let dir = context.records.dir.display();
    tracing::error!(job = %job.id, %dir, %error, "cannot write to the worker's disk; pausing claims");
    if !is_allowed(job, attempt) {
        return Some(could_not_start(reason));
    }
    let text = format!("the worker cannot write to its disk, so the job waits again: {reason}");
    let sink = OutputSink::of(&context.cluster, job.id, attempt);
    let note =
        append_lines(sink, job.extra().line_count, vec![Line { stream: Stream::Note, text }]);
    orders::unless_lease_lost(note, orders).await.ok()?.ok()?;
    Some(HANDED_BACK)
}
