//! A snapshot of the cluster's declarations, and the parts of it that a file affects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_consensus::Error;
use stint_core::{
    ActionConfig, ActionName, ActionOffer, BUILT_IN_ACTIONS, COMPACTION_ACTION, Calendar, Cron,
    CronId, CronKey, CronKinds, DeclaredAction, DeclaredRule, Parameters, Rule, RuleKey,
    SENDER_PREFIX, SetName, State, Step, StepKind, Timestamp, Token, Worker,
};
use stint_declare::{Action, File, Problem, Schedule, Sender, Subject};
use stint_schedule::{Replaced, date_of};

use super::Prune;
use crate::api::ApiError;

mod teams;

/// A snapshot of all declarations, each kind sorted by name. Records are shared, so taking it is cheap.
pub(super) struct CurrentDeclarations {
    /// Lets the state machine detect changes made after the snapshot.
    pub(super) revision: u64,
    pub(super) now: Timestamp,
    actions: Vec<Arc<DeclaredAction>>,
    pub(super) crons: Vec<Arc<Cron>>,
    /// The crons with what a change of their schedule has to know.
    pub(super) replaced: BTreeMap<CronId, Replaced>,
    configs: Vec<Arc<ActionConfig>>,
    calendars: Vec<Arc<Calendar>>,
    rules: Vec<Arc<DeclaredRule>>,
    /// The actions that send for notifiers. Files declare them only as notifiers.
    senders: Vec<Arc<DeclaredAction>>,
    /// Needed for the actions that workers define in their own configuration.
    workers: Vec<Arc<Worker>>,
    /// The number of unfinished jobs by action, and by action and cron.
    unfinished: BTreeMap<(ActionName, Option<CronId>), usize>,
    removed: teams::Removed,
    /// The tokens that name actions.
    pub(super) tokens: Vec<Arc<Token>>,
    /// The current name for each former name of an action or schedule.
    pub(super) past_renames: BTreeMap<stint_core::Subject, stint_core::Subject>,
    pub(super) identities: stint_core::Identities,
    pub(super) paused_queues: BTreeSet<ActionName>,
    /// The sets that have a revision.
    pub(super) revised_sets: BTreeSet<SetName>,
}

impl CurrentDeclarations {
    pub(super) fn from_state(state: &State) -> Self {
        let declared = state.declared_actions().cloned();
        let (senders, actions) = declared.partition(|one| one.name.starts_with(SENDER_PREFIX));
        let unfinished = state.unfinished_jobs();
        let unfinished = unfinished.map(|(action, cron, jobs)| ((action.into(), cron), jobs));
        let kinds = CronKinds::new(state);
        Self {
            revision: state.revision(),
            now: state.now(),
            actions,
            crons: state.crons().cloned().collect(),
            replaced: state.crons().map(|it| (it.id, Replaced::new(state, &kinds, it))).collect(),
            configs: state.action_configs().cloned().collect(),
            calendars: state.calendars().cloned().collect(),
            rules: state.rules().cloned().collect(),
            senders,
            workers: state.workers().cloned().collect(),
            unfinished: unfinished.collect(),
            past_renames: state.past_renames().collect(),
            identities: state.identities().clone(),
            paused_queues: state.paused().map(|(action, _)| action.into()).collect(),
            revised_sets: state.revised_sets().cloned().collect(),
            removed: teams::Removed::from_state(state),
            tokens: state.tokens().filter(|it| !it.grants.actions.is_empty()).cloned().collect(),
        }
    }

    /// Takes the numbers of the schedules' jobs from `other`, because a copy of the state without jobs lacks them.
    pub(super) fn count_jobs_of_crons_like(&mut self, other: &Self) {
        let by_id: BTreeMap<_, _> = other
            .unfinished
            .iter()
            .filter_map(|((_, cron), jobs)| Some(((*cron)?, *jobs)))
            .collect();
        for ((_, cron), jobs) in &mut self.unfinished {
            *jobs = cron.and_then(|id| by_id.get(&id).copied()).unwrap_or(*jobs);
        }
    }

    pub(super) fn action(&self, name: &str) -> Option<&Arc<DeclaredAction>> {
        let at = self.actions.binary_search_by(|action| action.name.as_str().cmp(name));
        at.ok().and_then(|at| self.actions.get(at))
    }

    /// Returns the workflow that has `action` as the own command of a step.
    pub(super) fn workflow_of_step<'a>(&self, action: &'a str) -> Option<&'a str> {
        let (workflow, _) = action.rsplit_once('.')?;
        let steps = self.action(workflow)?.offer.workflow.as_ref()?.steps();
        let is_own = |step: &Step| step.kind == StepKind::Command && step.action == action;
        steps.iter().any(is_own).then_some(workflow)
    }

    /// Returns the action whose table declares `action`: the workflow for a step, and otherwise the action itself.
    pub(super) fn table_of<'a>(&self, action: &'a str) -> &'a str {
        self.workflow_of_step(action).unwrap_or(action)
    }

    pub(super) fn cron(&self, key: &CronKey) -> Option<&Arc<Cron>> {
        let wanted = (key.action.as_str(), key.name.as_deref());
        let at = self.crons.binary_search_by(|cron| cron_sort_key(cron).cmp(&wanted));
        at.ok().and_then(|at| self.crons.get(at))
    }

    pub(super) fn crons_of(&self, action: &str) -> impl Iterator<Item = &Arc<Cron>> {
        let first = self.crons.partition_point(|cron| cron.spec.action.as_str() < action);
        self.crons.iter().skip(first).take_while(move |cron| cron.spec.action == action)
    }

    /// Returns the warnings about the file's waits for schedules that it does not declare itself.
    pub(super) fn wait_warnings(&self, file: &File) -> Vec<String> {
        let awaited: BTreeSet<_> = file.awaited_actions().collect();
        let others = self.crons.iter().filter(|cron| {
            awaited.contains(cron.spec.action.as_str())
                && file.schedule(&cron.spec.action, cron.name.as_deref()).is_none()
        });
        file.wait_warnings(&others.map(|cron| schedule(cron)).collect::<Vec<_>>())
    }

    /// Returns a warning for each action whose new code cannot read schedules that the file does not declare.
    pub(super) fn version_warnings(&self, file: &File) -> impl Iterator<Item = String> {
        file.actions.iter().filter_map(move |(name, action)| {
            let (new, old) = (action.application.values, self.action(name)?.offer.values);
            let is_changed = new.version.is_some_and(|version| version != old.version.unwrap_or(1));
            let mut affected = self.crons_of(name).filter(|cron| {
                let all = cron.spec.parameters.as_ref();
                let is_unknown = is_changed && all.and_then(Parameters::version).is_none();
                (is_unknown || new.unreadable(all).is_some())
                    && file.schedule(name, cron.name.as_deref()).is_none()
            });
            let shown = affected.by_ref().take(crate::limits::WARNINGS_PER_KIND_MAX);
            let shown: Vec<_> = shown.map(|cron| cron.key().to_string()).collect();
            let more = Some(affected.count()).filter(|more| *more > 0);
            let more = more.map_or_default(|more| format!(" and {more} more"));
            (!shown.is_empty()).then(|| format!(
                "{name}: the new code may not read the parameters of its {}{more}; give them values of its version. Jobs of \
                 a version that it does not read wait, and those without a version run",
                shown.join(", ")
            ))
        })
    }

    pub(super) fn calendar(&self, name: &str) -> Option<&Arc<Calendar>> {
        let at = self.calendars.binary_search_by(|calendar| calendar.name.as_str().cmp(name));
        at.ok().and_then(|at| self.calendars.get(at))
    }

    /// Returns the parameters of an action's config.
    pub(super) fn config(&self, action: &str) -> Option<&Parameters> {
        let at = self.configs.binary_search_by(|config| config.action.as_str().cmp(action));
        self.configs.get(at.ok()?)?.parameters.as_ref()
    }

    pub(super) fn rules(&self) -> impl Iterator<Item = &Arc<DeclaredRule>> {
        self.rules.iter()
    }

    pub(super) fn rule(&self, key: &RuleKey) -> Option<&Arc<DeclaredRule>> {
        let at = self.rules.binary_search_by(|declared| declared.rule.key().cmp(key));
        at.ok().and_then(|at| self.rules.get(at))
    }

    /// Returns the action that sends mail or calls a webhook for this notifier.
    pub(super) fn sender(&self, notifier: &str) -> Option<&Arc<DeclaredAction>> {
        self.senders.iter().find(|one| one.name.strip_prefix(SENDER_PREFIX) == Some(notifier))
    }

    pub(super) fn is_exclusive(&self, set: &str) -> bool {
        self.says_exclusive(set) != Some(false)
    }

    fn says_exclusive(&self, set: &str) -> Option<bool> {
        self.rule(&RuleKey::Exclusive(set.into())).map(|it| matches!(it.rule, Rule::Exclusive(_)))
    }

    /// Returns the number of unfinished jobs of an action, or of one of its crons.
    pub(super) fn unfinished(&self, action: &str, cron: Option<CronId>) -> u64 {
        let jobs = self.unfinished.get(&(action.into(), cron));
        jobs.map_or(0, |jobs| u64::try_from(*jobs).unwrap_or(u64::MAX))
    }

    /// Returns the offer of a worker that defines the action in its own configuration.
    pub(super) fn own_offer(&self, action: &str) -> Option<&ActionOffer> {
        self.workers.iter().find_map(|worker| worker.actions.get(action))
    }

    /// Returns whether the action is built in or defined by a worker.
    pub(super) fn is_offered(&self, action: &str) -> bool {
        BUILT_IN_ACTIONS.contains(&action) || self.own_offer(action).is_some()
    }

    /// Exports the declarations of one set, or only those about one action.
    pub(super) fn file(&self, set: &str, action: Option<&str>) -> Result<File, ApiError> {
        let is_in = |of: Option<&str>, name: &str| {
            of == Some(set) && action.is_none_or(|action| action == self.table_of(name))
        };
        let mut file = File { set: set.into(), ..File::default() };
        for declared in self.actions.iter().filter(|one| is_in(Some(&one.set), &one.name)) {
            file.actions.insert(declared.name.clone(), read(declared)?);
        }
        for cron in &self.crons {
            if is_in(cron.set.as_deref(), &cron.spec.action) {
                file.schedules.push(exported(cron));
            }
        }
        for config in &self.configs {
            if file.actions.contains_key(&config.action) {
                let parameters = config.parameters.clone().unwrap_or_default();
                file.action_configs.insert(config.action.clone(), parameters);
            }
        }
        // Calendars belong to no action.
        let is_in = |one: &&Arc<Calendar>| one.set == set;
        if action.is_none() {
            file.exclusive = self.says_exclusive(&file.set);
            file.team = self.team_of_set(&file.set).cloned();
            file.calendars =
                self.calendars.iter().filter(is_in).map(|one| calendar_entry(one)).collect();
        }
        for declared in self.rules.iter().filter(|one| one.set == set) {
            let is_foreign_default =
                matches!(&declared.rule, Rule::Default(of, _) if *of != file.set);
            if !is_foreign_default
                && !matches!(declared.rule, Rule::Exclusive(_) | Rule::Shared(_) | Rule::Owner(..))
                && (action.is_none()
                    || Subject::from(&declared.rule.key()).action().map(|it| self.table_of(it))
                        == action)
            {
                self.add_rule(&mut file, &declared.rule)?;
            }
        }
        Ok(file)
    }

    /// Adds a rule to a file. For a notifier, also adds its sender.
    fn add_rule(&self, file: &mut File, rule: &Rule) -> Result<(), ApiError> {
        if let Rule::Notifier(name, notifier) = rule
            && let Some(declared) = self.senders.iter().find(|one| one.name == notifier.action)
        {
            let sender = Sender::parse(name, &declared.definition);
            let sender = sender.map_err(|problems| unreadable("notifier", name, &problems))?;
            file.senders.insert(name.clone(), sender);
        }
        file.rules.insert(rule.key(), rule.clone());
        Ok(())
    }

    fn sets(&self) -> BTreeSet<&str> {
        let cron_sets = self.crons.iter().filter_map(|cron| cron.set.as_deref());
        let calendar_sets = self.calendars.iter().map(|calendar| calendar.set.as_str());
        let sets = self.actions.iter().map(|action| action.set.as_str());
        let sets = sets.chain(self.rules.iter().map(|rule| rule.set.as_str()));
        sets.chain(cron_sets).chain(calendar_sets).collect()
    }

    /// Returns the current version of everything that `wanted` declares, plus the declarations of its set
    /// that will be pruned.
    pub(super) fn baseline_for(&self, wanted: &File, prune: &Prune) -> Result<File, ApiError> {
        let mut file = File { set: wanted.set.clone(), ..File::default() };
        for declared in &self.actions {
            let name = &declared.name;
            if let Some(action) = wanted.actions.get(name) {
                // An identical definition does not need to be parsed again.
                let is_same =
                    action.definition() == declared.definition && declared.offer.trigger.is_none();
                let action = if is_same { action.clone() } else { read(declared)? };
                file.actions.insert(name.clone(), action);
            } else if prune.covers(Some(self.table_of(name))) && declared.set == wanted.set
                || wanted.actions.contains_key(self.table_of(name))
            {
                file.actions.insert(name.clone(), read(declared)?);
            }
        }
        let desired_keys: BTreeSet<_> = wanted.schedules.iter().map(schedule_sort_key).collect();
        let is_in_set = |cron: &Cron| {
            let action = &cron.spec.action;
            cron.set.as_ref() == Some(&wanted.set)
                && (prune.covers(Some(action)) || wanted.has_table(action))
        };
        let crons = self.crons.iter();
        let crons =
            crons.filter(|cron| desired_keys.contains(&cron_sort_key(cron)) || is_in_set(cron));
        file.schedules = crons.map(|cron| schedule(cron)).collect();
        let is_replaced_or_pruned = |calendar: &&Arc<Calendar>| {
            wanted.calendars.contains_key(&calendar.name)
                || prune.covers(None) && calendar.set == wanted.set
        };
        file.calendars = self
            .calendars
            .iter()
            .filter(is_replaced_or_pruned)
            .map(|one| calendar_entry(one))
            .collect();
        for config in &self.configs {
            // An action config has no set, so it is pruned with its action.
            let is_pruned = || {
                file.actions.contains_key(&config.action)
                    && !wanted.actions.contains_key(&config.action)
            };
            if wanted.action_configs.contains_key(&config.action) || is_pruned() {
                let parameters = config.parameters.clone().unwrap_or_default();
                file.action_configs.insert(config.action.clone(), parameters);
            }
        }
        for declared in self.rules.iter().filter(|one| self.is_replaced(one, wanted, prune)) {
            self.add_rule(&mut file, &declared.rule)?;
        }
        Ok(file)
    }

    /// Returns whether the file replaces or removes a rule. A table describes its subject completely, so
    /// deleting a key from it removes the rule even without pruning. Rules that a third set has for the
    /// action are kept.
    pub(super) fn is_replaced(
        &self,
        declared: &DeclaredRule,
        wanted: &File,
        prune: &Prune,
    ) -> bool {
        let key = declared.rule.key();
        let (subject, is_ours) = (Subject::from(&key), declared.set == wanted.set);
        if wanted.rules.contains_key(&key)
            || is_ours && prune.covers(subject.action().map(|it| self.table_of(it)))
        {
            return true;
        }
        if let RuleKey::Owner(_) = key {
            return is_ours && wanted.is_given_to_cluster();
        }
        if let Subject::Set(_) = subject {
            return is_ours && wanted.exclusive == Some(false);
        }
        if let Subject::Schedule { action, name } = &subject {
            return wanted.schedule(action, name.as_deref()).is_some()
                || is_ours && wanted.has_table(action);
        }
        let Subject::Action(name) = subject else { return false };
        if wanted.actions.contains_key(self.table_of(&name)) {
            return is_ours || self.action(&name).is_some_and(|action| action.set == declared.set);
        }
        let both =
            [RuleKey::Limits(name.clone()), RuleKey::Alerts(stint_core::Subject::Action(name))];
        is_ours && both.iter().any(|key| wanted.rules.contains_key(key))
    }
}

/// Detects the compaction cron, which is managed through the settings.
fn is_from_settings(cron: &Cron) -> bool {
    cron.set.is_none() && cron.name.is_none() && cron.spec.action == COMPACTION_ACTION
}

fn exported(cron: &Cron) -> Schedule {
    let schedule = schedule(cron);
    let paused = schedule.paused.filter(|is_paused| *is_paused);
    Schedule { paused, is_manual: cron.set.is_none(), ..schedule }
}

fn cron_sort_key(cron: &Arc<Cron>) -> (&str, Option<&str>) {
    (&cron.spec.action, cron.name.as_deref())
}

fn schedule_sort_key(schedule: &Schedule) -> (&str, Option<&str>) {
    (&schedule.action, schedule.name.as_deref())
}

/// Parses the stored definition of an action.
pub(super) fn read(declared: &DeclaredAction) -> Result<Action, ApiError> {
    if let Some(workflow) = Action::from_workflow_offer(&declared.offer) {
        return Ok(workflow);
    }
    Action::parse(&declared.name, &declared.definition)
        .map(|action| Action { trigger: declared.offer.trigger.clone(), ..action })
        .map_err(|problems| unreadable("action", &declared.name, &problems))
}

/// Builds the error for a stored definition that does not parse, as one from a newer version may not.
fn unreadable(kind: &str, name: &str, problems: &[Problem]) -> ApiError {
    let reason = problems.first().map_or_default(ToString::to_string);
    let what =
        format!("this replica cannot read the {kind} \"{name}\" ({reason}); try another replica");
    Error::Unavailable(what).into()
}

/// Converts a stored calendar to its entry in a file.
fn calendar_entry(calendar: &Calendar) -> (String, stint_declare::Calendar) {
    let dates = calendar.days.iter().copied().filter_map(date_of).collect();
    (calendar.name.clone(), stint_declare::Calendar { dates, ..Default::default() })
}

pub(super) fn schedule(cron: &Cron) -> Schedule {
    let spec = &cron.spec;
    Schedule {
        action: spec.action.clone(),
        name: cron.name.clone(),
        schedule: cron.schedule.clone(),
        time_zone: cron.time_zone.clone(),
        parameters: spec.parameters.clone().unwrap_or_default(),
        options: spec.options(cron.retries),
        policy: cron.policy.clone(),
        paused: Some(cron.is_paused()),
        is_manual: false,
    }
}
