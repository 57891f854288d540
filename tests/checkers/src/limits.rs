//! Checks cluster-wide limits. No claim exceeds the action, per-key or shared limit in effect at its entry,
//! and no interval of log time has more starts than the rate and burst allow.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_core::{ActionLimits, Event, Job, JobId, LeaseId, Limit, Rate, Rule, RuleKey};

use crate::{Entry, History, Reporter, entries};

/// Tracks running jobs and start times across log entries.
#[derive(Debug, Default)]
pub struct Limits {
    rules: BTreeMap<RuleKey, ActionLimits>,
    running: Vec<Arc<Job>>,
    /// Start times in milliseconds since the rule's rate last changed.
    starts: BTreeMap<RuleKey, Vec<u64>>,
    /// Start times for each concurrency key, since the key or its rate last changed.
    key_starts: BTreeMap<(RuleKey, String), Vec<u64>>,
    now_ms: u64,
}

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut limits = Limits::default();
    let mut violations = entries(history, |entry, report| limits.check_entry(entry, report));
    violations.extend(check_series(history));
    violations
}

/// Checks what lets a series count as one job: its runs never overlap, and a job that was given back has not run.
fn check_series(history: &History) -> Vec<String> {
    let runs: BTreeMap<_, _> = history.runs.iter().map(|run| (Some(run.lease), run)).collect();
    let (mut violations, mut leases, mut last_runs) =
        (Vec::new(), BTreeMap::new(), BTreeMap::new());
    for (_, _, event) in history.events() {
        if let Event::Claimed(job) = event {
            leases.insert(job.id, job.lease());
            if let Some(run) = runs.get(&job.lease())
                && let Some(previous) = last_runs.insert(slot_of(job), run)
                && previous.lease != run.lease
                && previous.ended.is_none_or(|end| end > run.started)
            {
                violations.push(format!("{previous:?} and {run:?} overlap in one slot"));
            }
        } else if let Event::Requeued(job) = event
            && let Some(run) = leases.get(&job.id).and_then(|lease| runs.get(lease))
        {
            violations.push(format!("{run:?} was given back as unstarted"));
        }
    }
    violations
}

impl Limits {
    /// Checks the claims in the next log entry, and reports those that exceed a limit.
    pub fn check_entry(&mut self, entry: &Entry, report: Reporter<'_>) {
        let rules = entry.rules.iter().filter_map(|declared| {
            let limits = match &declared.rule {
                Rule::Pool(_, own, per_key) => {
                    ActionLimits { own: *own, per_key: per_key.clone(), ..ActionLimits::default() }
                }
                Rule::Limits(_, limits) => limits.clone(),
                _ => return None,
            };
            Some((declared.rule.key(), limits))
        });
        let previous = std::mem::replace(&mut self.rules, rules.collect());
        let rate = |limits: &ActionLimits| limits.own.rate;
        self.starts.retain(|rule_key, _| {
            previous.get(rule_key).map(rate) == self.rules.get(rule_key).map(rate)
        });
        let of_key = |it: &ActionLimits| it.per_key.clone().map(|it| (it.key, it.rate));
        self.key_starts.retain(|(rule_key, _), _| {
            previous.get(rule_key).map(of_key) == self.rules.get(rule_key).map(of_key)
                && self
                    .rules
                    .values()
                    .any(|it| !matches!(rule_key, RuleKey::Pool(name) if !it.uses.contains(name)))
        });
        self.running.retain(|job| {
            entry.leases.iter().any(|held_lease| Some(held_lease.lease) == job.lease())
        });
        self.now_ms = entry.time.as_ms();
        for event in entry.events.iter() {
            let Event::Claimed(job) = event else { continue };
            if let Some(limit) = self.exceeded(job, entry.is_borrowed(job.id)) {
                report(format!("claiming job {} exceeds {limit}", job.id));
            }
            self.start(job);
        }
    }

    /// Replaces the records of the running jobs, after a rename of their action.
    pub fn reload_running(&mut self, find: impl Fn(JobId) -> Option<Arc<Job>>) {
        self.running = self.running.iter().filter_map(|job| find(job.id)).collect();
    }

    /// Returns the limit that this job would exceed if it started now.
    pub fn exceeded_limit(&self, job: &Job) -> Option<String> {
        self.exceeded(job, false)
    }

    /// A job that starts in the place of its waiter needs no slot, but is subject to rates.
    fn exceeded(&self, job: &Job, is_borrowed: bool) -> Option<String> {
        if slot_of(job) != job.lease() {
            return (!self.fits_series(job)).then(|| "its prefetch".to_owned());
        }
        let is_full = |max: u32, counts_toward: &dyn Fn(&Job) -> bool| {
            let mut slots = BTreeSet::new();
            let holders = self.running.iter().filter(|other| slots.insert(slot_of(other)));
            let running = holders.filter(|other| counts_toward(other)).count();
            !is_borrowed && u32::try_from(running).unwrap_or(u32::MAX) >= max
        };
        for rule_key in self.rules_for(job) {
            let ActionLimits { own: Limit { max_running, rate }, per_key, .. } =
                self.rules.get(&rule_key)?;
            let shares_rule = |other: &Job| self.rules_for(other).contains(&rule_key);
            if max_running.is_some_and(|max| is_full(max.get(), &shares_rule)) {
                return Some(format!("max_running of {rule_key}"));
            }
            if rate.is_some_and(|rate| self.exceeds_rate(self.starts.get(&rule_key), rate)) {
                return Some(format!("the rate of {rule_key}"));
            }
            let Some(per_key) = per_key else { continue };
            let key = |job: &Job| per_key.pieces(job.spec.parameters.as_ref()).collect::<String>();
            if is_full(per_key.max_running.get(), &|other| {
                shares_rule(other) && key(other) == key(job)
            }) {
                return Some(format!("max_running_per_key of {rule_key}"));
            }
            let starts = self.key_starts.get(&(rule_key.clone(), key(job)));
            if per_key.rate.is_some_and(|rate| self.exceeds_rate(starts, rate)) {
                return Some(format!("rate_per_key of {rule_key}"));
            }
        }
        None
    }

    /// Returns whether a prefetched job may share the slot of its series.
    fn fits_series(&self, job: &Job) -> bool {
        let series: Vec<_> =
            self.running.iter().filter(|other| slot_of(other) == slot_of(job)).collect();
        let rules: Vec<_> =
            self.rules_for(job).iter().filter_map(|key| self.rules.get(key)).collect();
        let max = rules
            .iter()
            .find_map(|limits| limits.prefetch)
            .map_or(stint_core::SeriesPlace::JOBS_MAX, u32::from);
        u32::try_from(series.len()).is_ok_and(|count| (1..max).contains(&count))
            && series.iter().all(|it| {
                it.spec.action == job.spec.action && it.extra().worker == job.extra().worker
            })
            && rules.iter().all(|limits| limits.own.rate.is_none() && limits.per_key.is_none())
    }

    fn start(&mut self, job: &Arc<Job>) {
        self.running.push(Arc::clone(job));
        for rule_key in self.rules_for(job) {
            if let Some(per_key) = self.rules.get(&rule_key).and_then(|it| it.per_key.as_ref()) {
                let key = per_key.pieces(job.spec.parameters.as_ref()).collect();
                self.key_starts.entry((rule_key.clone(), key)).or_default().push(self.now_ms);
            }
            self.starts.entry(rule_key).or_default().push(self.now_ms);
        }
    }

    /// Returns the rules that apply to a job.
    fn rules_for(&self, job: &Job) -> Vec<RuleKey> {
        let action_rule = RuleKey::Limits(job.spec.action.clone());
        let Some(limits) = self.rules.get(&action_rule) else { return Vec::new() };
        limits.uses.iter().cloned().map(RuleKey::Pool).chain([action_rule]).collect()
    }

    /// Returns whether another start would exceed the rate, measured from any earlier start.
    fn exceeds_rate(&self, starts: Option<&Vec<u64>>, rate: Rate) -> bool {
        starts.into_iter().flatten().rev().zip(2_u128..).any(|(since_ms, starts)| {
            let elapsed_ms = u128::from(self.now_ms - since_ms);
            let earned = elapsed_ms * u128::from(rate.count.get()) / u128::from(rate.per.as_ms());
            starts > u128::from(rate.burst()) + earned
        })
    }
}

/// Returns the lease that identifies the slot of a claimed job. The jobs of a series share one.
fn slot_of(job: &Job) -> Option<LeaseId> {
    job.extra().series.map(|place| place.first).or(job.lease())
}
