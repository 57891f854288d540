//! Decides which directories each action's jobs get, and whose large results they may read.
//!
//! The actions of an application share their processes, and so their directories. A name is only a label: the key has the
//! identity, and the set and team too, because a removed action passes its identity on to the next holder of its name.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use stint_core::Job;
use stint_declare::{Action, application_in};
use stint_worker_api::{ActionCatalogEntry, parent_key};

use super::Agent;
use crate::host::path::short_hash;
use crate::isolation::results::{self, CHILDREN};
use crate::isolation::{Owner, Record};
use crate::limits::JOB_DIR_NAME_CHARS_MAX;
use crate::limits::disk::PARENT_DIRS_MAX;

/// The facts about the declared actions, including those that this worker refuses.
#[derive(Debug, Default)]
pub(super) struct Owners {
    /// `None` until the catalog has arrived.
    declared: Option<BTreeMap<String, Arc<Facts>>>,
    known: BTreeMap<String, Arc<Owner>>,
    /// The directories that an owner's recent jobs needed beyond those that the catalog shows, by its `results`.
    granted: BTreeMap<PathBuf, BTreeSet<PathBuf>>,
}

#[derive(Debug, Default)]
pub(super) struct Facts {
    name: String,
    identity: String,
    set: Option<String>,
    team: Option<String>,
    application: Option<String>,
    /// A hash of the definition.
    definition: u64,
    callers: BTreeMap<String, String>,
}

impl Owners {
    pub(super) fn update(&mut self, catalog: &[ActionCatalogEntry]) {
        let previous = self.declared.take().unwrap_or_default();
        let all = catalog.iter().map(|entry| {
            let (application, definition) = match &entry.definition {
                Some(text) => {
                    (application_in(text).map(str::to_owned), short_hash(text.as_bytes()))
                }
                None => previous
                    .get(&entry.name)
                    .map_or_default(|it| (it.application.clone(), it.definition)),
            };
            let ActionCatalogEntry { name, identity, set, team, callers, .. } = entry.clone();
            let identity = if identity.is_empty() { name.clone() } else { identity };
            let facts =
                Facts { name, identity, set: Some(set), team, application, definition, callers };
            (entry.name.clone(), Arc::new(facts))
        });
        self.declared = Some(all.collect());
        self.invalidate();
    }

    pub(super) fn invalidate(&mut self) {
        self.known.clear();
    }
}

impl Agent {
    /// Returns the owner of the directories that the jobs of an action get.
    pub(super) fn owner_of(&mut self, name: &str, action: &Action) -> Arc<Owner> {
        if let Some(owner) = self.owners.known.get(name) {
            return Arc::clone(owner);
        }
        let declared = self.owners.declared.as_ref().and_then(|all| all.get(name));
        let declared = declared.filter(|_| !self.actions.contains_key(name));
        let facts = declared.map_or_else(|| Facts::local(name, action), Arc::clone);
        let (record, results) = (facts.record(), facts.results());
        let mut reads = self.config.results_dir.as_ref().map_or_default(|_| self.reads(&facts));
        reads.extend(self.owners.granted.get(&results).into_iter().flatten().cloned());
        reads.remove(&results);
        let owner = Arc::new(Owner { record, results, reads });
        self.owners.known.insert(name.to_owned(), Arc::clone(&owner));
        owner
    }

    /// Returns the directory in which a job's `parents` find its result.
    pub(super) fn parent_results(
        &mut self,
        job: &Job,
        action: &Action,
        parents: &[String],
    ) -> PathBuf {
        let dir: PathBuf = parents.iter().map(|key| children_dir(key)).collect();
        let (Some(parent), Some(results_dir)) = (parents.last(), &self.config.results_dir) else {
            return dir;
        };
        if job.step().is_some() {
            let values = job.spec.parameters.iter().flatten().map(|(_, value)| value);
            let mut needed: BTreeSet<_> =
                values.flat_map(|it| results::named_in(it, results_dir, &dir)).collect();
            // A run keeps its graph, so the catalog may not show that this action is a step.
            if self.facts_in_cluster(&job.spec.action, action).shares_results_with(parent) {
                needed.insert(dir.clone());
            }
            for dir in needed {
                self.grant(&job.spec.action, action, dir);
            }
        }
        if action.traits.has_children {
            let own = children_dir(&self.facts_in_cluster(&job.spec.action, action).parent_key());
            self.grant(&job.spec.action, action, dir.join(own));
        }
        dir
    }

    /// Lets an action read a directory from now on, so that its warm processes fit all later jobs.
    fn grant(&mut self, name: &str, action: &Action, dir: PathBuf) {
        let owner = self.owner_of(name, action);
        if owner.reads.iter().any(|it| dir.starts_with(it)) {
            return;
        }
        let all = self.owners.granted.entry(owner.results.clone()).or_default();
        if all.len() >= PARENT_DIRS_MAX {
            all.clear();
        }
        all.insert(dir);
        self.owners.invalidate();
    }

    /// The cluster names an action of the worker's configuration like a declared one that it overrides.
    fn facts_in_cluster(&self, name: &str, action: &Action) -> Arc<Facts> {
        let declared = self.owners.declared.as_ref().and_then(|all| all.get(name));
        declared.map_or_else(|| Facts::local(name, action), Arc::clone)
    }

    /// Returns the results of an owner's children and workflows, and of the actions and workflows in its `submits`.
    fn reads(&self, own: &Facts) -> BTreeSet<PathBuf> {
        let all = self.all_facts();
        let (mut submits, mut reads) = (BTreeSet::new(), BTreeSet::new());
        for member in all.iter().filter(|it| it.subject() == own.subject()) {
            let own_key = member.parent_key();
            let workflows = member
                .callers
                .values()
                .filter(|key| **key != own_key && member.shares_results_with(key));
            reads.extend(workflows.map(|key| children_dir(key)));
            let Some((action, _)) = self.find_action(&member.name) else { continue };
            if action.traits.has_children {
                reads.insert(children_dir(
                    &self.facts_in_cluster(&member.name, &action).parent_key(),
                ));
            }
            submits.extend(action.submits.iter().cloned());
        }
        let others = all.iter().filter(|it| own.team.is_none() || own.team == it.team);
        for other in others.filter(|_| !submits.is_empty()) {
            let own_key = other.parent_key();
            let names = other.callers.iter().chain([(&other.name, &own_key)]);
            for (_, key) in names.filter(|(name, _)| submits.contains(*name)) {
                reads.insert(if *key == own_key { other.results() } else { children_dir(key) });
            }
        }
        reads
    }

    /// Returns the actions whose directories stay, or `None` while they are unknown.
    pub(super) fn live_owners(&self) -> Option<Vec<Arc<Facts>>> {
        self.owners.declared.as_ref().map(|_| self.all_facts())
    }

    fn all_facts(&self) -> Vec<Arc<Facts>> {
        let declared = self.owners.declared.iter().flat_map(BTreeMap::values).cloned();
        declared.chain(self.actions.iter().map(|(name, it)| Facts::local(name, it))).collect()
    }
}

impl Facts {
    fn local(name: &str, action: &Action) -> Arc<Self> {
        let (name, application) = (name.to_owned(), action.application.name.clone());
        let definition = short_hash(format!("{:?}", action.command).as_bytes());
        Arc::new(Self { identity: name.clone(), name, application, definition, ..Self::default() })
    }

    pub(super) fn record(&self) -> Record {
        // The functions of an application come and go.
        let definition = if self.application.is_some() { 0 } else { self.definition };
        Record { key: self.key(), unmigrated: self.dir_name(&self.name, ""), definition }
    }

    /// Returns what the actions with the same directories have in common.
    fn subject(&self) -> (Option<&String>, Option<&String>, bool, &str) {
        let name = self.application.as_ref().unwrap_or(&self.identity);
        (self.set.as_ref(), self.team.as_ref(), self.application.is_some(), name)
    }

    /// Returns whether it may read all results of a workflow. A team's action reads another's only if it is passed them.
    fn shares_results_with(&self, workflow_key: &str) -> bool {
        self.team.as_deref().is_none_or(|team| workflow_key.rsplit('\0').next() == Some(team))
    }

    fn parent_key(&self) -> String {
        parent_key(&self.identity, self.set.as_deref().unwrap_or_default(), self.team.as_deref())
    }

    fn key(&self) -> String {
        self.dir_name(&self.identity, &format!("\0{}", self.set.as_deref().unwrap_or("\0")))
    }

    fn dir_name(&self, action: &str, suffix: &str) -> String {
        let (team, is_application) =
            (self.team.as_deref().unwrap_or_default(), self.application.is_some());
        let name = self.application.as_deref().unwrap_or(action);
        labeled(name, &format!("{team}\0{is_application}\0{name}{suffix}"))
    }

    fn results(&self) -> PathBuf {
        PathBuf::from(self.team.as_ref().map_or_default(|team| format!("@{team}"))).join(self.key())
    }
}

/// Returns the directory with the results of an action's descendants or a workflow's steps. It is not inside the action's own, because the
/// worker would follow a symlink that a job has left there.
fn children_dir(parent_key: &str) -> PathBuf {
    let (identity, team) = (parent_key.split('\0').next(), parent_key.rsplit('\0').next());
    let without_set =
        labeled(parent_key, &[identity, team].map(Option::unwrap_or_default).join("\0"));
    format!("{without_set}-{:016x}.{CHILDREN}", short_hash(parent_key.as_bytes())).into()
}

/// Returns a file name that starts like `name`, and differs for each `key`.
fn labeled(name: &str, key: &str) -> String {
    let label = name.chars().take_while(|c| !c.is_control());
    let label = label.filter(|c| c.is_ascii_alphanumeric() || "-_".contains(*c));
    let label: String = label.take(JOB_DIR_NAME_CHARS_MAX).collect();
    format!("{label}-{:016x}", short_hash(key.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_teams_action_shares_only_its_teams_workflows() {
        let action =
            |team: Option<&str>| Facts { team: team.map(str::to_owned), ..Facts::default() };
        for (own, of_workflow, expected) in [
            (Some("red"), None, false),
            (Some("red"), Some("blue"), false),
            (Some("red"), Some("red"), true),
            (None, None, true),
        ] {
            let key = parent_key("night", "set", of_workflow);
            assert_eq!(
                action(own).shares_results_with(&key),
                expected,
                "{own:?} in {of_workflow:?}"
            );
        }
    }
}
