//! Resolves which rules apply to a job, and builds the limiters from them.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::sync::Arc;

use crate::record::{
    ActionLimits, ActionName, Alerts, Bucket, ClusterAlerts, DeclaredRule, Job, KeyPart,
    KeyRecords, Limit, LongRun, Notification, Notifier, Notify, Occasion, OldRule, PerKey, Rule,
    RuleKey, SENDER_PREFIX, SET_DEFAULT, Slow, Span, Subject, Timestamp, limits,
};
use crate::state::limiters::Limiters;
use crate::state::{ListKey, Queue, State};

impl State {
    /// Returns all declared rules, sorted by key.
    pub fn rules(&self) -> impl ExactSizeIterator<Item = &Arc<DeclaredRule>> {
        self.rules.values()
    }

    pub fn rule(&self, key: &RuleKey) -> Option<&Arc<DeclaredRule>> {
        self.rules.get(key)
    }

    pub fn notifier(&self, name: &str) -> Option<&Notifier> {
        let rule = &self.rule(&RuleKey::Notifier(name.to_owned()))?.rule;
        if let Rule::Notifier(_, notifier) = rule { Some(notifier) } else { None }
    }

    /// Returns the notifier of this name, also if it is only retained.
    pub(crate) fn notifier_in_force(&self, name: &str) -> Option<&Notifier> {
        let rule = self.rule_in_force(&RuleKey::Notifier(name.to_owned()))?;
        if let Rule::Notifier(_, notifier) = rule { Some(notifier) } else { None }
    }

    /// Returns the `[cluster]` table, if it is declared or its notifiers have a default.
    pub fn cluster_alerts(&self) -> Option<ClusterAlerts> {
        let declared = self.rule(&RuleKey::Cluster).map(|it| &it.rule);
        let mut alerts = if let Some(Rule::Cluster(own)) = declared {
            own.clone()
        } else {
            ClusterAlerts::DEFAULT
        };
        if alerts.notify.is_empty() && !self.level.replays(OldRule::NoDefaultClusterAlerts) {
            alerts.notify = self.default_failure_notifiers();
        }
        (declared.is_some() || !alerts.notify.is_empty()).then_some(alerts)
    }

    /// Returns the failure notifiers in the `[defaults]` of the cluster's own sets. A team's must not learn about the
    /// hosts and jobs of others.
    fn default_failure_notifiers(&self) -> BTreeSet<String> {
        let defaults = self.rules.range(RuleKey::Default("".into())..).map_while(|(_, it)| {
            if let Rule::Default(set, notify) = &it.rule { Some((set, notify)) } else { None }
        });
        let own = defaults.filter(|(set, _)| self.team_of_set(set).is_none());
        let names = own.filter_map(|(_, notify)| notify.get(&Occasion::Failure)).flatten();
        let is_own =
            |name: &&String| self.team_of_rule(&RuleKey::Notifier((*name).clone())).is_none();
        let names: BTreeSet<_> = names.filter(is_own).collect();
        names.into_iter().take(limits::NOTIFY_NAMES_MAX).cloned().collect()
    }

    /// Returns whether no rule is declared or retained.
    pub(crate) fn has_no_rules(&self) -> bool {
        self.rules.is_empty() && self.retained.is_empty()
    }

    /// Returns the alerts that are declared on this subject itself, without inherited ones.
    pub fn alerts(&self, subject: &Subject) -> Option<&Alerts> {
        if self.rules.is_empty() {
            return None;
        }
        let rule = &self.rule(&RuleKey::Alerts(subject.clone()))?.rule;
        if let Rule::Alerts(_, alerts) = rule { Some(alerts) } else { None }
    }

    /// Returns the job's schedule if it still exists or its alerts are retained, and otherwise the job's
    /// action.
    pub fn subject_of(&self, job: &Job) -> Subject {
        let action = &job.spec.action;
        let cron = job.extra().cron.and_then(|link| {
            let retained = || self.retained.schedules_of(action, link.id).next().cloned();
            self.crons.key_of(action, link.id).or_else(retained)
        });
        cron.map_or_else(|| Subject::Action(action.clone()), Subject::Schedule)
    }

    /// Returns the notification that a job sends, or `None` for an ordinary job.
    pub fn notification_of(&self, job: &Job) -> Option<Notification> {
        let (action, parameters) = (&job.spec.action, job.spec.parameters.as_ref()?);
        let notification = Notification::from_parameters(parameters)?;
        let is_one = action.starts_with(SENDER_PREFIX)
            || self
                .notifier_in_force(&notification.notifier)
                .is_some_and(|one| one.action == *action);
        // Exclude children. Otherwise a run could read any job's output by submitting a child that imitates a
        // notification.
        (is_one && job.extra().parent.is_none()).then_some(notification)
    }

    /// Returns an alert setting from the subject, falling back to its action.
    pub(crate) fn alert_setting<T>(
        &self,
        subject: &Subject,
        which: fn(&Alerts) -> Option<T>,
    ) -> Option<T> {
        self.own_alerts(subject).find_map(which)
    }

    /// Returns the run time after which a new job of the subject is slow. Returns `None` without `slow`, or while
    /// `auto` has too little history.
    pub fn slow_after(&self, subject: &Subject) -> Option<Span> {
        self.slow_if_due_at(subject, self.now)
    }

    pub(crate) fn slow_if_due_at(&self, subject: &Subject, due_at: Timestamp) -> Option<Span> {
        let slow = self.alert_setting(subject, |alerts| alerts.slow)?;
        let Some(health) = self.health(subject).filter(|_| slow == Slow::Auto) else {
            return slow.threshold(&[]);
        };
        let usual = slow.threshold(&health.durations)?;
        Some(usual).max(LongRun::threshold(&health.long_runs, due_at))
    }

    /// Returns the names of the notifiers for this subject and occasion.
    pub(crate) fn notifiers_of(&self, subject: &Subject, occasion: Occasion) -> BTreeSet<String> {
        if self.has_no_rules() {
            return BTreeSet::new();
        }
        let notifiers_for =
            |occasion| self.notify_tables(subject).find_map(|all| all.get(&occasion));
        let is_alarm = matches!(
            occasion,
            Occasion::Late | Occasion::Slow | Occasion::Missing | Occasion::Approval
        );
        let names = notifiers_for(occasion)
            .or_else(|| notifiers_for(Occasion::Failure).filter(|_| is_alarm));
        names.cloned().unwrap_or_default()
    }

    /// Returns the number of failures in a row from which those of a subject are reported.
    pub(crate) fn reported_streak_min(&self, subject: &Subject) -> u64 {
        if self.has_no_rules() || matches!(subject, Subject::Condition(_)) {
            return 1;
        }
        self.notify_tables(subject).find_map(|table| table.after).map_or(1, |it| it.get().into())
    }

    /// Returns the alerts that apply to the jobs of a subject, with those that it inherits. `expect_every` is
    /// left out, because it is about the subject and not about a job.
    pub(crate) fn alerts_in_effect(&self, subject: &Subject) -> Alerts {
        let mut notify = Notify::default();
        for table in self.notify_tables(subject) {
            for (occasion, names) in &table.notifiers {
                notify.notifiers.entry(*occasion).or_insert_with(|| names.clone());
            }
            notify.after = notify.after.or(table.after);
        }
        let late = self.alert_setting(subject, |alerts| alerts.late);
        let slow = self.alert_setting(subject, |alerts| alerts.slow);
        Alerts { notify, late, slow, expect_every: None }
    }

    /// Returns the declared and the retained alerts of a subject, and then those of its action.
    fn own_alerts(&self, subject: &Subject) -> impl Iterator<Item = &Alerts> {
        let whole = subject.whole();
        let all = [subject, &whole].map(|one| [self.alerts(one), self.retained_alerts(one)]);
        all.into_iter().flatten().flatten()
    }

    /// Returns the `notify` tables that apply to a subject, in the order of their precedence.
    fn notify_tables(&self, subject: &Subject) -> impl Iterator<Item = &Notify> {
        let sets = [self.set_of(subject), self.set_of(&subject.whole()), Some(SET_DEFAULT)];
        let defaults = sets.into_iter().filter_map(|set| self.default_of(set?));
        self.own_alerts(subject).map(|alerts| &alerts.notify).chain(defaults)
    }

    /// Returns the set that declared the subject or, failing that, a rule about it.
    fn set_of(&self, subject: &Subject) -> Option<&str> {
        let of_rule = |key: RuleKey| self.rule(&key).map(|rule| rule.set.as_str());
        let own = match subject {
            Subject::Schedule(cron) => self.crons.get(cron).and_then(|cron| cron.set.as_deref()),
            Subject::Action(name) => self.declared.for_jobs(name).map(|action| action.set.as_str()),
            Subject::Check(_) | Subject::Condition(_) => None,
        };
        own.or_else(|| of_rule(RuleKey::Alerts(subject.clone()))).or_else(|| {
            let Subject::Action(name) = subject else { return None };
            of_rule(RuleKey::Limits(name.clone()))
        })
    }

    fn default_of(&self, set: &str) -> Option<&Notify> {
        let rule = &self.rule(&RuleKey::Default(set.into()))?.rule;
        if let Rule::Default(_, notify) = rule { Some(notify) } else { None }
    }

    /// Returns the first rule with a dangling reference, and the missing key.
    pub(crate) fn undeclared(&self) -> Option<(&RuleKey, RuleKey)> {
        self.rules.iter().find_map(|(key, declared)| {
            let mut needs = declared.rule.needs().into_iter();
            Some((key, needs.find(|needed| !self.rules.contains_key(needed))?))
        })
    }

    /// Applies the current limits to all jobs, including queued and running ones. Only the jobs of actions
    /// whose keys changed are visited.
    pub(crate) fn apply_limits(&mut self, buckets: Vec<Bucket>) {
        let limits = self.limits_by_action();
        self.limiters = self.build_limiters(&limits, buckets);
        self.queue.reconsider_all_runs();
        self.queue.ready.clear();
        let mut changed = BTreeMap::new();
        for action in self.queue.keys.actions().chain(limits.keys()) {
            let keys =
                limits.get(action).map_or_default(|limits| self.keys_in_force(action, limits));
            if !self.queue.keys.limits_of(action).eq(keys.iter().map(|(of, limit)| (of, limit))) {
                changed.insert(action.clone(), keys);
            }
        }
        self.requeue_actions(changed.keys(), |queue| queue.set_keys(&changed));
    }

    /// Applies the limits to a new queue, with their stored state.
    pub(super) fn restore_limits(
        &mut self,
        buckets: Vec<Bucket>,
        keys: Vec<KeyRecords>,
        last_turn: u64,
    ) {
        self.apply_limits(buckets);
        self.queue.restore_keys(keys, last_turn);
    }

    /// Checks whether a run of the action needs a [`crate::Command::ReportLateStart`] if it waits for its process.
    pub fn counts_late_starts(&self, action: &str) -> bool {
        self.level.supports(crate::Feature::KeyTurns)
            && (self.limiters.limits_of(action).any(|it| it.rate.is_some())
                || self.queue.keys.limits_of(action).any(|(_, it)| it.rate.is_some()))
    }

    /// Returns the keys of the shared limits that an action uses.
    pub(crate) fn shared_keys<'a>(
        &'a self,
        limits: &'a ActionLimits,
    ) -> impl Iterator<Item = (&'a String, &'a PerKey)> {
        limits.uses.iter().filter_map(|name| {
            let rule = self.rule_in_force(&RuleKey::Pool(name.clone()))?;
            if let Rule::Pool(_, _, per_key) = rule {
                Some((name, per_key.as_ref()?))
            } else {
                None
            }
        })
    }

    /// Returns an action's own key and then the shared one. Only a removed action can have keys that do not go together.
    fn keys_in_force(&self, action: &ActionName, limits: &ActionLimits) -> Vec<(RuleKey, PerKey)> {
        let shared = self.shared_keys(limits).next();
        let own = limits.per_key.clone().filter(|_| shared.is_none_or(|(_, it)| !it.is_ordered));
        let own = own.map(|limit| (RuleKey::Limits(action.clone()), limit));
        let shared = shared.map(|(name, limit)| (RuleKey::Pool(name.clone()), limit.clone()));
        own.into_iter().chain(shared).collect()
    }

    /// Takes the jobs of some actions out of the queue and their keys, for the time of a change.
    pub(super) fn requeue_actions<'a>(
        &mut self,
        actions: impl Iterator<Item = &'a ActionName> + Clone,
        change: impl FnOnce(&mut Queue),
    ) {
        let keys = actions.flat_map(|action| self.index.keys(Some(action), None));
        let jobs = keys.filter_map(|key| self.jobs.get(&key.id));
        let count = |queue: &mut Queue, job: &Job, is_in: bool| {
            let is_waiting = job.is_claimable() && job.hold().is_none();
            if job.holds_slot() {
                queue.count_run(job, is_in);
            }
            if job.keeps_order() {
                queue.keep_order(job, is_in);
            }
            match (is_waiting && !self.later.contains(&ListKey::due(job)), is_in) {
                (true, true) => queue.insert(job),
                (true, false) => assert!(queue.remove(job), "job {} is not queued", job.id),
                (false, _) => {}
            }
        };
        jobs.clone().for_each(|job| count(&mut self.queue, job, false));
        change(&mut self.queue);
        jobs.for_each(|job| count(&mut self.queue, job, true));
    }

    /// Stops limiting an action that has no jobs. Unlike [`Self::apply_limits`] it does not visit other rules.
    pub(crate) fn drop_limits(&mut self, action: &str) {
        self.limiters.remove_action(action);
        self.queue.keys.remove_action(action);
    }

    /// Checks that no rule has a dangling reference, and that the limiters match the running jobs.
    pub(crate) fn rules_are_valid(&self) -> bool {
        let buckets = self.limiters.buckets().map(|(bucket, _)| bucket.clone()).collect();
        self.undeclared().is_none()
            && self.retained_rules_are_valid()
            && self.teams_are_valid()
            && self.limiters == self.build_limiters(&self.limits_by_action(), buckets)
    }

    fn build_limiters(
        &self,
        limits: &BTreeMap<ActionName, ActionLimits>,
        buckets: Vec<Bucket>,
    ) -> Limiters {
        let pools = self.rules_in_force().filter_map(|rule| {
            let Rule::Pool(name, limit, _) = rule else { return None };
            Some((name.as_str(), *limit))
        });
        let mut limiters = Limiters::new(pools, limits, buckets);
        let runs = self.workers.values().flat_map(|worker| worker.runs.keys());
        let running = runs.chain(&self.flows.running).filter_map(|id| self.jobs.get(id));
        for job in running.filter(|job| job.holds_slot()) {
            limiters.count_run(&job.spec.action, true);
        }
        limiters
    }

    fn rules_in_force(&self) -> impl Iterator<Item = &Rule> {
        let declared = self.rules().map(|declared| &declared.rule);
        declared.chain(self.retained_rules().map(|retained| &retained.rule))
    }

    fn limits_by_action(&self) -> BTreeMap<ActionName, ActionLimits> {
        let limits = self.rules_in_force().filter_map(|rule| match rule {
            Rule::Limits(action, limits) => Some((action.clone(), limits.clone())),
            Rule::Notifier(_, Notifier { action, .. }) => {
                action.starts_with(SENDER_PREFIX).then(|| (action.clone(), sender_limits()))
            }
            Rule::Pool(..)
            | Rule::Default(..)
            | Rule::Alerts(..)
            | Rule::Exclusive(_)
            | Rule::Shared(_)
            | Rule::RenamedFrom(..)
            | Rule::Team(..)
            | Rule::Owner(..)
            | Rule::Cluster(_) => None,
        });
        limits.collect()
    }
}

/// Returns a sender's built-in limits: a few messages at once, and those about one action or check in order.
fn sender_limits() -> ActionLimits {
    let key = ["action", "check"].map(|name| KeyPart::Parameter(name.to_owned())).into();
    ActionLimits {
        own: Limit { max_running: NonZeroU32::new(limits::SENDING_MAX), rate: None },
        per_key: Some(PerKey::new(key, NonZeroU32::MIN)),
        uses: BTreeSet::new(),
        prefetch: None,
    }
}
