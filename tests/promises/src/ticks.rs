//! Each tick of a cron is exactly one job, or one recorded reason: the records of a cron follow its
//! schedule without gap, each job of a cron belongs to one, and none comes before its time.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::{Cron, CronKey, Event, Generation, JobId, TickOutcome, TickRecord, Timestamp};

use crate::{Entry, History, Say, entries};

/// One cron, as its records have it so far.
pub struct Course<'a> {
    pub action: String,
    /// The first tick that nothing is known of.
    pub next: Timestamp,
    /// The tick after one, by its schedule.
    pub after: Box<dyn Fn(Timestamp) -> Timestamp + 'a>,
    /// By how much each tick is put off, in milliseconds.
    pub share_ms: u64,
}

/// All crons, by the entries.
#[derive(Default)]
struct Courses(BTreeMap<Generation, Course<'static>>);

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut courses = Courses::default();
    let mut wrong = entries(history, |entry, say| courses.see(entry, say));
    if history.rest_from.is_some() {
        let left = courses.0.values();
        wrong.extend(left.map(|course| {
            format!("the cron of {} was not looked after to its end", course.action)
        }));
    }
    wrong
}

/// In each entry, a tick that became a job is one that is there, and no job of a tick is there without.
pub fn check_jobs(events: &[Event], say: Say<'_>) {
    let mut jobs: BTreeMap<JobId, Timestamp> = BTreeMap::new();
    for event in events {
        if let Event::Submitted(job) = event
            && job.retry_from == job.id
            && let Some(tick) = job.cron.and_then(|cron| cron.tick)
        {
            jobs.insert(job.id, tick);
        }
    }
    for event in events {
        let Event::CronTicked(ticked) = event else { continue };
        if let TickOutcome::Fired(job) = ticked.record.fate
            && (ticked.record.count != 1 || jobs.remove(&job) != Some(ticked.record.first))
        {
            say(format!("{}: {:?} is not one job", called(&ticked.cron), ticked.record));
        }
    }
    for job in jobs.keys() {
        say(format!("job {job} of a cron belongs to no tick"));
    }
}

impl Courses {
    fn see(&mut self, entry: &Entry, say: Say<'_>) {
        // A tick of `everywhere` has one record for each worker, all in one entry.
        let mut workers: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for event in entry.events.iter() {
            if let Event::CronTicked(ticked) = event
                && let Some(worker) = ticked.record.worker
            {
                let of_tick = workers.entry((ticked.generation, ticked.record.first)).or_default();
                if of_tick.insert(worker) && of_tick.len() > 1 {
                    continue;
                }
            }
            match event {
                Event::CronChanged(cron) => self.change(cron, say),
                Event::CronTicked(ticked) => match self.0.get_mut(&ticked.generation) {
                    Some(course) => course.take(&ticked.record, entry.time, say),
                    None => {
                        say(format!(
                            "a tick of a cron of {} that nobody has put",
                            called(&ticked.cron)
                        ));
                    }
                },
                Event::CronDeleted(cron) => {
                    // One tick that is due goes with its cron, and that is told.
                    if let Some(course) = self.0.remove(&cron.generation)
                        && !cron.is_paused()
                        && (course.after)(course.next) <= entry.time
                    {
                        let next = course.next;
                        say(format!("{} goes, and nobody knows of {next:?}", course.action));
                    }
                }
                _ => {}
            }
        }
        check_jobs(&entry.events, say);
    }

    fn change(&mut self, cron: &Cron, say: Say<'_>) {
        let Some(next) = cron.next_run else {
            return say("a schedule without end has ended".into());
        };
        if let Some(course) = self.0.get(&cron.generation) {
            if course.next != next {
                say(format!("{} goes on with {next:?}, {:?} was next", course.action, course.next));
            }
            return;
        }
        // Another one takes the place of this one, with what is due of it.
        let action = called(&cron.key());
        self.0.retain(|_, course| course.action != action);
        let Some(period_ms) = period_of(&cron.schedule) else {
            return say(format!("nobody knows the schedule {}", cron.schedule));
        };
        let after = Box::new(move |tick: Timestamp| Timestamp::from_ms(tick.as_ms() + period_ms));
        self.0.insert(cron.generation, Course { action, next, after, share_ms: 0 });
    }
}

/// The action of a cron, with its name if it has one.
fn called(cron: &CronKey) -> String {
    let name = cron.name.iter().map(|name| format!(" {name}"));
    std::iter::once(cron.action.clone()).chain(name).collect()
}

/// How far the ticks of a schedule are apart, of those that are used where ticks are looked at.
fn period_of(schedule: &str) -> Option<u64> {
    match schedule {
        "*/2 * * * * *" => Some(2_000),
        "@every 5s" => Some(5_000),
        "@every 1m" => Some(60_000),
        _ => None,
    }
}

impl Course<'_> {
    /// Takes what became of the next ticks, which was decided when it was `now`.
    pub fn take(&mut self, record: &TickRecord, now: Timestamp, say: Say<'_>) {
        let (action, TickRecord { first, last, count, .. }) = (&self.action, record);
        if *first != self.next {
            say(format!("{action} ticks at {first:?}, and {:?} was next", self.next));
        }
        let all = std::iter::successors(Some(*first), |tick| Some((self.after)(*tick)));
        let one_more = usize::try_from(*count).unwrap_or(usize::MAX).saturating_add(1);
        let (mut found, mut end) = (0, None);
        for tick in all.take(one_more).take_while(|tick| tick <= last) {
            (found, end) = (found + 1, Some(tick));
        }
        if found != *count || end != Some(*last) {
            say(format!(
                "{action}: {count} ticks from {first:?} to {last:?}, and there are {found}"
            ));
        }
        if last.as_ms() + self.share_ms > now.as_ms() {
            say(format!("{action} ticks at {last:?}, when it is {now:?}"));
        }
        self.next = (self.after)(*last);
    }

    /// What a replica says is next, before any of the ticks was taken: the one after the last that it has
    /// decided.
    pub fn check_next(&self, last: Option<Timestamp>, next_run: Option<Timestamp>, say: Say<'_>) {
        let next = last.map_or(self.next, &self.after);
        let expected = Timestamp::from_ms(next.as_ms() + self.share_ms);
        if next_run != Some(expected) {
            say(format!("{}: {next_run:?} is next after {last:?}, not {expected:?}", self.action));
        }
    }

    /// All that was due by then has been decided.
    pub fn check_end(&self, until: Timestamp, say: Say<'_>) {
        if self.next.as_ms() + self.share_ms <= until.as_ms() {
            say(format!("{}: {:?} was missed without a word", self.action, self.next));
        }
    }
}

/// A cron's own count of ticks that are a second apart, against the ticks of its jobs: each from the first to
/// the last one that was decided is one job, or was counted as none.
pub fn check_count(
    (first, last): (Timestamp, Timestamp),
    (fired, skipped): (u64, u64),
    jobs: impl Iterator<Item = Timestamp>,
) -> Result<(), String> {
    let decided = jobs.filter(|tick| *tick <= last).count();
    let due = (last.as_ms() - first.as_ms()) / 1_000 + 1;
    if u64::try_from(decided) == Ok(fired) && fired + skipped == due {
        return Ok(());
    }
    Err(format!("{due} ticks were due: {fired} fired and {skipped} skipped, with {decided} jobs"))
}
