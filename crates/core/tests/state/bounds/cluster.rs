//! A minimal test cluster, and builders with sensible defaults.

use std::sync::Arc;

use stint_core::invariant::Violation;
use stint_core::{
    ActionName, ActionOffer, CapacityMap, Command, CronId, CronPolicy, Epoch, Event, Exit,
    ExitCause, Finished, Firing, Incarnation, Job, JobId, JobSpec, Level, NewCron, NewJob, Outcome,
    Parameters, Parts, Refusal, Registration, Reply, Span, State, Timestamp, WorkerId, invariant,
    limits,
};

/// The default action of test jobs.
pub(crate) const ACTION: &str = "scan";

/// A state and the leader's clock.
pub(crate) struct Cluster {
    pub(crate) state: State,
    pub(crate) now_ms: u64,
}

pub(crate) fn job(number: u64) -> JobId {
    let mut bytes = [0; 16];
    bytes[8..].copy_from_slice(&number.to_be_bytes());
    JobId::from_bytes(bytes)
}

pub(crate) fn number(count: usize) -> u64 {
    u64::try_from(count).expect("a small number")
}

pub(crate) fn worker(number: u64) -> WorkerId {
    WorkerId::new(number).expect("a small number")
}

pub(crate) fn amounts(map: &[(&str, u64)]) -> CapacityMap {
    map.iter().map(|(name, amount)| ((*name).to_owned(), *amount)).collect()
}

pub(crate) fn spec(need: Option<CapacityMap>) -> JobSpec {
    JobSpec { capacity_map: need, ..JobSpec::of(ACTION) }
}

/// Returns parameters whose names and values add up to `bytes`. Each is small enough for a process.
pub(crate) fn sized(name: &str, bytes: usize) -> Parameters {
    const PART: usize = 100_000;
    let part = |name: String, bytes: usize| {
        let value = "x".repeat(bytes - name.len());
        (name, value)
    };
    let full = (0..bytes / PART).map(|n| part(format!("{name}{n}"), PART));
    full.chain([part(name.to_owned(), bytes % PART)]).collect()
}

pub(crate) fn new_job(number: u64) -> NewJob {
    NewJob::new(job(number), 0, spec(None))
}

pub(crate) fn needing(number: u64, need: &[(&str, u64)]) -> NewJob {
    NewJob { spec: spec(Some(amounts(need))), ..new_job(number) }
}

pub(crate) fn new_cron() -> NewCron {
    NewCron {
        id: CronId::from_bytes([1; 16]),
        name: None,
        set: None,
        paused: None,
        spec: spec(None),
        retries: None,
        schedule: "@hourly".to_owned(),
        time_zone: None,
        policy: CronPolicy::default(),
        anchor: Timestamp::from_ms(1_000),
        next_run: Timestamp::from_ms(1_001),
        undecided: None,
    }
}

pub(crate) fn put_cron(new: NewCron) -> Command {
    Command::PutCron(Box::new(new))
}

/// Corrupts a checkpoint and returns the violation that it should cause.
pub(crate) type Corruption = fn(&mut Parts) -> Violation;

/// Asserts that restoring fails with the expected violation after each corruption.
pub(crate) fn assert_each_rejected(parts: &Parts, corruptions: &[Corruption]) {
    for corrupt in corruptions {
        let mut parts = parts.clone();
        let violation = corrupt(&mut parts);
        assert_eq!(State::from_parts(parts).err(), Some(violation));
    }
}

pub(crate) fn registration(number: u64) -> Registration {
    Registration {
        previous: stint_core::Previous::default(),
        worker: worker(number),
        incarnation: Incarnation(1),
        capacity: CapacityMap::default(),
        actions: [(ACTION.into(), ActionOffer::default())].into(),
        ttl: Span::from_ms(10_000),
        profile: None,
    }
}

/// Returns a cluster whose workers offer `count` actions named 0, 1, 2 and so on.
pub(crate) fn with_actions(count: usize) -> Cluster {
    with_actions_at(Level::NEWEST, count)
}

pub(crate) fn with_actions_at(level: Level, count: usize) -> Cluster {
    let mut cluster = Cluster::at_level(level, 1_000_000, &[]);
    let all: Vec<_> =
        (0..count).map(|n| (ActionName::from(n.to_string()), ActionOffer::default())).collect();
    for (number, some) in (1..).zip(all.chunks(limits::ACTIONS_PER_WORKER_MAX)) {
        cluster.ok(Command::Register(Registration {
            incarnation: Incarnation(2),
            actions: some.iter().cloned().collect(),
            ..registration(number)
        }));
    }
    cluster
}

pub(crate) const fn exit(code: i32) -> Exit {
    Exit { cause: ExitCause::Own, code, signal: None }
}

impl Default for Cluster {
    fn default() -> Self {
        Self::empty(Level::NEWEST)
    }
}

impl Cluster {
    /// Creates a cluster without workers. The other constructors use the newest level unless they take one.
    pub(crate) fn empty(level: Level) -> Self {
        let state = State::from_parts(Parts { level, ..Parts::default() });
        Self { state: state.expect("a valid checkpoint"), now_ms: 0 }
    }

    /// Creates a cluster with one confirmed worker, number 1, that has this capacity.
    pub(crate) fn with_worker(capacity: &[(&str, u64)]) -> Self {
        Self::at(1_000_000, capacity)
    }

    /// Like [`Self::with_worker`], but starts at `now_ms`.
    pub(crate) fn at(now_ms: u64, capacity: &[(&str, u64)]) -> Self {
        Self::at_level(Level::NEWEST, now_ms, capacity)
    }

    pub(crate) fn at_level(level: Level, now_ms: u64, capacity: &[(&str, u64)]) -> Self {
        let mut cluster = Self { now_ms, ..Self::empty(level) };
        let new = Registration { capacity: amounts(capacity), ..registration(1) };
        cluster.ok(Command::Register(new));
        cluster.ok(Command::Confirm { worker: worker(1), epoch: Epoch(1) });
        cluster
    }

    pub(crate) fn apply(&mut self, command: Command) -> Outcome {
        self.state.apply(Timestamp::from_ms(self.now_ms), command)
    }

    /// Applies a command and panics if it is refused.
    pub(crate) fn ok(&mut self, command: Command) -> (Reply, Vec<Event>) {
        let outcome = self.apply(command);
        (outcome.reply.unwrap_or_else(|refusal| panic!("refused: {refusal}")), outcome.events)
    }

    pub(crate) fn submit(&mut self, new: NewJob) -> Arc<Job> {
        let (reply, _) = self.ok(Command::Submit(new));
        let Reply::Submitted(job) = reply else { panic!("no job was submitted: {reply:?}") };
        job
    }

    /// Asserts that the command exceeds the named limit by exactly one.
    pub(crate) fn assert_over_limit(&mut self, expected_what: &str, command: Command) {
        let reply = self.apply(command).reply;
        let Err(Refusal::OverLimit { what, got, limit }) = &reply else {
            panic!("expected a limit on {expected_what}, got {reply:?}")
        };
        assert!(what.contains(expected_what), "{expected_what}: the refusal names {what}");
        assert_eq!(*got, limit + 1, "{expected_what}");
    }

    /// Claims at most `max` jobs for worker 1.
    pub(crate) fn claim(&mut self, max: u32) -> Vec<Arc<Job>> {
        let (_, events) = self.ok(Command::claim(worker(1), Epoch(1), max));
        let claimed = |event| if let Event::Claimed(job) = event { Some(job) } else { None };
        events.into_iter().filter_map(claimed).collect()
    }

    /// Finishes a run and returns the events.
    pub(crate) fn finish(&mut self, job: &Job, exit: Exit) -> Vec<Event> {
        let lease = job.lease().expect("the job is running");
        let runs = vec![Finished {
            result_encoding: None,
            job: job.id,
            lease,
            exit,
            result: None,
            usage: None,
            output: None,
            error_line: None,
        }];
        let (reply, events) =
            self.ok(Command::Finish { worker: worker(1), epoch: Epoch(1), runs, claim: None });
        assert_eq!(reply, Reply::Finished { runs: vec![Ok(())], claimed: 0 });
        events
    }

    /// Returns a firing for the cron's next tick.
    pub(crate) fn next_tick(&self) -> Firing {
        let cron = self.state.cron(ACTION).expect("the cron exists");
        let tick = cron.next_run.expect("the cron has a next tick");
        Firing {
            kind: None,
            cron: ACTION.into(),
            generation: cron.generation,
            cursor: tick,
            passed: None,
            ticks: vec![tick],
            has_more: false,
            times: Vec::new(),
            next_run: Some(tick.plus(Span::from_ms(1_000))),
            day: None,
        }
    }

    pub(crate) fn check(&self) {
        invariant::check(&self.state).expect("a valid state");
        let restored = State::from_parts(self.state.parts()).expect("a valid checkpoint");
        assert!(restored == self.state, "the restored state differs from the original");
    }
}
