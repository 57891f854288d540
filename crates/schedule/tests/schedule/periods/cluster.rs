//! A state with one schedule and one worker. The leader and the gateway plan its commands with this crate, as here.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_core::{
    ActionOffer, BackfillChange, BackfillId, BackfillTicks, CapacityMap, Command, Cron, CronId,
    CronKind, CronKinds, CronPolicy, Day, Declare, DeclaredChange, DeclaredOffer, Epoch, Event,
    Exit, ExitCause, Feature, Finished, Incarnation, Job, JobId, JobSpec, Level, NewBackfill,
    NewCron, NewJob, NewJobExtra, Offer, PeriodOutcome, Previous, Profile, Refusal, Registration,
    Reply, Rerun, RunOptions, ScheduledTime, Span, State, Timestamp, WorkerId,
};
use stint_schedule::{
    Hole, PastRange, Replaced, Schedule, Timeline, add_times, plan_firing, plan_kind, undecided,
};

use super::model::{Plan, date_of};

pub(super) const HOUR_MS: u64 = 3_600_000;

pub(super) struct Cluster {
    pub(super) state: State,
    pub(super) now: Timestamp,
    /// The finished jobs that have no retry.
    pub(super) finished: BTreeMap<JobId, Arc<Job>>,
    /// Whether a backfill looks up the ticks that the record lacks. Only an earlier release leaves such ticks.
    pub(super) has_history: bool,
    /// The commands and the jobs so far, to explain a failure.
    pub(super) trace: Option<Vec<String>>,
    /// The entries below the current feature level.
    pub(super) old_log: Vec<(Timestamp, Command)>,
    epoch: Epoch,
    ids: u128,
}

fn worker() -> WorkerId {
    WorkerId::new(1).expect("a small number")
}

impl Cluster {
    pub(super) fn new(level: Level, now: Timestamp, script: &str, is_traced: bool) -> Self {
        let mut cluster = Self {
            state: State::default(),
            now,
            finished: BTreeMap::new(),
            has_history: !level.supports(Feature::PeriodOutcomes),
            trace: is_traced.then(Vec::new),
            old_log: Vec::new(),
            epoch: Epoch(0),
            ids: 0,
        };
        cluster.ok(Command::RaiseLevel { to: level });
        cluster.restart_worker();
        let (name, definition) = ("bill".into(), script.to_owned());
        let offer = Box::new(ActionOffer::default());
        cluster.declare(DeclaredChange::PutAction { name, definition, offer });
        cluster
    }

    pub(super) fn note(&mut self, text: impl FnOnce(&Self) -> String) {
        if self.trace.is_some() {
            let line = format!("{} {}", ScheduledTime::utc(self.now).time(), text(self));
            self.trace.get_or_insert_default().push(line);
        }
    }

    pub(super) fn apply(&mut self, command: Command) -> (Result<Reply, Refusal>, Vec<Event>) {
        if self.is_old() {
            self.old_log.push((self.now, command.clone()));
        }
        let outcome = self.state.apply(self.now, command);
        for event in &outcome.events {
            if let Event::Ended(job) = event
                && job.extra().retried_by.is_none()
            {
                self.finished.insert(job.id, Arc::clone(job));
            }
            if let Event::Submitted(job) | Event::Claimed(job) | Event::Ended(job) = event {
                let time = job.scheduled_time();
                self.note(|_| {
                    let (from, to) = (time.previous_time().unwrap_or_default(), time.time());
                    format!(
                        "  job {} {} for {}, {from} to {to}",
                        job.sequence, job.status, time.day
                    )
                });
            }
        }
        (outcome.reply, outcome.events)
    }

    pub(super) fn ok(&mut self, command: Command) -> Vec<Event> {
        let (reply, events) = self.apply(command);
        reply.unwrap_or_else(|refusal| panic!("refused: {refusal}"));
        events
    }

    pub(super) fn declare(&mut self, change: DeclaredChange) {
        let (revision, changes) = (self.state.revision(), vec![change]);
        self.ok(Command::Declare(Box::new(Declare { set: "shop".into(), revision, changes })));
    }

    pub(super) fn id(&mut self) -> [u8; 16] {
        self.ids += 1;
        (u128::from(self.now.as_ms()) << 80 | self.ids).to_be_bytes()
    }

    pub(super) fn cron(&self) -> Arc<Cron> {
        Arc::clone(self.state.crons().next().expect("the schedule exists"))
    }

    pub(super) fn timeline(&self) -> Timeline {
        let cron = self.cron();
        Timeline::of(&cron, self.state.allowed_days(&cron.policy)).expect("a valid schedule")
    }

    fn is_old(&self) -> bool {
        !self.state.level().supports(Feature::PeriodOutcomes)
    }

    /// Starts a new epoch of the worker, which loses its runs.
    pub(super) fn restart_worker(&mut self) {
        self.epoch = Epoch(self.epoch.0 + 1);
        let (worker, profile) =
            (worker(), Some(Arc::new(Profile { level: Level::NEWEST, ..Profile::default() })));
        self.ok(Command::Register(Registration {
            worker,
            incarnation: Incarnation(self.epoch.0),
            capacity: CapacityMap::default(),
            actions: BTreeMap::new(),
            ttl: Span::from_ms(10_000),
            previous: Previous::default(),
            profile: profile.clone(),
        }));
        self.epoch = self.state.worker(worker).expect("it has registered").epoch;
        self.ok(Command::Confirm { worker, epoch: self.epoch });
        self.ok(Command::Offer(Box::new(Offer {
            worker,
            epoch: self.epoch,
            number: 1,
            capacity: CapacityMap::default(),
            actions: BTreeMap::new(),
            declared: Some(DeclaredOffer { number: u64::MAX, ..DeclaredOffer::default() }),
            profile,
        })));
    }

    pub(super) fn put(&mut self, plan: &Plan, mut policy: CronPolicy, retries: u32) {
        let days = plan.holidays.iter().map(|day| Day((*day).try_into().unwrap())).collect();
        self.declare(DeclaredChange::PutCalendar { name: "holidays".to_owned(), days });
        let text = |day: i64| date_of(day).to_string();
        (policy.starts, policy.ends) = (plan.starts.map(text), plan.ends.map(text));
        policy.every = (plan.every > 1).then(|| format!("{}d", plan.every));
        policy.except.insert("holidays".to_owned());
        let hours: Vec<_> = plan.hours.iter().map(i8::to_string).collect();
        let text = format!("0 {} * * *", hours.join(","));
        self.put_text(text, plan.zone, policy, retries);
    }

    pub(super) fn put_text(&mut self, text: String, zone: &str, policy: CronPolicy, retries: u32) {
        let schedule = Schedule::parse(&text, Some(zone)).unwrap().within(&policy).unwrap();
        let kinds = CronKinds::new(&self.state);
        let mut previous =
            self.state.crons().next().map(|it| Replaced::new(&self.state, &kinds, it));
        let mut undecided = previous.as_ref().and_then(|it| undecided(&it.cron, self.now).unwrap());
        if let Some(previous) = previous.as_mut().filter(|_| self.is_old()) {
            // Version 0.4.0 knows the kind only from a firing.
            previous.kind = previous.cron.history.periods.kind;
            previous.needs_dates = previous.kind == Some(CronKind::Dates);
        }
        let anchor = schedule.anchor_after(previous.as_ref(), undecided.as_mut(), self.now);
        let new = NewCron {
            id: CronId::from_bytes([1; 16]),
            name: None,
            set: None,
            paused: None,
            spec: previous.map_or_else(|| JobSpec::of("bill"), |it| it.cron.spec.clone()),
            retries: Some(retries),
            schedule: text,
            time_zone: Some(zone.to_owned()),
            policy,
            anchor,
            next_run: schedule.first_run(anchor).unwrap(),
            undecided,
        };
        self.declare(DeclaredChange::PutCron(Box::new(new)));
        self.state_kind();
    }

    pub(super) fn state_kind(&mut self) {
        let cron = self.cron();
        let kind = CronKinds::new(&self.state).to_check(&cron).filter(|_| !self.is_old());
        let days = self.state.allowed_days(&cron.policy);
        if let Some(firing) = kind.and_then(|kind| plan_kind(&cron, days.as_ref(), kind)) {
            self.ok(Command::Fire(vec![firing]));
        }
    }

    /// Fires the due ticks, and supplies the backfill with its own.
    pub(super) fn lead(&mut self) {
        for _ in 0..1_000 {
            if self.state.next_cron_due().is_none_or(|due| due > self.now) {
                return self.extend_backfill();
            }
            let cron = self.cron();
            let days = self.state.allowed_days(&cron.policy);
            let mut firing = plan_firing(&cron, days.as_ref(), self.now, 4).unwrap();
            add_times(&mut firing, &cron, days.as_ref(), CronKinds::new(&self.state).of(&cron));
            for time in firing.times.iter_mut().filter(|_| self.is_old()) {
                // Version 0.4.0 gives the first tick of all no previous one.
                time.previous = time.previous.filter(|at| self.timeline().latest(*at).is_some());
            }
            self.ok(Command::Fire(vec![firing]));
        }
        panic!("the ticks do not end");
    }

    fn extend_backfill(&mut self) {
        let backfill = self.state.running_backfills().find(|it| self.state.wants_ticks(it));
        let Some(backfill) = backfill.cloned() else { return };
        let NewBackfill { id, from, to, until, rerun, .. } = backfill.request;
        let (cron, after) = (self.cron(), backfill.cursor);
        let (periods, timeline) = (&cron.history.periods, self.timeline());
        let needs_job = |tick: &ScheduledTime| {
            let jobs = self.finished.values().chain(self.state.jobs());
            let is_same = |it: ScheduledTime| {
                let is_known = it.is_period && cron.history.known_ticks().any(|at| at == it.at);
                if periods.is_by_date {
                    it.day == tick.day && (it.at == tick.at || is_known)
                } else {
                    it.at == tick.at
                }
            };
            let job = jobs.filter(|job| self.has_history && is_same(job.scheduled_time()));
            match job.max_by_key(|job| job.sequence).filter(|_| periods.within(*tick).count() == 0)
            {
                Some(job) => rerun.repeats(PeriodOutcome::of(job)),
                None => periods.next_to_run(*tick, rerun).is_some(),
            }
        };
        let ticks = timeline.past_ticks(periods, PastRange { from, to, after, until });
        let ticks = ticks.filter(needs_job).collect();
        let new = BackfillTicks { id, cron: cron.key(), after, until, ticks, skipped: 0 };
        self.ok(Command::Backfill(Box::new(BackfillChange::Extend(new))));
    }

    /// Returns the holes that status lists.
    pub(super) fn holes(&self) -> Vec<Hole> {
        let cron = self.cron();
        let is_listed = CronKinds::new(&self.state).needs_backfill(&cron);
        if is_listed { self.timeline().holes(&cron.history.periods) } else { Vec::new() }
    }

    /// Starts a backfill, unless one is running or the days have nothing to run.
    pub(super) fn backfill(&mut self, days: [Day; 2], only_holes: bool, rerun: Rerun, jobs: u32) {
        self.note(|_| {
            format!("backfill {} to {}, holes {only_holes}, {rerun:?}", days[0], days[1])
        });
        let (cron, timeline) = (self.cron(), self.timeline());
        let Some(range) = timeline.past_range(&cron, days, only_holes, self.now) else { return };
        let total =
            timeline.count_past_ticks(&cron.history.periods, range, usize::MAX).try_into().unwrap();
        let PastRange { from, to, after, until } = range;
        let (id, generation) = (BackfillId::from_bytes(self.id()), cron.generation);
        let (cron, max_running) = (cron.key(), jobs);
        let new =
            NewBackfill { id, cron, generation, from, to, after, until, total, rerun, max_running };
        if total > 0 && self.state.running_backfills().count() == 0 {
            self.ok(Command::Backfill(Box::new(BackfillChange::Start(new))));
        }
    }

    pub(super) fn dismiss(&mut self, Hole { from, to, .. }: Hole) {
        self.note(|_| format!("dismiss {from} to {to}"));
        let cron = self.cron();
        let range = self.timeline().time_of_days(&cron.history.periods, from, to);
        let (from, to) = cron.history.periods.is_by_date.then_some((from, to)).unzip();
        let change = BackfillChange::Dismiss { cron: cron.key(), range, from, to };
        self.ok(Command::Backfill(Box::new(change)));
    }

    pub(super) fn run_by_hand(&mut self, time: ScheduledTime) {
        let options = Some(Box::new(RunOptions { time, parameters: [].into(), submitter: None }));
        let (job, id_sequence) = (JobId::from_bytes(self.id()), self.state.sequence());
        self.ok(Command::RunCron { cron: self.cron().key(), job, id_sequence, options });
    }

    /// Retries a finished job. The state refuses that if it would repeat work.
    pub(super) fn retry(&mut self, job: &Job) {
        let extra = Some(Box::new(NewJobExtra { is_only_retry: true, ..NewJobExtra::default() }));
        let id = JobId::from_bytes(self.id());
        let new = NewJob {
            retry_from: Some(job.id),
            retry_chain: Some(job.chain_for_retry()),
            origin: Some(Box::new(job.origin())),
            extra,
            ..NewJob::new(id, self.state.sequence(), self.cron().spec.clone())
        };
        match self.apply(Command::Submit(new)).0 {
            Ok(_) => drop(self.finished.remove(&job.id)),
            Err(refusal) => self.note(|_| format!("job {}: {refusal}", job.sequence)),
        }
    }

    pub(super) fn claim(&mut self, most: u32) -> Vec<Arc<Job>> {
        let events = self.ok(Command::claim(worker(), self.epoch, most));
        let claimed = |event| if let Event::Claimed(job) = event { Some(job) } else { None };
        events.into_iter().filter_map(claimed).collect()
    }

    pub(super) fn end(&mut self, job: &Job, cause: ExitCause, code: i32) {
        let runs = vec![Finished {
            job: job.id,
            lease: job.lease().expect("the job is running"),
            exit: Exit { cause, code, signal: None },
            result: None,
            result_encoding: None,
            usage: None,
            output: None,
            error_line: None,
        }];
        self.ok(Command::Finish { worker: worker(), epoch: self.epoch, runs, claim: None });
    }
}
