//! Moves everything in the state from the old name of an action or schedule to its new name.
//!
//! Running jobs are renamed too, so that limits, unique keys and `overlap` still count them. Their workers identify
//! them by id and lease. The indexes of jobs move as a whole, and `jobs.rs` updates the records later.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::bounds::declared_within_limits;
use crate::record::{
    ActionName, Cron, CronKey, DeclaredAction, DeclaredRule, Event, Events, FailureKey, Health,
    OldRule, Refusal, Rule, RuleKey, Subject, Workflow,
};
use crate::state::jobs::Rename;
use crate::state::maps::move_entry;
use crate::state::{Retained, RetainedRule, State};

/// The new names of actions, by their old names. No new name is in use.
pub(crate) type NewNames = BTreeMap<ActionName, ActionName>;

impl State {
    /// Renames actions. Fails halfway if a longer name takes a workflow over its size limit.
    pub(crate) fn rename_actions(
        &mut self,
        events: &mut Events,
        names: &NewNames,
    ) -> Result<(), Refusal> {
        self.rename_definitions(names)?;
        self.rename_jobs(names)?;
        // Backfills and retained rules have yet to see the jobs that ended earlier in this entry, and their retries.
        for event in events.iter_mut() {
            if let Event::Ended(job) | Event::Submitted(job) = event {
                rename(&mut Arc::make_mut(job).spec.action, names);
            }
        }
        for (from, to) in names {
            self.move_identity(&Subject::Action(from.clone()), &Subject::Action(to.clone()));
            self.move_queue(from, to);
            self.move_settings(from, to);
            self.failures
                .rename(from, |key| Some(FailureKey { action: to.clone(), ..key.clone() }));
            move_entry(&mut self.failures.removed, from, to);
            for key in self.crons.of_action(from).map(|cron| cron.key()).collect::<Vec<_>>() {
                let new = CronKey { action: to.clone(), name: key.name.clone() };
                events.extend(self.move_cron(&key, &new).map(Event::CronChanged));
            }
        }
        self.rename_in_rules(names);
        self.rename_in_rights(names);
        self.maintenances.rename(events, names);
        for (from, to) in names {
            self.holds.rename(from, to);
        }
        Ok(())
    }

    /// Renames a schedule within its action, and returns its new record.
    pub(crate) fn rename_schedule(&mut self, from: &CronKey, to: &CronKey) -> Option<Arc<Cron>> {
        let subject = Subject::Schedule(from.clone());
        self.rules.remove(&RuleKey::RenamedFrom(subject.clone()));
        let key = RuleKey::Alerts(subject);
        if let Some(DeclaredRule { set, rule: Rule::Alerts(_, alerts) }) =
            self.rule(&key).map(|it| DeclaredRule::clone(it))
        {
            self.rules.remove(&key);
            let rule = Rule::Alerts(Subject::Schedule(to.clone()), alerts);
            self.rules.insert(Arc::new(DeclaredRule { set, rule }));
        }
        self.failures.rename(&from.action, |key| {
            (key.is_scheduled && key.schedule == from.name)
                .then(|| FailureKey { schedule: to.name.clone(), ..key.clone() })
        });
        self.move_identity(&Subject::Schedule(from.clone()), &Subject::Schedule(to.clone()));
        self.move_cron(from, to)
    }

    fn move_identity(&mut self, from: &Subject, to: &Subject) {
        if !self.level.replays(OldRule::NoIdentities) {
            self.identities.rename(from, to);
        }
    }

    fn rename_definitions(&mut self, names: &NewNames) -> Result<(), Refusal> {
        let all: Vec<_> = self.declared.values().chain(self.declared.leaving()).cloned().collect();
        for old in all {
            let graph =
                old.offer.workflow.as_ref().map(|graph| renamed_graph(&old.name, graph, names));
            let graph = graph.transpose()?.flatten();
            if graph.is_none() && !names.contains_key(&old.name) {
                continue;
            }
            let mut new =
                DeclaredAction { number: self.revision + 1, ..DeclaredAction::clone(&old) };
            rename(&mut new.name, names);
            if graph.is_some() {
                // The text has the old names. Readers of a workflow use its graph.
                new.definition.clear();
                new.offer.workflow = graph;
            }
            declared_within_limits(self.level, &new)?;
            let name = new.name.clone();
            let new = Some(Arc::new(new));
            let entries = if self.is_leaving(&old.name) { (None, new) } else { (new, None) };
            self.declared.restore(&old.name, (None, None));
            self.declared.restore(&name, entries);
        }
        Ok(())
    }

    /// Renames the records of jobs, including the graphs of runs and the actions that steps wait for.
    fn rename_jobs(&mut self, names: &NewNames) -> Result<(), Refusal> {
        let mut graphs = BTreeMap::new();
        for (action, old) in self.index.graphs() {
            let new = renamed_graph(action, &old.0, names)?;
            graphs.extend(new.map(|new| ((action.clone(), old.clone()), new)));
        }
        self.index.replace_graphs(&graphs);
        self.jobs.rename(Rename { names: names.clone(), graphs });
        let waits =
            self.flows.waits.extract_if(.., |(awaited, _)| names.contains_key(&awaited.action));
        for (mut awaited, id) in waits.collect::<Vec<_>>() {
            rename(&mut awaited.action, names);
            self.flows.waits.insert((awaited, id));
        }
        self.consequences.memory_waiters.rename(names);
        Ok(())
    }

    /// Moves the indexes of an action whose jobs already have the new name.
    fn move_queue(&mut self, from: &ActionName, to: &ActionName) {
        self.index.rename(from, to);
        move_entry(&mut self.loads, from, to);
        self.queue.rename(from, to);
    }

    fn move_settings(&mut self, from: &ActionName, to: &ActionName) {
        move_entry(&mut self.paused, from, to);
        move_entry(&mut self.preferences.reserved, from, to);
        move_entry(&mut self.preferences.last_workers, from, to);
        move_entry(&mut self.action_configs, from, to);
        if let Some(config) = self.action_configs.get_mut(to) {
            Arc::make_mut(config).action.clone_from(to);
        }
        if self.short_actions.remove(from) {
            self.short_actions.insert(to.clone());
        }
        self.rules.remove(&RuleKey::RenamedFrom(Subject::Action(from.clone())));
        self.move_subject(Subject::Action(from.clone()), Subject::Action(to.clone()));
    }

    /// Moves a cron, which keeps its id, its pause, its next tick and its periods.
    fn move_cron(&mut self, from: &CronKey, to: &CronKey) -> Option<Arc<Cron>> {
        let mut cron = self.crons.remove(from)?;
        Arc::make_mut(&mut cron).rename(to.clone());
        self.crons.put(Arc::clone(&cron));
        if let Some(mut backfill) = self.backfill(from).cloned() {
            self.backfills.remove(from);
            Arc::make_mut(&mut backfill).request.cron = to.clone();
            self.backfills.put(backfill);
        }
        self.move_subject(Subject::Schedule(from.clone()), Subject::Schedule(to.clone()));
        Some(cron)
    }

    fn move_subject(&mut self, from: Subject, to: Subject) {
        if let Some(health) = self.health(&from).cloned() {
            self.healths.remove(&from);
            self.healths.remove(&to);
            self.healths
                .put(Arc::new(Health { subject: to.clone(), ..Arc::unwrap_or_clone(health) }));
        }
        self.former_names.add(from, to);
    }

    fn rename_in_rules(&mut self, names: &NewNames) {
        for old in self.rules().cloned().collect::<Vec<_>>() {
            let rule = renamed_rule(old.rule.clone(), names);
            if rule != old.rule {
                self.rules.remove(&old.rule.key());
                self.rules.insert(Arc::new(DeclaredRule { set: old.set.clone(), rule }));
            }
        }
        let retained = self.retained_rules().map(|old| {
            Arc::new(RetainedRule {
                rule: renamed_rule(old.rule.clone(), names),
                crons: old.crons.clone(),
            })
        });
        self.retained = Retained::from_parts(retained);
        let mut buckets: Vec<_> =
            self.limiters.buckets().map(|(bucket, _)| bucket.clone()).collect();
        for bucket in &mut buckets {
            if let RuleKey::Limits(action) = &mut bucket.of {
                rename(action, names);
            }
        }
        self.apply_limits(buckets);
    }

    /// Lets teams and tokens keep exactly the actions that they had. A grant for a new name is left over from a removed
    /// action, and is dropped.
    fn rename_in_rights(&mut self, names: &NewNames) {
        let new_names: BTreeSet<_> = names.values().collect();
        for token in self.tokens.values_mut().filter(|token| !token.grants.actions.is_empty()) {
            let granted = &mut Arc::make_mut(token).grants.actions;
            let kept = granted.iter().filter(|name| !new_names.contains(name));
            *granted = kept.map(|name| names.get(name).unwrap_or(name).clone()).collect();
        }
        let mut accounts: Vec<_> = self.teams.accounts().cloned().collect();
        for account in &mut accounts {
            let added: Vec<_> =
                account.actions.iter().filter_map(|name| names.get(name)).cloned().collect();
            account.actions.extend(added);
            account.capacities.values_mut().for_each(|action| rename(action, names));
        }
        self.teams = self.build_teams(accounts);
        self.queue.ready.clear();
    }
}

fn rename(action: &mut ActionName, names: &NewNames) {
    if let Some(name) = names.get(action) {
        action.clone_from(name);
    }
}

/// Returns the graph with the new names, or `None` if it has no old one.
fn renamed_graph(
    workflow: &str,
    graph: &Workflow,
    names: &NewNames,
) -> Result<Option<Arc<Workflow>>, Refusal> {
    let Some(graph) = graph.renamed(|name| names.get(name).cloned()) else { return Ok(None) };
    match Workflow::new(graph.steps().to_vec()) {
        Ok(_) => Ok(Some(Arc::new(graph))),
        Err(error) => {
            Err(Refusal::BadStep { workflow: workflow.to_owned(), error: Box::new(error) })
        }
    }
}

fn renamed_rule(mut rule: Rule, names: &NewNames) -> Rule {
    match &mut rule {
        Rule::Notifier(_, notifier) => rename(&mut notifier.action, names),
        Rule::Limits(action, _) => rename(action, names),
        Rule::Alerts(subject, _) | Rule::RenamedFrom(subject, _) => match subject {
            Subject::Action(action) | Subject::Schedule(CronKey { action, .. }) => {
                rename(action, names);
            }
            Subject::Check(_) | Subject::Condition(_) => {}
        },
        Rule::Pool(..)
        | Rule::Default(..)
        | Rule::Exclusive(_)
        | Rule::Shared(_)
        | Rule::Cluster(_)
        | Rule::Team(..)
        | Rule::Owner(..) => {}
    }
    rule
}
