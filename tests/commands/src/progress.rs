//! Plays generated programs whose jobs wait for other jobs, on workers that claim only when an event wakes them.
//!
//! Time passes without commands, except for the deadlines that the state asks for. Whenever nothing is left to do at the
//! current time, three rules must hold:
//!
//! - *Progress:* some job runs that does not wait, or the state names each waiting job and what it waits for. If the jobs
//!   of a seed compete for only one thing, they must all finish.
//! - *No idle room:* a due job that fits starts, or a reservation explains why not. None explains a job whose waiter is
//!   in that reservation's way. No job that stays is said to be about to start.
//! - *No excess:* the jobs that are not waiting stay within the limit and the capacity.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::sync::Arc;

use stint_core::{
    ActionLimits, ActionOffer, CapacityMap, Command, Declare, DeclaredChange, Epoch, Event, Exit,
    ExitCause, Feature, Finished, Incarnation, Job, JobId, JobSpec, KeyPart, Level, Limit, NewJob,
    Parent, PerKey, Policy, Previous, Priority, Profile, Registration, Rule, Span, State,
    Timestamp, WaitReason, WorkerId, invariant,
};
use stint_test_rng::Rng;

const ACTIONS: [&str; 4] = ["a", "b", "c", "d"];
const CORES: u64 = 4;
const HOUR_MS: u64 = 3_600_000;

/// How often a replica looks at the waits of runs.
const REPORT_INTERVAL_MS: u64 = 500;

/// The time after which an awaited job must have been noticed, and after which nothing more happens.
const NOTICED_MS: u64 = 5_000;

/// The thing for which the jobs of a seed compete.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Scarce {
    Limit,
    Key,
    /// An ordered key that spans actions.
    SharedKey,
    Capacity,
    RunSlots,
    /// Both a limit and capacity, which jobs can take in opposite orders.
    Both,
    /// Capacity, some of which is held for hours. No job waits for another.
    Services,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Broken {
    Deadlock,
    AwaitedJobHeldBack,
    WorkerNotWoken,
    IdleRoom,
    Unexplained,
    Excess,
}

/// The work of one job: it computes, submits jobs and waits for them, and computes again.
#[derive(Debug, Clone)]
struct Program {
    depth: u64,
    next_step_at: u64,
    has_submitted: bool,
    awaited: Vec<JobId>,
}

struct World {
    rng: Rng,
    scarce: Scarce,
    state: State,
    now: u64,
    slots: usize,
    runs_max: u32,
    depths: BTreeMap<JobId, u64>,
    running: BTreeMap<JobId, Program>,
    woken: BTreeSet<WorkerId>,
    changed_at: u64,
}

#[test]
fn jobs_that_wait_for_jobs_make_progress() {
    for seed in 0..stint_test_rng::seeds(120) {
        let mut world = World::new(seed, Level::NEWEST);
        assert_eq!(world.play(), Ok(()), "seed {seed}, {:?}, at {}", world.scarce, world.now);
    }
}

#[test]
fn the_rules_find_the_faults_of_level_9() {
    let expected = [
        (Scarce::Limit, Broken::Deadlock),
        (Scarce::Capacity, Broken::AwaitedJobHeldBack),
        (Scarce::Services, Broken::WorkerNotWoken),
    ];
    for (scarce, broken) in expected {
        let mut worlds = (0..240).map(|seed| World::new(seed, Level::new(9)));
        let is_found = worlds.any(|mut it| it.scarce == scarce && it.play() == Err(broken));
        assert!(is_found, "no seed with {scarce:?} finds {broken:?}");
    }
}

impl World {
    fn new(seed: u64, level: Level) -> Self {
        use Scarce::{Both, Capacity, Key, Limit, RunSlots, Services, SharedKey};
        let mut rng = Rng::new(seed);
        let scarce = *rng.one_of(&[Limit, Key, Capacity, RunSlots, Both, Services]);
        let slots = *rng.one_of(&[1, 2, 3]);
        let is_shared = scarce == Key && level.supports(Feature::KeyTurns) && rng.one_in(2);
        let (scarce, slots) = if is_shared { (SharedKey, 1) } else { (scarce, slots) };
        let runs_max = if scarce == RunSlots { *rng.one_of(&[1, 2, 3]) } else { 1_000 };
        let (depths, running, woken) = Default::default();
        let (state, now, changed_at) = (State::default(), HOUR_MS, HOUR_MS);
        let mut world =
            Self { rng, scarce, state, now, slots, runs_max, depths, running, woken, changed_at };
        world.apply(Command::RaiseLevel { to: level });
        for number in 1..=world.rng.between(1, 3) {
            world.start_worker(WorkerId::new(number).expect("a small number"));
        }
        world.declare_limits();
        world
    }

    fn start_worker(&mut self, worker: WorkerId) {
        let profile =
            Profile { runs_max: self.runs_max, level: Level::NEWEST, ..Profile::default() };
        self.apply(Command::Register(Registration {
            worker,
            incarnation: Incarnation(1),
            capacity: cores(CORES),
            actions: ACTIONS.map(|action| (action.into(), ActionOffer::default())).into(),
            ttl: Span::from_ms(10_000),
            previous: Previous::default(),
            profile: Some(Arc::new(profile)),
        }));
        self.apply(Command::Confirm { worker, epoch: Epoch(1) });
    }

    /// Declares a limit that all actions but the first use, and with keys one for the second action instead.
    fn declare_limits(&mut self) {
        let max_running = u32::try_from(self.slots).ok().and_then(NonZeroU32::new);
        let mut rules = vec![Rule::Pool("db".to_owned(), Limit { max_running, rate: None }, None)];
        if self.scarce == Scarce::SharedKey {
            let per_key = PerKey { is_ordered: true, ..PerKey::new(Vec::new(), NonZeroU32::MIN) };
            rules = vec![Rule::Pool("db".to_owned(), Limit::default(), Some(per_key))];
        }
        if self.has_limit() {
            let limits = ActionLimits { uses: ["db".to_owned()].into(), ..ActionLimits::default() };
            rules.extend(ACTIONS[1..].iter().map(|it| Rule::Limits((*it).into(), limits.clone())));
        } else if self.scarce == Scarce::Key {
            let key = vec![KeyPart::Text("all".to_owned())];
            let per_key = max_running.map(|max_running| PerKey::new(key, max_running));
            rules.push(Rule::Limits(
                "b".into(),
                ActionLimits { per_key, ..ActionLimits::default() },
            ));
        }
        let changes = rules.into_iter().map(|it| DeclaredChange::PutRule(Box::new(it))).collect();
        let revision = self.state.revision();
        self.apply(Command::Declare(Box::new(Declare { set: "shop".into(), revision, changes })));
    }

    fn play(&mut self) -> Result<(), Broken> {
        let mut arrivals: Vec<_> = (0..12).map(|_| self.now + self.rng.below(3_000)).collect();
        arrivals.sort_unstable_by(|one, other| other.cmp(one));
        loop {
            while arrivals.pop_if(|at| *at <= self.now).is_some() {
                self.submit(0, None);
            }
            self.run_programs();
            self.report_waits();
            self.claim();
            self.check()?;
            let steps = self.running.values().filter(|it| it.awaited.is_empty());
            let next = steps.map(|it| it.next_step_at).chain(arrivals.last().copied()).min();
            if next.is_none() && self.now > self.changed_at + NOTICED_MS {
                return self.check_end();
            }
            let deadline = self.state.next_deadline().map(Timestamp::as_ms);
            // Renewals move the log's time, but wake no worker.
            let pause =
                if self.scarce == Scarce::Services { HOUR_MS / 4 } else { REPORT_INTERVAL_MS };
            self.now =
                next.into_iter().chain(deadline).fold(self.now + pause, u64::min).max(self.now);
            self.apply(Command::Tick);
        }
    }

    fn submit(&mut self, depth: u64, parent: Option<Parent>) -> JobId {
        let id = JobId::from_bytes(
            (1 + u128::try_from(self.depths.len()).expect("a small number")).to_be_bytes(),
        );
        let action = *self.rng.one_of(&ACTIONS);
        let capacity_map =
            self.has_capacity().then(|| cores(*self.rng.one_of(&[0, 1, 1, 1, 2, 4])));
        let priority = Priority::new(*self.rng.one_of(&[50, 50, 50, 10, 90])).expect("a priority");
        let spec = JobSpec { capacity_map, ..JobSpec::of(action) };
        let policy = Policy { priority, ..Policy::default() };
        self.depths.insert(id, depth);
        self.apply(Command::Submit(NewJob {
            parent,
            policy,
            ..NewJob::new(id, self.state.sequence(), spec)
        }));
        id
    }

    /// Takes the next step of each job whose time has come, or whose wait has ended.
    fn run_programs(&mut self) {
        for (id, mut program) in std::mem::take(&mut self.running) {
            let job = Arc::clone(self.state.job(id).expect("a running job"));
            let run = job.running_attempt().expect("a running job");
            if program.next_step_at <= self.now
                && !std::mem::replace(&mut program.has_submitted, true)
            {
                let may_wait = self.scarce != Scarce::Services && program.depth < 2;
                let count = if may_wait { *self.rng.one_of(&[0, 1, 1, 2]) } else { 0 };
                let parent = self.rng.one_in(3).then_some(Parent { job: id, lease: run.lease });
                program.awaited =
                    (0..count).map(|_| self.submit(program.depth + 1, parent)).collect();
            }
            if program.awaited.extract_if(.., |id| self.state.job(*id).is_none()).count() > 0 {
                program.next_step_at = self.now + self.rng.below(300);
            }
            if program.next_step_at > self.now || !program.awaited.is_empty() {
                self.running.insert(id, program);
                continue;
            }
            let exit = Exit { cause: ExitCause::Own, code: 0, signal: None };
            let (result, result_encoding, usage, output, error_line) = Default::default();
            let (job, lease) = (id, run.lease);
            let runs = vec![Finished {
                job,
                lease,
                exit,
                result,
                result_encoding,
                usage,
                output,
                error_line,
            }];
            self.apply(Command::Finish { worker: run.worker, epoch: run.epoch, runs, claim: None });
            self.woken.insert(run.worker);
        }
    }

    /// Does what the replica does that serves the waits.
    fn report_waits(&mut self) {
        let waits = self.running.iter().filter_map(|(job, program)| {
            let run = Parent { job: *job, lease: self.state.job(*job)?.lease()? };
            self.state.wait_to_report(run, program.awaited.iter().copied(), self.state.now(), false)
        });
        let waits: Vec<_> = waits.collect();
        if !waits.is_empty() {
            self.apply(Command::ReportWaits(waits));
        }
    }

    /// Lets the woken workers claim for as long as they are offered jobs.
    fn claim(&mut self) {
        for _ in 0..10_000 {
            let Some(worker) = self.woken.pop_first() else { return };
            if self.is_offered_jobs(worker) {
                let max = self.free_slots(worker).min(*self.rng.one_of(&[1, 2, 100]));
                self.apply(Command::claim(worker, Epoch(1), max));
                self.woken.insert(worker);
            }
        }
        panic!("workers are offered jobs that they do not get");
    }

    fn apply(&mut self, command: Command) {
        let outcome = self.state.apply(Timestamp::from_ms(self.now), command);
        assert!(outcome.reply.is_ok(), "{:?}", outcome.reply);
        let is_stored = self.state.level().supports(Feature::StoredWaits);
        for event in &outcome.events {
            if let Event::Claimed(job) = event {
                let is_service = self.scarce == Scarce::Services && self.rng.one_in(3);
                let next_step_at =
                    self.now + if is_service { 3 * HOUR_MS } else { 1 + self.rng.below(2_000) };
                let depth = self.depths[&job.id];
                self.running.insert(
                    job.id,
                    Program { depth, next_step_at, has_submitted: false, awaited: Vec::new() },
                );
            }
            if event.job().is_some() {
                self.changed_at = self.now;
            }
            if matches!(event, Event::LimitFreed | Event::Due(_))
                || matches!(event, Event::Claimed(job) if !is_stored && self.state.may_reserve(job))
            {
                self.woken.extend(self.state.workers().map(|worker| worker.id));
            }
        }
        if self.changed_at == self.now {
            assert_eq!(invariant::check(&self.state), Ok(()));
        }
    }

    fn check(&self) -> Result<(), Broken> {
        let holds = |rule: bool, broken| if rule { Ok(()) } else { Err(broken) };
        let workers = || self.state.workers().map(|worker| worker.id);
        holds(!workers().any(|worker| self.is_offered_jobs(worker)), Broken::WorkerNotWoken)?;
        let active = || self.jobs(|program| program.awaited.is_empty());
        holds(active().filter(|job| self.is_limited(job)).count() <= self.slots, Broken::Excess)?;
        holds(workers().all(|worker| used_cores(worker, active()) <= CORES), Broken::Excess)?;
        let is_soon = |job: &Job| self.state.why_waiting(job) == Some(WaitReason::Soon);
        let has_reasons = self.state.level().supports(Feature::StoredWaits);
        holds(!has_reasons || !self.state.jobs().any(|job| is_soon(job)), Broken::Unexplained)?;
        for job in self.state.jobs().filter(|job| job.is_claimable() && self.has_room(job)) {
            let waiter = self.jobs(|program| program.awaited.contains(&job.id)).next();
            let is_noticed = self.now > self.changed_at + REPORT_INTERVAL_MS;
            let blocks_all = self.state.workers().len() == 1 && self.scarce == Scarce::Capacity;
            let is_in_the_way = blocks_all && waiter.is_some_and(|it| it.need().amount("cpu") > 0);
            holds(!(is_noticed && is_in_the_way), Broken::AwaitedJobHeldBack)?;
            let is_explained = match self.state.why_waiting(job) {
                Some(WaitReason::Reserved { by }) => {
                    self.state.job(by[0]).is_some_and(|it| it.is_claimable())
                }
                // Level 9 stores no reservations.
                _ => !self.state.level().supports(Feature::StoredWaits),
            };
            holds(is_explained, Broken::IdleRoom)?;
        }
        Ok(())
    }

    fn check_end(&self) -> Result<(), Broken> {
        let named: BTreeSet<_> = self.state.waiting_runs().map(|(run, _)| run.id).collect();
        let has_reason = |job: &Arc<Job>| self.state.why_waiting(job) != Some(WaitReason::Soon);
        let is_named = self.running.keys().all(|id| named.contains(id))
            && !self.running.is_empty()
            && self.state.jobs().all(has_reason);
        let is_fine = self.state.live_count() == 0 || self.scarce == Scarce::Both && is_named;
        if is_fine { Ok(()) } else { Err(Broken::Deadlock) }
    }

    fn jobs(&self, is_wanted: impl Fn(&Program) -> bool) -> impl Iterator<Item = &Arc<Job>> {
        let wanted = self.running.iter().filter(move |(_, program)| is_wanted(program));
        wanted.filter_map(|(id, _)| self.state.job(*id))
    }

    fn has_room(&self, job: &Job) -> bool {
        let holders = self.jobs(|_| true).filter(|it| self.is_limited(it)).count();
        let fits = |worker| {
            let free = CORES.saturating_sub(used_cores(worker, self.jobs(|_| true)));
            self.free_slots(worker) > 0 && job.need().amount("cpu") <= free
        };
        (!self.is_limited(job) || holders < self.slots)
            && self.state.workers().any(|worker| fits(worker.id))
    }

    fn is_offered_jobs(&self, worker: WorkerId) -> bool {
        !self.state.would_get(worker, usize::from(self.free_slots(worker) > 0)).is_empty()
    }

    fn free_slots(&self, worker: WorkerId) -> u32 {
        let runs = self.jobs(|_| true).filter(|job| job.extra().worker == Some(worker)).count();
        self.runs_max.saturating_sub(u32::try_from(runs).expect("a small number"))
    }

    fn is_limited(&self, job: &Job) -> bool {
        self.has_limit() && job.spec.action != "a"
            || self.scarce == Scarce::Key && job.spec.action == "b"
    }

    fn has_limit(&self) -> bool {
        matches!(self.scarce, Scarce::Limit | Scarce::SharedKey | Scarce::Both)
    }

    fn has_capacity(&self) -> bool {
        matches!(self.scarce, Scarce::Capacity | Scarce::Both | Scarce::Services)
    }
}

fn cores(count: u64) -> CapacityMap {
    [("cpu".to_owned(), count)].into_iter().collect()
}

fn used_cores<'a>(worker: WorkerId, jobs: impl Iterator<Item = &'a Arc<Job>>) -> u64 {
    jobs.filter(|job| job.extra().worker == Some(worker)).map(|job| job.need().amount("cpu")).sum()
}
