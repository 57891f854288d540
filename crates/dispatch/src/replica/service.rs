//! The gRPC service for remote workers, and for new replicas that have no certificate yet.

use std::net::SocketAddr;

use futures_util::stream::{self, BoxStream};
use stint_consensus::VERSION;
use stint_core::{Command, Refusal, RemoteWorkerRefusal, RemoteWorkersChange};
use stint_proto::work::v1::work_server::{Work, WorkServer};
use stint_proto::work::v1::{self as pb, to_worker};
use tonic::metadata::MetadataValue;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};

use super::worker_stream::{Caller, WorkerStream};
use super::{Dispatcher, admission, enrollment};
use crate::limits::MESSAGE_BYTES_MAX;
use crate::wire::{Identity, VERDICT};

pub(super) fn routes(dispatcher: Dispatcher) -> Routes {
    Routes::new(WorkServer::new(Service(dispatcher)).max_decoding_message_size(MESSAGE_BYTES_MAX))
}

struct Service(Dispatcher);

#[tonic::async_trait]
impl Work for Service {
    async fn join(
        &self,
        request: Request<pb::JoinRequest>,
    ) -> Result<Response<pb::JoinResponse>, Status> {
        let caller = self.caller(claim_of(&request)?).await?;
        let (hub, Caller { worker, token, .. }) = (&self.0.hub, caller);
        let invitation = admission::hash(&request.get_ref().invitation);
        let refused =
            |reason: Refusal| verdict(Status::invalid_argument(caller.refuse(hub, &reason)));
        hub.replica.barrier().await.map_err(|error| Status::unavailable(error.to_string()))?;
        // Check first, so that an invalid invitation puts nothing into the log.
        let now = hub.replica.now();
        hub.replica
            .with_state(|state| state.may_admit(invitation, worker, token, now))
            .map_err(refused)?;
        let command = Command::RemoteWorkers(Box::new(RemoteWorkersChange::Admit {
            invitation,
            worker,
            token,
        }));
        let answer = hub.replica.propose(command).await;
        answer.map_err(|error| Status::unavailable(error.to_string()))?.map_err(refused)?;
        hub.refusals.lock().forget(worker);
        tracing::info!(%worker, from = caller.source(), "a worker has joined");
        Ok(Response::new(pb::JoinResponse {}))
    }

    async fn get_authority(
        &self,
        _request: Request<pb::GetAuthorityRequest>,
    ) -> Result<Response<pb::Authority>, Status> {
        enrollment::authority(&self.0.hub.replica).map(Response::new)
    }

    async fn enroll(
        &self,
        request: Request<pb::EnrollRequest>,
    ) -> Result<Response<pb::EnrollResponse>, Status> {
        enrollment::enroll(&self.0.hub.replica, request.into_inner()).await.map(Response::new)
    }

    type AttachStream = BoxStream<'static, Result<pb::ToWorker, Status>>;

    async fn attach(
        &self,
        request: Request<Streaming<pb::FromWorker>>,
    ) -> Result<Response<Self::AttachStream>, Status> {
        let (hub, caller) = (&self.0.hub, self.caller(claim_of(&request)?).await?);
        // This replica's state must not be older than the previous replica's, or the worker would kill its
        // runs.
        hub.replica.barrier().await.map_err(|error| Status::unavailable(error.to_string()))?;
        if caller.is_known(hub) {
            return Ok(Response::new(WorkerStream::serve(&self.0, caller, request.into_inner())));
        }
        let previous =
            hub.replica.with_state(|state| state.check_not_revoked_or_forgotten(caller.worker));
        if let Err(Refusal::RemoteWorkers(RemoteWorkerRefusal::Revoked(_))) = previous {
            let last =
                pb::ToWorker { kind: Some(to_worker::Kind::Revoked(true)), ..Default::default() };
            return Ok(Response::new(Box::pin(stream::iter([Ok(last)]))));
        }
        Err(verdict(Status::unauthenticated(
            caller.refuse(hub, &stint_worker_api::Error::Forgotten),
        )))
    }
}

/// The identity and version that a worker sends in its request metadata.
struct Claim {
    caller: Caller,
    cluster: [u8; 16],
    version: String,
}

fn claim_of<T>(request: &Request<T>) -> Result<Claim, Status> {
    let (identity, version) = Identity::of(request.metadata()).ok_or_else(|| {
        Status::failed_precondition("a worker must send its id, cluster, version and token")
    })?;
    let address = request.extensions().get::<SocketAddr>().map(SocketAddr::ip);
    let caller =
        Caller { worker: identity.worker, token: admission::hash(&identity.token), address };
    Ok(Claim { caller, cluster: identity.cluster, version: version.to_owned() })
}

impl Service {
    /// Returns the caller's claimed identity, after checking its cluster and version.
    async fn caller(&self, claim: Claim) -> Result<Caller, Status> {
        let (hub, Claim { caller, cluster, version }) = (&self.0.hub, claim);
        if cluster != hub.replica.cluster() {
            self.check_readmitted(caller).await?;
        }
        let fits = admission::check_version(&version, VERSION);
        fits.map(|()| caller)
            .map_err(|reason| Status::failed_precondition(caller.refuse(hub, &reason)))
    }

    /// Checks a worker that another cluster has invited. If this cluster knows its token, it was restored from
    /// that cluster's backup. Until the worker is readmitted it is then told to retry, so that it keeps running.
    async fn check_readmitted(&self, caller: Caller) -> Result<(), Status> {
        let hub = &self.0.hub;
        hub.replica.barrier().await.map_err(|error| Status::unavailable(error.to_string()))?;
        let remote = hub.replica.with_state(|state| state.worker(caller.worker)?.remote.clone());
        let Some(remote) = remote.filter(|remote| remote.token == caller.token) else {
            let reason = "the worker was invited by another cluster: check its addresses, or invite it to \
                this one (`stint worker join --keep-id` keeps its id)";
            return Err(Status::failed_precondition(caller.refuse(hub, &reason)));
        };
        if remote.is_revoked {
            let reason = stint_worker_api::Error::Revoked;
            return Err(Status::failed_precondition(caller.refuse(hub, &reason)));
        }
        if remote.readmitted_to == Some(hub.replica.cluster()) {
            return Ok(());
        }
        let reason = "this cluster was restored from a backup; when the previous cluster is stopped, let \
            its workers in with: stint worker readmit";
        Err(Status::unavailable(caller.refuse(hub, &reason)))
    }
}

fn verdict(mut status: Status) -> Status {
    status.metadata_mut().insert(VERDICT, MetadataValue::from_static("final"));
    status
}
