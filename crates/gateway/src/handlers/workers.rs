//! Handlers for workers.

use stint_core::{Command, Disconnect, RemoteWorkersChange};
use stint_proto::v0;

use super::{Items, Result};
use crate::api::{Call, Resource};
use crate::{parse, shape};

impl Call {
    /// Returns the response without its workers, and the workers.
    pub(crate) async fn list_workers(
        &self,
        request: v0::ListWorkersRequest,
    ) -> Result<(v0::ListWorkersResponse, Items<v0::Worker>)> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        let (envelope, mut page) = api.list_workers(caller, &request).await?;
        let workers = page.workers.into_iter().map(move |one| {
            let runs = page.workspace_runs.remove(&one.id).unwrap_or_default();
            v0::Worker {
                workspace_runs: runs.ids,
                blocks_workspace_runs: runs.are_blocked,
                ..shape::listed_worker(&one, &page.declared)
            }
        });
        Ok((envelope, Box::new(workers)))
    }

    pub(crate) async fn set_worker_capacity(
        &self,
        request: v0::SetWorkerCapacityRequest,
    ) -> Result<v0::SetWorkerCapacityResponse> {
        let worker = parse::worker_id(&request.id)?;
        let (api, caller) = self.authorize(Resource::Worker(worker)).await?;
        // Like any missing field, a missing map takes its default, which is empty.
        let capacity = parse::capacity(request.capacity_map)?.unwrap_or_default();
        api.set_worker_capacity(caller, worker, capacity, &request.if_version).await?;
        Ok(v0::SetWorkerCapacityResponse {})
    }

    /// Stops assigning jobs to a worker, even across restarts. Running jobs continue for up to `limit`.
    /// Draining again replaces the limit, counted from now.
    pub(crate) async fn drain_worker(
        &self,
        request: v0::DrainWorkerRequest,
    ) -> Result<v0::DrainWorkerResponse> {
        let worker = parse::worker_id(&request.id)?;
        let (api, caller) = self.authorize(Resource::Worker(worker)).await?;
        let limit = parse::timeout("limit", &request.limit)?.map(|limit| limit.span());
        api.execute(caller, Command::Drain { worker, limit }).await?;
        Ok(v0::DrainWorkerResponse {})
    }

    /// Ends a drain. Idempotent.
    pub(crate) async fn resume_worker(
        &self,
        request: v0::ResumeWorkerRequest,
    ) -> Result<v0::ResumeWorkerResponse> {
        let worker = parse::worker_id(&request.id)?;
        let (api, caller) = self.authorize(Resource::Worker(worker)).await?;
        api.execute(caller, Command::Resume { worker }).await?;
        Ok(v0::ResumeWorkerResponse {})
    }

    pub(crate) async fn invite_worker(
        &self,
        request: v0::InviteWorkerRequest,
    ) -> Result<v0::InviteWorkerResponse> {
        let (api, caller) = self.authorize(Resource::Cluster).await?;
        let (invited, uses) = api.invite_worker(caller, request).await?;
        let v0::InviteReplicaResponse { invitation, expires_at } = shape::invited(&invited);
        Ok(v0::InviteWorkerResponse { invitation, expires_at, uses })
    }

    /// Permanently revokes a remote worker's access.
    pub(crate) async fn revoke_worker(
        &self,
        request: v0::RevokeWorkerRequest,
    ) -> Result<v0::RevokeWorkerResponse> {
        let worker = parse::worker_id(&request.id)?;
        let (api, caller) = self.authorize(Resource::Worker(worker)).await?;
        let change = RemoteWorkersChange::Revoke { worker };
        api.execute_on_worker(caller, worker, Command::RemoteWorkers(Box::new(change))).await?;
        Ok(v0::RevokeWorkerResponse {})
    }

    pub(crate) async fn readmit_workers(
        &self,
        _: v0::ReadmitWorkersRequest,
    ) -> Result<v0::ReadmitWorkersResponse> {
        let (api, caller) = self.authorize(Resource::Cluster).await?;
        api.readmit_workers(caller).await?;
        Ok(v0::ReadmitWorkersResponse {})
    }

    /// Releases the disconnected runs of a worker whose host is off.
    pub(crate) async fn confirm_worker_off(
        &self,
        request: v0::ConfirmWorkerOffRequest,
    ) -> Result<v0::ConfirmWorkerOffResponse> {
        let worker = parse::worker_id(&request.id)?;
        let (api, caller) = self.authorize(Resource::Worker(worker)).await?;
        let command = Command::Disconnect(Disconnect::ConfirmOff { worker });
        api.execute_on_worker(caller, worker, command).await?;
        Ok(v0::ConfirmWorkerOffResponse {})
    }
}
