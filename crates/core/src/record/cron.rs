//! A cron: what is to be run again and again, and when. An action has any number, each with a name but one.

use std::sync::Arc;

use crate::record::bounds::count;
use crate::record::{CapacityMap, CronId, Event, Generation, JobSpec, Level, Refusal, Timestamp};

mod firing;
mod key;
mod policy;
mod tick;

pub use firing::{Firing, Passed};
pub use key::CronKey;
pub use policy::{CronPolicy, Missed, Overlap};
pub use tick::{Fate, Skip, SkipReason, TickCounts, TickHistory, TickRecord, Ticked};

/// A cron as a client wants its action to have it.
///
/// What its schedule means is worked out before it is proposed, by another crate: replicas need not agree
/// on the rules of a time zone, only on the instants in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewCron {
    /// Drawn by the gateway.
    pub id: CronId,
    /// Its name among the crons of its action: see [`CronKey`].
    pub name: Option<String>,
    /// The set of declarations that it comes with; `None` if somebody puts it by hand.
    pub set: Option<String>,
    /// Whether its ticks are to wait; `None` leaves that as it is, and a new cron goes.
    pub paused: Option<bool>,
    /// What each of its jobs is.
    pub spec: JobSpec,
    /// How often each of its jobs is run again after a failure; `None` is as often as its action says.
    pub retries: Option<u32>,
    /// When it is due. Nothing here reads it.
    pub schedule: String,
    /// The IANA name of the time zone that the schedule speaks of; `None` is UTC.
    pub time_zone: Option<String>,
    /// What it does with ticks that are late, and with jobs that are not over.
    pub policy: CronPolicy,
    /// The instant from which the schedule counts, on the clock of whoever evaluated it.
    pub anchor: Timestamp,
    /// Its first tick, after the anchor.
    pub next_run: Timestamp,
    /// The ticks of the cron whose place it takes that nothing has decided
    /// (`change/cron/undecided.rs`); none if whoever proposes it knows of no such cron.
    pub undecided: Option<Firing>,
}

/// A cron as it stands in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cron {
    /// Its name.
    pub id: CronId,
    /// Its number among all crons that ever were: one that takes another's place has a larger one.
    pub generation: Generation,
    /// Its name among the crons of its action: see [`CronKey`].
    pub name: Option<String>,
    /// The set of declarations that says what it is; `None` if that was said by hand.
    pub set: Option<String>,
    /// What each of its jobs is.
    pub spec: JobSpec,
    /// How often each of its jobs is run again after a failure; `None` is as often as its action says.
    pub retries: Option<u32>,
    /// When it is due, as its client wrote it.
    pub schedule: String,
    /// The IANA name of the time zone that the schedule speaks of; `None` is UTC.
    pub time_zone: Option<String>,
    /// What it does with ticks that are late, and with jobs that are not over.
    pub policy: CronPolicy,
    /// The instant from which the schedule counts; `@every` has its ticks from here.
    pub anchor: Timestamp,
    /// The last tick that was decided: it became a job, or was skipped. `None` before the first. It may be
    /// of a schedule that the cron had before.
    pub last_tick: Option<Timestamp>,
    /// The tick that is next, which may have passed; `None` once the schedule has ended. All ticks
    /// before it were decided, and none from it on.
    pub next_run: Option<Timestamp>,
    /// The last time that it was paused, if it ever was.
    pub pause: Option<Pause>,
    /// What became of its ticks.
    pub history: TickHistory,
}

/// A time in which a cron was paused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pause {
    /// When it was paused, in log time.
    pub from: Timestamp,
    /// When it was resumed; `None` if it has not been.
    pub until: Option<Timestamp>,
}

impl NewCron {
    /// The level that the cluster must have for it: the first release knows of no cron that wants no
    /// retries whatever its action says, and the second one of no names and no calendars.
    pub(crate) fn needs_level(&self) -> Level {
        let is_named = self.name.is_some() || self.set.is_some();
        if self.policy.everywhere {
            Level::FIFTH
        } else if is_named || self.paused.is_some() || self.policy.has_calendars() {
            Level::THIRD
        } else if self.retries == Some(0) {
            Level::SECOND
        } else {
            Level::FIRST
        }
    }

    /// What it is found by.
    pub fn key(&self) -> CronKey {
        CronKey { action: self.spec.action.clone(), name: self.name.clone() }
    }

    /// Bytes that its client has written in it.
    pub(crate) fn bytes(&self) -> u64 {
        let texts = [Some(&self.schedule), self.time_zone.as_ref(), self.name.as_ref()];
        bytes_of(&self.spec, texts.into_iter().flatten().chain(self.policy.calendars()))
    }
}

impl Cron {
    pub(crate) fn new(new: NewCron, generation: Generation) -> Self {
        Self {
            id: new.id,
            generation,
            name: new.name,
            set: new.set,
            spec: new.spec,
            retries: new.retries,
            schedule: new.schedule,
            time_zone: new.time_zone,
            policy: new.policy,
            anchor: new.anchor,
            last_tick: None,
            next_run: Some(new.next_run),
            pause: None,
            history: TickHistory::default(),
        }
    }

    /// Tells what became of some of its ticks.
    pub(crate) fn ticked(&self, record: TickRecord) -> Event {
        let (id, generation, cron) = (self.id, self.generation, self.key());
        Event::CronTicked(Arc::new(Ticked { id, generation, cron, record }))
    }

    /// What it is found by.
    pub fn key(&self) -> CronKey {
        CronKey { action: self.spec.action.clone(), name: self.name.clone() }
    }

    /// Has its ticks wait from `now` on, or go on. What is so already stays.
    pub(crate) fn set_paused(&mut self, is_paused: bool, now: Timestamp) {
        self.pause = match self.pause {
            Some(Pause { from, until: None }) if !is_paused => {
                Some(Pause { from, until: Some(now) })
            }
            None | Some(Pause { until: Some(_), .. }) if is_paused => {
                Some(Pause { from: now, until: None })
            }
            pause => pause,
        };
    }

    /// Whether its ticks wait until it is resumed.
    pub fn is_paused(&self) -> bool {
        self.pause.is_some_and(|pause| pause.until.is_none())
    }

    /// When it is due next: its next tick, put off by its share of the jitter. `None` while it is
    /// paused, and once its schedule has ended.
    pub fn due(&self) -> Option<Timestamp> {
        self.next_run.filter(|_| !self.is_paused()).map(|tick| self.put_off(tick))
    }

    /// When a tick is due: see [`CronPolicy::put_off`].
    pub fn put_off(&self, tick: Timestamp) -> Timestamp {
        self.policy.put_off(&self.spec.action, self.name.as_deref(), tick)
    }

    /// Whether a tick that is carried out at `now` is missed: its window is over, or the cron was
    /// paused when it was due, or after it was.
    pub fn is_missed(&self, tick: Timestamp, now: Timestamp) -> bool {
        let due = self.put_off(tick);
        let resumed = self.pause.and_then(|pause| pause.until);
        now > due.plus(self.policy.window()) || resumed.is_some_and(|resumed| due <= resumed)
    }

    /// Why a tick that is missed becomes nothing.
    pub(crate) fn why_missed(&self, tick: Timestamp) -> SkipReason {
        let was_paused = self.pause.is_some_and(|Pause { from, until }| {
            let due = self.put_off(tick);
            from <= due && until.is_none_or(|until| due <= until)
        });
        if was_paused { SkipReason::Paused } else { SkipReason::Missed }
    }

    /// Whether this is the cron that an equal command has put before.
    pub(crate) fn is_put_by(&self, new: &NewCron) -> bool {
        self.id == new.id && self.anchor == new.anchor && self.does_as(new)
    }

    /// Whether it is all that its client says there. Who puts it by hand leaves it to its set.
    pub fn is_as_wanted(&self, new: &NewCron) -> bool {
        self.does_as(new)
            && (new.set.is_none() || self.set == new.set)
            && new.paused.is_none_or(|is_paused| self.is_paused() == is_paused)
    }

    /// Whether its jobs, and when they come, are those of the new one.
    pub(crate) fn does_as(&self, new: &NewCron) -> bool {
        self.spec == new.spec
            && self.retries == new.retries
            && self.policy == new.policy
            && self.has_schedule_of(new)
    }

    pub(crate) fn has_schedule_of(&self, new: &NewCron) -> bool {
        self.schedule == new.schedule && self.time_zone == new.time_zone
    }

    /// Goes on where the former one has stopped, which had another schedule. The ticks are to follow each
    /// other; whoever worked out the next one before the last was decided has to do it anew.
    pub(crate) fn take_over(
        &mut self,
        former: &Self,
        lost: Option<TickRecord>,
    ) -> Result<(), Refusal> {
        (self.id, self.pause) = (former.id, former.pause);
        self.history = former.history.clone();
        self.last_tick = former.last_tick;
        if let Some(record) = lost {
            self.last_tick = Some(record.last);
            self.history.add(record);
        }
        if self.next_run <= self.last_tick {
            return Err(Refusal::OtherTicks(self.key()));
        }
        Ok(())
    }

    /// Bytes that its client has written in it.
    pub(crate) fn bytes(&self) -> u64 {
        let texts = [Some(&self.schedule), self.time_zone.as_ref(), self.name.as_ref()];
        bytes_of(&self.spec, texts.into_iter().flatten().chain(self.policy.calendars()))
    }
}

/// Bytes that a client has written, but for what is bounded to a few anyway.
fn bytes_of<'a>(spec: &JobSpec, texts: impl Iterator<Item = &'a String>) -> u64 {
    let parameters = spec.parameters.iter().flatten();
    let parameters = parameters.map(|(name, value)| name.len() + value.len()).sum::<usize>();
    let capacity = spec.capacity_map.iter().flat_map(CapacityMap::iter);
    let capacity = capacity.map(|(name, _)| name.len() + size_of::<u64>()).sum::<usize>();
    let texts = spec.action.len() + texts.map(String::len).sum::<usize>();
    count(parameters + capacity + texts)
}
