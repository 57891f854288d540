//! Returns a job to the queue if it could not start through the worker's fault, such as a full disk or a dead guardian.
//!
//! The job is not at fault and has not run, so it must not fail or use up a retry. The worker reports it as it
//! does a job that arrives during a shutdown. After a disk error it claims nothing for a while, so that another
//! worker gets the job.

use std::sync::Arc;

use stint_core::{Attempt, Exit, ExitCause, Job, JobId, Line, OnWorkerLoss, Stream};
use tokio::sync::watch;

use super::orders::{self, Orders};
use super::{Context, NotStarted, could_not_start};
use crate::host::service;
use crate::host::wait::blocking;
use crate::limits::{
    CODE_SNOOZE, FAULTED_JOBS_MAX, HAND_BACK_ATTEMPTS_MAX, START_FAULT_SNOOZE, START_FAULTS_MAX,
};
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
pub(crate) fn after_lost_process(
    context: &Context,
    job: JobId,
    reason: &str,
    is_allowed: bool,
) -> (Exit, Option<String>) {
    if is_allowed {
        (HANDED_BACK, Some(format!("the job waits again: {reason}")))
    } else {
        after_fault(context, job, reason.to_owned())
    }
}

/// Returns the exit and the note for a run that the worker could not prepare. A snooze leaves time for the fault to pass.
pub(crate) fn after_fault(context: &Context, job: JobId, reason: String) -> (Exit, Option<String>) {
    let mut faults = context.start_faults.lock();
    let count = faults.remove(&job).unwrap_or_default() + 1;
    if count > START_FAULTS_MAX {
        return (could_not_start(service::with_sandbox(reason)), None);
    }
    if faults.len() >= FAULTED_JOBS_MAX {
        faults.pop_last();
    }
    faults.insert(job, count);
    tracing::warn!(%job, reason, "cannot prepare a run; the job waits again");
    let exit = Exit { cause: ExitCause::Snooze(START_FAULT_SNOOZE.into()), code: 1, signal: None };
    (exit, Some(format!("the job waits again: {reason}")))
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
    add_note(context, job, attempt, text, orders).await?;
    Some(Exit { cause: ExitCause::Snooze(CODE_SNOOZE.into()), code: 1, signal: None })
}

/// Returns the exit for a run that failed to start, or `None` if the lease was lost.
pub(crate) async fn after_failed_start(
    context: &Context,
    job: &Job,
    attempt: &Attempt,
    failure: NotStarted,
    orders: &mut watch::Receiver<Orders>,
) -> Option<Exit> {
    let (reason, is_workers_fault) = match failure {
        NotStarted::Failed(reason) => (reason, false),
        NotStarted::NotReady(reason) => (reason, true),
        NotStarted::LeaseExpired => return None,
    };
    let records = Arc::clone(&context.records);
    let probe =
        orders::unless_lease_lost(blocking(move || records.probe_disk()), orders).await.ok()?;
    if let Err(error) = &probe {
        let dir = context.records.dir.display();
        tracing::error!(job = %job.id, %dir, %error, "cannot write to the worker's disk; pausing claims");
    }
    let (exit, note) = if probe.is_err() && is_allowed(job, attempt) {
        (
            HANDED_BACK,
            Some(format!("the worker cannot write to its disk, so the job waits again: {reason}")),
        )
    } else if probe.is_ok() && is_workers_fault {
        after_fault(context, job.id, reason)
    } else {
        (could_not_start(reason), None)
    };
    if let Some(text) = note {
        add_note(context, job, attempt, text, orders).await?;
    }
    Some(exit)
}

/// Adds a line to the output of a job that has no process. Returns `None` if the lease was lost.
async fn add_note(
    context: &Context,
    job: &Job,
    attempt: &Attempt,
    text: String,
    orders: &mut watch::Receiver<Orders>,
) -> Option<()> {
    let sink = OutputSink::of(&context.cluster, job.id, attempt);
    let note =
        append_lines(sink, job.extra().line_count, vec![Line { stream: Stream::Note, text }]);
    orders::unless_lease_lost(note, orders).await.ok()?.ok().map(drop)
}
