//! The statistics of an action or a schedule: its last runs, and totals by hour and by day.
//!
//! Statistics are not part of the replicated state, because they would make it many times larger. Each replica
//! derives them from the jobs that end, and keeps them on disk next to its history.

use std::collections::VecDeque;

use crate::record::{Job, JobId, Span, Status, Timestamp, Usage};

mod histogram;

pub use histogram::{Histogram, Percentiles};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// The statistics of one action or schedule. All lists are in chronological order.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Stats {
    /// The index of the last log entry whose jobs are counted.
    pub index: u64,
    pub runs: VecDeque<FinishedRun>,
    /// The hours in which a job finished.
    pub hours: Vec<Period>,
    /// The days (in UTC) on which a job finished.
    pub days: Vec<Period>,
}

/// The part of a finished job that statistics keep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FinishedRun {
    pub job: JobId,
    pub status: Status,
    pub finished_at: Timestamp,
    /// `None` if the job never started.
    pub duration: Option<Span>,
    /// The time from when it was due until it first started.
    pub wait: Option<Span>,
    /// The resource use of its last attempt.
    pub usage: Option<Usage>,
}

/// The jobs that finished in one hour or day.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Period {
    pub start: Timestamp,
    /// The number of jobs, including failed and canceled ones.
    pub runs: u64,
    pub failures: u64,
    pub canceled: u64,
    /// The durations of the jobs that were not canceled.
    pub duration_ms: Histogram,
    pub wait_ms: Histogram,
    pub peak_memory_bytes: Histogram,
    pub cpu_us: u64,
    pub read_bytes: u64,
    pub written_bytes: u64,
}

impl Stats {
    /// The number of runs that are kept, enough for a chart.
    pub const RUNS_MAX: usize = 100;

    /// The number of runs that a list shows, and the number of successes that make up the usual duration.
    pub const SUMMARY_RUNS: usize = 20;

    /// The number of hours that are kept, enough to compare today with yesterday.
    pub const HOURS_MAX: u64 = 48;

    /// The number of days that are kept, enough to show a slow trend.
    pub const DAYS_MAX: u64 = 90;

    /// The number of successes below which there is no usual duration.
    const USUAL_RUNS_MIN: usize = 3;

    /// Counts a run. It finished last, so a later time comes from before a reset of log time, and is corrected.
    pub fn add(&mut self, run: &FinishedRun) {
        if self.runs.len() >= Self::RUNS_MAX {
            self.runs.pop_front();
        }
        for earlier in self.runs.iter_mut().rev().take_while(|it| it.finished_at > run.finished_at)
        {
            earlier.finished_at = run.finished_at;
        }
        self.runs.push_back(*run);
        for (periods, length_ms) in [(&mut self.hours, HOUR_MS), (&mut self.days, DAY_MS)] {
            let start = Timestamp::from_ms(run.finished_at.as_ms() / length_ms * length_ms);
            if periods.last().is_none_or(|last| last.start != start) {
                append(periods, [Period { start, ..Period::default() }]);
            }
            periods.last_mut().expect("a period was just added if there was none").add(run);
        }
    }

    /// Moves all periods except the last hour and the last day to the end of `archive`.
    pub fn archive_into(&mut self, archive: &mut Self) {
        append(&mut archive.hours, self.hours.drain(..self.hours.len().saturating_sub(1)));
        append(&mut archive.days, self.days.drain(..self.days.len().saturating_sub(1)));
    }

    /// Undoes [`Self::archive_into`].
    pub fn include(&mut self, mut archive: Self) {
        append(&mut archive.hours, self.hours.drain(..));
        append(&mut archive.days, self.days.drain(..));
        (self.hours, self.days) = (archive.hours, archive.days);
    }

    /// Adds the statistics that the same subject has under another name.
    pub fn merge(&mut self, other: Self) {
        self.runs.extend(other.runs);
        self.runs.make_contiguous().sort_by_key(|run| run.finished_at);
        self.runs.drain(..self.runs.len().saturating_sub(Self::RUNS_MAX));
        for (periods, mut all) in [(&mut self.hours, other.hours), (&mut self.days, other.days)] {
            all.append(periods);
            all.sort_by_key(|period| period.start);
            append(periods, all);
        }
    }

    /// Drops the periods that are too old at `now`.
    pub fn trim(&mut self, now: Timestamp) {
        let is_kept = |period: &Period, span_ms: u64| now.since(period.start).as_ms() < span_ms;
        self.hours.retain(|hour| is_kept(hour, Self::HOURS_MAX * HOUR_MS));
        self.days.retain(|day| is_kept(day, Self::DAYS_MAX * DAY_MS));
    }

    /// Checks whether the last run is older than all days that are kept.
    pub fn is_idle(&self, now: Timestamp) -> bool {
        let idle_ms = |last: &FinishedRun| now.since(last.finished_at).as_ms();
        self.runs.back().is_none_or(|last| idle_ms(last) >= Self::DAYS_MAX * DAY_MS)
    }

    /// Returns the sum of the last [`Self::SUMMARY_RUNS`] runs.
    pub fn last_runs(&self) -> Period {
        let mut sum = Period::default();
        self.runs.iter().rev().take(Self::SUMMARY_RUNS).for_each(|run| sum.add(run));
        sum
    }

    /// Returns the duration of the last successful runs, or `None` if there are too few.
    pub fn usual_duration_ms(&self) -> Option<Percentiles> {
        let successes = self.runs.iter().rev().filter(|run| run.status == Status::Done);
        let durations = successes.filter_map(|run| Some(run.duration?.as_ms()));
        let durations: Vec<_> = durations.take(Self::SUMMARY_RUNS).collect();
        if durations.len() < Self::USUAL_RUNS_MIN { None } else { Percentiles::of(durations) }
    }
}

/// Appends periods. Each absorbs those that do not start before it, which only a reset of log time leaves behind.
fn append(periods: &mut Vec<Period>, new: impl IntoIterator<Item = Period>) {
    for period in new {
        let mut merged = periods.split_off(periods.partition_point(|it| it.start < period.start));
        if merged.is_empty() {
            periods.push(period);
        } else {
            merged.insert(0, period);
            periods.extend(Period::sum(&merged));
        }
    }
}

impl FinishedRun {
    /// Summarizes a finished job. Returns `None` for a fan-out, whose items count instead, and for a run of
    /// only one step, which says nothing about its workflow.
    pub fn of(job: &Job) -> Option<Self> {
        if job.fan_out().is_some() || job.only_step().is_some() || job.is_trial() {
            return None;
        }
        let last = job.extra().attempts.last();
        let last_start = last.map(|attempt| attempt.started_at).or_else(|| job.started_at());
        Some(Self {
            job: job.id,
            status: job.status,
            finished_at: job.last_updated,
            duration: last_start.map(|start| job.last_updated.since(start)),
            wait: job.started_at().map(|start| start.since(job.first_due_at())),
            usage: last.and_then(|attempt| attempt.usage),
        })
    }
}

impl Period {
    /// Returns the sum of consecutive periods, or `None` if there are none.
    pub fn sum(periods: &[Self]) -> Option<Self> {
        let mut sum = Self { start: periods.first()?.start, ..Self::default() };
        for period in periods {
            sum.runs += period.runs;
            sum.failures += period.failures;
            sum.canceled += period.canceled;
            sum.duration_ms.merge(&period.duration_ms);
            sum.wait_ms.merge(&period.wait_ms);
            sum.peak_memory_bytes.merge(&period.peak_memory_bytes);
            sum.add_totals(period.cpu_us, period.read_bytes, period.written_bytes);
        }
        Some(sum)
    }

    fn add(&mut self, run: &FinishedRun) {
        let is_canceled = matches!(run.status, Status::Cancel | Status::Deleted);
        self.runs += 1;
        self.canceled += u64::from(is_canceled);
        self.failures += u64::from(!is_canceled && run.status != Status::Done);
        if let Some(duration) = run.duration.filter(|_| !is_canceled) {
            self.duration_ms.add(duration.as_ms());
        }
        if let Some(wait) = run.wait {
            self.wait_ms.add(wait.as_ms());
        }
        if let Some(usage) = run.usage {
            self.add_totals(usage.cpu_us, usage.read_bytes, usage.written_bytes);
            if usage.peak_memory_bytes > 0 {
                self.peak_memory_bytes.add(usage.peak_memory_bytes);
            }
        }
    }

    /// Saturates, because a worker can report any amount.
    fn add_totals(&mut self, cpu_us: u64, read_bytes: u64, written_bytes: u64) {
        self.cpu_us = self.cpu_us.saturating_add(cpu_us);
        self.read_bytes = self.read_bytes.saturating_add(read_bytes);
        self.written_bytes = self.written_bytes.saturating_add(written_bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(at_ms: u64, status: Status, duration_ms: u64) -> FinishedRun {
        FinishedRun {
            job: JobId::from_bytes([1; 16]),
            status,
            finished_at: Timestamp::from_ms(at_ms),
            duration: Some(Span::from_ms(duration_ms)),
            wait: Some(Span::from_ms(5)),
            usage: Some(Usage { cpu_us: 7, peak_memory_bytes: 9, ..Usage::default() }),
        }
    }

    #[test]
    fn a_canceled_run_is_no_failure_and_has_no_duration() {
        let mut stats = Stats::default();
        stats.add(&run(1, Status::Done, 10));
        stats.add(&run(2, Status::Cancel, 9_999));
        stats.add(&run(HOUR_MS, Status::Error, 30));
        let day = Period::sum(&stats.hours).unwrap();
        assert_eq!((stats.hours.len(), stats.days.as_slice()), (2, std::slice::from_ref(&day)));
        assert_eq!((day.runs, day.failures, day.canceled, day.cpu_us), (3, 1, 1, 21));
        assert_eq!(day.duration_ms.percentiles(), Percentiles::of(vec![10, 30]));
    }

    #[test]
    fn a_year_of_runs_stays_within_the_limits() {
        let (mut stats, mut archive, mut now) = (Stats::default(), Stats::default(), 0);
        for hour in 0..365 * 24 {
            now = hour * HOUR_MS + 1;
            stats.add(&run(now, Status::Done, hour));
            stats.archive_into(&mut archive);
        }
        stats.include(archive);
        stats.trim(Timestamp::from_ms(now));
        assert_eq!((stats.runs.len(), stats.hours.len(), stats.days.len()), (100, 48, 90));
        assert!(stats.days.is_sorted_by_key(|day| day.start));
        assert_eq!(Period::sum(&stats.days).unwrap().runs, 90 * 24);
    }

    #[test]
    fn the_usual_duration_ignores_failures() {
        let mut stats = Stats::default();
        for (status, ms) in [(Status::Done, 10), (Status::Done, 30), (Status::Error, 1)] {
            stats.add(&run(1, status, ms));
        }
        assert_eq!(stats.usual_duration_ms(), None);
        stats.add(&run(1, Status::Done, 20));
        assert_eq!(stats.usual_duration_ms(), Some(Percentiles { median: 20, p95: 30, max: 30 }));
    }

    #[test]
    fn periods_from_before_a_reset_join_the_next_run() {
        let run = |at_ms| FinishedRun {
            job: JobId::from_bytes([0; 16]),
            status: Status::Done,
            finished_at: Timestamp::from_ms(at_ms),
            duration: None,
            wait: None,
            usage: None,
        };
        let (mut stats, mut archive) = (Stats::default(), Stats::default());
        for at in [0, 400 * DAY_MS, 401 * DAY_MS] {
            stats.add(&run(at));
        }
        stats.archive_into(&mut archive);
        stats.add(&run(HOUR_MS));
        stats.include(archive);
        let counts = |all: &[Period]| all.iter().map(|it| (it.start.as_ms(), it.runs)).collect();
        let (hours, days): (Vec<_>, Vec<_>) = (counts(&stats.hours), counts(&stats.days));
        assert_eq!((hours, days), (vec![(0, 1), (HOUR_MS, 3)], vec![(0, 4)]));
        assert!(stats.runs.iter().all(|run| run.finished_at.as_ms() <= HOUR_MS));
    }
}
