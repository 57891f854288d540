//! The `Workers` service.

use std::sync::Arc;

use prost::Message as _;
use stint_proto::v0;
use stint_proto::v0::workers_server::Workers;
use tonic::{Request, Response, Status};

use super::{caller, form, page, service};
use crate::api::{Api, InvitationForm, WorkersQuery};
use crate::parse;
use crate::shape;

#[derive(Clone)]
pub(super) struct Service(pub(super) Arc<Api>);

service!(Workers for Service {
    list_workers(v0::ListWorkersRequest) -> v0::ListWorkersResponse;
    set_worker_capacity(v0::SetWorkerCapacityRequest) -> v0::SetWorkerCapacityResponse;
    drain_worker(v0::DrainWorkerRequest) -> v0::DrainWorkerResponse;
    resume_worker(v0::ResumeWorkerRequest) -> v0::ResumeWorkerResponse;
    invite_worker(v0::InviteWorkerRequest) -> v0::InviteWorkerResponse;
    revoke_worker(v0::RevokeWorkerRequest) -> v0::RevokeWorkerResponse;
    confirm_worker_off(v0::ConfirmWorkerOffRequest) -> v0::ConfirmWorkerOffResponse;
});

impl Service {
    async fn list_workers(
        &self,
        request: Request<v0::ListWorkersRequest>,
    ) -> Result<Response<v0::ListWorkersResponse>, Status> {
        let v0::ListWorkersRequest { after, r#where, limit, status, id } = request.get_ref();
        let query = WorkersQuery { selector: r#where, status, id, after, limit: *limit };
        let found = self.0.list_workers(&caller(&request)?, query).await?;
        let list = shape::workers_envelope(&found);
        let workers =
            found.workers.iter().map(|worker| shape::listed_worker(worker, &found.declared));
        let (workers, cut) =
            page::take_page_with_overhead(list.encoded_len(), workers, |worker| &worker.id);
        let next = if cut.is_empty() { list.next } else { cut };
        Ok(Response::new(v0::ListWorkersResponse { workers, next, ..list }))
    }

    async fn invite_worker(
        &self,
        request: Request<v0::InviteWorkerRequest>,
    ) -> Result<Response<v0::InviteWorkerResponse>, Status> {
        let caller = caller(&request)?;
        let request = request.into_inner();
        let form = InvitationForm {
            labels: request.labels.unwrap_or_default().entries,
            uses: request.uses,
            expires_in: parse::timeout("expiresIn", &request.expires_in)?,
        };
        let (invited, uses) = self.0.invite_worker(&caller, form).await?;
        Ok(Response::new(shape::worker_invited(&invited, uses)))
    }

    async fn revoke_worker(
        &self,
        request: Request<v0::RevokeWorkerRequest>,
    ) -> Result<Response<v0::RevokeWorkerResponse>, Status> {
        let caller = caller(&request)?;
        self.0.revoke_worker(&caller, parse::worker_id(&request.get_ref().id)?).await?;
        Ok(Response::new(v0::RevokeWorkerResponse {}))
    }

    async fn confirm_worker_off(
        &self,
        request: Request<v0::ConfirmWorkerOffRequest>,
    ) -> Result<Response<v0::ConfirmWorkerOffResponse>, Status> {
        let caller = caller(&request)?;
        self.0.confirm_worker_off(&caller, parse::worker_id(&request.get_ref().id)?).await?;
        Ok(Response::new(v0::ConfirmWorkerOffResponse {}))
    }

    async fn set_worker_capacity(
        &self,
        request: Request<v0::SetWorkerCapacityRequest>,
    ) -> Result<Response<v0::SetWorkerCapacityResponse>, Status> {
        let caller = caller(&request)?;
        let request = request.into_inner();
        let worker = parse::worker_id(&request.id)?;
        let capacity = form::capacity(request.capacity_map)?.unwrap_or_default();
        self.0.set_worker_capacity(&caller, worker, capacity).await?;
        Ok(Response::new(v0::SetWorkerCapacityResponse {}))
    }

    async fn drain_worker(
        &self,
        request: Request<v0::DrainWorkerRequest>,
    ) -> Result<Response<v0::DrainWorkerResponse>, Status> {
        let caller = caller(&request)?;
        let request = request.into_inner();
        let worker = parse::worker_id(&request.id)?;
        let limit = parse::timeout("limit", &request.limit)?;
        self.0.drain_worker(&caller, worker, limit).await?;
        Ok(Response::new(v0::DrainWorkerResponse {}))
    }

    async fn resume_worker(
        &self,
        request: Request<v0::ResumeWorkerRequest>,
    ) -> Result<Response<v0::ResumeWorkerResponse>, Status> {
        let caller = caller(&request)?;
        self.0.resume_worker(&caller, parse::worker_id(&request.get_ref().id)?).await?;
        Ok(Response::new(v0::ResumeWorkerResponse {}))
    }
}
