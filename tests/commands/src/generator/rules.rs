//! Generates limits, notifiers, alerts and teams, and the reports that checks and leaders send.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::{
    ActionLimits, ActionName, Alerts, ClaimScope, ClusterAlerts, Command, DeclaredChange, Job,
    KeyPart, Level, Limit, NewJob, Notifier, Notify, Occasion, PerKey, Quota, Rate, Report, Role,
    Rule, RuleKey, SENDER_PREFIX, SeriesPlace, Slow, Span, Subject, TEAM_MEMBERS_MAX, Team, limits,
};

use super::Generator;
use super::actions::PROCESSES;
use super::workflows::workflow_name;
use crate::plan::Feature;

fn put(rule: Rule) -> DeclaredChange {
    DeclaredChange::PutRule(Box::new(rule))
}

impl Generator<'_> {
    pub(super) fn change_limits(&mut self) {
        let is_limit = |key: &RuleKey| matches!(key, RuleKey::Pool(_) | RuleKey::Limits(_));
        self.declare(self.removal(is_limit).unwrap_or_else(|| self.put_limits(self.action())));
    }

    /// Sometimes returns the removal of one or all rules of a kind.
    fn removal(&self, is_of_kind: fn(&RuleKey) -> bool) -> Option<Vec<DeclaredChange>> {
        if self.has_fresh_names || !self.one_in(5) {
            return None;
        }
        let mut keys: Vec<_> =
            self.state().rules().map(|one| one.rule.key()).filter(is_of_kind).collect();
        if self.one_in(2) {
            keys = self.pick(keys).into_iter().collect();
        }
        let mut changes: Vec<_> = keys.into_iter().map(DeclaredChange::RemoveRule).collect();
        changes.extend(self.maybe(2, || DeclaredChange::RemoveAction { name: self.action() }));
        Some(changes)
    }

    pub(super) fn put_limits(&self, action: ActionName) -> Vec<DeclaredChange> {
        let pools =
            (0..self.count(0..=1, limits::USES_MAX)).map(|n| self.named(&format!("pool{n}")));
        let uses: BTreeSet<_> = pools.collect();
        let per_key = self.maybe(3, || self.per_key());
        let shared = |n: usize| {
            let is_keyed = self.has_key_turns() && self.one_in(if n == 0 { 2 } else { 64 });
            is_keyed.then(|| self.per_key())
        };
        let pool =
            |(n, name): (usize, &String)| put(Rule::Pool(name.clone(), self.limit(), shared(n)));
        let mut changes: Vec<_> = uses.iter().enumerate().map(pool).collect();
        let prefetch =
            self.uses(Feature::Prefetch, 2).then(|| self.positive(4, SeriesPlace::JOBS_MAX));
        changes.push(put(Rule::Limits(
            action,
            ActionLimits { own: self.limit(), per_key, uses, prefetch },
        )));
        changes
    }

    /// Gives an action `prefetch` and a backlog, and claims from it.
    pub(super) fn claim_series(&mut self) {
        // Only the cluster creates notifications.
        let is_ordinary = |job: &Job| {
            job.spec.parameters.as_ref().is_none_or(|all| !all.contains_key("notifier"))
        };
        let waiting =
            self.pick(self.state().jobs().filter(|job| job.is_claimable() && is_ordinary(job)));
        let spec = waiting.map_or_else(|| self.spec(), |job| job.spec.clone());
        let (own, prefetch) =
            (Limit { rate: None, ..self.limit() }, Some(self.positive(6, SeriesPlace::JOBS_MAX)));
        let is_asked = self.one_in(4);
        let prefetch = prefetch.filter(|_| !is_asked || self.one_in(2));
        let limits = ActionLimits { own, prefetch, ..ActionLimits::default() };
        self.declare(vec![put(Rule::Limits(spec.action.clone(), limits))]);
        for _ in 0..self.index(8) + if is_asked { SeriesPlace::QUEUE_MIN } else { 0 } {
            self.propose(Command::Submit(NewJob { spec: spec.clone(), ..self.new_job() }));
        }
        if is_asked {
            let ((worker, epoch), max) = (self.caller(), self.one_of(&[1, 2, u32::MAX]));
            let lengths = [(spec.action.to_string(), self.one_of(&[0, 2, 9, u32::MAX]))].into();
            self.propose(Command::Claim { worker, epoch, scope: ClaimScope::Any { max, lengths } });
        } else {
            self.claim();
        }
        if self.one_in(4) {
            self.declare(self.put_limits(spec.action));
        }
    }

    pub(super) fn has_key_turns(&self) -> bool {
        self.state().level().supports(stint_core::Feature::KeyTurns)
    }

    fn per_key(&self) -> PerKey {
        let part =
            |_| self.one_of(&[KeyPart::Parameter("a".to_owned()), KeyPart::Text(self.user())]);
        let mut per_key = PerKey::new(
            (0..self.count(1..=2, limits::KEY_PARTS_MAX)).map(part).collect(),
            self.positive(2, limits::RUNNING_PER_KEY_MAX),
        );
        if self.has_key_turns() {
            per_key.rate = self.limit().rate;
            per_key.is_ordered = per_key.max_running.get() == 1 && self.one_in(2);
            if let Some(first) = per_key.key.first_mut().filter(|_| self.one_in(4)) {
                *first = KeyPart::Field("a.0".to_owned());
            }
        }
        per_key
    }

    fn limit(&self) -> Limit {
        let rate = self.maybe(3, || Rate {
            count: self.positive(5, u32::MAX),
            per: Span::from_ms(self.one_of(&[100, 1_000, 60_000])),
            burst: self.maybe(2, || self.positive(4, u32::MAX)),
        });
        Limit { max_running: (!self.one_in(4)).then(|| self.positive(3, u32::MAX)), rate }
    }

    /// Declares notifiers and the alerts of all actions, or tests a notifier once they exist.
    pub(super) fn use_notifiers(&mut self) {
        let notifier = "ops0".to_owned();
        if self.state().notifier(&notifier).is_some() {
            let (job, id_sequence) = (self.job_id(), self.id_sequence());
            return self.propose(Command::TestNotifier { notifier, job, id_sequence });
        }
        // The oracle reads the rules after each entry, so no job may fail in the entry that declares them.
        if !self.settle() {
            return;
        }
        let (names, mut changes) = self.put_notifiers();
        let processes = PROCESSES.iter().map(|name| self.named(name));
        for action in processes.chain((0..2).map(workflow_name)) {
            let mut alerts = self.alerts(&names);
            alerts.notify.notifiers.insert(Occasion::Failure, names.clone());
            changes.push(put(Rule::Alerts(Subject::Action(action.into()), alerts)));
        }
        self.declare(changes);
    }

    fn put_notifiers(&self) -> (BTreeSet<String>, Vec<DeclaredChange>) {
        let count = self.count(1..=2, limits::NOTIFY_NAMES_MAX);
        let names: BTreeSet<_> = (0..count).map(|number| format!("ops{number}")).collect();
        let mut changes = Vec::new();
        for name in &names {
            let mut action = ActionName::from("noop");
            if !self.one_in(4) {
                action = format!("{SENDER_PREFIX}{name}").into();
                changes.push(self.put_action(action.clone()));
            }
            let bytes_max =
                limits::NOTIFIER_PARAMETER_BYTES_MAX.try_into().expect("a small number");
            let (parameters, storm_max) = (self.parameters(bytes_max), self.positive(3, u32::MAX));
            let notifier = Notifier { action, parameters, storm_max, storm_within: self.span() };
            changes.push(put(Rule::Notifier(name.clone(), notifier)));
        }
        (names, changes)
    }

    fn notify(&self, names: &BTreeSet<String>) -> Notify {
        let is_known =
            |occasion: &Occasion| *occasion != Occasion::Approval || self.is_at(Level::new(6));
        let occasions = Occasion::DECLARED.into_iter().filter(is_known).filter(|_| self.one_in(2));
        let notifiers = occasions.map(|occasion| (occasion, names.clone())).collect();
        // Without changing alerts, an oracle expects a notification for every failure.
        let has_streak = self.has(Feature::ChangingAlerts) && self.uses(Feature::Maintenance, 2);
        Notify { notifiers, after: has_streak.then(|| self.positive(3, u32::MAX)) }
    }

    fn alerts(&self, names: &BTreeSet<String>) -> Alerts {
        let is_auto = self.one_in(3);
        Alerts {
            notify: self.notify(names),
            late: self.maybe(3, || self.span()),
            slow: self.maybe(2, || if is_auto { Slow::Auto } else { Slow::After(self.span()) }),
            expect_every: self.maybe(3, || self.span()),
        }
    }

    pub(super) fn change_alerts(&mut self) {
        let is_alert = |key: &RuleKey| {
            matches!(
                key,
                RuleKey::Notifier(_) | RuleKey::Alerts(_) | RuleKey::Default(_) | RuleKey::Cluster
            )
        };
        if let Some(changes) = self.removal(is_alert) {
            return self.declare(changes);
        }
        let (names, mut changes) = self.put_notifiers();
        let check = Subject::Check(self.name(&["pulse"]));
        changes.push(put(Rule::Alerts(check, self.alerts(&names))));
        changes.push(put(match self.below(5) {
            0 => Rule::Default(self.set(), self.notify(&names)),
            1 => Rule::Alerts(Subject::Schedule(self.cron_key()), self.alerts(&names)),
            2 => Rule::Cluster(ClusterAlerts {
                notify: names,
                grace: self.span(),
                heartbeat: self.maybe(2, || self.named("http://127.0.0.1/")),
                heartbeat_every: self.span(),
            }),
            _ => Rule::Alerts(Subject::Action(self.action()), self.alerts(&names)),
        }));
        self.declare(changes);
    }

    pub(super) fn report_health(&mut self) {
        let check = self.named(if self.is_faulty(10) { "unknown" } else { "pulse" });
        let run = self.maybe(2, || self.text(limits::CHECK_RUN_ID_BYTES_MAX));
        let run = run.filter(|id| !id.is_empty());
        self.propose(match self.below(8) {
            0 => Command::SetCheckSecret { check, hash: self.secret(4) },
            1 | 2 => {
                let titles =
                    (0..self.count(0..=3, limits::CONDITIONS_MAX)).filter(|_| !self.one_in(4));
                let detail = self.text(limits::CONDITION_DETAIL_BYTES_MAX);
                let condition = |n| (self.named(&format!("trouble {n}")), detail.clone());
                Command::ReportConditions(titles.map(condition).collect())
            }
            3 | 4 => Command::Report { check, report: Report::Start, run },
            5 => Command::Report { check, report: Report::Success, run },
            _ => {
                let output = self.text(limits::REPORT_OUTPUT_BYTES_MAX);
                let report = Report::Failure { exit_code: self.maybe(2, || i32::MIN), output };
                Command::Report { check, report, run }
            }
        });
    }

    pub(super) fn change_teams(&mut self) {
        let is_of_team = |key: &RuleKey| {
            matches!(key, RuleKey::Team(_) | RuleKey::Owner(_) | RuleKey::Exclusive(_))
        };
        let changes = self.removal(is_of_team).unwrap_or_else(|| {
            let (name, set) = (self.name(&["red", "blue"]), self.named("shop"));
            let members =
                || (0..self.count(1..=1, TEAM_MEMBERS_MAX)).map(|n| self.named(&format!("m{n}")));
            let odds = if self.is_at(Level::new(9)) { 2 } else { 4 };
            let team = Team {
                workers: self.uses(Feature::Placement, odds).then(|| self.selector()),
                users: members().collect(),
                max_running: self.maybe(2, || self.positive(3, u32::MAX)),
                max_waiting: self.maybe(2, || self.positive(20, u32::MAX)),
                quotas: self.quotas(),
                groups: members().map(|group| (group, self.one_of(&Role::ALL))).collect(),
            };
            let exclusive = self.maybe(4, || {
                let is_shared = self.is_at(Level::new(9)) && self.one_in(2);
                (if is_shared { Rule::Shared } else { Rule::Exclusive })(set.as_str().into())
            });
            let rules =
                [Rule::Team(name.as_str().into(), team), Rule::Owner(set.into(), name.into())];
            rules.into_iter().chain(exclusive).map(put).collect()
        });
        self.declare_in(self.named("default").into(), changes);
        if self.one_in(2) {
            let name = self.named(self.one_of(&["scan", "slow", "unheard"]));
            self.declare_in(self.named("shop").into(), vec![self.put_action(name.into())]);
        }
        self.share_between_teams();
        if self.is_at(Level::new(9)) && self.has(Feature::RemoteWorkers) {
            self.change_remote_workers();
        }
    }

    /// Sometimes gives an action to a second team, and reports some teams as full.
    fn share_between_teams(&mut self) {
        if self.one_in(2) {
            let (team, action) =
                (self.named("green"), ActionName::from(self.named(self.one_of(&PROCESSES))));
            let rules = [
                Rule::Team(team.as_str().into(), Team::default()),
                Rule::Owner(team.as_str().into(), team.as_str().into()),
            ];
            self.declare_in(self.named("default").into(), rules.map(put).into());
            self.declare_in(team.into(), vec![self.put_action(action)]);
        }
        let full = self.state().teams().filter(|_| self.one_in(3)).map(|(name, _)| name.clone());
        self.propose(Command::ReportFullTeams(full.collect()));
    }

    /// Returns a few quotas that are small enough to be reached.
    fn quotas(&self) -> BTreeMap<Quota, u64> {
        let chosen = Quota::ALL.into_iter().filter(|_| self.one_in(8));
        chosen.map(|quota| (quota, self.one_of(&[0, 2, 300, u64::MAX]))).collect()
    }
}
