//! Holds the stored secrets, and decides which of them a job may receive.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::record::{
    DeclaredAction, Job, SecretId, SecretKey, StoredSecret, TeamName, WEBHOOK_SECRET_PREFIX, Worker,
};
use crate::state::State;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Secrets {
    pub(crate) by_id: BTreeMap<SecretId, Arc<StoredSecret>>,
    pub(crate) key: Option<SecretKey>,
    pub(crate) revision: u64,
}

impl Secrets {
    pub(crate) fn from_parts(
        all: Vec<Arc<StoredSecret>>,
        key: Option<SecretKey>,
        revision: u64,
    ) -> Self {
        Self { by_id: all.into_iter().map(|one| (one.id.clone(), one)).collect(), key, revision }
    }
}

impl State {
    /// Returns all secrets, ordered by team and name.
    pub fn secrets(&self) -> impl ExactSizeIterator<Item = &Arc<StoredSecret>> {
        self.secrets.by_id.values()
    }

    /// Returns the secrets of a team, or the cluster-wide ones, ordered by name.
    pub fn secrets_of(&self, team: Option<&TeamName>) -> impl Iterator<Item = &Arc<StoredSecret>> {
        let first = SecretId { team: team.cloned(), name: String::new() };
        let rest = self.secrets.by_id.range(first..).map(|(_, secret)| secret);
        rest.take_while(move |secret| secret.id.team.as_ref() == team)
    }

    pub fn secret(&self, id: &SecretId) -> Option<&Arc<StoredSecret>> {
        self.secrets.by_id.get(id)
    }

    /// Returns the record of the key that encrypts all values, or `None` if there is no value yet.
    pub fn secret_key(&self) -> Option<&SecretKey> {
        self.secrets.key.as_ref()
    }

    /// Returns the number of changes to the secrets and their key.
    pub fn secrets_revision(&self) -> u64 {
        self.secrets.revision
    }

    /// Returns the secrets that an action's definition names as `{secret:NAME}`. A team's action gets only that
    /// team's secrets.
    pub fn secrets_for_action(&self, action: &DeclaredAction) -> Vec<Arc<StoredSecret>> {
        if self.secrets.by_id.is_empty() {
            return Vec::new();
        }
        let placeholders = action.definition.split("{secret:").skip(1);
        let names: BTreeSet<_> =
            placeholders.filter_map(|rest| Some(rest.split_once('}')?.0)).collect();
        let usable = |name: &str| self.usable_secret(action.team.as_ref(), name.to_owned());
        names.into_iter().filter_map(usable).collect()
    }

    /// Returns the secrets that may sign the webhooks of an action's trigger.
    pub fn secrets_for_trigger(&self, action: &DeclaredAction) -> Vec<Arc<StoredSecret>> {
        let names = action.offer.trigger.iter().flat_map(|trigger| &trigger.secrets);
        names.filter_map(|name| self.usable_secret(action.team.as_ref(), name.clone())).collect()
    }

    /// Returns the secrets that the holder of a job's lease may receive.
    ///
    /// An action from a worker's own configuration gets none. The cluster does not know its definition, so the
    /// worker could ask for any secret. A worker can also get a lease by configuring an action with a declared
    /// one's name, so the declared action must allow that worker. Only a claim checks whether the worker is dedicated to
    /// another team, so a job that was claimed before that does not fail.
    pub fn secrets_for_job(&self, job: &Job) -> Vec<Arc<StoredSecret>> {
        if job.spec.action != "webhook" {
            let declared = self.declared.for_jobs(&job.spec.action);
            let holder =
                job.running_attempt().and_then(|attempt| self.workers.get(&attempt.worker));
            let declared = declared.filter(|action| {
                holder.is_some_and(|worker| {
                    action.offer.allows(worker) && self.owner_admits(worker, &action.name)
                })
            });
            return declared.map_or_default(|action| self.secrets_for_action(action));
        }
        let name = job.spec.parameters.as_ref().and_then(|parameters| parameters.get("secret"));
        let name = name.map(|name| format!("{WEBHOOK_SECRET_PREFIX}{name}"));
        name.and_then(|name| self.usable_secret(None, name)).into_iter().collect()
    }

    /// Returns a worker's reason to refuse an action if it is about a secret. Only the cluster knows that a value was
    /// lost, so it then replaces the reason.
    pub(super) fn explain_missing_secret(
        &self,
        action: &DeclaredAction,
        worker: &Worker,
        reason: &str,
    ) -> Option<String> {
        let name = worker.declared.as_ref()?.missing_secrets.get(action.name.as_str())?;
        let id = SecretId { team: action.team.clone(), name: name.clone() };
        if !self.secret(&id).is_some_and(|secret| secret.is_lost()) {
            return Some(reason.to_owned());
        }
        let team = id.team.map_or_default(|team| format!(" --team {team}"));
        Some(format!(
            "the stored secret \"{name}\" lost its value, as in a restore without the recovery key; set it \
             again with `stint secret set {name}{team}`"
        ))
    }

    /// Returns a secret unless its value is lost.
    pub fn usable_secret(
        &self,
        team: Option<&TeamName>,
        name: String,
    ) -> Option<Arc<StoredSecret>> {
        let found = self.secret(&SecretId { team: team.cloned(), name });
        found.filter(|secret| !secret.is_lost()).cloned()
    }
}
