//! Compares debouncing with a model that knows only the submissions and the starts.
//!
//! Each start has the last value of its key, at the time that the model computes. A key has at most one waiting job and one
//! running job. When all jobs have ended, the last value has started.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_core::{
    CapacityMap, Command, DeclaredOffer, EndKind, Event, ExitCause, Job, JobId, Level, NewJob,
    NewJobExtra, NewMaintenance, Offer, Profile, Replace, Reply, Span, Status,
};
use stint_test_rng::Rng;

use super::cluster::{Cluster, FLOW, WORK, approval, parameter, put_retried, step, worker};

const RETRIED: &str = "retried";

/// The requested values and times of one key.
#[derive(Default)]
struct Wanted {
    value: String,
    due_ms: u64,
    /// The time of the first submission since the last start.
    since_ms: Option<u64>,
}

struct Trial {
    seed: u64,
    cluster: Cluster,
    rng: Rng,
    /// By action. All jobs have the same key.
    wanted: BTreeMap<String, Wanted>,
    sent: Vec<NewJob>,
}

impl Cluster {
    fn for_debouncing() -> Self {
        let mut cluster = Self::with(vec![step("a", &[])]);
        cluster.declare(vec![put_retried(RETRIED, 2)]);
        cluster.restart_upgraded();
        cluster
    }

    /// Restarts the worker with a level at which it takes snoozed jobs.
    fn restart_upgraded(&mut self) {
        self.restart_worker(true);
        self.ok(Command::Offer(Box::new(Offer {
            worker: worker(),
            epoch: self.epoch,
            number: 2,
            capacity: CapacityMap::default(),
            actions: BTreeMap::new(),
            declared: Some(DeclaredOffer { number: u64::MAX, ..DeclaredOffer::default() }),
            profile: Some(Arc::new(Profile { level: Level::NEWEST, ..Profile::default() })),
        })));
    }

    /// Builds a submission whose value is its id.
    fn edit(&mut self, action: &str, delay_ms: u64, delay_max_ms: Option<u64>) -> NewJob {
        let mut new = self.new_job(action);
        new.spec.parameters = Some([("value".to_owned(), new.id.to_string())].into());
        new.policy.unique_key = Some("key".to_owned());
        let replace = Some(Replace { delay_max: delay_max_ms.map(Span::from_ms) });
        let delay = Some(Span::from_ms(delay_ms));
        NewJob {
            extra: Some(Box::new(NewJobExtra { delay, replace, ..NewJobExtra::default() })),
            ..new
        }
    }

    fn submit_edit(&mut self, action: &str) -> JobId {
        let new = self.edit(action, 0, None);
        self.submit(new)
    }
}

impl Trial {
    fn new(seed: u64) -> Self {
        let (cluster, rng) = (Cluster::for_debouncing(), Rng::new(seed));
        Self { seed, cluster, rng, wanted: BTreeMap::new(), sent: Vec::new() }
    }

    fn next_edit(&mut self) -> NewJob {
        let action = *self.rng.one_of(&[RETRIED, RETRIED, FLOW]);
        let (delay, most) = (*self.rng.one_of(&[0, 50, 300]), *self.rng.one_of(&[None, Some(200)]));
        let mut new = self.cluster.edit(action, delay, most);
        new.extra.get_or_insert_default().submitter =
            self.rng.one_in(5).then(|| Arc::new("bob".to_owned()));
        let (now, wanted) =
            (self.cluster.now_ms, self.wanted.entry(action.to_owned()).or_default());
        let since = *wanted.since_ms.get_or_insert(now);
        wanted.due_ms = (now + delay).min(most.map_or(u64::MAX, |most| since + most));
        wanted.value = new.id.to_string();
        self.sent.push(new.clone());
        new
    }

    fn running(&self) -> Vec<JobId> {
        self.cluster.state.jobs().filter(|job| job.lease().is_some()).map(|job| job.id).collect()
    }

    fn act(&mut self) {
        let running = self.running();
        match *self.rng.one_of(&[0, 0, 0, 1, 2, 3, 3, 4, 4, 5, 5, 6]) {
            0 => {
                let new = self.next_edit();
                self.cluster.submit(new);
            }
            1 => {
                let all = vec![self.next_edit(), self.next_edit(), self.next_edit()];
                let Reply::SubmittedAll(answers) = self.cluster.ok(Command::SubmitAll(all)) else {
                    panic!("not the reply to a batch")
                };
                let is_known = |id| {
                    self.cluster.state.job(id).is_some() || self.cluster.history.contains_key(&id)
                };
                assert!(answers.iter().all(|answer| is_known(answer.id)), "{answers:?}");
            }
            2 if !self.sent.is_empty() => {
                let late = self.rng.one_of(&self.sent).clone();
                let is_single = self.rng.one_in(2);
                self.cluster.ok(if is_single {
                    Command::Submit(late)
                } else {
                    Command::SubmitAll(vec![late])
                });
            }
            3 => drop(self.cluster.claim()),
            4 if !running.is_empty() => {
                let snooze = ExitCause::Snooze(Span::from_ms(100));
                let (cause, code) = self
                    .rng
                    .one_of(&[(ExitCause::Own, 0), (ExitCause::Own, 1), (snooze, 1)])
                    .clone();
                self.cluster.end(*self.rng.one_of(&running), cause, code, "");
            }
            6 if self.rng.one_in(3) => self.cluster.restart_upgraded(),
            _ => self.cluster.wait(40),
        }
    }

    fn check(&mut self) {
        let (seed, now) = (self.seed, self.cluster.now_ms);
        for event in std::mem::take(&mut self.cluster.events) {
            if let Event::Claimed(job) | Event::Started(job) = event
                && let Some(wanted) = self.wanted.get_mut(job.spec.action.as_str())
            {
                assert_eq!(
                    parameter(&job, "value"),
                    wanted.value,
                    "seed {seed}: an old value has started"
                );
                assert!(now >= wanted.due_ms, "seed {seed}: {job:?} has started early");
                wanted.since_ms = None;
            }
        }
        for (action, wanted) in &self.wanted {
            let jobs = self.cluster.state.jobs().filter(|job| job.spec.action == action.as_str());
            let (waiting, running): (Vec<&Arc<Job>>, Vec<_>) =
                jobs.partition(|job| job.is_claimable());
            assert!(
                waiting.len() <= 1 && running.len() <= 1,
                "seed {seed}: {waiting:?} {running:?}"
            );
            if wanted.since_ms.is_some() {
                let found = waiting
                    .first()
                    .map(|job| (parameter(job, "value"), job.claimable_at().as_ms().max(now)));
                assert_eq!(
                    found,
                    Some((wanted.value.as_str(), wanted.due_ms.max(now))),
                    "seed {seed}"
                );
            }
        }
    }
}

#[test]
fn the_last_value_runs_once_it_is_due() {
    for seed in 0..40 {
        let mut trial = Trial::new(seed);
        for _ in 0..80 {
            trial.act();
            trial.check();
        }
        for _ in 0..4 {
            trial.cluster.wait(1_000);
            trial.cluster.claim();
            for job in trial.running() {
                trial.cluster.exit(job, 0, "");
            }
            trial.check();
        }
        assert_eq!(trial.cluster.state.live_count(), 0, "seed {seed}");
    }
}

#[test]
fn a_replaced_retry_is_not_failed_work() {
    let mut cluster = Cluster::for_debouncing();
    let first = cluster.submit_edit(RETRIED);
    cluster.claim();
    let second = cluster.submit_edit(RETRIED);
    assert!(!cluster.state.is_held(&cluster.job(second)));
    cluster.exit(first, 1, "");
    let retry = cluster.job(cluster.job(first).extra().retried_by.unwrap());
    assert_eq!(retry.end_reason().map(|reason| reason.kind), Some(EndKind::Replaced));
    assert!(cluster.state.unresolved_counts().is_empty());
    assert_eq!(cluster.job(second).retries_left, 2);
}

#[test]
fn a_new_value_settles_the_failure_of_an_old_one() {
    let mut cluster = Cluster::for_debouncing();
    let fail = |cluster: &mut Cluster, id| {
        cluster.claim();
        cluster.exit(id, 1, "");
        cluster.state.unresolved_cause(id).is_some()
    };
    let first = cluster.submit_edit(WORK);
    assert!(fail(&mut cluster, first));
    let NewJob { id, id_sequence, .. } = cluster.new_job(WORK);
    let retry = cluster.state.retry_of(&cluster.job(first), id, id_sequence, cluster.state.now());
    let retry = cluster.submit(retry);
    assert!(fail(&mut cluster, retry));
    let second = cluster.submit_edit(WORK);
    assert!(cluster.state.unresolved_counts().is_empty());
    cluster.claim();
    cluster.submit_edit(WORK);
    assert!(!fail(&mut cluster, second));
}

#[test]
fn new_values_need_a_new_approval() {
    let mut cluster = Cluster::with(vec![approval("ok", &[], 60_000)]);
    let [old, new] = [1_000, 0].map(|delay| cluster.edit(FLOW, delay, None));
    let old = cluster.submit(old);
    cluster.decide(cluster.step(old, "ok").id, true).unwrap();
    let new = cluster.submit(new);
    assert_eq!(
        (cluster.job(old).status, cluster.describe(new)),
        (Status::Cancel, "running: ok=waiting".into())
    );
}

#[test]
fn a_reused_id_does_not_drop_another_key() {
    let mut cluster = Cluster::for_debouncing();
    cluster.submit_edit(WORK);
    let id = cluster.submit_edit(WORK);
    let other = NewJob { id, ..cluster.edit(RETRIED, 0, None) };
    cluster.submit(other);
    assert_eq!(cluster.state.live_count(), 2);
}

#[test]
fn a_value_from_before_a_restore_does_not_return() {
    let mut cluster = Cluster::for_debouncing();
    cluster.submit_edit(RETRIED);
    cluster.claim();
    cluster.submit_edit(RETRIED);
    cluster.restore();
    let last = cluster.submit_edit(RETRIED);
    cluster.ok(Command::EndMaintenance { id: NewMaintenance::RESTORE });
    assert_eq!(cluster.state.jobs().map(|job| job.id).collect::<Vec<_>>(), [last]);
}
