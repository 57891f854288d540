//! Backfills, which run the past ticks of a cron in order.
//!
//! The state holds a cursor and the next few ticks, so its size does not depend on the range. The leader computes
//! further ticks and looks them up in history, because this crate knows neither time zones nor finished jobs.

use std::collections::BTreeSet;

use crate::record::{
    BackfillId, CronKey, Day, Generation, JobId, ScheduledTime, SkipReason, TickPeriod, TimeRange,
    Timestamp, limits,
};

/// A command that concerns a backfill.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackfillChange {
    /// Starts a backfill. It replaces the cron's finished one.
    Start(NewBackfill),
    /// Moves the cursor of a backfill.
    Extend(BackfillTicks),
    /// Stops the cron's backfill and cancels its unfinished jobs.
    Cancel(CronKey),
    /// Removes periods from the records of their crons, so that a backfill runs the ticks of deleted jobs again.
    Forget(Vec<CronPeriod>),
    /// Gives up on the cron's holes within a range, or on the days `from` and `to` and between them if dates identify its
    /// periods.
    Dismiss { cron: CronKey, range: TimeRange, from: Option<Day>, to: Option<Day> },
}

/// The period of a cron's finished job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CronPeriod {
    pub cron: CronKey,
    pub period: TickPeriod,
}

/// A request to run the ticks of a range.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewBackfill {
    pub id: BackfillId,
    pub cron: CronKey,
    /// The generation of the schedule from which the range was computed.
    pub generation: Generation,
    /// The first day, in the schedule's time zone.
    pub from: Day,
    /// The last day.
    pub to: Day,
    /// The last millisecond before the range.
    pub after: Timestamp,
    /// The last millisecond of the range. It is before the cron's next tick, so no tick is both live and backfilled.
    pub until: Timestamp,
    /// The number of ticks in the range when the backfill was requested, and one more for each further job that a
    /// tick needs because the schedule has moved.
    pub total: u64,
    pub rerun: Rerun,
    /// The most unfinished jobs at a time.
    pub max_running: u32,
}

named_enum! {
    /// The policy for a tick that already has a job. A tick with an unfinished job is always skipped, and one
    /// whose latest job was canceled always runs.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
    pub enum Rerun {
        /// Skip the tick.
        #[default]
        None = "none",
        /// Run the tick again unless its latest job succeeded.
        Failed = "failed",
        /// Run the tick again.
        All = "all",
    }
}

/// The next ticks of a backfill, as computed by the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackfillTicks {
    pub id: BackfillId,
    pub cron: CronKey,
    /// The cursor that the leader saw. The command is ignored if the cursor has moved since.
    pub after: Timestamp,
    /// The new cursor.
    pub until: Timestamp,
    /// The ticks between the two that need a job, oldest first.
    pub ticks: Vec<ScheduledTime>,
    /// The number of ticks between the two that already have one.
    pub skipped: u64,
}

/// The running or most recent backfill of a cron.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backfill {
    pub request: NewBackfill,
    pub started_at: Timestamp,
    /// The ticks up to here are counted, have a job, or are in `pending`.
    pub cursor: Timestamp,
    /// The ticks that get a job next, oldest first.
    pub pending: Vec<ScheduledTime>,
    /// The unfinished jobs. A retry takes the place of the job that failed.
    pub jobs: BTreeSet<JobId>,
    pub counts: BackfillCounts,
    pub status: BackfillStatus,
    /// `None` while it is running.
    pub ended_at: Option<Timestamp>,
}

/// The outcomes of a backfill's ticks so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct BackfillCounts {
    pub succeeded: u64,
    pub failed: u64,
    pub canceled: u64,
    /// The ticks that already had a job.
    pub skipped: u64,
}

/// Whether a backfill still creates jobs, and if not, why.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackfillStatus {
    Running,
    /// Every tick was skipped or has a finished job, which may have failed.
    Done,
    Canceled,
    /// A job could not be created, or the schedule changed ([`SkipReason::Replaced`]).
    Stopped(SkipReason),
}

impl BackfillStatus {
    /// Returns the name used in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Done => "done",
            Self::Canceled => "canceled",
            Self::Stopped(_) => "stopped",
        }
    }
}

impl Backfill {
    pub fn is_running(&self) -> bool {
        self.status == BackfillStatus::Running
    }

    /// Checks whether the leader should propose more ticks. It does so before the pending ones run out.
    pub fn needs_ticks(&self) -> bool {
        self.is_running()
            && self.cursor < self.request.until
            && self.pending.len() <= limits::BACKFILL_TICKS_PER_ENTRY_MAX / 2
    }

    /// Returns the tick whose job can be created now.
    pub(crate) fn startable(&self) -> Option<ScheduledTime> {
        let has_slot =
            u32::try_from(self.jobs.len()).is_ok_and(|jobs| jobs < self.request.max_running);
        self.pending.first().copied().filter(|_| has_slot)
    }

    /// Checks whether the next entry would create a job or end this running backfill.
    pub(crate) fn has_work(&self) -> bool {
        self.startable().is_some() || self.is_complete()
    }

    /// Checks whether every tick has an outcome.
    pub(crate) fn is_complete(&self) -> bool {
        self.cursor >= self.request.until && self.pending.is_empty() && self.jobs.is_empty()
    }

    /// Ends the backfill. Its unfinished jobs are still counted when they finish.
    pub(crate) fn end(&mut self, status: BackfillStatus, now: Timestamp) {
        (self.status, self.ended_at, self.pending) = (status, Some(now), Vec::new());
    }
}
