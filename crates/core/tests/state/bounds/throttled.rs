//! Random histories under changing limits, verified by the promise checkers: no limit is exceeded, no
//! runnable job waits, workers are woken when a limit frees up, and each failure is reported once.

use std::collections::BTreeSet;
use std::sync::Arc;

use stint_checkers::{Entry, Limits, PendingNotifications};
use stint_core::{
    ActionLimits, ActionOffer, Command, DeclaredChange, Event, Finished, Incarnation, Job, JobSpec,
    KeyPart, Limit, NewJob, Occasion, PerKey, Policy, Priority, Rate, Registration, Rule, RuleKey,
    Span, WaitReason,
};
use stint_test_rng::Rng;

use super::cluster::{ACTION, Cluster, amounts, exit, new_job, number, registration, worker};
use super::rules::{action, by, nonzero, notify_rule, put};

const ACTIONS: [&str; 2] = [ACTION, "mix"];
const SEEDS: u64 = 30;
const STEPS: u64 = 250;

struct Play {
    seed: u64,
    rng: Rng,
    cluster: Cluster,
    limits: Limits,
    pending: PendingNotifications,
    /// The jobs that were held back by a limit after the previous entry.
    held: Vec<Arc<Job>>,
    reasons: BTreeSet<&'static str>,
}

#[test]
fn limits_hold_and_never_block_runnable_jobs() {
    let mut reasons = BTreeSet::new();
    for seed in 0..stint_test_rng::seeds(SEEDS) {
        let mut cluster = Cluster::with_notifier(2);
        let pool = put(Rule::Pool("db".into(), Limit::default(), None));
        cluster.rule([pool, notify_rule(action(), by("ops", &[Occasion::Failure]))]);
        let (rng, limits, pending) =
            (Rng::new(seed), Limits::default(), PendingNotifications::default());
        let mut play = Play { seed, rng, cluster, limits, pending, held: Vec::new(), reasons };
        play.restart(1);
        play.restart(2);
        (0..STEPS).for_each(|step| play.step(step));
        reasons = play.reasons;
    }
    assert_eq!(reasons, ["key", "limit", "rate"].into());
}

impl Play {
    fn step(&mut self, step: u64) {
        let which = 1 + self.rng.below(2);
        match self.rng.below(40) {
            0..12 => self.submit(step),
            12..22 => self.claim(which),
            22..31 => self.finish(),
            31..34 => self.pass_time(),
            34..37 => self.declare(),
            37 => self.restart(which),
            _ => {
                if let Some(job) = self.any_job(|_| true) {
                    self.apply(Command::Cancel { job: job.id });
                }
            }
        }
    }

    fn apply(&mut self, command: Command) -> Vec<Event> {
        let (seed, (_, events)) = (self.seed, self.cluster.ok(command));
        self.cluster.check();
        let state = &self.cluster.state;
        let entry = Entry::after(state, &events);
        self.limits.check_entry(&entry, &mut |what| panic!("seed {seed}: {what}"));
        self.pending.check_entry(&entry, &mut |what| panic!("seed {seed}: {what}"));
        let is_freed = self.held.iter().any(|job| self.limits.exceeded_limit(job).is_none());
        assert!(
            !is_freed || events.contains(&Event::LimitFreed),
            "seed {seed}: no worker was woken"
        );
        self.held = self
            .waiting()
            .filter(|job| self.limits.exceeded_limit(job).is_some())
            .cloned()
            .collect();
        for job in &self.held {
            self.reasons.insert(match state.why_waiting(job) {
                Some(WaitReason::Key { .. }) => "key",
                Some(WaitReason::Limit { .. }) => "limit",
                Some(WaitReason::Rate { until, .. }) => {
                    assert!(state.next_deadline().is_some_and(|next| next <= until), "seed {seed}");
                    "rate"
                }
                Some(WaitReason::NoWorkerHas(_)) => continue,
                other => panic!("seed {seed}: a limited job reports {other:?}"),
            });
        }
        events
    }

    fn waiting(&self) -> impl Iterator<Item = &Arc<Job>> {
        let all = self.cluster.state.jobs();
        all.filter(|job| job.is_claimable() && ACTIONS.contains(&job.spec.action.as_str()))
    }

    fn has_key(&self, job: &Job) -> bool {
        let rule = self.cluster.state.rule(&RuleKey::Limits(job.spec.action.clone()));
        rule.is_some_and(|it| it.rule.per_key().is_some())
    }

    fn any_job(&mut self, is_fit: fn(&Job) -> bool) -> Option<Arc<Job>> {
        let all = self.cluster.state.jobs().filter(|job| is_fit(job));
        all.max_by_key(|_| self.rng.next()).cloned()
    }

    fn submit(&mut self, step: u64) {
        let rng = &mut self.rng;
        let parameters = ["a", "b"].map(|name| (name.to_owned(), rng.below(3).to_string()));
        // Half of the seeds use a single shape. The largest amount fits on no worker.
        let cpu = rng.weighted(&[(9, 1), (4, 3), (1, 9)]) * (self.seed % 2);
        let spec = JobSpec {
            parameters: Some(parameters.into()),
            capacity_map: Some(amounts(&[("cpu", cpu)])),
            ..JobSpec::of(rng.weighted(&ACTIONS.map(|action| (1, action))))
        };
        let priority = Priority::new(50 + rng.below(2)).expect("a level");
        let (policy, retries) =
            (Policy { priority, ..Policy::default() }, Some(rng.one_in(3).into()));
        self.apply(Command::Submit(NewJob { spec, policy, retries, ..new_job(step) }));
    }

    /// Claims jobs, and checks that the claim starts with the first runnable job and stops only at `max` or
    /// when none is left. Only a job that is ahead in line or in turn and needs several things may hold one back.
    fn claim(&mut self, which: u64) {
        let (worker, max) = (worker(which), nonzero(1 + self.rng.below(4)).get());
        let first = |play: &Self| {
            let has = play.cluster.state.worker(worker).expect("it is registered");
            let may = play.waiting().filter(|job| has.fits(&job.need()));
            let may = may.filter(|job| play.limits.exceeded_limit(job).is_none());
            let place = |job: &&Arc<Job>| (100 - job.policy.priority.level(), job.sequence);
            let first = may.min_by_key(place);
            let mut ahead =
                play.waiting().filter(|job| Some(place(job)) < first.as_ref().map(place));
            let state = &play.cluster.state;
            let mut reserving = state.reservations().filter_map(|it| state.job(it.job));
            let has_turn = first.is_some_and(|first| {
                play.has_key(first) && reserving.any(|it| it.spec.action == first.spec.action)
            });
            (
                has.epoch,
                first.map(|job| job.id),
                ahead.any(|job| play.cluster.state.may_reserve(job)) || has_turn,
            )
        };
        let (epoch, expected, may_be_held) = first(self);
        let is_mixed = self.waiting().any(|job| job.policy.priority != Priority::default());
        let takes_turns =
            expected.and_then(|id| self.cluster.state.job(id)).is_some_and(|it| self.has_key(it));
        let overtakes = self.cluster.state.parts().overtakes;
        let events = self.apply(Command::claim(worker, epoch, max));
        let claimed: Vec<_> = events.iter().filter_map(Event::job).map(|job| job.id).collect();
        // The oldest jobs get a share of the starts that priority decides.
        let is_shared = is_mixed && self.cluster.state.parts().overtakes != overtakes;
        let is_first = claimed.first().copied() == expected || is_shared;
        // `workflows/key_model.rs` checks the turns of keys.
        let is_first = is_first || takes_turns;
        assert!(may_be_held || is_first, "seed {}", self.seed);
        let has_enough = number(claimed.len()) == u64::from(max);
        let (_, left, may_be_held) = first(self);
        assert!(has_enough || left.is_none() || may_be_held, "seed {}: more could run", self.seed);
    }

    fn finish(&mut self) {
        let Some(job) = self.any_job(|job| job.running_attempt().is_some()) else { return };
        let run = job.running_attempt().expect("the job is running");
        let exit = exit(self.rng.one_in(2).into());
        let runs = vec![Finished {
            result_encoding: None,
            job: job.id,
            lease: run.lease,
            exit,
            result: None,
            usage: None,
            output: None,
            error_line: None,
        }];
        self.apply(Command::Finish { worker: run.worker, epoch: run.epoch, runs, claim: None });
    }

    fn pass_time(&mut self) {
        self.cluster.now_ms += self.rng.weighted(&[(2, 1), (3, 499), (3, 1_000), (1, 60_000)]);
        self.apply(Command::Tick);
    }

    fn declare(&mut self) {
        let rng = &mut self.rng;
        let max_running = rng.one_in(2).then(|| nonzero(1 + rng.below(4)));
        let (count, burst) = (nonzero(1 + rng.below(2)), Some(nonzero(1 + rng.below(3))));
        let rate = rng.one_in(3).then_some(Rate { count, per: Span::from_ms(1_000), burst });
        let key = vec![KeyPart::Parameter(rng.weighted(&[(1, "a"), (1, "b")]).to_owned())];
        let limits = ActionLimits {
            own: Limit { max_running, rate },
            per_key: (!rng.one_in(4)).then(|| PerKey::new(key, nonzero(1 + rng.below(2)))),
            uses: rng.one_in(2).then(|| "db".to_owned()).into_iter().collect(),
            prefetch: None,
        };
        let action = rng.weighted(&ACTIONS.map(|action| (1, action))).into();
        let change = match rng.below(8) {
            0 => DeclaredChange::RemoveRule(RuleKey::Limits(action)),
            1 | 2 => put(Rule::Pool("db".into(), limits.own, None)),
            _ => put(Rule::Limits(action, limits)),
        };
        self.apply(self.cluster.declare_command("shop", [change]));
    }

    /// Restarts a worker, which loses its runs.
    fn restart(&mut self, which: u64) {
        let incarnation = Incarnation(self.rng.next());
        self.apply(Command::Register(Registration {
            incarnation,
            capacity: amounts(&[("cpu", 6)]),
            actions: ACTIONS.map(|action| (action.into(), ActionOffer::default())).into(),
            ..registration(which)
        }));
        let epoch = self.cluster.state.worker(worker(which)).expect("it is registered").epoch;
        self.apply(Command::Confirm { worker: worker(which), epoch });
    }
}
