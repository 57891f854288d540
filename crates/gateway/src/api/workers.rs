//! Operations on workers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stint_consensus::WarningKind;
use stint_core::limits::WAIT_NAMES_MAX;
use stint_core::{
    CapacityMap, Command, RemoteWorkersChange, State, Worker, WorkerId, WorkerStatus, check_labels,
};
use stint_proto::v0;

use super::jobs::{bytes_of, check_size};
use super::offers::DeclaredActions;
use super::{Api, ApiError, Caller, Invited, names, problems, versions};
use crate::{limits, parse};

/// A page of workers, with the facts about them that their records lack.
pub(crate) struct WorkerPage {
    pub(crate) workers: Vec<Arc<Worker>>,
    pub(crate) declared: DeclaredActions,
    pub(crate) workspace_runs: BTreeMap<WorkerId, WorkspaceRuns>,
}

/// The first few workflow runs that still need their workspace on a draining worker.
#[derive(Default)]
pub(crate) struct WorkspaceRuns {
    pub(crate) ids: Vec<String>,
    pub(crate) are_blocked: bool,
}

/// Returns a worker without those of its own actions that its dedication to a team keeps it from running.
fn with_allowed_actions(state: &State, mut worker: Arc<Worker>) -> Arc<Worker> {
    if state.dedications().contains(worker.id) {
        let allowed = worker.actions.iter().filter(|(name, _)| state.team_allows(&worker, name));
        let actions =
            Arc::new(allowed.map(|(name, offer)| (name.clone(), offer.clone())).collect());
        Arc::make_mut(&mut worker).actions = actions;
    }
    worker
}

impl Api {
    /// Lists the matching workers, including dead ones that are still registered, sorted by id. The response has
    /// no workers yet, because each protocol adds them within its own size limit.
    pub(crate) async fn list_workers(
        &self,
        caller: &Caller,
        request: &v0::ListWorkersRequest,
    ) -> Result<(v0::ListWorkersResponse, WorkerPage), ApiError> {
        let v0::ListWorkersRequest { r#where: selector, status, id, .. } = request;
        let (after, limit) = (request.after.as_str(), request.limit);
        let (selector, status) = (parse::selector(selector)?, parse::worker_status(status)?);
        let read = |state: &State| -> (Vec<Arc<Worker>>, Vec<_>, BTreeMap<_, _>, _, _) {
            let view = caller.view();
            let declared = view.declared_actions(state);
            let names: BTreeSet<_> = declared.iter().filter_map(|one| one.team.clone()).collect();
            let teams = names.iter().filter_map(|it| Some((it.clone(), state.team(it)?.clone())));
            let workers = view.workers(state).into_iter().map(|it| with_allowed_actions(state, it));
            let dedications = state.dedications().clone();
            (
                workers.collect(),
                declared,
                teams.collect(),
                dedications,
                workspace_runs(state, caller),
            )
        };
        let (mut workers, declared, teams, dedications, workspace_runs) =
            self.list(caller, read).await?;
        let declared = DeclaredActions::new(declared, teams, dedications);
        // A host name can look like an id, as that of a Docker container does.
        let only = parse::replica(id).filter(|only| workers.iter().any(|it| it.id == *only));
        workers.retain(|worker: &Arc<Worker>| {
            (id.is_empty()
                || only.map_or_else(|| names::is_named(worker, id), |only| only == worker.id))
                && status.is_none_or(|status| worker.status == status)
                && selector.as_ref().is_none_or(|selector| selector.selects(worker))
        });
        let live = workers.iter().filter(|worker| worker.status == WorkerStatus::Running).count();
        let count = |count: usize| u64::try_from(count).ok().filter(|_| limit > 0);
        let (total, live) = (count(workers.len()), count(live));
        // Ids have a fixed length, so their text sorts like their value.
        workers.drain(..workers.partition_point(|worker| *worker.id.to_string() <= *after));
        let is_cut = workers.len() > limits::listed(limit);
        workers.truncate(limits::listed(limit));
        let next = parse::or_empty(workers.last().filter(|_| is_cut).map(|worker| worker.id));
        let refused = if caller.view().is_all() { self.refused_workers() } else { Vec::new() };
        let envelope = v0::ListWorkersResponse { workers: Vec::new(), next, refused, total, live };
        Ok((envelope, WorkerPage { workers, declared, workspace_runs }))
    }

    /// Collects the rejection notices, without duplicates from a worker that tried several replicas.
    fn refused_workers(&self) -> Vec<String> {
        let status = self.replica.status();
        let warnings = problems::replicas::reported(&status).flat_map(|(_, own)| own);
        let refusals = warnings.filter(|it| it.kind == WarningKind::RefusedWorker);
        let mut refused: Vec<_> = refusals.map(|warning| warning.text.clone()).collect();
        refused.sort();
        refused.dedup();
        refused
    }

    /// Creates an invitation for remote workers, and returns it with its number of uses.
    pub(crate) async fn invite_worker(
        &self,
        caller: &Caller,
        request: v0::InviteWorkerRequest,
    ) -> Result<(Invited, u32), ApiError> {
        let labels = request.labels.unwrap_or_default().entries;
        let expires_in = parse::timeout("expiresIn", &request.expires_in)?;
        check_labels(&labels).map_err(|problem| ApiError::invalid_value("labels", problem))?;
        let invited = self.generate_invitation(expires_in, |one| one.member.client_address).await?;
        let (hash, expires_at) = (invited.invitation.secret.hash(), invited.expires_at);
        let uses = request.uses.unwrap_or(1);
        let change = RemoteWorkersChange::Invite { hash, labels, uses, expires_at };
        self.execute(caller, Command::RemoteWorkers(Box::new(change))).await?;
        Ok((invited, uses))
    }

    /// Lets the remote workers of the cluster that this one was restored from connect again.
    pub(crate) async fn readmit_workers(&self, caller: &Caller) -> Result<(), ApiError> {
        let change = RemoteWorkersChange::Readmit { cluster: self.replica.cluster() };
        self.execute(caller, Command::RemoteWorkers(Box::new(change))).await
    }

    /// Replaces a worker's capacity. The change persists across restarts.
    pub(crate) async fn set_worker_capacity(
        &self,
        caller: &Caller,
        worker: WorkerId,
        capacity: CapacityMap,
        if_version: &str,
    ) -> Result<(), ApiError> {
        check_size("capacity map", bytes_of(&capacity))?;
        let version = |state: &State| state.worker(worker).map(|it| versions::of(it.capacity()));
        let _edit = self.begin_checked_edit("the capacity", if_version, version).await?;
        self.execute(caller, Command::SetCapacity { worker, capacity }).await
    }
}

fn workspace_runs(state: &State, caller: &Caller) -> BTreeMap<WorkerId, WorkspaceRuns> {
    let mut all = BTreeMap::<_, WorkspaceRuns>::new();
    if state.workers().all(|it| it.draining.is_none()) {
        return all;
    }
    let view = caller.view();
    for (id, run) in state.workspaces_in_use() {
        let Some(worker) = state.worker(id).filter(|it| it.draining.is_some()) else { continue };
        let runs = all.entry(id).or_default();
        if runs.ids.len() < WAIT_NAMES_MAX && view.has_action(state, &run.spec.action) {
            runs.ids.push(run.id.to_string());
            runs.are_blocked =
                worker.status != WorkerStatus::Running || !state.takes_workspace_steps(worker);
        }
    }
    all
}
