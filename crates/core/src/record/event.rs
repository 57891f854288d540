//! The events that applying a command emits.

use std::sync::Arc;

use crate::record::{
    ActionConfig, ActionName, Attempt, AttemptEnd, Cron, Job, JobId, LineBatch, Settings, Status,
    TickOutcome, Ticked, Timestamp, Token, Worker, WorkerStatus,
};

/// A change to the state. An event carries the record as it is after the change.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub enum Event {
    /// A job was created.
    Submitted(Arc<Job>),
    /// A job is due and can be claimed.
    Due(Arc<Job>),
    /// A blocked job no longer waits for its predecessors.
    Released(Arc<Job>),
    /// A run or a fan-out has started. No worker is involved.
    Started(Arc<Job>),
    /// A worker got a lease on the job and should start it.
    Claimed(Arc<Job>),
    /// A running job reported its progress.
    Progressed(Arc<Job>),
    /// The job's worker should stop it, or confirm that none of its processes is running.
    CancelRequested(Arc<Job>),
    /// The job's worker died or was shut down.
    WorkerLost(Arc<Job>),
    /// The job's dead worker returned before another worker claimed the job, and is stopping any leftover
    /// processes.
    WorkerReturned(Arc<Job>),
    /// The job's returned worker confirmed that it is not running the job.
    Resurrected(Arc<Job>),
    /// The job's process asked to run again later, and the job is waiting.
    Snoozed(Arc<Job>),
    /// A worker gave back a prefetched job, which is waiting again and has no attempt.
    Requeued(Arc<Job>),
    /// The job has no run and will not start another. It finishes when its last child does.
    AwaitsChildren(Arc<Job>),
    /// The job finished and moved from the state to history.
    Ended(Arc<Job>),
    /// The job and its output should be removed from history, leaving a tombstone.
    Deleted(JobId),
    /// These finished jobs and their output should be removed from history, without tombstones.
    Compacted(Vec<JobId>),
    /// [`Job::redate`] should be applied to these finished jobs in history.
    Redated { jobs: Vec<JobId>, to: Timestamp },
    /// A finished job was retried manually, and its history record should link to the retry.
    Retried {
        /// The finished job.
        job: JobId,
        /// The retry.
        by: JobId,
    },
    /// Another retry of the same work has replaced an unresolved job, whose history record should link to it.
    Superseded { job: JobId, by: JobId },
    /// A user has given up on a finished job, and its history record should say so.
    Dismissed(JobId),
    /// The action's queue was paused.
    QueuePaused(ActionName),
    /// The action's queue was resumed.
    QueueResumed(ActionName),
    /// Maintenance began or ceased to hold the action, or another maintenance took over.
    HoldChanged(ActionName),
    /// The job has more output.
    LinesAppended {
        /// The job, with its new line count.
        job: Arc<Job>,
        /// The number of the first line.
        first: u64,
        lines: LineBatch,
    },
    /// A worker registered, died, left or was updated. Not emitted for renewals.
    WorkerChanged(Arc<Worker>),
    /// A remote worker was revoked or forgotten. Carries its last record.
    WorkerRemoved(Arc<Worker>),
    /// A cron was created, replaced, paused or resumed.
    CronChanged(Arc<Cron>),
    /// A cron was deleted. Carries its last record.
    CronDeleted(Arc<Cron>),
    /// Ticks of a cron were fired or skipped.
    CronTicked(Arc<Ticked>),
    /// An action config was created or replaced.
    ActionConfigChanged(Arc<ActionConfig>),
    /// An action config was deleted. Carries its last record.
    ActionConfigDeleted(Arc<ActionConfig>),
    /// Declared actions were added, changed or removed.
    ActionsDeclared {
        /// The revision that a worker must reach to know all declared actions.
        number: u64,
    },
    /// The named calendar was created or changed.
    CalendarChanged(String),
    /// The named calendar was removed.
    CalendarDeleted(String),
    /// Rules were added, changed or removed.
    RulesDeclared,
    /// A stored secret was set, deleted or lost.
    SecretsChanged,
    /// Jobs that were waiting for a limit or a preferred worker may now be claimable.
    LimitFreed,
    /// The cluster settings changed. Carries all settings.
    SettingsChanged(Settings),
    /// A token was created. The first one closes the cluster.
    TokenCreated(Arc<Token>),
    /// A token was revoked. Carries its last record.
    TokenRevoked(Arc<Token>),
}

/// The subject of an event.
#[derive(Debug, Clone, Copy)]
pub enum Topic<'a> {
    /// A job, after the change.
    Job(&'a Arc<Job>),
    /// A finished job that was deleted.
    Deleted(JobId),
    /// The output of a job.
    Output(&'a Arc<Job>),
    /// The queue of an action.
    Queue(&'a str),
    /// A worker.
    Worker(&'a Arc<Worker>),
    /// A cron.
    Cron(&'a Arc<Cron>),
    /// Ticks of a cron.
    Tick(&'a Ticked),
    /// An event that only replicas need.
    Internal,
}

impl<'a> Topic<'a> {
    /// Returns the action of a job, queue or cron that has changed.
    pub fn action(self) -> Option<&'a str> {
        match self {
            Self::Job(job) => Some(&job.spec.action),
            Self::Queue(action) => Some(action),
            Self::Cron(cron) => Some(&cron.spec.action),
            Self::Tick(ticked) => Some(&ticked.cron.action),
            Self::Deleted(_) | Self::Output(_) | Self::Worker(_) | Self::Internal => None,
        }
    }
}

impl Event {
    /// Returns the event's name and topic. This is the only place where a new kind of event has to be
    /// described.
    pub fn describe(&self) -> (&'static str, Topic<'_>) {
        match self {
            Self::Submitted(job) => ("job_submitted", Topic::Job(job)),
            Self::Due(job) => ("job_due", Topic::Job(job)),
            Self::Released(job) => ("job_released", Topic::Job(job)),
            Self::Started(job) => ("job_started", Topic::Job(job)),
            Self::Claimed(job) => ("job_claimed", Topic::Job(job)),
            Self::Progressed(job) => ("job_progress", Topic::Job(job)),
            Self::CancelRequested(job) => ("job_cancel_requested", Topic::Job(job)),
            Self::WorkerLost(job) => ("job_worker_lost", Topic::Job(job)),
            Self::WorkerReturned(job) => ("job_worker_returned", Topic::Job(job)),
            Self::Resurrected(job) => ("job_resurrected", Topic::Job(job)),
            Self::Snoozed(job) => ("job_snoozed", Topic::Job(job)),
            Self::Requeued(job) => ("job_requeued", Topic::Job(job)),
            Self::AwaitsChildren(job) => ("job_awaits_children", Topic::Job(job)),
            Self::Ended(job) if job.status == Status::Deleted => ("job_deleted", Topic::Job(job)),
            Self::Ended(job) if job.extra().is_expired => ("job_expired", Topic::Job(job)),
            Self::Ended(job) => ("job_ended", Topic::Job(job)),
            Self::Deleted(id) => ("job_deleted", Topic::Deleted(*id)),
            Self::Compacted(_) => ("jobs_compacted", Topic::Internal),
            Self::Redated { .. } => ("jobs_redated", Topic::Internal),
            Self::Retried { .. } => ("job_retried", Topic::Internal),
            Self::Superseded { .. } => ("job_superseded", Topic::Internal),
            Self::Dismissed(_) => ("job_dismissed", Topic::Internal),
            Self::QueuePaused(action) => ("queue_paused", Topic::Queue(action)),
            Self::QueueResumed(action) => ("queue_resumed", Topic::Queue(action)),
            Self::HoldChanged(action) => ("queue_hold_changed", Topic::Queue(action)),
            Self::LinesAppended { job, .. } => ("job_output", Topic::Output(job)),
            Self::WorkerRemoved(worker) => ("worker_removed", Topic::Worker(worker)),
            Self::WorkerChanged(worker) => match worker.status {
                _ if worker.epoch.0 == 0 => ("worker_changed", Topic::Worker(worker)),
                WorkerStatus::Running => ("worker_changed", Topic::Worker(worker)),
                WorkerStatus::Dead => ("worker_lost", Topic::Worker(worker)),
                WorkerStatus::Shutdown => ("worker_left", Topic::Worker(worker)),
            },
            Self::CronChanged(cron) => ("cron_changed", Topic::Cron(cron)),
            Self::CronDeleted(cron) => ("cron_deleted", Topic::Cron(cron)),
            Self::CronTicked(ticked) => match ticked.record.fate {
                TickOutcome::Fired(_) => ("cron_fired", Topic::Tick(ticked)),
                TickOutcome::Skipped(_) => ("cron_skipped", Topic::Tick(ticked)),
            },
            Self::ActionConfigChanged(_) => ("action_config_changed", Topic::Internal),
            Self::ActionConfigDeleted(_) => ("action_config_deleted", Topic::Internal),
            Self::ActionsDeclared { .. } => ("actions_declared", Topic::Internal),
            Self::CalendarChanged(_) => ("calendar_changed", Topic::Internal),
            Self::CalendarDeleted(_) => ("calendar_deleted", Topic::Internal),
            Self::RulesDeclared => ("rules_declared", Topic::Internal),
            Self::SecretsChanged => ("secrets_changed", Topic::Internal),
            Self::LimitFreed => ("limit_freed", Topic::Internal),
            Self::SettingsChanged(_) => ("settings_changed", Topic::Internal),
            Self::TokenCreated(_) => ("token_created", Topic::Internal),
            Self::TokenRevoked(_) => ("token_revoked", Topic::Internal),
        }
    }

    /// Checks whether the event changes an action, cron, action config, calendar or rule.
    pub(crate) fn changes_declarations(&self) -> bool {
        matches!(
            self,
            Self::ActionsDeclared { .. }
                | Self::CronChanged(_)
                | Self::CronDeleted(_)
                | Self::ActionConfigChanged(_)
                | Self::ActionConfigDeleted(_)
                | Self::CalendarChanged(_)
                | Self::CalendarDeleted(_)
                | Self::RulesDeclared
        )
    }

    /// Returns the updated job, or `None` if the event carries no job record.
    pub fn job(&self) -> Option<&Arc<Job>> {
        if let (_, Topic::Job(job)) = self.describe() { Some(job) } else { None }
    }

    /// Returns the attempt that ended with this event, and its end time and outcome.
    pub fn ended_run(&self) -> Option<(&Attempt, &(Timestamp, AttemptEnd))> {
        let (Self::WorkerLost(job)
        | Self::Snoozed(job)
        | Self::AwaitsChildren(job)
        | Self::Ended(job)) = self
        else {
            return None;
        };
        let last = job.extra().attempts.last()?;
        let end = last.end.as_ref()?;
        // The attempt may have ended earlier, when its worker was lost, so compare the times. That does not
        // work for a job that waits for its children, because its run ends without a status change to set
        // `last_updated`.
        let awaits_children = matches!(self, Self::AwaitsChildren(_)) && job.status.is_running();
        (awaits_children || end.0 == job.last_updated).then_some((last, end))
    }
}
