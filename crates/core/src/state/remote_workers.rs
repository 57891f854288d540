//! Stores the invitations for remote workers, the ids of removed ones, and the host names of all forgotten workers.

use std::collections::{BTreeMap, VecDeque};

use crate::record::{
    Refusal, RemoteWorkerRefusal, RemovedWorker, Timestamp, TokenHash, WorkerId, WorkerInvitation,
    WorkerStatus, limits,
};
use crate::state::State;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct RemoteWorkers {
    pub(crate) invitations: BTreeMap<[u8; 32], WorkerInvitation>,
    /// The revoked and forgotten workers, oldest first.
    pub(crate) removed: VecDeque<RemovedWorker>,
    /// The host names of forgotten workers, including those of replicas, oldest first.
    pub(crate) former_hosts: VecDeque<(WorkerId, String)>,
}

impl RemoteWorkers {
    pub(crate) fn from_parts(
        invitations: Vec<WorkerInvitation>,
        removed: Vec<RemovedWorker>,
        former_hosts: Vec<(WorkerId, String)>,
    ) -> Self {
        let invitations = invitations.into_iter().map(|one| (one.hash.0, one)).collect();
        Self { invitations, removed: removed.into(), former_hosts: former_hosts.into() }
    }

    pub(crate) fn keep_host(&mut self, id: WorkerId, host: &str) {
        self.former_hosts.retain(|(other, _)| *other != id);
        if self.former_hosts.len() >= limits::FORMER_HOSTS_MAX {
            self.former_hosts.pop_front();
        }
        self.former_hosts.push_back((id, host.to_owned()));
    }

    pub(crate) fn was_revoked(&self, id: WorkerId) -> bool {
        self.removed.contains(&RemovedWorker { id, is_revoked: true })
    }
}

impl State {
    /// Predicts the result of [`crate::RemoteWorkersChange::Admit`] at `now`, so that an unauthorized caller
    /// causes no log entry.
    ///
    /// A worker that is already admitted needs no valid invitation. A caller with neither a token nor an
    /// invitation learns nothing about the ids in use. `invitation` is `None` for a holder of the worker secret.
    pub fn may_admit(
        &self,
        invitation: Option<TokenHash>,
        worker: WorkerId,
        token: TokenHash,
        now: Timestamp,
    ) -> Result<(), Refusal> {
        let known = self.workers.get(&worker);
        if known.and_then(|known| known.remote.as_ref()).is_some_and(|own| own.token == token) {
            return self.check_not_revoked_or_forgotten(worker);
        }
        let find = |hash: TokenHash| {
            self.remote_workers
                .invitations
                .get(&hash.0)
                .ok_or(RemoteWorkerRefusal::NoSuchInvitation)
        };
        let invitation = invitation.map(find).transpose()?;
        let mut joining = self.invitations().filter_map(|one| one.taken_by);
        let limit = limits::WORKERS_MAX - limits::WORKERS_RESERVED;
        Err(if self.remote_workers.was_revoked(worker) {
            RemoteWorkerRefusal::Revoked(worker).into()
        } else if let Some(invitation) = invitation
            && invitation.used >= invitation.uses
        {
            RemoteWorkerRefusal::InvitationUsedUp { uses: invitation.uses }.into()
        } else if let Some(invitation) = invitation
            && invitation.expires_at <= now.max(self.now)
        {
            RemoteWorkerRefusal::InvitationExpired(invitation.expires_at).into()
        } else if known.is_some()
            || self.is_removed(worker)
            || joining.any(|by| by.replica == worker)
        {
            RemoteWorkerRefusal::IdInUse(worker).into()
        } else if self.workers.len() >= limit {
            Refusal::TooManyWorkers { limit }
        } else {
            return Ok(());
        })
    }

    /// Returns the host name of a current or forgotten worker.
    pub fn host_of_worker(&self, id: WorkerId) -> Option<&str> {
        if let Some(worker) = self.workers.get(&id) {
            return worker.host();
        }
        let found = self.remote_workers.former_hosts.iter().find(|(other, _)| *other == id);
        found.map(|(_, host)| host.as_str())
    }

    /// Returns all stored worker invitations, including expired and used ones.
    pub fn worker_invitations(&self) -> impl Iterator<Item = &WorkerInvitation> {
        self.remote_workers.invitations.values()
    }

    /// Refuses a remote worker that was revoked or forgotten.
    pub fn check_not_revoked_or_forgotten(&self, id: WorkerId) -> Result<(), Refusal> {
        let is_revoked = match self.workers.get(&id) {
            Some(worker) => worker.is_revoked().then_some(true),
            None => self
                .remote_workers
                .removed
                .iter()
                .find(|one| one.id == id)
                .map(|one| one.is_revoked),
        };
        match is_revoked {
            Some(true) => Err(RemoteWorkerRefusal::Revoked(id).into()),
            Some(false) => Err(RemoteWorkerRefusal::Forgotten(id).into()),
            None => Ok(()),
        }
    }

    /// Checks whether this id belongs to a current or removed remote worker.
    pub(crate) fn is_remote_worker_id(&self, id: WorkerId) -> bool {
        self.workers.get(&id).is_some_and(|worker| worker.remote.is_some())
            || self.check_not_revoked_or_forgotten(id).is_err()
    }

    /// Returns the next remote worker to be forgotten, and when.
    pub(crate) fn next_forgotten(&self) -> Option<(Timestamp, WorkerId)> {
        let (since, id) = self.roster.first_gone()?;
        let absent = (self.cleanup_due(since.plus(self.settings.absence_max())), id);
        Some(self.roster.first_ephemeral().map_or(absent, |ephemeral| ephemeral.min(absent)))
    }

    /// Checks that the roster matches the workers, and that the remote worker records are valid.
    pub(crate) fn remote_workers_are_valid(&self) -> bool {
        let RemoteWorkers { invitations, removed, former_hosts } = &self.remote_workers;
        self.roster_is_valid()
            && self.workers.len() <= limits::WORKERS_MAX
            && invitations.len() <= limits::WORKER_INVITATIONS_MAX
            && invitations.values().all(|one| one.used <= one.uses)
            && removed.len() <= limits::REMOVED_WORKERS_MAX
            && former_hosts.len() <= limits::FORMER_HOSTS_MAX
            && removed.iter().all(|one| !self.workers.contains_key(&one.id))
            && self
                .workers()
                .filter(|worker| worker.is_revoked())
                .all(|remote| remote.status == WorkerStatus::Running || !remote.runs.is_empty())
    }
}
