//! Checks that a backfill gives one job to each tick that its `rerun` policy selects, oldest first, with at most
//! `max_running` unfinished at a time.
//!
//! The leader looks ticks up in history at some time after the start. So a tick *must* run if it needed a job at the
//! start, and *may* run if it needs one when its job is created.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_core::{
    Backfill, BackfillCounts, BackfillStatus, Event, Job, JobId, NewBackfill, Rerun, Status,
    Timestamp,
};

use crate::{Entry, History, Reporter, entries};

/// The schedule of the one cron that a test may backfill. Clients must not cancel or delete its jobs one by one.
pub const BACKFILL_SCHEDULE: &str = "0 0 */6 * * *";
pub(crate) const BACKFILL_PERIOD_MS: u64 = 6 * 60 * 60 * 1_000;

#[derive(Default)]
struct Backfills {
    /// The latest backfilled job of each tick.
    latest: BTreeMap<Timestamp, Arc<Job>>,
    /// The latest finished one.
    finished: BTreeMap<Timestamp, Arc<Job>>,
    running: Option<Progress>,
}

/// The observed progress of a running backfill.
struct Progress {
    request: NewBackfill,
    /// The ticks that must run and have no job yet.
    missing: BTreeSet<Timestamp>,
    /// The last tick that got a job, or the time before the range.
    last: Timestamp,
    unfinished: BTreeSet<JobId>,
    counts: BackfillCounts,
}

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut backfills = Backfills::default();
    entries(history, |entry, report| backfills.check_entry(entry, report))
}

impl Backfills {
    fn check_entry(&mut self, entry: &Entry, report: Reporter<'_>) {
        let current = entry.backfills.first();
        if let Some(backfill) = current.filter(|it| it.is_running() && self.running.is_none()) {
            self.running = Some(self.start(&backfill.request));
        }
        for event in entry.events.iter() {
            if let Event::CronDeleted(cron) = event
                && cron.schedule == BACKFILL_SCHEDULE
            {
                *self = Self::default();
            }
            let Some(job) = event.job().filter(|job| job.is_backfill()) else { continue };
            let tick = job.scheduled_time().at;
            match event {
                Event::Submitted(_) if job.retry_from == job.id => {
                    if let Some(violation) = self.check_new_job(job.id, tick) {
                        report(format!("job {} for tick {tick:?} {violation}", job.id));
                    }
                }
                Event::Ended(_) => self.running.iter_mut().for_each(|it| it.count_end(job)),
                _ => {}
            }
            self.record(tick, job);
        }
        if let Some(backfill) = current.filter(|backfill| !backfill.is_running())
            && let Some(progress) = self.running.take()
            && backfill.status == BackfillStatus::Done
        {
            progress.check_done(backfill, report);
        }
    }

    /// Makes a job the latest of its tick. A success stands if the job that would repeat it is canceled before it starts.
    fn record(&mut self, tick: Timestamp, job: &Arc<Job>) {
        let never_ran = job.status == Status::Cancel && job.extra().attempt_count == 0;
        let success = self.finished.get(&tick).filter(|it| never_ran && it.status == Status::Done);
        let latest = Arc::clone(success.unwrap_or(job));
        if latest.is_finished() {
            self.finished.insert(tick, Arc::clone(&latest));
        }
        self.latest.insert(tick, latest);
    }

    fn start(&self, request: &NewBackfill) -> Progress {
        let missing = ticks(request).filter(|tick| self.needs_job(*tick, request.rerun)).collect();
        let (last, unfinished, counts) =
            (request.after, BTreeSet::new(), BackfillCounts::default());
        Progress { request: request.clone(), missing, last, unfinished, counts }
    }

    fn needs_job(&self, tick: Timestamp, rerun: Rerun) -> bool {
        self.latest.get(&tick).is_none_or(|job| match rerun {
            Rerun::None => job.status == Status::Cancel,
            Rerun::Failed => job.is_finished() && job.status != Status::Done,
            Rerun::All => job.is_finished(),
        })
    }

    fn check_new_job(&mut self, job: JobId, tick: Timestamp) -> Option<&'static str> {
        let is_needed =
            self.running.as_ref().is_some_and(|it| self.needs_job(tick, it.request.rerun));
        let Some(progress) = &mut self.running else { return Some("has no running backfill") };
        let previous = std::mem::replace(&mut progress.last, tick);
        progress.missing.remove(&tick);
        progress.unfinished.insert(job);
        let unfinished = u32::try_from(progress.unfinished.len()).unwrap_or(u32::MAX);
        if tick <= previous || !ticks(&progress.request).any(|other| other == tick) {
            Some("is repeated, out of order or out of range")
        } else if !is_needed {
            Some("breaks the rerun policy")
        } else {
            (unfinished > progress.request.max_running).then_some("exceeds max_running")
        }
    }
}

impl Progress {
    fn count_end(&mut self, job: &Job) {
        if !self.unfinished.remove(&job.id) {
            return;
        }
        match (job.extra().retried_by, job.status) {
            (Some(retry), _) => drop(self.unfinished.insert(retry)),
            (None, Status::Done) => self.counts.succeeded += 1,
            (None, _) => self.counts.failed += 1,
        }
    }

    fn check_done(self, backfill: &Backfill, report: Reporter<'_>) {
        let Self { request, missing, unfinished, counts, .. } = self;
        if !missing.is_empty() || !unfinished.is_empty() {
            report(format!(
                "the backfill is done without ticks {missing:?} and jobs {unfinished:?}"
            ));
        }
        // No job counts as canceled, because only the cancellation of the whole backfill cancels its jobs.
        let total = u64::try_from(ticks(&request).count()).unwrap_or(u64::MAX);
        let skipped = total.saturating_sub(counts.succeeded + counts.failed);
        let expected = BackfillCounts { skipped, ..counts };
        if (backfill.counts, request.total) != (expected, total) {
            report(format!("{backfill:?} has wrong counts, expected {expected:?} of {total}"));
        }
    }
}

fn ticks(request: &NewBackfill) -> impl Iterator<Item = Timestamp> {
    let [after, until] = [request.after, request.until].map(|at| at.as_ms() / BACKFILL_PERIOD_MS);
    (after + 1..=until).map(|number| Timestamp::from_ms(number * BACKFILL_PERIOD_MS))
}
