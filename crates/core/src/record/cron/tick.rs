//! The tick history and counters of a cron.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;

use crate::record::{
    CronId, CronKey, Generation, JobId, Pause, Periods, Refusal, TickRange, Timestamp, WorkerId,
    limits,
};

/// The outcome of one tick, or of consecutive ticks that were skipped for the same reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
pub struct TickRecord {
    /// The first tick.
    pub first: Timestamp,
    /// The last tick, which equals `first` for a single tick.
    pub last: Timestamp,
    pub count: u64,
    /// The log time at which the last tick was processed.
    pub at: Timestamp,
    pub fate: TickOutcome,
    /// The worker, for an `everywhere` cron. Such a tick is recorded and counted once per worker.
    pub worker: Option<WorkerId>,
}

/// The outcome of a tick.
#[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
pub enum TickOutcome {
    /// The tick created this job.
    Fired(JobId),
    /// The tick created no job.
    Skipped(Skip),
}

impl TickOutcome {
    pub(crate) const fn skip(reason: SkipReason) -> Self {
        Self::Skipped(Skip { reason, job: None })
    }
}

/// The details of a skipped tick.
#[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
pub struct Skip {
    pub reason: SkipReason,
    /// The unfinished job that blocked the tick, or the tick's own job that has expired.
    pub job: Option<JobId>,
}

named_enum! {
    /// The reason why a tick created no job.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, GetSize)]
    pub enum SkipReason {
        /// The tick was not processed within its window, and the `missed` policy does not catch up on it.
        Missed = "missed",
        /// Like `Missed`, but the cron was paused at the time of the tick.
        Paused = "paused",
        /// Like `Missed`, but maintenance held the tick.
        Maintenance = "maintenance",
        /// More than [`limits::TICKS_CAUGHT_UP_MAX`] ticks were waiting to be caught up on.
        TooMany = "too_many",
        /// An earlier job was unfinished.
        Overlap = "overlap",
        /// The limit on unfinished jobs was reached.
        QueueFull = "queue_full",
        /// No worker offers the action any more.
        NoSuchAction = "no_such_action",
        /// The action's jobs already had too many different capacity maps.
        TooManyShapes = "too_many_shapes",
        /// The job would have had too many parameters, including those of the action config.
        TooManyParameters = "too_many_parameters",
        /// The action rejected the job's parameters.
        BadParameters = "bad_parameters",
        /// The cron's calendars exclude the day.
        Calendar = "calendar",
        /// The cron was replaced while the tick was due.
        Replaced = "replaced",
        /// The cron was deleted while the tick was due.
        Deleted = "deleted",
        /// The worker was dead or stopped.
        WorkerGone = "worker_gone",
        /// The worker was draining.
        WorkerDraining = "worker_draining",
        /// No worker both offers the action and matches its selector.
        NoWorker = "no_worker",
        /// The tick has already fired while log time was ahead of the clocks.
        FiredEarly = "fired_early",
        /// The tick's job did not start within `expires`.
        Expired = "expired",
        /// An earlier job had not started, and stands for this tick too.
        Merged = "merged",
        /// Another job has the tick's date or period.
        Covered = "covered",
    }
}

impl SkipReason {
    /// Maps the refusal of a tick's job to a skip reason.
    pub(crate) fn of(refusal: &Refusal) -> Self {
        if matches!(refusal, Refusal::NoSuchAction(_) | Refusal::BadStep { .. }) {
            Self::NoSuchAction
        } else if matches!(
            refusal,
            Refusal::QueueFull { .. }
                | Refusal::TeamQueueFull { .. }
                | Refusal::OverQuota { .. }
                | Refusal::QueueTooLarge { .. }
        ) {
            Self::QueueFull
        } else if matches!(refusal, Refusal::TooManyShapes { .. }) {
            Self::TooManyShapes
        } else if matches!(refusal, Refusal::BadParameter { .. } | Refusal::BadRun { .. }) {
            Self::BadParameters
        } else {
            // The cron's own values were validated when it was created, so only added parameters can exceed a
            // limit.
            Self::TooManyParameters
        }
    }
}

impl fmt::Display for Skip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.reason, self.job) {
            (SkipReason::Missed, _) => f.write_str("it was missed"),
            (SkipReason::Paused, _) => f.write_str("it was missed while the schedule was paused"),
            (SkipReason::Maintenance, _) => f.write_str("it was missed during maintenance"),
            (SkipReason::TooMany, _) => {
                write!(f, "more than {} ticks were missed", limits::TICKS_CAUGHT_UP_MAX)
            }
            (SkipReason::Overlap, Some(job)) => write!(f, "job {job} had not finished"),
            (SkipReason::Overlap, None) => f.write_str("a previous job had not finished"),
            (SkipReason::QueueFull, _) => f.write_str("the queue was full"),
            (SkipReason::NoSuchAction, _) => f.write_str("no worker offered the action"),
            (SkipReason::TooManyShapes, _) => {
                f.write_str("the action's jobs had too many different capacity maps")
            }
            (SkipReason::TooManyParameters, _) => {
                f.write_str("it had too many parameters, counting those of its action config")
            }
            (SkipReason::BadParameters, _) => {
                f.write_str("its parameters were not valid for the action")
            }
            (SkipReason::Calendar, _) => f.write_str("its calendars exclude that day"),
            (SkipReason::Replaced, _) => f.write_str("the schedule was replaced"),
            (SkipReason::Deleted, _) => f.write_str("the schedule was deleted"),
            (SkipReason::WorkerGone, _) => f.write_str("the worker was dead or stopped"),
            (SkipReason::WorkerDraining, _) => f.write_str("the worker was draining"),
            (SkipReason::FiredEarly, _) => f.write_str("it had fired before log time was reset"),
            (SkipReason::Merged, Some(job)) => {
                write!(f, "job {job} had not started, and stands for it")
            }
            (SkipReason::Merged, None) => f.write_str("an earlier job stands for it"),
            (SkipReason::Covered, _) => f.write_str("its date or period already had a job"),
            (SkipReason::Expired, _) => f.write_str("it did not start before it expired"),
            (SkipReason::NoWorker, _) => {
                f.write_str("no worker offered the action and matched its `where`")
            }
        }
    }
}

/// The number of ticks by outcome since the cron was created.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct TickCounts {
    pub fired: u64,
    pub skipped: BTreeMap<SkipReason, u64>,
}

impl TickCounts {
    fn add(&mut self, record: &TickRecord) {
        match record.fate {
            TickOutcome::Fired(_) => self.fired = self.fired.saturating_add(record.count),
            TickOutcome::Skipped(skip) => {
                let count = self.skipped.entry(skip.reason).or_default();
                *count = count.saturating_add(record.count);
            }
        }
    }
}

/// The processed ticks of one cron.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct TickHistory {
    /// The latest [`limits::TICK_RECORDS_KEPT`] records, oldest first.
    pub records: VecDeque<TickRecord>,
    /// Totals over all ticks, including those whose records were dropped.
    pub counts: TickCounts,
    /// The ticks that had already fired when log time was reset to before them.
    pub fired_early: Vec<TickRange>,
    /// The current or most recent time in which maintenance held its ticks.
    pub held: Option<Pause>,
    pub periods: Periods,
}

impl TickHistory {
    /// Returns times at which this or an earlier schedule had a tick. History may have jobs there that the periods lack.
    pub fn known_ticks(&self) -> impl Iterator<Item = Timestamp> {
        let starts = self.periods.all.iter().map(|it| it.after);
        starts.chain(self.periods.end).chain(self.records.iter().map(|it| it.first))
    }

    /// Appends a record. Consecutive skips for the same reason are merged, so a long outage does not evict
    /// all other records.
    pub(crate) fn add(&mut self, record: TickRecord) {
        self.counts.add(&record);
        if let Some(last) = self.records.back_mut()
            && let (TickOutcome::Skipped(previous), TickOutcome::Skipped(skip)) =
                (last.fate, record.fate)
            && previous == skip
            && last.worker == record.worker
        {
            last.last = record.last;
            last.count = last.count.saturating_add(record.count);
            last.at = record.at;
            return;
        }
        self.records.push_back(record);
        while self.records.len() > self.records_max() {
            self.records.pop_front();
        }
    }

    /// Turns the tick of an expired job into a skipped one.
    pub(crate) fn expire(&mut self, job: JobId) {
        let reason = SkipReason::Expired;
        if let Some(record) = self.records.iter_mut().find(|it| it.fate == TickOutcome::Fired(job))
        {
            record.fate = TickOutcome::Skipped(Skip { reason, job: Some(job) });
        }
        self.counts.fired = self.counts.fired.saturating_sub(1);
        let count = self.counts.skipped.entry(reason).or_default();
        *count = count.saturating_add(1);
    }

    /// Returns the number of records to keep, which is higher while they all belong to one `everywhere` tick.
    pub(crate) fn records_max(&self) -> usize {
        let ends = self.records.front().zip(self.records.back());
        if ends
            .is_some_and(|(oldest, latest)| oldest.worker.is_some() && oldest.last == latest.last)
        {
            limits::TICK_WORKERS_KEPT
        } else {
            limits::TICK_RECORDS_KEPT
        }
    }
}

/// The payload of the event that reports fired or skipped ticks.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct Ticked {
    /// The id of the cron.
    pub id: CronId,
    pub generation: Generation,
    pub cron: CronKey,
    pub record: TickRecord,
}
