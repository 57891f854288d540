//! Checks a file's references against the cluster: everything that it names must exist afterwards, and it
//! must not remove anything that other sets need.

use std::collections::BTreeSet;

use stint_core::{
    Alerts, Declarations, DeclaredRule, KeyPart, Notification, Notifier, Occasion, Parameters,
    PerKey, Rule, RuleKey, Step, StepKind, Subject,
};
use stint_declare::{File, validate_parameters};

use super::current::CurrentDeclarations;
use super::ownership::Request;
use super::problems_error;
use crate::api::{ApiError, View};

/// Reports all broken references in one error. `previous` is what the file replaces or prunes.
pub(super) fn check(
    current: &CurrentDeclarations,
    previous: &File,
    wanted: &File,
    Request { source, view, .. }: &Request,
) -> Result<(), ApiError> {
    let mut check = ReferenceCheck { current, previous, wanted, view, problems: BTreeSet::new() };
    for schedule in &wanted.schedules {
        let action = schedule.action.as_str();
        check.needs_action(&["actions", action], action);
        for name in schedule.policy.calendars() {
            let is_kept =
                current.calendar(name).is_some() && !previous.calendars.contains_key(name);
            if !is_kept && !wanted.calendars.contains_key(name) {
                let message = describe_missing(
                    &format!("[calendars.{name}]"),
                    current.calendar(name).is_some(),
                );
                check.report(
                    &["actions", action, "schedules", schedule.name.as_deref().unwrap_or("")],
                    &message,
                );
            }
        }
    }
    for action in wanted.action_configs.keys() {
        check.needs_action(&["action_configs", action], action);
    }
    for (name, action) in &wanted.actions {
        check.needs_own_name(name);
        check.accepts_stored_parameters(name);
        for step in action.steps() {
            match &step.kind {
                StepKind::Action => check.step(name, step),
                StepKind::Wait { action, .. } => {
                    check.needs_action(&["actions", name, "steps", &step.name, "wait_for"], action);
                }
                StepKind::Command | StepKind::Approval { .. } => {}
            }
        }
    }
    for rule in wanted.rules.values() {
        check.rule(rule);
    }
    for kept in current.rules().filter(|one| !previous.rules.contains_key(&one.rule.key())) {
        check.check_remaining_rule(kept);
    }
    if check.problems.is_empty() {
        Ok(())
    } else {
        Err(problems_error(&source.problems(check.problems)))
    }
}

/// Checks references against the declarations as they would be after the change.
struct ReferenceCheck<'a> {
    current: &'a CurrentDeclarations,
    previous: &'a File,
    wanted: &'a File,
    view: &'a View,
    /// The problems found, each with the TOML keys that locate it.
    problems: BTreeSet<(Vec<&'a str>, String)>,
}

impl<'a> ReferenceCheck<'a> {
    fn report(&mut self, keys: &[&'a str], message: &str) {
        // The action of a step's own command is declared in the step's table.
        if let ["actions", action, rest @ ..] = keys
            && self.wanted.workflow_of_step(action).is_some()
            && let Some((workflow, step)) = action.rsplit_once('.')
        {
            let keys = [&["actions", workflow, "steps", step], rest].concat();
            self.problems.insert((keys.clone(), format!("{}: {message}", keys.join("."))));
            return;
        }
        // A schedule's name locates its line, but is not part of the key path.
        let path = match keys {
            ["actions", action, "schedules", _, rest @ ..] => {
                [&["actions", action, "schedules"], rest].concat()
            }
            _ => keys.to_vec(),
        };
        self.problems.insert((keys.to_vec(), format!("{}: {message}", path.join("."))));
    }

    fn rule(&mut self, rule: &'a Rule) {
        let (table, notify) = match rule {
            Rule::Pool(..)
            | Rule::Exclusive(_)
            | Rule::Shared(_)
            | Rule::RenamedFrom(..)
            | Rule::Team(..)
            | Rule::Owner(..)
            | Rule::Alerts(Subject::Condition(_), _) => return,
            Rule::Cluster(alerts) => {
                for name in &alerts.notify {
                    let key = RuleKey::Notifier(name.clone());
                    self.needs_rule(&["cluster", "notify"], &key, "notifiers", name);
                }
                return;
            }
            Rule::Notifier(name, _) if self.wanted.senders.contains_key(name) => return,
            Rule::Notifier(name, notifier) => {
                let keys = ["notifiers", name, "action"];
                self.needs_action(&keys, &notifier.action);
                return self.needs_compatible_action(&keys, name, notifier, true);
            }
            Rule::Limits(action, limits) => {
                self.needs_action(&["actions", action], action);
                for name in &limits.uses {
                    let (key, table, shown) = table_of_limit(name);
                    self.needs_rule(
                        &["actions", action, key],
                        &RuleKey::Pool(name.clone()),
                        table,
                        shown,
                    );
                }
                if limits.prefetch.is_some_and(|count| count.get() > 1) {
                    self.needs_no_shared_rate(action, &limits.uses);
                }
                let is_new = self.previous.rules.get(&rule.key()) != Some(rule);
                if let Some(per_key) = &limits.per_key {
                    self.needs_valid_key(action, "concurrency_key", per_key, is_new);
                }
                let shared =
                    limits.uses.iter().filter_map(|name| self.shared_limit(name)?.per_key());
                for per_key in shared.cloned().collect::<Vec<_>>() {
                    self.needs_valid_key(action, "uses", &per_key, is_new);
                }
                return;
            }
            Rule::Default(_, notify) => (vec!["defaults"], notify),
            Rule::Alerts(Subject::Check(name), Alerts { notify, .. }) => {
                (vec!["checks", name], notify)
            }
            Rule::Alerts(Subject::Action(action), Alerts { notify, .. }) => {
                self.needs_action(&["actions", action], action);
                (vec!["actions", action], notify)
            }
            Rule::Alerts(Subject::Schedule(cron), Alerts { notify, .. }) => (
                vec!["actions", &cron.action, "schedules", cron.name.as_deref().unwrap_or("")],
                notify,
            ),
        };
        for (occasion, names) in &notify.notifiers {
            let keys = [table.as_slice(), &["notify", occasion.name()]].concat();
            for name in names {
                self.needs_rule(&keys, &RuleKey::Notifier(name.clone()), "notifiers", name);
            }
        }
    }

    fn shared_limit(&self, name: &str) -> Option<&Rule> {
        let key = RuleKey::Pool(name.to_owned());
        self.wanted.rules.get(&key).or_else(|| Some(&self.current.rule(&key)?.rule))
    }

    /// Checks that an action with `prefetch` uses no shared limit that has a rate or a key.
    fn needs_no_shared_rate(&mut self, action: &'a str, uses: &BTreeSet<String>) {
        for name in uses {
            let (key, why) = match self.shared_limit(name) {
                Some(Rule::Pool(_, limit, _)) if limit.rate.is_some() => {
                    ("rate", "the worker decides when a prefetched job starts")
                }
                Some(Rule::Pool(_, _, Some(_))) => {
                    ("concurrency_key", "jobs with different keys would share a slot")
                }
                Some(_) | None => continue,
            };
            let (_, table, name) = table_of_limit(name);
            let message = format!(
                "cannot be combined with the `{key}` of [{table}.{name}], because {why}: remove one of them"
            );
            self.report(&["actions", action, "prefetch"], &message);
        }
    }

    /// Checks that an action does not replace a step of another file, nor a step an action of another set.
    fn needs_own_name(&mut self, name: &'a str) {
        let Some(workflow) = self.wanted.workflow_of_step(name) else {
            return self.needs_action(&["actions", name], name);
        };
        let other = self.current.action(name).filter(|other| other.set != self.wanted.set);
        if let Some(other) = other.filter(|_| self.current.workflow_of_step(name).is_none()) {
            let step = name.rsplit('.').next().unwrap_or_default();
            let set = &other.set;
            let message = format!(
                "its command needs the name \"{name}\", which an action of the set \"{set}\" has; rename the step"
            );
            self.report(&["actions", workflow, "steps", step], &message);
        }
    }

    /// Checks that an action accepts the parameters of its config and of the schedules that stay in the cluster.
    fn accepts_stored_parameters(&mut self, action: &'a str) {
        if !self.wanted.actions.get(action).is_some_and(|it| it.declarations.is_closed) {
            return;
        }
        let (declared, config) = self.parameters(action);
        let stays = |cron: &&std::sync::Arc<stint_core::Cron>| {
            self.previous.schedule(action, cron.name.as_deref()).is_none()
        };
        let of_crons =
            self.current.crons_of(action).filter(stays).flat_map(|it| &it.spec.parameters);
        let mut names = of_crons.chain([&config]).flat_map(Parameters::keys);
        if let Some(name) = names.find(|name| !declared.parameters.contains_key(*name)) {
            let message = format!(
                "its action config or another schedule passes \"{name}\"; declare that parameter, or set \
                 only_declared = false"
            );
            self.report(&["actions", action], &message);
        }
    }

    /// Checks that a step's action exists, and that the step passes the parameters that the action expects.
    fn step(&mut self, workflow: &'a str, step: &'a Step) {
        let (action, keys) = (&step.action, ["actions", workflow, "steps", &step.name, "action"]);
        self.needs_action(&keys, action);
        if let Some(owner) = self.wanted.workflow_of_step(action) {
            self.report(&keys, &format!("this is a step of the workflow \"{owner}\"; declare it as an action to share it"));
        }
        let (declared, config) = self.parameters(action);
        for (name, rules) in &declared.parameters {
            let is_given = step.parameters.contains_key(name) || config.contains_key(name);
            if rules.is_required && rules.default.is_none() && !is_given {
                self.report(&keys, &format!("\"{action}\" requires the parameter \"{name}\"; add it to the step's `parameters`"));
            }
        }
        for name in step.parameters.keys() {
            if declared.is_closed && !declared.parameters.contains_key(name) {
                self.report(
                    &keys,
                    &format!("\"{action}\" does not accept the parameter \"{name}\""),
                );
            }
        }
    }

    /// Checks that a rule outside the file keeps everything that it refers to.
    fn check_remaining_rule(&mut self, DeclaredRule { set, rule }: &'a DeclaredRule) {
        // The rules of the cluster can refer to those of a team.
        let is_in_view = self.view.has_team(self.current.team_of_set(set));
        let gone = rule.needs().into_iter().filter(|needed| !self.has_rule(needed));
        let mut gone: Vec<_> = gone.map(|needed| needed.to_string()).collect();
        if let Rule::Notifier(name, notifier) = rule {
            let action = &notifier.action;
            if self.wanted.actions.contains_key(action) {
                self.needs_compatible_action(&["actions", action], name, notifier, is_in_view);
            } else if self.wanted.action_configs.contains_key(action) {
                self.needs_compatible_action(
                    &["action_configs", action],
                    name,
                    notifier,
                    is_in_view,
                );
            }
            if self.previous.actions.contains_key(action) && !self.has_action(action) {
                gone.push(format!("the action \"{action}\""));
            }
        }
        for needed in gone {
            let rest = if is_in_view {
                format!("by {}: keep it, or change that in the set \"{set}\" first", rule.key())
            } else {
                "outside the team: keep it, or ask an administrator of the cluster".to_owned()
            };
            let message = format!("{needed} would be removed, but is still needed {rest}");
            self.problems.insert((Vec::new(), message));
        }
    }

    fn has_action(&self, name: &str) -> bool {
        self.wanted.actions.contains_key(name)
            || self.current.is_offered(name)
            || self.current.action(name).is_some() && !self.previous.actions.contains_key(name)
    }

    fn has_rule(&self, key: &RuleKey) -> bool {
        self.wanted.rules.contains_key(key)
            || self.current.rule(key).is_some() && !self.previous.rules.contains_key(key)
    }

    fn needs_action(&mut self, keys: &[&'a str], name: &str) {
        let workflow = self.current.workflow_of_step(name);
        if let Some(workflow) = workflow.filter(|it| !self.previous.actions.contains_key(*it)) {
            self.report(keys, &format!("\"{name}\" is a step of the workflow \"{workflow}\", and only its table can configure it"));
        } else if !self.has_action(name) {
            self.report(
                keys,
                &describe_missing("such action", self.current.action(name).is_some()),
            );
        }
    }

    fn needs_rule(&mut self, keys: &[&'a str], key: &RuleKey, table: &str, name: &str) {
        if !self.has_rule(key) {
            self.report(
                keys,
                &describe_missing(&format!("[{table}.{name}]"), self.current.rule(key).is_some()),
            );
        }
    }

    /// Returns an action's parameter declarations and the defaults from its action config.
    fn parameters(&self, action: &str) -> (Declarations, Parameters) {
        let kept =
            self.current.action(action).filter(|_| !self.previous.actions.contains_key(action));
        let offer = kept.map(|kept| &kept.offer).or_else(|| self.current.own_offer(action));
        let new = self.wanted.actions.get(action).map(stint_declare::Action::all_declarations);
        let declared = new.or_else(|| offer.map(|offer| offer.declarations.clone()));
        let config = self.wanted.action_configs.get(action).or_else(|| self.current.config(action));
        (declared.unwrap_or_default(), config.cloned().unwrap_or_default())
    }

    /// Checks that the parameters in a concurrency key exist. Jobs without the parameter share one key, so a
    /// typo would serialize all of them.
    fn needs_valid_key(&mut self, action: &'a str, key: &'a str, per_key: &PerKey, is_new: bool) {
        let (declared, config) = self.parameters(action);
        let all = &self.wanted.schedules;
        let first = all.partition_point(|one| one.action.as_str() < action);
        let schedules = || all.iter().skip(first).take_while(|one| one.action == action);
        for part in &per_key.key {
            let (KeyPart::Parameter(name) | KeyPart::Field(name)) = part else { continue };
            let names =
                [name.as_str(), name.split_once('.').map_or(name.as_str(), |(first, _)| first)];
            let is_given = names.iter().any(|name| {
                config.contains_key(name)
                    || schedules().any(|one| one.parameters.contains_key(name))
            });
            let reason = if names.iter().any(|name| declared.parameters.contains_key(*name)) {
                continue;
            } else if declared.is_closed {
                "the action does not accept this parameter"
            } else if is_new && !is_given && schedules().next().is_some() {
                "neither the action nor any of its schedules has this parameter"
            } else {
                continue;
            };
            let message = format!(
                "{{param:{name}}} cannot be filled: {reason}; check its name, or add it to `parameters`"
            );
            self.report(&["actions", action, key], &message);
        }
    }

    fn needs_compatible_action(
        &mut self,
        keys: &[&'a str],
        name: &str,
        notifier: &Notifier,
        is_in_view: bool,
    ) {
        let action = &notifier.action;
        let (declared, mut given) = self.parameters(action);
        for (name, value) in &notifier.parameters {
            given.insert(name.to_owned(), value.to_owned());
        }
        if let Err(reason) = accepts_notifications(declared, &given, name) {
            let message = if is_in_view {
                format!("the notifier \"{name}\" could never run \"{action}\": {reason}")
            } else {
                format!(
                    "a notifier outside the team could no longer run \"{action}\"; ask an administrator of the cluster"
                )
            };
            self.report(keys, &message);
        }
    }
}

/// Checks that the action's parameter declarations accept at least some notification, together with `given`.
fn accepts_notifications(
    mut declared: Declarations,
    given: &Parameters,
    notifier: &str,
) -> Result<(), String> {
    let all = Notification::PARAMETERS.into_iter();
    let unknown: Vec<_> = all.filter(|name| !declared.parameters.contains_key(*name)).collect();
    if declared.is_closed && !unknown.is_empty() {
        let unknown = unknown.join(", ");
        return Err(format!(
            "it accepts only declared parameters, but notifications also pass {unknown}; set only_declared = false"
        ));
    }
    let events = Occasion::DECLARED.map(Occasion::name);
    // The worker adds the last two.
    for name in Notification::PARAMETERS.into_iter().chain(["link", "retry"]) {
        let Some(rules) = declared.parameters.get_mut(name).map(std::mem::take) else { continue };
        let values: &[&str] = match name {
            "notifier" => &[notifier],
            "event" => &events,
            "kind" => &["action", "schedule", "check", "cluster"],
            "failing" => &["true", "false"],
            // The values of the other parameters are not known in advance.
            _ => continue,
        };
        let single =
            Declarations { parameters: [(name.to_owned(), rules)].into(), is_closed: false };
        let fits = |value: &&str| {
            validate_parameters(single.clone(), &[(name.to_owned(), (*value).to_owned())].into())
                .is_ok()
        };
        if !values.iter().any(fits) {
            return Err(format!("its parameter \"{name}\" accepts none of {}", values.join(", ")));
        }
    }
    validate_parameters(declared, given)
}

/// Returns the action's key that refers to a shared limit, and the two parts of the name of the limit's table.
pub(super) fn table_of_limit(name: &str) -> (&'static str, &'static str, &str) {
    match name.strip_prefix(stint_declare::APPLICATION_LIMIT_PREFIX) {
        Some(application) => ("application", "applications", application),
        None => ("uses", "limits", name),
    }
}

/// Describes a reference that would not resolve.
fn describe_missing(message: &str, is_pruned: bool) -> String {
    if is_pruned {
        format!("there is no {message} in this file, and the cluster's would be pruned")
    } else {
        format!("there is no {message} in this file or in the cluster")
    }
}
