//! Models which cron ticks become jobs and which are skipped.

use std::sync::Arc;

use stint_core::{
    Cron, CronKey, CronLink, Event, Firing, JobId, Missed, NewJob, Overlap, Pause, Refusal, Reply,
    Skip, SkipReason, TickCounts, TickHistory, TickOutcome, TickRecord, Ticked, Timestamp, limits,
};

use super::configuration::{wait, waits};
use super::{Answer, Model, over_limit};

/// Merges consecutive ticks with the same outcome into one record.
fn grouped(ticks: &[TickRecord]) -> Vec<TickRecord> {
    let mut groups: Vec<TickRecord> = Vec::new();
    for tick in ticks {
        match groups.last_mut() {
            Some(group) if group.fate == tick.fate => {
                *group =
                    TickRecord { first: group.first, count: group.count + tick.count, ..*tick };
            }
            _ => groups.push(*tick),
        }
    }
    groups
}

/// Builds a cron's tick history from all its ticks.
pub(super) fn history(ticks: &[TickRecord]) -> TickHistory {
    let mut records = grouped(ticks);
    let surplus = records.len().saturating_sub(limits::TICK_RECORDS_KEPT);
    records.drain(..surplus);
    let mut counts = TickCounts::default();
    for tick in ticks {
        match tick.fate {
            TickOutcome::Fired(_) => counts.fired += tick.count,
            TickOutcome::Skipped(skip) => {
                *counts.skipped.entry(skip.reason).or_default() += tick.count;
            }
        }
    }
    TickHistory { records: records.into(), counts, ..TickHistory::default() }
}

fn nothing(reason: SkipReason) -> TickOutcome {
    TickOutcome::Skipped(Skip { reason, job: None })
}

/// Returns the ticks that a firing lists, or `None` if it is inconsistent.
fn named(firing: &Firing) -> Option<Vec<Timestamp>> {
    let mut all = Vec::new();
    if let Some(passed) = firing.passed {
        all.push(firing.cursor);
        let is_one = passed.last == firing.cursor;
        if passed.count == 0 || is_one != (passed.count == 1) {
            return None;
        }
        if !is_one {
            all.push(passed.last);
        }
    }
    all.extend(&firing.ticks);
    let last = *all.last()?;
    all.extend(firing.next_run);
    let is_right = all[0] == firing.cursor && all.windows(2).all(|pair| pair[0] < pair[1]);
    is_right.then(|| all.into_iter().filter(|tick| *tick <= last).collect())
}

impl Model {
    pub(super) fn fire(&mut self, firings: &[Firing]) -> Answer {
        let count = |n: usize| u64::try_from(n).expect("a small number");
        over_limit(count(firings.len()), count(limits::FIRINGS_PER_ENTRY_MAX))?;
        let ticks = firings.iter().map(|firing| firing.ticks.len()).sum();
        over_limit(count(ticks), count(limits::TICKS_PER_ENTRY_MAX))?;
        for firing in firings {
            self.fire_one(firing);
        }
        Ok(Reply::Ok)
    }

    fn fire_one(&mut self, firing: &Firing) {
        let Some(c) = self.configuration.cron(&firing.cron) else { return };
        let cron = self.configuration.crons[c].clone();
        let Some(all) = named(firing) else { return };
        let last = *all.last().expect("the firing has ticks");
        let has_calendars = !cron.policy.except.is_empty() || !cron.policy.only.is_empty();
        let is_for_it = cron.generation == firing.generation
            && (firing.day.is_some() || !has_calendars)
            && cron.next_run == Some(firing.cursor)
            && cron.pause.is_none_or(|pause| pause.until.is_some())
            && cron.with_jitter(last).as_ms() <= self.now;
        if !is_for_it {
            return;
        }
        let ends_period =
            self.level >= 7 && !firing.day.is_some_and(|day| self.is_left_out(&cron.policy, day));
        let decided = match firing.day {
            Some(day) if self.is_left_out(&cron.policy, day) => {
                let passed = firing.passed.map_or(0, |passed| passed.count);
                let count = passed + u64::try_from(firing.ticks.len()).expect("a small number");
                let (at, fate) = (Timestamp::from_ms(self.now), nothing(SkipReason::Calendar));
                vec![TickRecord { first: firing.cursor, last, count, at, fate, worker: None }]
            }
            _ => self.decide(&cron, firing, last),
        };
        for record in grouped(&decided) {
            self.notify_job(&cron, record);
        }
        let ticks = self.configuration.ticks.entry(cron.generation).or_default();
        ticks.extend(decided);
        let cron = &mut self.configuration.crons[c];
        let end = if ends_period { Some(last) } else { cron.history.periods.end };
        cron.history = history(ticks);
        cron.history.periods.end = end;
        cron.last_tick = Some(last);
        cron.next_run = firing.next_run;
    }

    /// Decides the ticks up to `last` according to the cron's policy.
    fn decide(&mut self, cron: &Cron, firing: &Firing, last: Timestamp) -> Vec<TickRecord> {
        let now = Timestamp::from_ms(self.now);
        let window = cron.policy.window.as_ref().map_or(10_000, |window| window.span().as_ms());
        let resumed = cron.pause.and_then(|pause| pause.until);
        let is_late = |tick: Timestamp| {
            let due = cron.with_jitter(tick);
            due.as_ms() + window < self.now || resumed.is_some_and(|resumed| resumed >= due)
        };
        let why = |tick: Timestamp| {
            let due = cron.with_jitter(tick);
            match cron.pause {
                Some(Pause { from, until: Some(until), .. }) if from <= due && due <= until => {
                    SkipReason::Paused
                }
                _ => SkipReason::Missed,
            }
        };
        let mut decided = Vec::new();
        if let Some(passed) = firing.passed {
            let is_missed = cron.policy.missed != Missed::All && is_late(passed.last);
            let reason = if is_missed { why(passed.last) } else { SkipReason::TooMany };
            let (last, count) = (passed.last, passed.count);
            let fate = nothing(reason);
            decided.push(TickRecord {
                first: firing.cursor,
                last,
                count,
                at: now,
                fate,
                worker: None,
            });
        }
        let in_time = firing.ticks.iter().any(|tick| !is_late(*tick));
        let to_run: Vec<bool> = firing
            .ticks
            .iter()
            .map(|tick| {
                !is_late(*tick)
                    || cron.policy.missed == Missed::All
                    || matches!(cron.policy.missed, Missed::One | Missed::Auto)
                        && *tick == last
                        && !in_time
                        && !firing.has_more
            })
            .collect();
        let reasons: Vec<_> = firing.ticks.iter().map(|tick| why(*tick)).collect();
        for ((tick, runs), reason) in firing.ticks.iter().zip(to_run).zip(reasons) {
            let fate = if runs { self.run_tick(cron, *tick) } else { nothing(reason) };
            decided.push(TickRecord {
                first: *tick,
                last: *tick,
                count: 1,
                at: now,
                fate,
                worker: None,
            });
        }
        decided
    }

    pub(super) fn notify_job(&mut self, cron: &Cron, record: TickRecord) {
        self.events.push(Event::CronTicked(Arc::new(Ticked {
            id: cron.id,
            generation: cron.generation,
            cron: cron.key(),
            record,
        })));
    }

    /// Returns the due ticks that are skipped when a cron is removed. The command must list all of them.
    pub(super) fn lost_ticks(
        &self,
        cron: &Cron,
        firing: Option<&Firing>,
        reason: SkipReason,
    ) -> Result<Option<TickRecord>, Refusal> {
        let is_due = |tick: Timestamp| cron.with_jitter(tick).as_ms() <= self.now;
        let Some(first) = cron.next_run.filter(|tick| is_due(*tick)) else { return Ok(None) };
        let (at, fate) = (Timestamp::from_ms(self.now), nothing(reason));
        let Some(firing) = firing else {
            return Ok(Some(TickRecord { first, last: first, count: 1, at, fate, worker: None }));
        };
        let wrong = Refusal::TicksChanged(cron.key());
        let is_match = firing.generation == cron.generation && named(firing).is_some();
        if !is_match || firing.next_run.is_some_and(is_due) {
            return Err(wrong);
        }
        let mut due: Vec<Timestamp> =
            firing.ticks.iter().copied().filter(|tick| *tick >= first && is_due(*tick)).collect();
        let mut count = u64::try_from(due.len()).expect("a small number");
        match firing.passed {
            Some(passed) if firing.cursor == first && is_due(passed.last) => {
                due.insert(0, passed.last);
                count += passed.count;
            }
            Some(_) if firing.cursor == first => return Err(wrong),
            _ if due.first() != Some(&first) => return Err(wrong),
            _ => {}
        }
        let last = *due.last().expect("the first is due");
        Ok(Some(TickRecord { first, last, count, at, fate, worker: None }))
    }

    pub(super) fn emit_skipped(&mut self, cron: &Cron, lost: Option<TickRecord>) {
        if let Some(record) = lost {
            self.notify_job(cron, record);
        }
    }

    fn run_tick(&mut self, cron: &Cron, tick: Timestamp) -> TickOutcome {
        let action = &cron.spec.action;
        let others = self.configuration.crons.iter();
        let named: Vec<_> = others
            .filter(|other| other.spec.action == *action && other.name.is_some())
            .map(|other| other.id)
            .collect();
        let overlaps = |id| id == cron.id || cron.name.is_none() && !named.contains(&id);
        let mut previous: Vec<JobId> = self
            .live_jobs()
            .filter(|job| job.spec.action == *action)
            .filter(|job| job.extra().cron.is_some_and(|link| overlaps(link.id)))
            .map(|job| job.id)
            .collect();
        previous.sort();
        match (cron.policy.overlap, previous.first()) {
            (Overlap::Skip, Some(job)) => {
                let skip = Skip { reason: SkipReason::Overlap, job: Some(*job) };
                return TickOutcome::Skipped(skip);
            }
            (Overlap::Replace, _) => {
                for job in previous {
                    let is_canceled =
                        self.live(job).is_some_and(|i| self.jobs[i].job.extra().cancel_requested);
                    if !is_canceled || self.level < 7 {
                        let _live = self.cancel(job);
                    }
                }
            }
            _ => {}
        }
        let base = JobId::from_bytes(cron.id.to_bytes());
        let new = NewJob {
            scheduled_at: Some(cron.with_jitter(tick)),
            retries: cron.retries,
            ..NewJob::new(
                base.derive(tick, &format!("tick of {}", cron.generation)),
                self.sequence,
                cron.spec.clone(),
            )
        };
        match self.create_for(cron, &new, Some(tick)) {
            Ok(_) => TickOutcome::Fired(new.id),
            Err(Refusal::NoSuchAction(_)) => nothing(SkipReason::NoSuchAction),
            Err(Refusal::BadParameter { .. }) => nothing(SkipReason::BadParameters),
            Err(other) => panic!("a simulation is too small for {other}"),
        }
    }

    /// Creates a job for a cron.
    pub(super) fn create_for(
        &mut self,
        cron: &Cron,
        new: &NewJob,
        tick: Option<Timestamp>,
    ) -> Answer {
        let i = self.create_with_defaults(new)?;
        self.jobs[i].job.extra_mut().cron = Some(CronLink { id: cron.id, tick });
        self.announce_new(i);
        Ok(Reply::Submitted(Arc::new(self.jobs[i].job.clone())))
    }

    pub(super) fn run_cron(&mut self, key: &CronKey, id: JobId, id_sequence: u64) -> Answer {
        if let Some(i) = self.live(id) {
            let job = &self.jobs[i].job;
            let is_same = job.spec.action == key.action
                && job.extra().cron.is_some_and(|link| link.tick.is_none());
            let same = Reply::Submitted(Arc::new(job.clone()));
            return if is_same { Ok(same) } else { Err(Refusal::IdTaken(id)) };
        }
        if let Some(answer) = self.find_duplicate(id, id_sequence) {
            return answer;
        }
        let c = self.configuration.cron(key);
        let c = c.ok_or_else(|| Refusal::NoSuchCron(key.clone()))?;
        let cron = self.configuration.crons[c].clone();
        let spec = cron.spec.clone();
        self.create_for(
            &cron,
            &NewJob { retries: cron.retries, ..NewJob::new(id, id_sequence, spec) },
            None,
        )
    }

    pub(super) fn pause_cron(&mut self, key: &CronKey, is_paused: bool) -> Answer {
        let c = self.configuration.cron(key);
        let c = c.ok_or_else(|| Refusal::NoSuchCron(key.clone()))?;
        let now = Timestamp::from_ms(self.now);
        let cron = &mut self.configuration.crons[c];
        if waits(cron) == is_paused {
            cron.pause.iter_mut().filter(|_| is_paused).for_each(|pause| pause.is_declared = false);
            return Ok(Reply::Ok);
        }
        wait(cron, Some(is_paused), false, now);
        let cron = cron.clone();
        self.events.push(Event::CronChanged(Arc::new(cron)));
        Ok(Reply::Ok)
    }

    /// Returns the earliest time at which a cron is due.
    pub(crate) fn next_cron_due(&self) -> Option<Timestamp> {
        let crons = self.configuration.crons.iter();
        let going = crons.filter(|cron| cron.pause.is_none_or(|pause| pause.until.is_some()));
        going.filter_map(|cron| cron.next_run.map(|tick| cron.with_jitter(tick))).min()
    }
}
