//! Random histories of jobs with keys, judged by a model that scans all jobs.
//!
//! - *Limits:* no start exceeds a key's slots or rate, or passes its hold or its order.
//! - *Turns:* while a key could start a job, no other key starts two.
//! - *No idle slot:* a claim ends only when it is full or no job can start, and an event wakes the workers when one can.
//! - *Reasons:* a job that a key holds back says so, and has a timer if it waits for a time.
//! - *Memory:* no key is left at the end.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::sync::Arc;

use stint_core::{
    ActionLimits, Command, DeclaredOffer, Event, ExitCause, Job, JobId, JobSpec, KeyPart, KeyWait,
    Level, Limit, NewJob, Offer, PerKey, Policy, Priority, Profile, Rate, Rule, Span, Timestamp,
    WaitReason,
};
use stint_test_rng::Rng;

use super::cluster::{Cluster, parameter, put_retried, worker};
use super::keys::rule;

const ACTIONS: [&str; 3] = ["a", "b", "plain"];
const STEPS: u64 = 200;

/// The parameter that is the key of a limit, and its value.
type Key = (&'static str, String);

/// The limit for each value of one parameter.
#[derive(Debug, Clone, Copy)]
struct KeyLimit {
    parameter: &'static str,
    actions: &'static [&'static str],
    slots: u64,
    /// The time between starts, and the burst.
    rate: Option<(u64, u64)>,
    is_ordered: bool,
}

#[derive(Debug, Clone)]
struct Work {
    id: JobId,
    action: String,
    keys: Vec<Key>,
    /// The time at which it is due, and its creation order.
    due: (u64, u64),
    has_begun: bool,
    is_running: bool,
}

#[derive(Debug, Clone, Default)]
struct Model {
    /// The last one takes turns.
    limits: Vec<KeyLimit>,
    now: u64,
    jobs: Vec<Work>,
    paused: BTreeSet<String>,
    starts: BTreeMap<Key, Vec<u64>>,
    held_until: BTreeMap<Key, u64>,
    /// For each key that could start a job, the keys that have started one since.
    passed_by: BTreeMap<Key, BTreeSet<Key>>,
}

impl Model {
    fn allows(&self, key: &Key, job: &Work) -> bool {
        let limit = self.limits.iter().find(|it| it.parameter == key.0).expect("a limit");
        let same = || self.jobs.iter().filter(|it| it.keys.contains(key));
        let mut starts = self.starts.get(key).into_iter().flatten().rev().zip(1..);
        let is_first = || {
            if same().any(|it| it.has_begun) {
                job.has_begun
            } else {
                same().all(|it| it.due >= job.due)
            }
        };
        same().map(|it| u64::from(it.is_running)).sum::<u64>() < limit.slots
            && self.held_until.get(key).is_none_or(|until| *until <= self.now)
            && limit.rate.is_none_or(|(interval, burst)| {
                starts.all(|(at, count)| count < burst + (self.now - at) / interval)
            })
            && (!limit.is_ordered || is_first())
    }

    fn due(&self) -> impl Iterator<Item = &Work> {
        let waiting = self.jobs.iter().filter(|it| !it.is_running && it.due.0 <= self.now);
        waiting.filter(|it| !self.paused.contains(&it.action))
    }

    fn startable(&self) -> impl Iterator<Item = &Work> {
        self.due().filter(|job| job.keys.iter().all(|key| self.allows(key, job)))
    }

    /// Starts a job, and returns a key that its key has now overtaken twice.
    fn start(&mut self, id: JobId) -> Option<Key> {
        self.update_waiting();
        let job = self.jobs.iter_mut().find(|it| it.id == id).expect("a known job");
        (job.is_running, job.has_begun) = (true, true);
        for key in &job.keys {
            self.starts.entry(key.clone()).or_default().push(self.now);
        }
        let key = job.keys.last()?;
        self.passed_by.remove(key);
        let twice = self
            .passed_by
            .iter_mut()
            .filter_map(|(it, all)| (!all.insert(key.clone())).then_some(it));
        twice.min().cloned()
    }

    fn update_waiting(&mut self) {
        let waiting: Vec<_> = self.startable().filter_map(|it| it.keys.last().cloned()).collect();
        self.passed_by.retain(|key, _| waiting.contains(key));
        for key in waiting {
            self.passed_by.entry(key).or_default();
        }
    }
}

struct Play {
    rng: Rng,
    cluster: Cluster,
    model: Model,
    has_priorities: bool,
    reasons: BTreeSet<&'static str>,
}

type Verdict = Result<(), String>;

fn holds(rule: bool, what: impl FnOnce() -> String) -> Verdict {
    if rule { Ok(()) } else { Err(what()) }
}

#[test]
fn keys_keep_their_limits_and_take_turns() {
    let mut reasons = BTreeSet::new();
    for seed in 0..stint_test_rng::seeds(45) {
        let mut play = Play::new(seed, Level::NEWEST);
        assert_eq!(play.run(), Ok(()), "seed {seed}: {:?}", play.model.limits);
        reasons.extend(play.reasons);
    }
    assert_eq!(reasons, ["held", "order", "rate", "slots"].into());
}

#[test]
fn the_model_finds_that_level_9_has_no_turns() {
    let mut faults = (0..20).filter_map(|seed| Play::new(seed, Level::new(9)).run().err());
    let fault = faults.next().unwrap_or_default();
    assert!(fault.contains("was overtaken twice"), "{fault}");
}

impl Play {
    fn new(seed: u64, level: Level) -> Self {
        let (mut rng, is_new) = (Rng::new(seed), level == Level::NEWEST);
        let layout = if is_new { seed % 3 } else { 0 };
        let mut limit = |parameter, actions, may_order: bool| {
            let is_ordered = is_new && may_order && rng.one_in(3);
            let rate =
                (is_new && rng.one_in(2)).then(|| (250 * rng.between(1, 4), rng.between(1, 3)));
            let slots = if is_ordered { 1 } else { *rng.one_of(&[1, 2, 3, 100]) };
            KeyLimit { parameter, actions, slots, rate, is_ordered }
        };
        let limits = match layout {
            0 => vec![limit("own", &ACTIONS[..1], true)],
            1 => vec![limit("shared", &ACTIONS[..2], true)],
            _ => vec![limit("own", &ACTIONS[..1], true), limit("shared", &ACTIONS[..2], false)],
        };
        let mut cluster = Cluster::at_level(level);
        cluster.declare(ACTIONS.map(|action| put_retried(action, 2)).into());
        let model = Model { limits, now: cluster.now_ms, ..Model::default() };
        let has_priorities = rng.one_in(4);
        let mut play = Self { rng, cluster, model, has_priorities, reasons: BTreeSet::new() };
        play.declare();
        play.restart_worker();
        play
    }

    fn declare(&mut self) {
        let count = |count: u64| {
            u32::try_from(count).ok().and_then(NonZeroU32::new).expect("a small number")
        };
        let per_key = |name: &str, action: &str| {
            let limit = self
                .model
                .limits
                .iter()
                .find(|it| it.parameter == name && it.actions.contains(&action))?;
            let rate = limit.rate.map(|(interval, burst)| Rate {
                count: count(1),
                per: Span::from_ms(interval),
                burst: Some(count(burst)),
            });
            let key = vec![KeyPart::Parameter(name.to_owned())];
            Some(PerKey {
                key,
                max_running: count(limit.slots),
                rate,
                is_ordered: limit.is_ordered,
            })
        };
        let mut rules =
            vec![Rule::Pool("tenants".to_owned(), Limit::default(), per_key("shared", "a"))];
        for action in ["a", "b"] {
            let (per_key, uses) = (per_key("own", action), ["tenants".to_owned()].into());
            rules.push(Rule::Limits(
                action.into(),
                ActionLimits { per_key, uses, ..ActionLimits::default() },
            ));
        }
        self.cluster.declare(rules.into_iter().map(rule).collect());
    }

    /// Restarts the worker, with the level that it needs for a snoozed job.
    fn restart_worker(&mut self) {
        self.cluster.restart_worker(true);
        self.cluster.ok(Command::Offer(Box::new(Offer {
            worker: worker(),
            epoch: self.cluster.epoch,
            number: 2,
            capacity: [].into_iter().collect(),
            actions: BTreeMap::new(),
            declared: Some(DeclaredOffer { number: u64::MAX, ..DeclaredOffer::default() }),
            profile: Some(Arc::new(Profile { level: Level::NEWEST, ..Profile::default() })),
        })));
    }

    fn run(&mut self) -> Verdict {
        for step in 0..STEPS {
            self.cluster.is_checked = step % 8 == 0;
            let was_idle = self.model.startable().next().is_none();
            self.cluster.events.clear();
            self.step()?;
            self.observe();
            let wakes = |it: &Event| {
                matches!(it, Event::Due(_) | Event::LimitFreed | Event::QueueResumed(_))
            };
            let is_woken = self.cluster.events.iter().any(wakes) || !was_idle;
            holds(is_woken || self.model.startable().next().is_none(), || {
                "no worker was woken".to_owned()
            })?;
            self.check_reasons()?;
        }
        self.cluster.restart_worker(true);
        for job in self.model.jobs.clone() {
            drop(self.cluster.apply(Command::Cancel { job: job.id }));
        }
        self.cluster.wait(10_000);
        holds(self.cluster.state.parts().keys.is_empty(), || "a key is left".to_owned())
    }

    fn step(&mut self) -> Verdict {
        let action = self.rng.weighted(&[(5, "a"), (3, "b"), (1, "plain")]);
        let any = self.model.jobs.iter().max_by_key(|_| self.rng.next()).cloned();
        match (self.rng.below(64), any) {
            (0..14, _) => (0..self.rng.between(1, 3)).for_each(|_| self.submit(action)),
            (14..32, _) => return self.claim(),
            (32..48, _) => self.finish(),
            (48..56, _) => self.cluster.wait(*self.rng.one_of(&[1, 249, 250, 1_000])),
            (56, _) if self.model.paused.is_empty() => {
                self.model.paused.insert(action.to_owned());
                let (by, reason) = Default::default();
                self.cluster.ok(Command::PauseQueue { action: action.into(), by, reason });
            }
            (56..59, _) => {
                for action in std::mem::take(&mut self.model.paused) {
                    self.cluster.ok(Command::ResumeQueue { action: action.into() });
                }
            }
            (59, _) => self.restart_worker(),
            (60, _) => {
                let limit = self.model.limits.first_mut().expect("a limit");
                limit.slots = if limit.is_ordered { 1 } else { self.rng.between(1, 3) };
                self.model.passed_by.clear();
                self.declare();
            }
            (61, Some(job)) if !job.is_running && self.cluster.state.level() == Level::NEWEST => {
                let (parameters, delay) =
                    (Some(self.parameters()), Some(Span::from_ms(self.rng.below(2) * 500)));
                let (at, replaces, key, defaulted) = Default::default();
                self.cluster.ok(Command::Update {
                    job: job.id,
                    parameters,
                    at,
                    delay,
                    replaces,
                    key,
                    defaulted,
                });
                if delay == Some(Span::ZERO) && (job.has_begun || job.due.0 <= self.model.now) {
                    self.observe();
                    let moved = self.model.jobs.iter().find(|it| it.id == job.id).expect("a job");
                    self.model.held_until.retain(|key, _| !moved.keys.contains(key));
                }
                // A key is forgotten while its only job moves.
                self.model.passed_by.retain(|key, _| !job.keys.contains(key));
            }
            (_, Some(job)) if !job.is_running => {
                drop(self.cluster.ok(Command::Cancel { job: job.id }));
            }
            (_, _) => {}
        }
        Ok(())
    }

    fn parameters(&mut self) -> stint_core::Parameters {
        let mut value =
            || self.rng.weighted(&[(6, "large"), (2, "x"), (1, "y"), (1, "z")]).to_owned();
        let (own, shared) = (value(), value());
        let optional = self.rng.one_in(4).then(|| ("optional".to_owned(), String::new()));
        [("own".to_owned(), own), ("shared".to_owned(), shared)]
            .into_iter()
            .chain(optional)
            .collect()
    }

    fn submit(&mut self, action: &str) {
        let capacity_map =
            self.rng.one_in(4).then(|| [("shape".to_owned(), 0)].into_iter().collect());
        let spec =
            JobSpec { parameters: Some(self.parameters()), capacity_map, ..JobSpec::of(action) };
        // The priority of a job without keys must not disturb their turns.
        let is_urgent = (self.has_priorities || action == "plain") && self.rng.one_in(2);
        let priority = if is_urgent { Priority::MAX } else { Priority::default() };
        let scheduled_at =
            self.rng.one_in(8).then(|| Timestamp::from_ms(self.cluster.now_ms + 600));
        let (policy, new) =
            (Policy { priority, ..Policy::default() }, self.cluster.new_job(action));
        self.cluster.submit(NewJob { spec, policy, scheduled_at, ..new });
    }

    fn claim(&mut self) -> Verdict {
        let max = *self.rng.one_of(&[1, 1, 1, 2, 3, 8]);
        self.cluster.ok(Command::claim(worker(), self.cluster.epoch, max));
        let claimed = self.cluster.events.iter().filter_map(Event::job);
        let claimed: Vec<_> = claimed.map(|job| job.id).collect();
        // With two keys, a claim sees one job of each lane, and wakes the workers for the next.
        let is_partial = self.model.limits.len() > 1 && !claimed.is_empty();
        for (index, id) in claimed.iter().enumerate() {
            holds(self.model.startable().any(|it| it.id == *id), || format!("{id} may not start"))?;
            if is_partial && index > 0 {
                self.model.passed_by.clear();
            }
            if let Some(key) = self.model.start(*id).filter(|_| !self.has_priorities) {
                return Err(format!("{key:?} was overtaken twice"));
            }
        }
        let is_done = u32::try_from(claimed.len()) == Ok(max)
            || is_partial && self.cluster.events.contains(&Event::LimitFreed);
        let left = self.model.startable().next();
        holds(is_done || left.is_none(), || format!("{claimed:?} left a slot idle for {left:?}"))
    }

    fn finish(&mut self) {
        let running = self.model.jobs.iter().filter(|it| it.is_running);
        let Some(job) = running.max_by_key(|_| self.rng.next()).cloned() else { return };
        let delay = Span::from_ms(*self.rng.one_of(&[0, 300, 1_500]));
        let (cause, code) = match self.rng.below(10) {
            0 | 1 => (ExitCause::RetryAfter(delay), 1),
            2 => (ExitCause::Snooze(delay), 1),
            3 => (ExitCause::HoldKey(delay), 1),
            _ => (ExitCause::Own, 0),
        };
        if matches!(cause, ExitCause::HoldKey(_)) && self.cluster.state.level() == Level::NEWEST {
            for key in job.keys {
                let until = self.model.held_until.entry(key).or_default();
                *until = (self.model.now + delay.as_ms()).max(*until);
            }
        }
        self.cluster.end(job.id, cause, code, "");
    }

    /// Reads the records of the jobs, but nothing about their keys.
    fn observe(&mut self) {
        let work = |job: &Arc<Job>| {
            let limits =
                self.model.limits.iter().filter(|it| it.actions.contains(&&*job.spec.action));
            Work {
                id: job.id,
                action: job.spec.action.to_string(),
                keys: limits
                    .map(|it| (it.parameter, parameter(job, it.parameter).to_owned()))
                    .collect(),
                due: (job.claimable_at().as_ms(), job.sequence),
                has_begun: job.retry_from != job.id || !job.extra().attempts.is_empty(),
                is_running: job.lease().is_some(),
            }
        };
        self.model.jobs = self.cluster.state.jobs().map(work).collect();
        self.model.now = self.cluster.now_ms;
        self.model.update_waiting();
    }

    fn check_reasons(&mut self) -> Verdict {
        let (state, model) = (&self.cluster.state, &self.model);
        let startable: Vec<_> = model.startable().collect();
        for job in model.due().filter(|job| startable.iter().all(|it| it.id != job.id)) {
            let reason = state.why_waiting(&self.cluster.job(job.id));
            let Some(WaitReason::Key { wait, .. }) = &reason else {
                return Err(format!("{job:?} reports {reason:?}"));
            };
            let (name, until) = match wait {
                KeyWait::Slots(_) => ("slots", None),
                KeyWait::Order(_) => ("order", None),
                KeyWait::Rate(until) => ("rate", Some(*until)),
                KeyWait::Held(until) => ("held", Some(*until)),
            };
            let has_timer =
                |until| until > state.now() && state.next_deadline().is_some_and(|it| it <= until);
            holds(until.is_none_or(has_timer), || format!("{reason:?} has no timer"))?;
            self.reasons.insert(name);
        }
        let mut after = model.clone();
        let starts = std::iter::from_fn(|| {
            let id = after.startable().find(|it| it.action == "a")?.id;
            Some(after.start(id))
        });
        let (expected, counted) = (starts.count(), state.startable_count("a"));
        let is_right = if model.limits.len() == 1 {
            counted == expected
        } else {
            (counted > 0) == (expected > 0)
        };
        holds(is_right, || format!("{expected} jobs could start, but {counted} are counted"))
    }
}
