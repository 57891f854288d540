//! Checks a cron at the end of a test by comparing its tick records with the existing jobs and their runs.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::{JobId, Skip, SkipReason, TickOutcome, TickRecord, Timestamp};

use crate::Reporter;
use crate::ticks::TickSequence;

/// Everything that a test observed about one cron.
pub struct ObservedCron<'a> {
    /// The expected ticks, starting with the first.
    pub sequence: TickSequence<'a>,
    /// How late a tick may still create a job, in milliseconds.
    pub window_ms: u64,
    pub records: Vec<TickRecord>,
    pub jobs: BTreeMap<JobId, TickJob>,
    /// The start time of each run of each job, according to the run's own clock.
    pub runs: BTreeMap<JobId, Vec<Timestamp>>,
}

/// A job of the cron's action.
#[derive(Debug, Clone)]
pub struct TickJob {
    /// Whether this cron created the job (false for a retry).
    pub is_from_cron: bool,
    pub tick: Option<Timestamp>,
    /// When the job finished, or `None` if it is unfinished.
    pub ended: Option<Timestamp>,
    pub is_done: bool,
    pub attempts: usize,
}

impl ObservedCron<'_> {
    /// Checks all ticks due by `until`. The replicas' clocks were at most `ahead_ms` ahead of the runs'
    /// clock.
    pub fn check(&mut self, until: Timestamp, ahead_ms: u64, report: Reporter<'_>) {
        for record in &self.records {
            self.sequence.check_record(record, record.at, report);
        }
        self.sequence.check_complete(until, report);
        let mut fired_jobs = BTreeSet::new();
        for record in &self.records {
            match record.fate {
                TickOutcome::Fired(job) => {
                    fired_jobs.insert(job);
                    self.check_fired(record, job, until, ahead_ms, report);
                }
                TickOutcome::Skipped(skip) if self.is_valid_skip(record, skip) => {}
                TickOutcome::Skipped(skip) => {
                    let job = skip.job.map(|job| self.jobs.get(&job));
                    report(format!(
                        "{}: {record:?}: invalid skip reason; {job:?}",
                        self.sequence.action
                    ));
                }
            }
        }
        for (id, job) in &self.jobs {
            // Later ticks keep creating jobs while the test collects its observations.
            let is_late = job.tick.is_some_and(|tick| self.due_ms(tick) > until.as_ms());
            if !is_late && (!job.is_from_cron || !fired_jobs.contains(id)) {
                report(format!("{}: job {id} belongs to no tick: {job:?}", self.sequence.action));
            }
        }
        for id in self.runs.keys().filter(|id| !self.jobs.contains_key(id)) {
            report(format!("{}: job {id} ran, but there is no such job", self.sequence.action));
        }
    }

    fn due_ms(&self, tick: Timestamp) -> u64 {
        tick.as_ms() + self.sequence.delay_ms
    }

    fn check_fired(
        &self,
        record: &TickRecord,
        id: JobId,
        until: Timestamp,
        ahead_ms: u64,
        report: Reporter<'_>,
    ) {
        let (action, due_ms) = (&self.sequence.action, self.due_ms(record.first));
        let Some(job) = self.jobs.get(&id) else {
            return report(format!("{action}: {record:?}: there is no such job"));
        };
        if job.tick != Some(record.first) {
            report(format!("{action}: {record:?}: its job belongs to another tick: {job:?}"));
        }
        if due_ms > until.as_ms() {
            // The job may not have run yet.
            return;
        }
        let runs = self.runs.get(&id).map_or_default(Vec::as_slice);
        if job.is_done && runs.is_empty() || runs.len() > job.attempts {
            report(format!("{action}: {record:?}: unexpected run count {}: {job:?}", runs.len()));
        }
        // Allow one second: `date` truncates, and clocks within a second of each other count as equal.
        if let Some(first) = runs.iter().min()
            && first.as_ms() + 1_000 + ahead_ms < due_ms
        {
            report(format!("{action}: {record:?}: it ran at {first:?}, and was due at {due_ms}"));
        }
    }

    /// Returns whether the recorded reason for skipping the tick was true.
    fn is_valid_skip(&self, record: &TickRecord, skip: Skip) -> bool {
        match skip.reason {
            SkipReason::Missed => record.at.as_ms() > self.due_ms(record.last) + self.window_ms,
            SkipReason::Overlap => {
                let job = skip.job.and_then(|job| self.jobs.get(&job));
                job.is_some_and(|job| job.ended.is_none_or(|ended| ended >= record.at))
            }
            _ => false,
        }
    }
}
