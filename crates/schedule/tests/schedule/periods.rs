//! Random lives of one schedule, judged by `periods/model.rs`.
//!
//! A seed edits the schedule, holds its ticks, runs and repairs it by hand, and ends its jobs in any order, around a change
//! of daylight saving time. At the end it runs the commands that status prints. A third of the seeds start at the previous
//! feature level. `STINT_PERIODS_SEEDS` sets the number of seeds, and `STINT_SCHEDULE_SEED` the first one. With
//! `STINT_PERIODS_WRITER`, which `tests/external/formats/periods` sets, 0.4.0 writes the state that those seeds go on with.

mod cluster;
mod edits;
mod model;
mod release;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use stint_core::{
    ActionSelector, BackfillChange, Command, CronPolicy, Day, DeclaredChange, ExitCause, Job,
    Level, MaintenanceId, Missed, NewMaintenance, Overlap, Rerun, ScheduledTime, Span, State,
    Subject, Timeout, Timestamp, invariant,
};
use stint_schedule::Hole;
use stint_test_rng::Rng;

use self::cluster::{Cluster, HOUR_MS};
use self::model::{Assignment, Fault, Model, Need, Plan, Status, Way};
use super::seeds;

const STEPS: u64 = 60;
const OLD_LEVEL: Level = Level::new(9);
const ZONES: [&str; 5] =
    ["UTC", "Europe/Berlin", "America/Los_Angeles", "Pacific/Auckland", "Asia/Tokyo"];
/// A week before the clocks of one of these zones change in 2027, in days since 1970.
const FIRST_DAYS: [u64; 5] = [20_884, 20_898, 20_905, 21_115, 21_122];

struct Life {
    rng: Rng,
    cluster: Cluster,
    model: Model,
    need: Need,
    plan: Plan,
    policy: CronPolicy,
    retries: u32,
    /// Whether the model's faults are those of a level that is about to be left.
    is_lenient: bool,
}

fn hours(at: Timestamp) -> i64 {
    (at.as_ms() / HOUR_MS).cast_signed()
}

fn assignment(time: ScheduledTime, way: Way) -> Assignment {
    Assignment {
        way,
        date: time.day.0.into(),
        previous: time.previous.map(hours),
        at: hours(time.at),
    }
}

fn assignment_of(job: &Job) -> Assignment {
    let way = match job.extra().cron.and_then(|link| link.tick) {
        _ if job.retry_from != job.id => Way::Retry,
        _ if job.is_backfill() => Way::Backfill,
        Some(_) => Way::Tick,
        None => Way::ByHand,
    };
    assignment(job.scheduled_time(), way)
}

impl Life {
    fn new(seed: u64, level: Level, is_traced: bool) -> Self {
        let mut rng = Rng::new(seed);
        let (need, script) = *rng.one_of(&[
            (Need::EveryDate, "bill $STINT_SCHEDULED_DATE"),
            (Need::EveryDate, "bill $STINT_SCHEDULED_DATE"),
            (Need::EveryPeriod, "export $STINT_PREVIOUS_SCHEDULED_AT"),
            (Need::Latest, "export"),
        ]);
        let hour = rng.one_of(&FIRST_DAYS) * 24 + rng.below(24);
        let now = Timestamp::from_ms(hour * HOUR_MS + HOUR_MS / 2);
        let policy = CronPolicy {
            overlap: rng.weighted(&[
                (3, Overlap::Auto),
                (2, Overlap::Wait),
                (2, Overlap::Skip),
                (1, Overlap::Allow),
                (1, Overlap::Replace),
            ]),
            missed: rng.weighted(&[(4, Missed::Auto), (1, Missed::Skip), (1, Missed::One)]),
            window: Timeout::parse(rng.one_of::<&str>(&["", "1h", "6h"])).unwrap(),
            expires: Timeout::parse(rng.one_of::<&str>(&["", "", "", "9h"])).unwrap(),
            ..CronPolicy::default()
        };
        let starts = rng.one_in(3).then(|| hours(now) / 24 + rng.below(3).cast_signed());
        let plan = Plan {
            hours: random_hours(&mut rng, need),
            zone: rng.one_of::<&str>(&ZONES),
            starts,
            ends: None,
            every: if starts.is_some() && rng.one_in(3) { 3 } else { 1 },
            holidays: [0].into(),
        };
        let is_exclusive = matches!(policy.overlap, Overlap::Wait | Overlap::Skip);
        let mut model = Model::new(need, is_exclusive, plan.clone(), hours(now));
        model.is_ordered &= policy.overlap != Overlap::Allow;
        let (mut cluster, retries) =
            (Cluster::new(level, now, script, is_traced), rng.weighted(&[(3, 0), (1, 1)]));
        cluster.note(|_| format!("{need:?} {policy:?} {plan:?}"));
        cluster.put(&plan, policy.clone(), retries);
        Self { rng, cluster, model, need, plan, policy, retries, is_lenient: false }
    }

    /// Plays the seed. The level rises at the step `rises_at`, and the faults before it are excused.
    fn play(&mut self, rises_at: Option<u64>) -> Result<(), Fault> {
        self.is_lenient = rises_at.is_some();
        for step in 0..STEPS {
            if rises_at == Some(step) {
                self.rise();
            }
            let result = self.step();
            if self.is_lenient {
                self.excuse_the_past();
            } else {
                result?;
            }
        }
        self.repair()?;
        assert_eq!(invariant::check(&self.cluster.state), Ok(()));
        Ok(())
    }

    fn excuse_the_past(&mut self) {
        let next = self.cluster.cron().next_run;
        let next = next.map(|at| assignment(self.cluster.timeline().time_of(at, None), Way::Tick));
        let last = self.cluster.cron().last_tick.map(hours);
        let next = next.map(|tick| Assignment { previous: tick.previous.max(last), ..tick });
        self.model.excuse_the_past(&self.status(), next);
    }

    fn rise(&mut self) {
        self.cluster.note(|_| "the level rises".to_owned());
        if let Some(writer) = std::env::var_os("STINT_PERIODS_WRITER") {
            self.cluster.state = release::state_after(&writer, &self.cluster.old_log);
        }
        let state = &self.cluster.state;
        // The first tick after `starts` has left no record, and queued jobs are no longer in a line.
        for job in state.jobs().chain(self.cluster.finished.values()).map(|job| assignment_of(job))
        {
            if job.previous.is_none() {
                self.model.excuse(job);
            }
        }
        if state.jobs().filter(|job| !job.is_blocked()).count() > 1 {
            (self.model.is_exclusive, self.model.is_ordered) = (false, false);
        }
        self.cluster.ok(Command::RaiseLevel { to: Level::NEWEST });
        self.cluster.state_kind();
        self.is_lenient = false;
    }

    fn step(&mut self) -> Result<(), Fault> {
        match self.rng.below(40) {
            0..11 => self.wait(),
            11..18 => self.claim()?,
            18..26 => {
                let code = i32::from(self.rng.one_in(3));
                self.pick(|job| job.lease().is_some())
                    .map_or(Ok(()), |job| self.end(&job, code))?;
            }
            26..28 => {
                if let Some(job) = self.pick(|_| true) {
                    self.cluster.ok(Command::Cancel { job: job.id });
                }
            }
            28..32 => self.edit(),
            32..34 => self.hold(),
            34..36 => self.run_by_hand(),
            36..38 => self.backfill(),
            38 => self.retry(),
            _ => self.disturb(),
        }
        self.cluster.lead();
        if self.is_up_to_date() && self.rng.one_in(4) {
            self.model.check(&self.status(), false)?;
        }
        Ok(())
    }

    fn is_up_to_date(&self) -> bool {
        let cron = self.cluster.cron();
        cron.next_run.is_none_or(|tick| tick > self.cluster.now)
    }

    fn status(&self) -> Status {
        let state = &self.cluster.state;
        let failures =
            self.cluster.finished.values().filter(|job| state.unresolved_cause(job.id).is_some());
        let of_periods = |job: &&Arc<Job>| job.scheduled_time().is_period;
        let holes = self.cluster.holes().into_iter().map(|hole| self.units_of(hole));
        Status {
            unfinished: state.jobs().filter(of_periods).map(|job| assignment_of(job)).collect(),
            failures: failures.filter(of_periods).map(|job| assignment_of(job)).collect(),
            holes: holes.collect(),
        }
    }

    fn units_of(&self, hole: Hole) -> RangeInclusive<i64> {
        match self.need {
            Need::EveryDate => hole.from.0.into()..=hole.to.0.into(),
            Need::EveryPeriod | Need::Latest => {
                hours(hole.range.after) + 1..=hours(hole.range.until)
            }
        }
    }

    fn pick(&mut self, is_wanted: impl Fn(&Job) -> bool) -> Option<Arc<Job>> {
        let jobs: Vec<_> = self.cluster.state.jobs().filter(|job| is_wanted(job)).collect();
        (!jobs.is_empty()).then(|| Arc::clone(self.rng.one_of::<&Arc<Job>>(&jobs)))
    }

    /// Lets time pass, with a leader that is on time or a cluster that is down.
    fn wait(&mut self) {
        let most = *self.rng.one_of(&[6, 24, 24, 72]);
        let end = self.cluster.now.plus(Span::from_ms(self.rng.between(1, most) * HOUR_MS));
        let is_down = self.rng.one_in(5);
        while let Some(due) = self.cluster.state.next_cron_due().filter(|at| !is_down && *at <= end)
        {
            self.cluster.now = due.max(self.cluster.now);
            self.cluster.lead();
        }
        self.cluster.now = end;
        self.cluster.ok(Command::Tick);
        self.cluster.note(|_| format!("time has passed, down {is_down}"));
        self.model.advance(hours(end));
        // By default, a job that outlasts a period lets later ticks pass the line.
        let has_begun = |job: &Arc<Job>| job.started_at().is_some() || job.retry_from != job.id;
        let is_slow =
            self.policy.overlap == Overlap::Auto && self.cluster.state.jobs().any(has_begun);
        self.model.is_ordered &= !is_slow;
    }

    fn claim(&mut self) -> Result<(), Fault> {
        let running = self.cluster.state.jobs().filter(|job| job.lease().is_some());
        let running: Vec<_> = running.map(|job| assignment_of(job).way).collect();
        self.cluster.claim(1).first().map_or(Ok(()), |job| {
            self.model.start(assignment_of(job), job.extra().attempts.len() == 1, &running)
        })
    }

    fn end(&mut self, job: &Job, code: i32) -> Result<(), Fault> {
        // A job that `replace` has canceled cannot keep its period, which the next one has already.
        let is_replaced = self.policy.overlap == Overlap::Replace;
        if job.extra().cancel_requested && (is_replaced || !self.rng.one_in(4)) {
            self.cluster.end(job, ExitCause::Canceled, -1);
            return Ok(());
        }
        self.cluster.end(job, ExitCause::Own, code);
        let is_done = self
            .cluster
            .finished
            .get(&job.id)
            .is_some_and(|it| it.status == stint_core::Status::Done);
        if is_done && job.scheduled_time().is_period {
            self.model.succeed(assignment_of(job))
        } else {
            Ok(())
        }
    }

    fn edit(&mut self) {
        let (plan, today) = (&mut self.plan, hours(self.cluster.now) / 24);
        let near = today + self.rng.below(7).cast_signed() - 3;
        match self.rng.below(10) {
            0..5 => plan.hours = random_hours(&mut self.rng, self.need),
            // The previous level does not record the zone of a hole, so its dates are unknown.
            5..7 if self.is_lenient => {}
            5..7 => plan.zone = self.rng.one_of::<&str>(&ZONES),
            7 if plan.holidays.remove(&near) => {}
            7 => plan.holidays.extend([near, near + 1]),
            8 => plan.ends = plan.ends.is_none().then(|| plan.starts.unwrap_or(0).max(near + 3)),
            _ => plan.starts = Some(plan.ends.map_or(near, |ends| ends.min(near))),
        }
        self.cluster.note(|_| format!("{plan:?}"));
        self.cluster.put(plan, self.policy.clone(), self.retries);
        self.model.edit(plan.clone());
    }

    /// Starts or ends a pause or maintenance. A schedule that is paused before its first job has not begun.
    fn hold(&mut self) {
        let cron = self.cluster.cron();
        if self.release() {
            return;
        }
        if self.rng.one_in(3) && cron.history.counts.fired > 0 {
            self.cluster.note(|_| "pause".to_owned());
            self.cluster.ok(Command::PauseCron { cron: cron.key() });
            return;
        }
        self.cluster.note(|_| "maintenance".to_owned());
        let actions = [cron.spec.action.clone()].into();
        let new = NewMaintenance {
            id: MaintenanceId::from_bytes(self.cluster.id()),
            selector: ActionSelector { actions, ..ActionSelector::default() },
            duration: Span::from_ms(self.rng.between(12, 96) * HOUR_MS),
            ..NewMaintenance::after_restore("")
        };
        self.cluster.ok(Command::StartMaintenance(Box::new(new)));
    }

    /// Ends whatever holds the schedule, and returns whether anything did.
    fn release(&mut self) -> bool {
        let cron = self.cluster.cron();
        let ids: Vec<_> = self.cluster.state.maintenances().map(|it| it.request.id).collect();
        for id in &ids {
            self.cluster.note(|_| "maintenance ends".to_owned());
            self.cluster.ok(Command::EndMaintenance { id: *id });
        }
        if cron.is_paused() {
            self.cluster.note(|_| "resume".to_owned());
            self.cluster.ok(Command::ResumeCron { cron: cron.key() });
        }
        cron.is_paused() || !ids.is_empty()
    }

    fn run_by_hand(&mut self) {
        let (timeline, now) = (self.cluster.timeline(), self.cluster.now);
        let earlier = Timestamp::from_ms(now.as_ms() - self.rng.below(72) * HOUR_MS);
        let at = timeline.latest(earlier).filter(|_| !self.rng.one_in(4)).unwrap_or(now);
        let time = timeline.time_of_run(at, now);
        let is_repeat =
            time.is_period && self.model.repeats(assignment(time, Way::ByHand), &self.status());
        if is_repeat && !self.rng.one_in(5) {
            return;
        }
        if is_repeat {
            self.model.excuse(assignment(time, Way::ByHand));
        }
        self.cluster.note(|_| format!("run by hand, repeat {is_repeat}"));
        self.cluster.run_by_hand(time);
    }

    fn backfill(&mut self) {
        let may_overlap = matches!(self.policy.overlap, Overlap::Auto | Overlap::Allow);
        let jobs = if may_overlap { *self.rng.one_of(&[1, 3]) } else { 1 };
        let holes = self.cluster.holes();
        if self.rng.one_in(6) {
            let change = BackfillChange::Cancel(self.cluster.cron().key());
            self.cluster.ok(Command::Backfill(Box::new(change)));
        } else if !holes.is_empty() && self.rng.one_in(6) {
            let hole = *self.rng.one_of(&holes);
            self.model.dismiss(self.units_of(hole));
            self.cluster.dismiss(hole);
            assert!(
                !self.cluster.holes().iter().any(|it| it.from == hole.from),
                "{hole:?} is left"
            );
        } else if holes.is_empty() || self.rng.one_in(2) {
            let from = Day::utc(self.cluster.now).0 - i32::try_from(self.rng.below(8)).unwrap();
            let days = [from, from + i32::try_from(self.rng.below(5)).unwrap()].map(Day);
            self.cluster.backfill(
                days,
                false,
                *self.rng.one_of(&[Rerun::None, Rerun::Failed]),
                jobs,
            );
        } else {
            let hole = self.rng.one_of(&holes);
            self.cluster.backfill([hole.from, hole.to], true, Rerun::None, jobs);
        }
    }

    fn retry(&mut self) {
        let undone =
            self.cluster.finished.values().filter(|job| job.status != stint_core::Status::Done);
        let undone: Vec<_> = undone.cloned().collect();
        if !undone.is_empty() {
            self.cluster.retry(self.rng.one_of::<Arc<Job>>(&undone));
        }
    }

    /// Renames the action, restarts the worker, or restores the cluster from a backup of this moment.
    fn disturb(&mut self) {
        let cluster = &mut self.cluster;
        match self.rng.below(3) {
            0 => {
                let from = cluster.cron().spec.action.clone();
                let (to, from) =
                    (Subject::Action(format!("{from}s").into()), Subject::Action(from));
                cluster.note(|_| "rename".to_owned());
                cluster.declare(DeclaredChange::Rename { from, to });
            }
            1 => cluster.restart_worker(),
            _ => {
                cluster.note(|_| "restore".to_owned());
                cluster.state = State::from_parts(cluster.state.parts()).expect("a valid state");
                cluster.ok(Command::ResetAfterRecovery);
                let hold = NewMaintenance::after_restore("restore");
                cluster.ok(Command::StartMaintenance(Box::new(hold)));
                cluster.restart_worker();
                // Later ticks do not wait for the jobs that a restore holds.
                self.model.is_ordered = false;
                self.model.is_exclusive &= !self.is_lenient;
            }
        }
    }

    /// Ends all holds, and runs the commands that status prints.
    fn repair(&mut self) -> Result<(), Fault> {
        self.release();
        self.finish_jobs()?;
        self.model.check(&self.status(), false)?;
        self.cluster.note(|_| "repair".to_owned());
        for job in self.cluster.finished.clone().values() {
            if self.cluster.state.unresolved_cause(job.id).is_some() {
                self.cluster.retry(job);
            }
        }
        self.finish_jobs()?;
        for hole in self.cluster.holes() {
            self.cluster.backfill([hole.from, hole.to], true, Rerun::None, 1);
            self.finish_jobs()?;
        }
        self.model.check(&self.status(), true)
    }

    fn finish_jobs(&mut self) -> Result<(), Fault> {
        for _ in 0..200 {
            self.cluster.lead();
            let state = &self.cluster.state;
            if state.jobs().len() == 0 && state.running_backfills().count() == 0 {
                return Ok(());
            }
            self.claim()?;
            match self.pick(|job| job.lease().is_some()) {
                Some(job) => self.end(&job, 0)?,
                // A retry waits for its backoff.
                None => self.cluster.now = self.cluster.now.plus(Span::from_ms(5_000)),
            }
        }
        Err(Fault::Stuck)
    }
}

fn random_hours(rng: &mut Rng, need: Need) -> BTreeSet<i8> {
    let count = if need == Need::EveryDate { 1 } else { rng.between(1, 3) };
    (0..count).map(|_| *rng.one_of(&[0, 1, 2, 7, 12, 18, 23])).collect()
}

fn play(seed: u64, is_traced: bool) -> (Life, Result<(), Fault>) {
    let rises_at = seed.is_multiple_of(3).then_some(seed / 3 % (STEPS / 2));
    let level = if rises_at.is_some() { OLD_LEVEL } else { Level::NEWEST };
    let mut life = Life::new(seed, level, is_traced);
    let result = life.play(rises_at);
    (life, result)
}

#[test]
fn each_period_succeeds_once_or_is_listed() {
    let count = std::env::var("STINT_PERIODS_SEEDS").map(|it| it.parse().expect("a number"));
    let all = seeds::seed()..seeds::seed() + count.unwrap_or_else(|_| stint_test_rng::seeds(100));
    // These seeds have found faults that the first hundred miss.
    let all = all.chain([5_139, 6_511, 9_435]);
    let faults: Vec<_> = all.filter_map(|seed| Some((seed, play(seed, false).1.err()?))).collect();
    if let Some((seed, _)) = faults.first() {
        let life = play(*seed, true).0;
        let (trace, cron) = (life.cluster.trace.clone().unwrap_or_default(), life.cluster.cron());
        panic!(
            "{}\n{:?}\nthe seeds and their faults: {faults:?}",
            trace.join("\n"),
            cron.history.periods
        );
    }
}

#[test]
fn the_model_finds_the_faults_of_the_previous_level() {
    let mut missing = vec![
        (Need::EveryDate, Fault::Twice(Way::Backfill, Way::Backfill)),
        (Need::EveryDate, Fault::NoPeriod),
        (Need::EveryDate, Fault::Lost),
        (Need::EveryDate, Fault::Twice(Way::ByHand, Way::Tick)),
        (Need::Latest, Fault::Twice(Way::Tick, Way::Tick)),
        (Need::EveryDate, Fault::Overlap(Way::Tick, Way::Tick)),
    ];
    // These seeds found the rarer ones last time.
    for seed in [24, 47, 50, 425].into_iter().chain(0..2_000) {
        let mut life = Life::new(seed, OLD_LEVEL, false);
        let mut faults: Vec<_> = (0..STEPS).filter_map(|_| life.step().err()).collect();
        faults.extend(life.repair().err());
        missing.retain(|(need, fault)| *need != life.need || !faults.contains(fault));
        if missing.is_empty() {
            return;
        }
    }
    panic!("never found: {missing:?}");
}
