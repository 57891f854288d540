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
        self.starts.retain(|of, _| previous.get(of).map(rate) == self.rules.get(of).map(rate));
        self.running.retain(|job| entry.holds.iter().any(|hold| Some(hold.lease) == job.lease()));
        self.now_ms = entry.time.as_ms();
        for event in entry.events.iter() {
            let Event::Claimed(job) = event else { continue };
            if let Some(what) = self.exceeded_limit(job) {
                report(format!("claiming job {} exceeds {what}", job.id));
            }
            self.start(job);
        }
    }

    /// Returns the limit that this job would exceed if it started now.
    pub fn exceeded_limit(&self, job: &Job) -> Option<String> {
        let is_full = |most: u32, is_like: &dyn Fn(&Job) -> bool| {
            let running = self.running.iter().filter(|other| is_like(other)).count();
            u32::try_from(running).unwrap_or(u32::MAX) >= most
        };
        for of in self.of(job) {
            let ActionLimits { own: Limit { max_running, rate }, per_key, .. } =
                self.rules.get(&of)?;
            let counts = |other: &Job| self.of(other).contains(&of);
            if max_running.is_some_and(|most| is_full(most.get(), &counts)) {
                return Some(format!("max_running of {of}"));
            }
            if rate.is_some_and(|rate| self.is_too_soon(&of, rate)) {
                return Some(format!("the rate of {of}"));
            }
            let Some(per_key) = per_key else { continue };
            let key = |job: &Job| per_key.pieces(job.spec.parameters.as_ref()).collect::<String>();
            if is_full(per_key.max_running.get(), &|other| counts(other) && key(other) == key(job))
            {
                return Some(format!("max_running_per_key of {of}"));
            }
        }
        None
    }

    fn start(&mut self, job: &Arc<Job>) {
        self.running.push(Arc::clone(job));
        for of in self.of(job) {
            self.starts.entry(of).or_default().push(self.now_ms);
        }
    }

    /// Returns the rules that apply to a job.
    fn of(&self, job: &Job) -> Vec<RuleKey> {
        let own = RuleKey::Limits(job.spec.action.clone());
        let Some(limits) = self.rules.get(&own) else { return Vec::new() };
        limits.uses.iter().cloned().map(RuleKey::Pool).chain([own]).collect()
    }

    /// Returns whether another start would exceed the rate, measured from any earlier start.
    fn is_too_soon(&self, of: &RuleKey, rate: Rate) -> bool {
        self.starts.get(of).into_iter().flatten().rev().zip(2_u64..).any(|(since_ms, starts)| {
            let earned = (self.now_ms - since_ms) * u64::from(rate.count.get()) / rate.per.as_ms();
            starts > rate.burst() + earned
        })
    }
}
