//! Checks that each cron tick has exactly one job or one recorded skip reason. The records follow the
//! schedule without gaps, every cron job belongs to a tick, and no tick fires early.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::{Cron, CronKey, Event, Generation, JobId, TickOutcome, TickRecord, Timestamp};

use crate::backfills::{BACKFILL_PERIOD_MS, BACKFILL_SCHEDULE};
use crate::{Entry, History, Reporter, entries};

/// The expected ticks of one cron and the position reached by its records.
pub struct TickSequence<'a> {
    pub action: String,
    /// The first tick that has no record yet.
    pub next: Timestamp,
    /// Returns the scheduled tick after the given one.
    pub after: Box<dyn Fn(Timestamp) -> Timestamp + 'a>,
    /// The delay added to each tick, in milliseconds.
    pub delay_ms: u64,
}

/// Tracks all crons across log entries.
#[derive(Default)]
struct TickSequences(BTreeMap<Generation, TickSequence<'static>>);

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut sequences = TickSequences::default();
    let mut violations = entries(history, |entry, report| sequences.check_entry(entry, report));
    if history.healed_at_index.is_some() {
        let remaining = sequences.0.values();
        violations.extend(remaining.map(|sequence| {
            format!("the cron of {} was not deleted by the end of the test", sequence.action)
        }));
    }
    violations
}

/// Checks that the fired ticks and the cron jobs in one entry correspond one to one.
pub fn check_jobs(events: &[Event], report: Reporter<'_>) {
    let mut jobs: BTreeMap<JobId, Timestamp> = BTreeMap::new();
    for event in events {
        if let Event::Submitted(job) = event
            && job.retry_from == job.id
            && !job.is_backfill()
            && let Some(tick) = job.extra().cron.and_then(|cron| cron.tick)
        {
            jobs.insert(job.id, tick);
        }
    }
    for event in events {
        let Event::CronTicked(ticked) = event else { continue };
        if let TickOutcome::Fired(job) = ticked.record.fate
            && (ticked.record.count != 1 || jobs.remove(&job) != Some(ticked.record.first))
        {
            report(format!(
                "{}: {:?} needs exactly one job",
                display_name(&ticked.cron),
                ticked.record
            ));
        }
    }
    for job in jobs.keys() {
        report(format!("job {job} of a cron belongs to no tick"));
    }
}

impl TickSequences {
    /// Checks the cron events in the next log entry, and reports any violations.
    fn check_entry(&mut self, entry: &Entry, report: Reporter<'_>) {
        // A tick of `everywhere` has one record for each worker, all in one entry.
        let mut workers: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for event in entry.events.iter() {
            if let Event::CronTicked(ticked) = event
                && let Some(worker) = ticked.record.worker
            {
                let tick_workers =
                    workers.entry((ticked.generation, ticked.record.first)).or_default();
                if tick_workers.insert(worker) && tick_workers.len() > 1 {
                    continue;
                }
            }
            match event {
                Event::CronChanged(cron) => self.change(cron, report),
                Event::CronTicked(ticked) => match self.0.get_mut(&ticked.generation) {
                    Some(sequence) => sequence.check_record(&ticked.record, entry.time, report),
                    None => {
                        report(format!("tick of unknown cron {}", display_name(&ticked.cron)));
                    }
                },
                Event::CronDeleted(cron) => {
                    // Deleting a cron may drop one due tick, which is reported.
                    if let Some(sequence) = self.0.remove(&cron.generation)
                        && !cron.is_paused()
                        && !cron.is_held()
                        && (sequence.after)(sequence.next) <= entry.time
                    {
                        let next = sequence.next;
                        report(format!(
                            "{} was deleted with undecided tick {next:?}",
                            sequence.action
                        ));
                    }
                }
                _ => {}
            }
        }
        check_jobs(&entry.events, report);
    }

    fn change(&mut self, cron: &Cron, report: Reporter<'_>) {
        let Some(next) = cron.next_run else {
            return report("an endless schedule has no next run".into());
        };
        if let Some(sequence) = self.0.get(&cron.generation) {
            if sequence.next != next {
                report(format!(
                    "{} continues at {next:?}, but {:?} was next",
                    sequence.action, sequence.next
                ));
            }
            return;
        }
        // A new generation replaces the previous one, including its due ticks.
        let action = display_name(&cron.key());
        self.0.retain(|_, sequence| sequence.action != action);
        let Some(period_ms) = period_ms_of(&cron.schedule) else {
            return report(format!("the checker does not support the schedule {}", cron.schedule));
        };
        let after = Box::new(move |tick: Timestamp| Timestamp::from_ms(tick.as_ms() + period_ms));
        self.0.insert(cron.generation, TickSequence { action, next, after, delay_ms: 0 });
    }
}

/// Returns the cron's action, followed by its name if it has one.
fn display_name(cron: &CronKey) -> String {
    let name = cron.name.iter().map(|name| format!(" {name}"));
    std::iter::once(cron.action.to_string()).chain(name).collect()
}

/// Returns the interval of a schedule. Supports only the schedules that the tests use.
fn period_ms_of(schedule: &str) -> Option<u64> {
    match schedule {
        "*/2 * * * * *" => Some(2_000),
        "@every 5s" => Some(5_000),
        "@every 1m" => Some(60_000),
        BACKFILL_SCHEDULE => Some(BACKFILL_PERIOD_MS),
        _ => None,
    }
}

impl TickSequence<'_> {
    /// Checks the next tick record, which was decided at `now`, and advances past it.
    pub fn check_record(&mut self, record: &TickRecord, now: Timestamp, report: Reporter<'_>) {
        let (action, TickRecord { first, last, count, .. }) = (&self.action, record);
        if *first != self.next {
            report(format!("{action} ticks at {first:?}, and {:?} was next", self.next));
        }
        let all = std::iter::successors(Some(*first), |tick| Some((self.after)(*tick)));
        let limit = usize::try_from(*count).unwrap_or(usize::MAX).saturating_add(1);
        let (mut counted_ticks, mut end) = (0, None);
        for tick in all.take(limit).take_while(|tick| tick <= last) {
            (counted_ticks, end) = (counted_ticks + 1, Some(tick));
        }
        if counted_ticks != *count || end != Some(*last) {
            report(format!(
                "{action}: {count} ticks from {first:?} to {last:?}, expected {counted_ticks}"
            ));
        }
        if last.as_ms() + self.delay_ms > now.as_ms() {
            report(format!("{action} ticked too early: {last:?} at {now:?}"));
        }
        self.next = (self.after)(*last);
    }

    /// Checks that a replica's `next_run` is the tick after the last decided one. Call this before
    /// [`Self::check_record`].
    pub fn check_next(
        &self,
        last: Option<Timestamp>,
        next_run: Option<Timestamp>,
        report: Reporter<'_>,
    ) {
        let next = last.map_or(self.next, &self.after);
        let expected = Timestamp::from_ms(next.as_ms() + self.delay_ms);
        if next_run != Some(expected) {
            report(format!(
                "{}: {next_run:?} is next after {last:?}, not {expected:?}",
                self.action
            ));
        }
    }

    /// Checks that every tick due by `until` has a record.
    pub fn check_complete(&self, until: Timestamp, report: Reporter<'_>) {
        if self.next.as_ms() + self.delay_ms <= until.as_ms() {
            report(format!("{}: tick {:?} has no record", self.action, self.next));
        }
    }
}

/// Checks the counters of a cron that ticks every second. Each tick from `first` to `last` must have one job
/// or be counted as skipped.
pub fn check_count(
    (first, last): (Timestamp, Timestamp),
    (fired, skipped): (u64, u64),
    jobs: impl Iterator<Item = Timestamp>,
) -> Result<(), String> {
    let decided = jobs.filter(|tick| *tick <= last).count();
    let due_ticks = (last.as_ms() - first.as_ms()) / 1_000 + 1;
    if u64::try_from(decided) == Ok(fired) && fired + skipped == due_ticks {
        return Ok(());
    }
    Err(format!(
        "{due_ticks} ticks were due: {fired} fired and {skipped} skipped, with {decided} jobs"
    ))
}
