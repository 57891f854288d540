//! What happens while commands are applied, as it is told to whoever follows.

use std::sync::Arc;

use crate::record::{
    ActionConfig, Attempt, AttemptEnd, Cron, Fate, Job, JobId, Line, Settings, Status, Ticked,
    Timestamp, Token, Worker, WorkerStatus,
};

/// Something happened. Events carry the record as it is afterwards.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A job was created.
    Submitted(Arc<Job>),
    /// A job can be claimed: it is due, and nobody has it.
    Due(Arc<Job>),
    /// A worker holds a lease on the job; it starts it now.
    Claimed(Arc<Job>),
    /// The job is to end: whoever runs it ends it, or makes sure first that nothing of it runs.
    CancelRequested(Arc<Job>),
    /// The job lost its worker, which is dead or was stopped.
    WorkerLost(Arc<Job>),
    /// The job's dead worker is back before anybody claimed the job, and ends what is left of it.
    WorkerReturned(Arc<Job>),
    /// The job's dead worker is back and confirms that it does not run it.
    Resurrected(Arc<Job>),
    /// The process of the job has ended, or was never begun again; it is over when the last of its
    /// children is.
    AwaitsChildren(Arc<Job>),
    /// The job is over, and has left the state for history.
    Ended(Arc<Job>),
    /// The job and its output are to be removed from history; a tombstone stays.
    Deleted(JobId),
    /// These jobs are over, and are to go from history with their output; nothing of them stays.
    Compacted(Vec<JobId>),
    /// A job of history is retried by another; its record is to say so.
    Retried {
        /// The job that is over.
        job: JobId,
        /// The one that retries it.
        by: JobId,
    },
    /// No job of the action is claimed from now on.
    QueuePaused(String),
    /// The jobs of the action are claimed again.
    QueueResumed(String),
    /// The job has more output.
    LinesAppended {
        /// The job, with its new line count.
        job: Arc<Job>,
        /// The number of the first of these lines.
        first: u64,
        /// The lines.
        lines: Vec<Line>,
    },
    /// A worker registered, died, left, or its capacity changed; not told for renewals.
    WorkerChanged(Arc<Worker>),
    /// The record of a machine is gone: it was revoked or forgotten. It is told as it was.
    WorkerRemoved(Arc<Worker>),
    /// A cron was created, has taken another's place, or was paused or resumed.
    CronChanged(Arc<Cron>),
    /// A cron was removed; it is told as it was.
    CronDeleted(Arc<Cron>),
    /// Ticks of a cron have become a job, or none.
    CronTicked(Arc<Ticked>),
    /// An action config was created, or has taken another's place.
    ActionConfigChanged(Arc<ActionConfig>),
    /// An action config was removed; it is told as it was.
    ActionConfigDeleted(Arc<ActionConfig>),
    /// Declared actions were added, changed or removed.
    ActionsDeclared {
        /// Up to which number a worker has to look to know them all.
        number: u64,
    },
    /// The calendar of this name was declared, or has other days.
    CalendarChanged(String),
    /// The calendar of this name was removed.
    CalendarDeleted(String),
    /// Rules were added, changed or removed.
    RulesDeclared,
    /// Jobs that have waited for a limit, or for a preferred worker, may be claimed now.
    LimitFreed,
    /// Settings of the cluster have changed; all of them are told.
    SettingsChanged(Settings),
    /// A token was created; the first one closes the cluster.
    TokenCreated(Arc<Token>),
    /// A token was revoked; it is told as it was.
    TokenRevoked(Arc<Token>),
}

/// What an event is about.
#[derive(Debug, Clone, Copy)]
pub enum Topic<'a> {
    /// A job, as it is afterwards.
    Job(&'a Arc<Job>),
    /// A job of history that is deleted.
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
    /// What only replicas have to know.
    Internal,
}

impl Event {
    /// Its name, and what it is about. A new kind of event is described here, and nowhere else.
    pub fn describe(&self) -> (&'static str, Topic<'_>) {
        match self {
            Self::Submitted(job) => ("job_submitted", Topic::Job(job)),
            Self::Due(job) => ("job_due", Topic::Job(job)),
            Self::Claimed(job) => ("job_claimed", Topic::Job(job)),
            Self::CancelRequested(job) => ("job_cancel_requested", Topic::Job(job)),
            Self::WorkerLost(job) => ("job_worker_lost", Topic::Job(job)),
            Self::WorkerReturned(job) => ("job_worker_returned", Topic::Job(job)),
            Self::Resurrected(job) => ("job_resurrected", Topic::Job(job)),
            Self::AwaitsChildren(job) => ("job_awaits_children", Topic::Job(job)),
            Self::Ended(job) if job.status == Status::Deleted => ("job_deleted", Topic::Job(job)),
            Self::Ended(job) if job.is_expired => ("job_expired", Topic::Job(job)),
            Self::Ended(job) => ("job_ended", Topic::Job(job)),
            Self::Deleted(id) => ("job_deleted", Topic::Deleted(*id)),
            Self::Compacted(_) => ("jobs_compacted", Topic::Internal),
            Self::Retried { .. } => ("job_retried", Topic::Internal),
            Self::QueuePaused(action) => ("queue_paused", Topic::Queue(action)),
            Self::QueueResumed(action) => ("queue_resumed", Topic::Queue(action)),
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
                Fate::Fired(_) => ("cron_fired", Topic::Tick(ticked)),
                Fate::Skipped(_) => ("cron_skipped", Topic::Tick(ticked)),
            },
            Self::ActionConfigChanged(_) => ("action_config_changed", Topic::Internal),
            Self::ActionConfigDeleted(_) => ("action_config_deleted", Topic::Internal),
            Self::ActionsDeclared { .. } => ("actions_declared", Topic::Internal),
            Self::CalendarChanged(_) => ("calendar_changed", Topic::Internal),
            Self::CalendarDeleted(_) => ("calendar_deleted", Topic::Internal),
            Self::RulesDeclared => ("rules_declared", Topic::Internal),
            Self::LimitFreed => ("limit_freed", Topic::Internal),
            Self::SettingsChanged(_) => ("settings_changed", Topic::Internal),
            Self::TokenCreated(_) => ("token_created", Topic::Internal),
            Self::TokenRevoked(_) => ("token_revoked", Topic::Internal),
        }
    }

    /// Whether what the cluster declares has changed: its actions, crons, action configs, calendars or rules.
    pub(crate) fn is_of_declarations(&self) -> bool {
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

    /// The job whose change the event tells, as it is after that; `None` where it is about none, or names
    /// jobs that are no more.
    pub fn job(&self) -> Option<&Arc<Job>> {
        if let (_, Topic::Job(job)) = self.describe() { Some(job) } else { None }
    }

    /// The run that this is the end of, with how it ended.
    pub fn ended_run(&self) -> Option<(&Attempt, &(Timestamp, AttemptEnd))> {
        let (Self::WorkerLost(job) | Self::AwaitsChildren(job) | Self::Ended(job)) = self else {
            return None;
        };
        let last = job.attempts.last()?;
        let end = last.end.as_ref()?;
        // It may have ended before, with its worker. Where a job waits for its children, its run ends without
        // a change of status, which is what the job's own time is of.
        let awaits_children = matches!(self, Self::AwaitsChildren(_)) && job.status.is_running();
        (awaits_children || end.0 == job.last_updated).then_some((last, end))
    }
}
