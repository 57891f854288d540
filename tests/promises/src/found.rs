//! One cron as it was found in the end: what was told of its ticks, against the jobs that there are, and what
//! their runs have left.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::{JobId, Skip, SkipReason, TickOutcome, TickRecord, Timestamp};

use crate::Say;
use crate::ticks::Course;

/// All that is known of it.
pub struct Found<'a> {
    /// From its first tick on.
    pub course: Course<'a>,
    /// How late a tick may become a job, in milliseconds.
    pub window_ms: u64,
    pub told: Vec<TickRecord>,
    pub jobs: BTreeMap<JobId, TickJob>,
    /// When each run of each job began, by the clock that it had.
    pub runs: BTreeMap<JobId, Vec<Timestamp>>,
}

/// A job of its action.
#[derive(Debug, Clone)]
pub struct TickJob {
    /// Whether this cron has made it, and not a retry.
    pub is_own: bool,
    pub tick: Option<Timestamp>,
    /// When it was over; nothing, if it is not.
    pub ended: Option<Timestamp>,
    pub is_done: bool,
    pub attempts: usize,
}

impl Found<'_> {
    /// Looks at all that was due by then. Clocks were ahead of that of the runs by so much at most.
    pub fn check(&mut self, until: Timestamp, ahead_ms: u64, say: Say<'_>) {
        for record in &self.told {
            self.course.take(record, record.at, say);
        }
        self.course.check_end(until, say);
        let mut of_ticks = BTreeSet::new();
        for record in &self.told {
            match record.fate {
                TickOutcome::Fired(job) => {
                    of_ticks.insert(job);
                    self.check_fired(record, job, (until, ahead_ms), say);
                }
                TickOutcome::Skipped(skip) if self.is_true(record, skip) => {}
                TickOutcome::Skipped(skip) => {
                    let job = skip.job.map(|job| self.jobs.get(&job));
                    say(format!("{}: {record:?}: that is no reason; {job:?}", self.course.action));
                }
            }
        }
        for (id, job) in &self.jobs {
            // Jobs of later ticks come while this is read.
            let is_late = job.tick.is_some_and(|tick| self.due_ms(tick) > until.as_ms());
            if !is_late && (!job.is_own || !of_ticks.contains(id)) {
                say(format!("{}: job {id} is of no tick: {job:?}", self.course.action));
            }
        }
        for id in self.runs.keys().filter(|id| !self.jobs.contains_key(id)) {
            say(format!(
                "{}: there was a run of {id}, and there is no such job",
                self.course.action
            ));
        }
    }

    fn due_ms(&self, tick: Timestamp) -> u64 {
        tick.as_ms() + self.course.share_ms
    }

    fn check_fired(
        &self,
        record: &TickRecord,
        id: JobId,
        (until, ahead_ms): (Timestamp, u64),
        say: Say<'_>,
    ) {
        let (action, due_ms) = (&self.course.action, self.due_ms(record.first));
        let Some(job) = self.jobs.get(&id) else {
            return say(format!("{action}: {record:?}: there is no such job"));
        };
        if job.tick != Some(record.first) {
            say(format!("{action}: {record:?}: its job is of another tick: {job:?}"));
        }
        if due_ms > until.as_ms() {
            // It may run yet.
            return;
        }
        let runs = self.runs.get(&id).map(Vec::as_slice).unwrap_or_default();
        if job.is_done && runs.is_empty() || runs.len() > job.attempts {
            say(format!("{action}: {record:?}: there were {} runs: {job:?}", runs.len()));
        }
        // `date` cuts off, and clocks that are within a second of each other are one.
        if let Some(first) = runs.iter().min()
            && first.as_ms() + 1_000 + ahead_ms < due_ms
        {
            say(format!("{action}: {record:?}: it ran at {first:?}, and was due at {due_ms}"));
        }
    }

    /// Whether there was this reason to make no job.
    fn is_true(&self, record: &TickRecord, skip: Skip) -> bool {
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
