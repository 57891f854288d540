//! The work that a restore holds delays nothing, and keeps its limits when it returns.

use std::assert_matches;
use std::collections::BTreeMap;
use std::num::NonZeroU32;

use stint_core::{
    ActionLimits, After, Command, DeclaredChange, Filter, JobId, Level, Limit, NewJob,
    NewMaintenance, PerKey, Policy, Predecessor, Rule, Start, Status, Timestamp, UniqueUntil,
    WaitReason, When,
};
use stint_test_rng::Rng;

use super::cluster::{Cluster, WORK, put_script, put_workflow, step};
use super::limits::{pool, uses};

const WEEK_MS: u64 = 7 * 86_400_000;
const RELEASE: Command = Command::EndMaintenance { id: NewMaintenance::RESTORE };

/// The actions, each with the name of the one slot that its jobs share.
const ACTIONS: [(&str, Option<&str>); 7] = [
    ("flow", None),
    ("script", None),
    ("limited-flow", Some("own")),
    ("keyed-flow", Some("flow key")),
    ("keyed-script", Some("script key")),
    ("pooled-flow", Some("pool")),
    ("pooled-script", Some("pool")),
];

impl Cluster {
    fn with_all_limits(level: Level) -> Self {
        let mut cluster = Self::at_level(level);
        let put = |(name, _): (&str, _)| {
            let steps = vec![step("a", &[]), step("b", &["a"])];
            if name.ends_with("flow") { put_workflow(name, steps) } else { put_script(name, "") }
        };
        let rule =
            |name: &str, it| DeclaredChange::PutRule(Box::new(Rule::Limits(name.into(), it)));
        let own = Limit { max_running: Some(NonZeroU32::MIN), rate: None };
        let per_key = Some(PerKey::new(Vec::new(), NonZeroU32::MIN));
        let keyed = ActionLimits { per_key, ..ActionLimits::default() };
        let limits = [
            rule("limited-flow", ActionLimits { own, ..ActionLimits::default() }),
            rule("keyed-flow", keyed.clone()),
            rule("keyed-script", keyed),
            pool("pool", 1),
            uses("pooled-flow", "pool"),
            uses("pooled-script", "pool"),
        ];
        cluster.declare(ACTIONS.map(put).into_iter().chain(limits).collect());
        cluster
    }

    /// Restores a backup that is a minute old.
    pub(super) fn restore(&mut self) {
        self.ok(Command::ResetAfterRecovery);
        self.ok(Command::StartMaintenance(Box::new(NewMaintenance::after_restore("restore"))));
        self.wait(60_000);
        self.restart_worker(true);
    }

    fn held(&self) -> Vec<JobId> {
        let filter = Filter { is_held: true, ..Filter::default() };
        let mut all = self.state.list(&filter, None, usize::MAX);
        all.sort_by_key(|job| job.sequence);
        all.iter().map(|job| job.id).collect()
    }

    /// Submits a job, claims, or ends a job. Returns the actions of the processes that run afterwards.
    fn act(&mut self, rng: &mut Rng, submits: bool) -> Vec<String> {
        let running = |cluster: &Self| {
            let mut all: Vec<_> =
                cluster.state.jobs().filter(|job| job.lease().is_some()).cloned().collect();
            all.sort_by_key(|job| job.sequence);
            all
        };
        self.now_ms += 1;
        if submits && rng.one_in(2) {
            let new = self.new_job(rng.one_of(&ACTIONS).0);
            let unique_key = rng.one_in(2).then(|| "key".to_owned());
            self.submit(NewJob { policy: Policy { unique_key, ..Policy::default() }, ..new });
        } else if rng.one_in(2) && !running(self).is_empty() {
            self.exit(rng.one_of(&running(self)).id, 0, "");
        } else {
            self.claim();
        }
        running(self).iter().map(|job| job.spec.action.to_string()).collect()
    }

    /// Returns a slot or unique key that several running processes use.
    fn overused(&self) -> Option<String> {
        let mut users = BTreeMap::<String, u32>::new();
        for job in self.state.jobs().filter(|job| job.lease().is_some()) {
            let root = self.job(job.step().map_or(job.id, |step| step.root));
            let slot = ACTIONS.iter().find(|(name, _)| root.spec.action == *name)?.1;
            let key = root.policy.unique_key.as_ref().map(|_| root.spec.action.as_str());
            for name in slot.into_iter().chain(key) {
                *users.entry(name.to_owned()).or_default() += 1;
            }
        }
        users.into_iter().find(|(_, count)| *count > 1).map(|(name, _)| name)
    }
}

/// Compares a restored cluster with an empty one under the same work, and then releases the held jobs.
fn find_fault(seed: u64, backup_level: Level, level: Level) -> Result<(), String> {
    let (mut rng, mut cluster) = (Rng::new(seed), Cluster::with_all_limits(backup_level));
    for _ in 0..20 {
        cluster.act(&mut rng, true);
    }
    cluster.restore();
    cluster.claim();
    cluster.ok(Command::RaiseLevel { to: level });
    let held = cluster.held();
    let mut empty = Cluster::with_all_limits(level);
    let mut rngs = [Rng::new(!seed), Rng::new(!seed)];
    for turn in 0..20 {
        if cluster.act(&mut rngs[0], true) != empty.act(&mut rngs[1], true) {
            return Err(format!("held work has changed turn {turn}"));
        }
    }
    cluster.budget.jobs = *rng.one_of(&[1, 1_000]);
    cluster.ok(RELEASE);
    for turn in 0..1_000 {
        cluster.act(&mut rng, turn < 10);
        if let Some(name) = cluster.overused() {
            return Err(format!("two jobs use {name}"));
        }
        if cluster.state.live_count() == 0 && turn >= 10 {
            break;
        }
    }
    let undone = held.iter().find(|id| cluster.job(**id).status != Status::Done);
    undone.map_or(Ok(()), |id| Err(format!("{:?} is undone", cluster.job(*id))))
}

#[test]
fn held_work_neither_delays_nor_overlaps_other_work() {
    for seed in 0..24 {
        let backup_level = if seed % 2 == 0 { Level::new(9) } else { Level::NEWEST };
        assert_eq!(find_fault(seed, backup_level, Level::NEWEST), Ok(()), "seed {seed}");
    }
}

#[test]
fn the_held_work_of_level_9_delays_other_work() {
    assert!((0..24).any(|seed| find_fault(seed, Level::new(9), Level::new(9)).is_err()));
}

#[test]
fn a_restore_holds_only_work_that_could_have_run() {
    let mut cluster = Cluster::new();
    let mut submit = |delay_ms, after: Option<JobId>| {
        let scheduled_at = Some(Timestamp::from_ms(cluster.now_ms + delay_ms));
        let jobs = Vec::from_iter(after.map(|job| Predecessor { job, conclusion: None }));
        let start = after.map(|_| Box::new(Start::After(After { jobs, when: When::default() })));
        let new = NewJob { scheduled_at, start, ..cluster.new_job(WORK) };
        cluster.submit(new)
    };
    let (soon, next_week) = (submit(30_000, None), submit(WEEK_MS, None));
    let (after_soon, after_next_week) = (submit(0, Some(soon)), submit(0, Some(next_week)));
    submit(0, Some(after_next_week));
    cluster.restore();
    assert_eq!(cluster.held(), [soon, after_soon]);
    cluster.wait(WEEK_MS);
    assert_eq!(cluster.claim().iter().map(|job| job.id).collect::<Vec<_>>(), [next_week]);
}

#[test]
fn a_released_job_does_not_wait_for_a_delayed_twin() {
    let mut cluster = Cluster::new();
    let policy = Policy { unique_key: Some("key".to_owned()), ..Policy::default() };
    let new = NewJob { policy: policy.clone(), ..cluster.new_job(WORK) };
    let held = cluster.submit(new);
    cluster.restore();
    let scheduled_at = Some(Timestamp::from_ms(cluster.now_ms + WEEK_MS));
    let new = NewJob { policy, scheduled_at, ..cluster.new_job(WORK) };
    let twin = cluster.submit(new);
    cluster.ok(RELEASE);
    for id in [held, twin] {
        assert_eq!(cluster.claim().iter().map(|job| job.id).collect::<Vec<_>>(), [id]);
        cluster.exit(id, 0, "");
        cluster.wait(WEEK_MS);
    }
}

#[test]
fn a_displaced_twin_returns_when_the_key_is_free() {
    for unique_until in [UniqueUntil::Finished, UniqueUntil::Started] {
        let mut cluster = Cluster::new();
        let policy = Policy { unique_key: Some("k".to_owned()), unique_until, ..Policy::default() };
        let new = NewJob { policy: policy.clone(), retries: Some(1), ..cluster.new_job(WORK) };
        let held = cluster.submit(new);
        cluster.restore();
        let new = NewJob { policy, ..cluster.new_job(WORK) };
        let twin = cluster.submit(new);
        cluster.ok(RELEASE);
        cluster.claim();
        if unique_until == UniqueUntil::Finished {
            cluster.exit(held, 1, "");
            cluster.wait(WEEK_MS);
            let retries: Vec<_> = cluster.claim().iter().map(|it| (it.id, it.retry_from)).collect();
            assert_matches!(retries[..], [(_, from)] if from == held);
            cluster.exit(retries[0].0, 0, "");
        }
        assert_eq!(cluster.claim().iter().map(|job| job.id).collect::<Vec<_>>(), [twin]);
    }
}

#[test]
fn a_released_run_takes_any_free_slot() {
    for raises_limit in [false, true] {
        let mut cluster = Cluster::with_all_limits(Level::NEWEST);
        cluster.declare(vec![pool("pool", 2)]);
        let run = cluster.start("pooled-flow");
        cluster.restore();
        let others = [0; 2].map(|_| cluster.start("pooled-script"));
        cluster.claim();
        cluster.ok(RELEASE);
        let step = cluster.step(run, "a");
        assert_matches!(cluster.state.why_waiting(&step), Some(WaitReason::Limit { .. }));
        assert!(cluster.held().contains(&run));
        if raises_limit {
            cluster.declare(vec![pool("pool", 3)]);
        } else {
            cluster.exit(others[1], 0, "");
        }
        assert_eq!(cluster.claim().iter().map(|job| job.id).collect::<Vec<_>>(), [step.id]);
    }
}
