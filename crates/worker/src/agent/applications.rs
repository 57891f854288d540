//! Groups the declared actions that have the same code, and watches that code for as long as they are declared.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_core::Signature;
use stint_declare::Action;
use tokio::sync::Notify;
use tokio::task::JoinSet;

use crate::config::secrets::Scope;
use crate::isolation::Owner;
use crate::limits::CODES_MAX;
use crate::run::Context;
use crate::run::code::Code;

/// The secrets and the directories of a process.
type Reach = (Scope, Arc<Owner>);

/// The code of the actions with `describe`.
#[derive(Debug, Default)]
pub(super) struct Applications {
    watched: Vec<Watched>,
    by_action: BTreeMap<String, (Arc<Action>, Arc<Code>)>,
}

/// The actions that share their processes.
#[derive(Debug)]
struct Group {
    first: Arc<Action>,
    reach: Reach,
    revisions: BTreeSet<String>,
    actions: Vec<(String, Arc<Action>)>,
}

#[derive(Debug)]
struct Watched {
    code: Arc<Code>,
    reach: Reach,
    revisions: BTreeSet<String>,
    _task: JoinSet<()>,
}

impl Applications {
    pub(super) fn code_of(&self, action: &str) -> Option<Arc<Code>> {
        self.by_action.get(action).map(|(_, code)| Arc::clone(code))
    }

    /// Returns the actions that the code cannot run, with the reasons, and the signatures of the others.
    pub(super) fn offer(&self) -> (BTreeMap<String, String>, BTreeMap<String, Signature>) {
        let mut refused = BTreeMap::new();
        let mut signatures = BTreeMap::new();
        for (name, (action, code)) in &self.by_action {
            let (signature, reason) = code.offer(name, action);
            signatures.extend(signature.map(|it| (name.clone(), it)));
            refused.extend(reason.map(|it| (name.clone(), it)));
        }
        (refused, signatures)
    }

    /// Replaces the actions. Code stays loaded unless its settings or its declared revision have changed.
    pub(super) fn update(
        &mut self,
        actions: Vec<(String, Arc<Action>, Reach)>,
        context: &Context,
        changed: &Arc<Notify>,
    ) {
        let mut previous = std::mem::take(self);
        for Group { first, reach, revisions, actions } in group(actions) {
            let known = previous.watched.iter().position(|it| {
                it.code.action.shares_processes_with(&first)
                    && it.reach == reach
                    && it.revisions == revisions
            });
            let watched = if let Some(index) = known {
                previous.watched.swap_remove(index)
            } else {
                let code =
                    Arc::new(Code::new(first, !reach.0.stored.is_empty(), Arc::clone(changed)));
                let mut context = context.clone();
                (context.secrets.scope, context.owner) = reach.clone();
                let mut task = JoinSet::new();
                task.spawn(Arc::clone(&code).watch(context));
                changed.notify_one();
                Watched { code, reach, revisions, _task: task }
            };
            for (name, action) in actions {
                self.by_action.insert(name, (action, Arc::clone(&watched.code)));
            }
            self.watched.push(watched);
        }
        if !self.by_action.keys().eq(previous.by_action.keys()) {
            changed.notify_one();
        }
    }
}

/// Groups the actions. Those beyond [`CODES_MAX`] groups are left out, so only their own process checks their jobs.
fn group(actions: Vec<(String, Arc<Action>, Reach)>) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    for (name, action, reach) in actions {
        let revision = action.application.code_revision.clone();
        let fits = |it: &&mut Group| it.first.shares_processes_with(&action) && it.reach == reach;
        if let Some(group) = groups.iter_mut().find(fits) {
            group.revisions.insert(revision);
            group.actions.push((name, action));
        } else if groups.len() < CODES_MAX {
            let actions = vec![(name, Arc::clone(&action))];
            groups.push(Group { first: action, reach, revisions: [revision].into(), actions });
        }
    }
    groups
}
