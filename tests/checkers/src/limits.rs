//! Checks cluster-wide limits. No claim exceeds the action, per-key or shared limit in effect at its entry,
//! and no interval of log time has more starts than the rate and burst allow.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_core::{ActionLimits, Event, Job, Limit, Rate, Rule, RuleKey};

use crate::{Entry, History, Reporter, entries};

/// Tracks running jobs and start times across log entries.
#[derive(Debug, Default)]
pub struct Limits {
    rules: BTreeMap<RuleKey, ActionLimits>,
    running: Vec<Arc<Job>>,
    /// Start times in milliseconds since the rule's rate last changed.
    starts: BTreeMap<RuleKey, Vec<u64>>,
    now_ms: u64,
}

pub(crate) fn check(history: &History) -> Vec<String> {
    let mut limits = Limits::default();
    entries(history, |entry, report| limits.check_entry(entry, report))
}

impl Limits {
    /// Checks the claims in the next log entry, and reports those that exceed a limit.
    pub fn check_entry(&mut self, entry: &Entry, report: Reporter<'_>) {
        let rules = entry.rules.iter().filter_map(|declared| {
            let limits = match &declared.rule {
                Rule::Pool(_, own) => ActionLimits { own: *own, ..ActionLimits::default() },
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
        self.running.retain(|job| {
            entry.leases.iter().any(|held_lease| Some(held_lease.lease) == job.lease())
        });
        self.now_ms = entry.time.as_ms();
        for event in entry.events.iter() {
            let Event::Claimed(job) = event else { continue };
            if let Some(limit) = self.exceeded_limit(job) {
                report(format!("claiming job {} exceeds {limit}", job.id));
            }
            self.start(job);
        }
    }

    /// Returns the limit that this job would exceed if it started now.
    pub fn exceeded_limit(&self, job: &Job) -> Option<String> {
        let is_full = |max: u32, counts_toward: &dyn Fn(&Job) -> bool| {
            let running = self.running.iter().filter(|other| counts_toward(other)).count();
            u32::try_from(running).unwrap_or(u32::MAX) >= max
        };
        for rule_key in self.rules_for(job) {
            let ActionLimits { own: Limit { max_running, rate }, per_key, .. } =
                self.rules.get(&rule_key)?;
            let shares_rule = |other: &Job| self.rules_for(other).contains(&rule_key);
            if max_running.is_some_and(|max| is_full(max.get(), &shares_rule)) {
                return Some(format!("max_running of {rule_key}"));
            }
            if rate.is_some_and(|rate| self.exceeds_rate(&rule_key, rate)) {
                return Some(format!("the rate of {rule_key}"));
            }
            let Some(per_key) = per_key else { continue };
            let key = |job: &Job| per_key.pieces(job.spec.parameters.as_ref()).collect::<String>();
            if is_full(per_key.max_running.get(), &|other| {
                shares_rule(other) && key(other) == key(job)
            }) {
                return Some(format!("max_running_per_key of {rule_key}"));
            }
        }
        None
    }

    fn start(&mut self, job: &Arc<Job>) {
        self.running.push(Arc::clone(job));
        for rule_key in self.rules_for(job) {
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
    fn exceeds_rate(&self, rule_key: &RuleKey, rate: Rate) -> bool {
        self.starts.get(rule_key).into_iter().flatten().rev().zip(2_u128..).any(
            |(since_ms, starts)| {
                let elapsed_ms = u128::from(self.now_ms - since_ms);
                let earned =
                    elapsed_ms * u128::from(rate.count.get()) / u128::from(rate.per.as_ms());
                starts > u128::from(rate.burst()) + earned
            },
        )
    }
}
