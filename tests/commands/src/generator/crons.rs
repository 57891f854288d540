//! Generates crons, their ticks and their backfills. The core does not read a schedule, so the ticks are arbitrary.

use std::collections::BTreeSet;

use stint_core::{
    BackfillChange, BackfillId, BackfillTicks, Command, Cron, CronId, CronKey, CronKind,
    CronPolicy, Day, Firing, Generation, Level, Missed, NewBackfill, NewCron, Overlap, Passed,
    Rerun, RunOptions, ScheduledTime, Shift, TimeRange, Timeout, Timestamp, limits,
};

use super::Generator;
use super::values::{narrow, padded, wide};
use crate::plan::Feature;
use crate::previous_level::policy_at;

const fn at(ms: u64) -> Timestamp {
    Timestamp::from_ms(ms)
}

impl Generator<'_> {
    pub(super) fn change_cron(&mut self) {
        let cron = self.cron_key();
        self.propose(match (self.below(12), self.state().cron(&cron)) {
            (0, _) => Command::DeleteCron { undecided: self.undecided(&cron).map(Box::new), cron },
            (1, _) => Command::PauseCron { cron },
            (2 | 3, _) => Command::ResumeCron { cron },
            (4 | 5, _) => {
                let options = self.uses(Feature::Backfills, 2).then(|| RunOptions {
                    time: self.manual_time(),
                    parameters: self.parameters(limits::PARAMETER_BYTES_MAX),
                    submitter: self.submitter(),
                });
                let (job, id_sequence) = (self.job_id(), self.id_sequence());
                Command::RunCron { cron, job, id_sequence, options: options.map(Box::new) }
            }
            (6 | 7, Some(known)) => Command::PutCron(Box::new(self.cron_again(known))),
            _ => Command::PutCron(Box::new(self.new_cron())),
        });
    }

    fn manual_time(&self) -> ScheduledTime {
        let time = self.period(self.now() - self.below(100_000));
        let is_trial = self.uses(Feature::Holes, 3);
        ScheduledTime { is_trial, is_period: time.is_period && !is_trial, ..time }
    }

    /// Returns a scheduled time whose period may overlap others, as after a schedule has moved.
    fn period(&self, until: u64) -> ScheduledTime {
        let is_period = self.has(Feature::Repairs);
        let previous =
            is_period.then(|| at(until.saturating_sub(self.one_of(&[0, 1, 1, 3, 50_000]))));
        ScheduledTime { previous, is_period, ..ScheduledTime::utc(at(until)) }
    }

    /// Picks a cron, usually an existing one.
    pub(super) fn cron_key(&self) -> CronKey {
        let known = self.pick(self.state().crons()).filter(|_| !self.is_faulty(8));
        known.map_or_else(|| self.action().into(), |cron| cron.key())
    }

    pub(super) fn new_cron(&self) -> NewCron {
        let spec = self.spec();
        let is_named = self.has_fresh_names || self.one_in(2);
        let name = is_named.then(|| self.name(&["daily", "weekly"]));
        let name =
            name.map(|name| name.chars().take(limits::CRON_NAME_BYTES_MAX).collect::<String>());
        let key = CronKey { action: spec.action.clone(), name: name.map(Into::into) };
        let is_run = self.state().workflow(&spec.action).is_some();
        // The proposer evaluates the schedule on a clock that differs from the leader's.
        let anchor = self.now() + self.below(100) - 50;
        let wait = if self.is_faulty(15) { 0 } else { 1 + self.below(300) };
        let most = limits::SCHEDULE_BYTES_MAX;
        let bytes = if self.is_faulty(20) { most + 1 } else { self.count(0..=0, most) };
        NewCron {
            id: CronId::from_bytes(self.id_bytes()),
            undecided: self.undecided(&key),
            name: key.name,
            set: self.uses(Feature::Declarations, 6).then(|| self.set()),
            paused: self.uses(Feature::Declarations, 4).then(|| self.one_in(2)),
            spec,
            retries: self.maybe(2, || self.retries()).filter(|_| !is_run),
            schedule: padded("@hourly", bytes),
            time_zone: self.maybe(3, || self.named("Europe/Berlin")),
            policy: self.cron_policy(),
            anchor: at(anchor),
            next_run: at(anchor + wait),
        }
    }

    /// Repeats the command that created a cron, or changes only its jobs.
    fn cron_again(&self, cron: &Cron) -> NewCron {
        NewCron {
            id: cron.id,
            name: cron.name.clone(),
            set: cron.set.clone(),
            paused: None,
            spec: cron.spec.clone(),
            retries: if self.one_in(3) { Some(self.retries()) } else { cron.retries },
            schedule: cron.schedule.clone(),
            time_zone: cron.time_zone.clone(),
            policy: cron.policy.clone(),
            anchor: cron.anchor,
            next_run: at(cron.anchor.as_ms() + 1),
            undecided: None,
        }
    }

    fn cron_policy(&self) -> CronPolicy {
        let span = |text: &str| Timeout::parse(text).expect("a duration");
        let calendars = || {
            if !self.uses(Feature::Calendars, 4) {
                return BTreeSet::new();
            }
            let known = self.state().calendars().map(|calendar| calendar.name.clone());
            let known = known.take(self.count(1..=1, limits::CRON_CALENDARS_MAX / 2));
            known.chain(self.is_faulty(4).then(|| self.calendar_name())).collect()
        };
        let has_dates = self.is_at(Level::new(9));
        let date =
            || (has_dates && self.uses(Feature::Calendars, 6)).then(|| "2027-01-04".to_owned());
        let policy = CronPolicy {
            missed: self.one_of(&Missed::ALL),
            window: span(self.one_of(&["", "", "100ms", "0s", "1s", "24h"])),
            overlap: if self.uses(Feature::Overruns, 2) {
                Overlap::Wait
            } else {
                self.one_of(&[Overlap::Allow, Overlap::Auto, Overlap::Skip, Overlap::Replace])
            },
            jitter: span(if self.is_faulty(30) { "25h" } else { self.one_of(&["", "", "200ms"]) }),
            except: calendars(),
            only: calendars(),
            shift: self.uses(Feature::Holes, 3).then(|| self.one_of(&Shift::ALL)),
            expires: span(if self.has(Feature::Holes) {
                self.one_of(&["", "0s", "300ms", "2s", "1h"])
            } else {
                ""
            }),
            everywhere: self.uses(Feature::Placement, 3),
            starts: date(),
            ends: date(),
            every: date().map(|_| "2w".to_owned()),
        };
        policy_at(self.state().level(), policy)
    }

    pub(super) fn fire(&mut self) {
        let count = self.count(1..=4, limits::FIRINGS_PER_ENTRY_MAX);
        let mut crons: Vec<_> = self.state().crons_due(at(self.now())).take(count).collect();
        if crons.is_empty() {
            crons.extend(self.pick(self.state().crons()));
        }
        let ticks_max = (limits::TICKS_PER_ENTRY_MAX / crons.len().max(1)).max(1);
        let mut all: Vec<_> = crons
            .iter()
            .map(|cron| self.firing(cron, self.count(1..=6, ticks_max), true))
            .collect();
        let is_faulty = self.is_faulty(5);
        if let Some(firing) = all.first_mut().filter(|_| is_faulty) {
            match self.below(10) {
                0 => firing.generation = Generation(firing.generation.0 + 1),
                1 => firing.cursor = at(firing.cursor.as_ms() + 1),
                2 => firing.ticks.reverse(),
                3 => firing.ticks.push(at(self.now() + 100_000)),
                4 => firing.next_run = Some(firing.cursor),
                5 => (firing.ticks, firing.passed) = (Vec::new(), None),
                6 => firing.passed = Some(Passed { last: firing.cursor, count: 0 }),
                7 => firing.ticks = vec![firing.cursor; limits::TICKS_PER_ENTRY_MAX + 1],
                8 => all = vec![all[0].clone(); limits::FIRINGS_PER_ENTRY_MAX + 1],
                _ => firing.cron = "unknown".into(),
            }
        }
        if let Some(firing) = all.last_mut()
            && self.uses(Feature::Holes, 5)
        {
            (firing.ticks, firing.passed) = (Vec::new(), None);
            firing.next_run = Some(at(firing.cursor.as_ms() + self.below(400) - 200));
        }
        self.propose(Command::Fire(all));
        if self.uses(Feature::Holes, 4) {
            let [after, until] = [2_000, 500].map(|most| at(self.now() - self.below(most)));
            let day = (self.is_at(Level::new(10)) && self.one_in(2)).then(|| Day::utc(until));
            let change = BackfillChange::Dismiss {
                from: day,
                to: day,
                cron: self.cron_key(),
                range: TimeRange { after, until },
            };
            self.propose(Command::Backfill(Box::new(change)));
        }
    }

    /// Lists up to `count` ticks from the cron's next one, and with `are_due` only those that are due.
    fn firing(&self, cron: &Cron, count: usize, are_due: bool) -> Firing {
        let cursor = cron.next_run.unwrap_or(at(self.now()));
        let interval = self.one_of(&[1, 10, 100, 1_000]);
        let nth = |number: usize| at(cursor.as_ms() + wide(number) * interval);
        let is_listed = |tick: &Timestamp| !are_due || cron.with_jitter(*tick) <= at(self.now());
        let mut ticks: Vec<_> = (0..count).map(nth).take_while(is_listed).collect();
        let next_run = (!self.one_in(25)).then(|| nth(ticks.len()));
        let skipped = self.maybe(6, || (1 + self.index(3)).min(ticks.len())).unwrap_or(0);
        let passed =
            ticks.drain(..skipped).next_back().map(|last| Passed { last, count: wide(skipped) });
        let times = ticks.iter().filter(|_| self.has(Feature::Backfills));
        let has_kind = are_due
            && self.has(Feature::Holes)
            && self.is_at(Level::new(9))
            && !cron.policy.everywhere;
        let time = |tick: &Timestamp| ScheduledTime {
            previous: has_kind.then(|| at(tick.as_ms().saturating_sub(interval))),
            ..ScheduledTime::utc(*tick)
        };
        Firing {
            kind: has_kind
                .then(|| self.one_of(&[CronKind::Latest, CronKind::Periods, CronKind::Dates])),
            cron: cron.key(),
            generation: cron.generation,
            cursor,
            passed,
            times: times.map(time).collect(),
            ticks,
            has_more: self.one_in(5),
            next_run,
            day: self.has(Feature::Calendars).then(|| self.day()).filter(|_| !self.is_faulty(9)),
        }
    }

    /// Returns one of the three days that firings have.
    pub(super) fn day(&self) -> Day {
        Day(self.one_of(&[0, 1, 2]))
    }

    /// Lists the ticks that a gateway sends when it removes a cron. They are sometimes too few, outdated, or missing
    /// as with older gateways.
    pub(super) fn undecided(&self, key: &CronKey) -> Option<Firing> {
        let cron = self.state().cron(key).filter(|_| !self.one_in(5))?;
        let mut firing = self.firing(cron, self.one_of(&[4, 100, 100]), false);
        firing.next_run = firing.next_run.filter(|_| self.one_in(2));
        firing.generation.0 += u64::from(self.is_faulty(10));
        if self.one_in(10) {
            (firing.cursor, firing.passed) = (at(firing.cursor.as_ms() - 1), None);
            firing.ticks.insert(0, firing.cursor);
        }
        Some(firing)
    }

    pub(super) fn backfill(&mut self) {
        let running = self.pick(self.state().running_backfills()).filter(|_| !self.one_in(6));
        let change = match (running, self.pick(self.state().crons())) {
            (Some(one), _) if self.one_in(6) => BackfillChange::Cancel(one.request.cron.clone()),
            (Some(one), _) if !self.has_fresh_names => {
                let after = one.cursor.as_ms() - u64::from(self.is_faulty(8));
                let count = wide(self.count(1..=5, limits::BACKFILL_TICKS_PER_ENTRY_MAX));
                let until = (after + count).min(one.request.until.as_ms());
                BackfillChange::Extend(BackfillTicks {
                    id: one.request.id,
                    cron: one.request.cron.clone(),
                    after: at(after),
                    until: at(until),
                    ticks: (after + 1..=until).map(|tick| self.period(tick)).collect(),
                    skipped: self.below(2),
                })
            }
            (_, Some(cron)) => BackfillChange::Start(self.new_backfill(cron)),
            (_, None) => return self.propose(Command::PutCron(Box::new(self.new_cron()))),
        };
        self.propose(Command::Backfill(Box::new(change)));
        if self.uses(Feature::Overruns, 3) {
            let ended = self.cluster.history.values().filter_map(|job| self.state().period_of(job));
            let change = BackfillChange::Forget(ended.filter(|_| self.one_in(2)).collect());
            self.propose(Command::Backfill(Box::new(change)));
        }
    }

    fn new_backfill(&self, cron: &Cron) -> NewBackfill {
        let (until, total) = (cron.anchor.as_ms() - 1, wide(self.count(1..=8, 1_000_000)));
        let running_max = limits::BACKFILL_RUNNING_MAX.try_into().expect("a small number");
        NewBackfill {
            id: BackfillId::from_bytes(self.id_bytes()),
            cron: cron.key(),
            generation: cron.generation,
            from: Day::utc(at(until - total)),
            to: Day::utc(at(until)),
            after: at(until - total),
            until: at(until),
            total,
            rerun: self.one_of(&Rerun::ALL),
            max_running: narrow(self.count(1..=3, running_max)),
        }
    }
}
