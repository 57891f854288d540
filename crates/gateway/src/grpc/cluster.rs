//! The `Cluster` service: status, diagnostics, membership and backups.

use std::pin::Pin;
use std::sync::Arc;

use futures_util::{Stream, stream};
use stint_proto::v0;
use stint_proto::v0::cluster_server::Cluster;
use tonic::{Request, Response, Status};

use super::deadline::Deadline;
use super::{caller, form, service};
use crate::api::{Api, BackupReader};
use crate::parse;
use crate::shape;

#[derive(Clone)]
pub(super) struct Service(pub(super) Arc<Api>);

type Pieces = Pin<Box<dyn Stream<Item = Result<v0::BackupResponse, Status>> + Send>>;

service!(Cluster for Service, BackupStream = Pieces {
    get_cluster_status(v0::GetClusterStatusRequest) -> v0::GetClusterStatusResponse;
    get_statistics(v0::GetStatisticsRequest) -> v0::GetStatisticsResponse;
    get_diagnostics(v0::GetDiagnosticsRequest) -> v0::DiagnosticsResponse;
    invite_replica(v0::InviteReplicaRequest) -> v0::InviteReplicaResponse;
    remove_replica(v0::RemoveReplicaRequest) -> v0::RemoveReplicaResponse;
    transfer_leader(v0::TransferLeaderRequest) -> v0::TransferLeaderResponse;
    backup(v0::BackupRequest) -> Pieces;
});

impl Service {
    #[expect(clippy::unused_async, reason = "service methods must be async")]
    async fn get_cluster_status(
        &self,
        _request: Request<v0::GetClusterStatusRequest>,
    ) -> Result<Response<v0::GetClusterStatusResponse>, Status> {
        Ok(Response::new(shape::cluster(self.0.cluster_status())))
    }

    async fn get_statistics(
        &self,
        request: Request<v0::GetStatisticsRequest>,
    ) -> Result<Response<v0::GetStatisticsResponse>, Status> {
        let since = request.into_inner().since;
        let since = form::instant("since", since)?;
        let found = self.0.statistics(since).await;
        Ok(Response::new(shape::statistics(found)))
    }

    async fn get_diagnostics(
        &self,
        request: Request<v0::GetDiagnosticsRequest>,
    ) -> Result<Response<v0::DiagnosticsResponse>, Status> {
        let found = self.0.diagnostics(&caller(&request)?).await?;
        Ok(Response::new(shape::diagnostics(found)))
    }

    async fn invite_replica(
        &self,
        request: Request<v0::InviteReplicaRequest>,
    ) -> Result<Response<v0::InviteReplicaResponse>, Status> {
        let caller = caller(&request)?;
        let expires_in = parse::timeout("expiresIn", &request.get_ref().expires_in)?;
        let invited = self.0.invite_replica(&caller, expires_in).await?;
        Ok(Response::new(shape::invited(&invited)))
    }

    async fn remove_replica(
        &self,
        request: Request<v0::RemoveReplicaRequest>,
    ) -> Result<Response<v0::RemoveReplicaResponse>, Status> {
        let caller = caller(&request)?;
        self.0.remove_replica(&caller, parse::member_id(&request.get_ref().id)?).await?;
        Ok(Response::new(v0::RemoveReplicaResponse {}))
    }

    async fn transfer_leader(
        &self,
        request: Request<v0::TransferLeaderRequest>,
    ) -> Result<Response<v0::TransferLeaderResponse>, Status> {
        let caller = caller(&request)?;
        self.0.transfer_leader(&caller, parse::member_id(&request.get_ref().id)?).await?;
        Ok(Response::new(v0::TransferLeaderResponse {}))
    }

    async fn backup(
        &self,
        request: Request<v0::BackupRequest>,
    ) -> Result<Response<Pieces>, Status> {
        let deadline = request.extensions().get::<Deadline>().copied();
        let reader = self.0.backup(&caller(&request)?).await?;
        let chunks = stream::try_unfold(reader, move |reader| next(reader, deadline));
        Ok(Response::new(Box::pin(chunks)))
    }
}

/// Returns the next chunk, or fails at the client's deadline.
async fn next(
    mut reader: BackupReader,
    deadline: Option<Deadline>,
) -> Result<Option<(v0::BackupResponse, BackupReader)>, Status> {
    let chunk = match deadline {
        None => reader.next().await,
        Some(Deadline(at)) => match tokio::time::timeout_at(at, reader.next()).await {
            Ok(chunk) => chunk,
            Err(_) => return Err(Deadline::exceeded()),
        },
    };
    Ok(chunk?.map(|data| (v0::BackupResponse { data }, reader)))
}
