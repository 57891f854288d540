//! Benchmarks the state machine: each step of a job's lifecycle with 10,000 jobs queued, and the cost of a
//! claim for different queue lengths, with and without concurrency keys and teams.
//!
//! `cargo bench -p stint-core --bench apply`

#![expect(
    clippy::disallowed_types,
    clippy::print_stdout,
    reason = "a benchmark shares a state, reads a clock and prints; the core itself does not"
)]

use std::hint::black_box;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Instant;

use criterion::{BatchSize, Criterion, criterion_group, criterion_main};
use stint_core::{
    ActionLimits, ActionOffer, CapacityMap, Command, Declare, DeclaredChange, DeclaredOffer, Epoch,
    Event, Exit, ExitCause, Finished, Incarnation, JobId, JobSpec, KeyPart, Level, NewJob, Offer,
    Outcome, PerKey, Profile, Registration, Rule, Span, State, Team, Timestamp, WorkerId,
};

const QUEUED: u64 = 10_000;

/// The most jobs that one claim returns under load.
const BATCH: u32 = 64;

/// A state with one worker and a queue, and a generator of jobs.
struct Bench {
    state: State,
    next: u64,
    /// The number of distinct capacity maps among the jobs.
    shapes: u64,
    /// The number of distinct `customer` values. If zero, the jobs have no parameters.
    customers: u64,
    worker: WorkerId,
}

const EPOCH: Epoch = Epoch(1);

impl Bench {
    fn new(queued: u64, shapes: u64) -> Self {
        let worker = WorkerId::new(1).expect("a small number");
        let mut bench = Self { state: State::default(), next: 0, shapes, customers: 0, worker };
        bench.apply(Command::RaiseLevel { to: Level::NEWEST });
        bench.apply(Command::Register(Registration {
            previous: stint_core::Previous::default(),
            worker,
            incarnation: Incarnation(1),
            capacity: [("cpu".to_owned(), 1 << 32)].into_iter().collect(),
            actions: [("noop".into(), ActionOffer::default())].into(),
            ttl: Span::from_ms(10_000),
            profile: None,
        }));
        bench.apply(Command::Confirm { worker, epoch: EPOCH });
        for _ in 0..queued {
            bench.submit();
        }
        bench
    }

    fn apply(&mut self, command: Command) -> Outcome {
        let outcome = self.state.apply(Timestamp::from_ms(1_000), command);
        assert!(outcome.reply.is_ok(), "{:?}", outcome.reply);
        outcome
    }

    /// Creates this many teams, whose names are numbers. Each has a set and an action of its own name.
    fn with_teams(teams: u64) -> Self {
        let mut bench = Self::new(0, 1);
        let put = |rule| DeclaredChange::PutRule(Box::new(rule));
        for name in (0..teams).map(|number| number.to_string()) {
            let (name, definition) = (name.as_str(), String::new());
            bench.declare("teams", vec![put(Rule::Team(name.into(), Team::default()))]);
            let action =
                DeclaredChange::PutAction { name: name.into(), definition, offer: Box::default() };
            bench.declare(name, vec![action, put(Rule::Owner(name.into(), name.into()))]);
        }
        bench.apply(Command::Offer(Box::new(Offer {
            worker: bench.worker,
            epoch: EPOCH,
            number: 1,
            capacity: CapacityMap::default(),
            actions: [].into(),
            declared: Some(DeclaredOffer { number: u64::MAX, ..DeclaredOffer::default() }),
            profile: Some(Arc::new(Profile { keeps_runs: true, ..Profile::default() })),
        })));
        bench
    }

    fn declare(&mut self, set: &str, changes: Vec<DeclaredChange>) {
        let declare = Declare { set: set.into(), revision: self.state.revision(), changes };
        self.apply(Command::Declare(Box::new(declare)));
    }

    fn limit_per_customer(&mut self, max_running: u32) {
        let key = vec![KeyPart::Parameter("customer".to_owned())];
        let per_key = NonZeroU32::new(max_running).map(|max_running| PerKey::new(key, max_running));
        let rule = Rule::Limits("noop".into(), ActionLimits { per_key, ..Default::default() });
        self.declare("", vec![DeclaredChange::PutRule(Box::new(rule))]);
    }

    fn submit_for(&mut self, team: u64) -> JobId {
        let new = NewJob { spec: JobSpec::of(team.to_string()), ..self.draw() };
        let id = new.id;
        self.apply(Command::Submit(new));
        id
    }

    fn submit(&mut self) -> Outcome {
        let new = self.draw();
        self.apply(Command::Submit(new))
    }

    fn draw(&mut self) -> NewJob {
        self.next += 1;
        let id = JobId::from_bytes((u128::from(self.next) << 64).to_be_bytes());
        let need = (self.shapes > 1).then(|| ("cpu".to_owned(), 1 + self.next % self.shapes));
        let capacity_map = need.map(|need| [need].into_iter().collect::<CapacityMap>());
        let customer = self.next.checked_rem(self.customers);
        let parameters = customer.map(|n| [("customer".to_owned(), format!("c-{n}"))].into());
        let spec = JobSpec { parameters, capacity_map, ..JobSpec::of("noop") };
        NewJob::new(id, self.state.sequence(), spec)
    }

    fn claim(&mut self, max: u32) -> Vec<Finished> {
        let command = Command::claim(self.worker, EPOCH, max);
        let finished = |event: &Event| {
            let Event::Claimed(job) = event else { return None };
            let exit = Exit { cause: ExitCause::Own, code: 0, signal: None };
            Some(Finished {
                result_encoding: None,
                job: job.id,
                lease: job.lease().expect("the job is running"),
                exit,
                result: None,
                usage: None,
                output: None,
                error_line: None,
            })
        };
        self.apply(command).events.iter().filter_map(finished).collect()
    }

    fn finish(&mut self, runs: Vec<Finished>) -> Outcome {
        self.apply(Command::Finish { worker: self.worker, epoch: EPOCH, runs, claim: None })
    }
}

fn apply(criterion: &mut Criterion) {
    let mut bench = Bench::new(QUEUED, 1);
    criterion.bench_function("submit, and cancel", |b| {
        b.iter(|| {
            black_box(bench.submit());
            let id = JobId::from_bytes((u128::from(bench.next) << 64).to_be_bytes());
            bench.apply(Command::Cancel { job: id })
        });
    });
    let mut bench = Bench::new(QUEUED, 1);
    criterion.bench_function("64 jobs: submit, claim, finish", |b| {
        b.iter(|| {
            for _ in 0..BATCH {
                black_box(bench.submit());
            }
            let runs = bench.claim(BATCH);
            bench.finish(runs)
        });
    });
    let bench = std::cell::RefCell::new(Bench::new(QUEUED, 1));
    criterion.bench_function("finish 64 jobs", |b| {
        b.iter_batched(
            || {
                let mut bench = bench.borrow_mut();
                for _ in 0..BATCH {
                    bench.submit();
                }
                bench.claim(BATCH)
            },
            |runs| bench.borrow_mut().finish(runs),
            BatchSize::PerIteration,
        );
    });
}

fn batch(criterion: &mut Criterion) {
    let id_sequence = || {
        let mut bench = Bench { customers: 100, ..Bench::new(QUEUED, 1) };
        let jobs: Vec<_> = (0..10_000).map(|_| bench.draw()).collect();
        (bench, jobs)
    };
    criterion.bench_function("a batch of 10,000 jobs", |b| {
        b.iter_batched_ref(
            id_sequence,
            |(bench, jobs)| bench.apply(Command::SubmitAll(std::mem::take(jobs))),
            BatchSize::PerIteration,
        );
    });
}

fn queues(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("submit, claim, finish");
    for (queued, shapes) in [(1_000, 1), (499_000, 1), (1_000, 1_000), (499_000, 1_000)] {
        let mut bench = Bench::new(queued, shapes);
        group.bench_function(format!("{queued} queued, {shapes} capacity maps"), |b| {
            b.iter(|| {
                black_box(bench.submit());
                let runs = bench.claim(1);
                bench.finish(runs)
            });
        });
    }
}

/// Runs one job of each team through a single slot, while the first team has a backlog. Each must get its turn.
fn teams(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("a job of each team");
    for (queued, teams) in [(1_000, 2), (100_000, 2), (100_000, 64)] {
        let mut bench = Bench::with_teams(teams);
        for _ in 0..queued {
            bench.submit_for(0);
        }
        group.bench_function(format!("{queued} queued, {teams} teams"), |b| {
            b.iter(|| {
                let mut waiting: Vec<_> = (1..teams).map(|team| bench.submit_for(team)).collect();
                bench.submit_for(0);
                for _ in 0..teams {
                    let runs = bench.claim(1);
                    waiting.retain(|id| runs.iter().all(|run| run.job != *id));
                    bench.finish(runs);
                }
                assert!(waiting.is_empty(), "{} teams have missed their turn", waiting.len());
            });
        });
    }
}

/// Compares 100,000 jobs of 10,000 customers without a limit, and with a limit of one running job per
/// customer. The two cases alternate, so that background load affects both equally.
fn keys(_: &mut Criterion) {
    let mut both = [false, true].map(|has_keys| {
        let mut bench = Bench { customers: 10_000, ..Bench::new(0, 1) };
        if has_keys {
            bench.limit_per_customer(1);
        }
        (0..100_000).for_each(|_| drop(bench.submit()));
        (bench, Vec::new(), Vec::new())
    });
    for _ in 0..5_000 {
        for (bench, claims, lives) in &mut both {
            let began = Instant::now();
            let runs = bench.claim(BATCH);
            claims.push(began.elapsed());
            assert_eq!(u32::try_from(runs.len()), Ok(BATCH));
            bench.finish(runs);
            (0..BATCH).for_each(|_| drop(bench.submit()));
            lives.push(began.elapsed());
        }
    }
    let [(_, claims, lives), (_, keyed_claims, keyed_lives)] = both;
    for (what, times) in [("claim", [claims, keyed_claims]), ("life", [lives, keyed_lives])] {
        let [plain, keyed] = times.map(|mut all| {
            let middle = all.len() / 2;
            *all.select_nth_unstable(middle).1 / BATCH
        });
        let ratio = keyed.div_duration_f64(plain);
        println!("{what} of a job: {plain:?} without keys, {keyed:?} with keys: {ratio:.2} times");
    }
}

/// Compares jobs of one customer that have 1,000 capacity maps, without a limit and with a limit for that customer.
fn shapes_of_one_key(_: &mut Criterion) {
    let [plain, keyed] = [false, true].map(|has_keys| {
        let mut bench = Bench { customers: 1, ..Bench::new(0, 1_000) };
        if has_keys {
            bench.limit_per_customer(1_000);
        }
        let jobs: Vec<_> = (0..QUEUED).map(|_| bench.draw()).collect();
        let ids: Vec<_> = jobs.iter().map(|job| job.id).collect();
        let began = Instant::now();
        bench.apply(Command::SubmitAll(jobs));
        let submitted = Instant::now();
        let runs = bench.claim(BATCH);
        let waiting = ids.into_iter().skip(runs.len());
        bench.finish(runs);
        let finished = Instant::now();
        waiting.for_each(|job| drop(bench.apply(Command::Cancel { job })));
        [submitted - began, finished - submitted, finished.elapsed()]
    });
    let phases = ["a batch of 10,000", "claiming and finishing 64", "canceling the rest"];
    for (what, (plain, keyed)) in phases.iter().zip(plain.into_iter().zip(keyed)) {
        let ratio = keyed.div_duration_f64(plain);
        println!("{what}: {plain:?} without a key, {keyed:?} with one: {ratio:.2} times");
    }
}

criterion_group!(benches, shapes_of_one_key, keys, apply, batch, queues, teams);
criterion_main!(benches);
