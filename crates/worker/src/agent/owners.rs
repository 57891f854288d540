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
use crate::isolation::results::CHILDREN;
use crate::isolation::{Owner, Record};
use crate::limits::JOB_DIR_NAME_CHARS_MAX;
use crate::limits::disk::PARENT_DIRS_MAX;

/// The facts about the declared actions, including those that this worker refuses.
#[derive(Debug, Default)]
pub(super) struct Owners {
    /// `None` until the catalog has arrived.
    declared: Option<BTreeMap<String, Arc<Facts>>>,
    known: BTreeMap<String, Arc<Owner>>,
    /// The directories of other actions' children in which an owner's steps and parents have run, by its `results`.
    nested_in: BTreeMap<PathBuf, BTreeSet<PathBuf>>,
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
    workflows: Vec<String>,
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
            let ActionCatalogEntry { name, identity, set, team, workflows, .. } = entry.clone();
            let identity = if identity.is_empty() { name.clone() } else { identity };
            let facts =
                Facts { name, identity, set: Some(set), team, application, definition, workflows };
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
        reads.insert(results.clone());
        let parents = self.owners.nested_in.get(&results).into_iter().flatten();
        let nested: Vec<_> = parents.flat_map(|dir| reads.iter().map(|it| dir.join(it))).collect();
        reads.extend(nested);
        reads.remove(&results);
        let owner = Arc::new(Owner { record, results, reads });
        self.owners.known.insert(name.to_owned(), Arc::clone(&owner));
        owner
    }

    /// Returns the directory in which a job's `parents` find its result. If the job is a step or a parent itself, its owner
    /// can read its part of that directory from now on, so that its warm processes fit all later jobs.
    pub(super) fn parent_results(
        &mut self,
        job: &Job,
        action: &Action,
        parents: &[String],
    ) -> PathBuf {
        let dir: PathBuf = parents.iter().map(|key| children_dir(key)).collect();
        let is_reader = job.step().is_some() || action.traits.has_children;
        if is_reader && !parents.is_empty() && self.config.results_dir.is_some() {
            let owner = self.owner_of(&job.spec.action, action);
            let all = self.owners.nested_in.entry(owner.results.clone()).or_default();
            if !all.contains(&dir) && !owner.reads.iter().any(|it| dir.starts_with(it)) {
                if all.len() >= PARENT_DIRS_MAX {
                    all.clear();
                }
                all.insert(dir.clone());
                self.owners.invalidate();
            }
        }
        dir
    }

    /// Returns the results of an owner's children, of the other steps in its workflows, and of the actions in its `submits`.
    fn reads(&self, own: &Facts) -> BTreeSet<PathBuf> {
        let all = self.all_facts();
        let (mut sources, mut children) = (BTreeSet::new(), Vec::new());
        for member in all.iter().filter(|it| it.subject() == own.subject()) {
            sources.extend(member.workflows.iter().cloned());
            let Some((action, _)) = self.find_action(&member.name) else { continue };
            if action.traits.has_children {
                // The cluster names an action of the worker's configuration like a declared one that it overrides.
                let declared = self.owners.declared.as_ref().and_then(|all| all.get(&member.name));
                let Facts { identity, set, team, .. } = &**declared.unwrap_or(member);
                let set = set.as_deref().unwrap_or_default();
                children.push(children_dir(&parent_key(identity, set, team.as_deref())));
            }
            sources.extend(action.submits.iter().cloned());
        }
        let is_source = |it: &&Arc<Facts>| {
            it.workflows.iter().chain([&it.name]).any(|name| sources.contains(name))
        };
        let others = all.iter().filter(is_source);
        others
            .filter(|it| own.team.is_none() || own.team == it.team)
            .map(|it| it.results())
            .chain(children)
            .collect()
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

/// Returns the directory with the results of an action's descendants. It is not inside the action's own, because the
/// worker would follow a symlink that a job has left there.
fn children_dir(parent_key: &str) -> PathBuf {
    format!("{}.{CHILDREN}", labeled(parent_key, parent_key)).into()
}

/// Returns a file name that starts like `name`, and differs for each `key`.
fn labeled(name: &str, key: &str) -> String {
    let label = name.chars().take_while(|c| !c.is_control());
    let label = label.filter(|c| c.is_ascii_alphanumeric() || "-_".contains(*c));
    let label: String = label.take(JOB_DIR_NAME_CHARS_MAX).collect();
    format!("{label}-{:016x}", short_hash(key.as_bytes()))
}
