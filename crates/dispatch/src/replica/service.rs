//! The gRPC service for remote workers, and for new replicas that have no certificate yet.

use std::net::SocketAddr;

use futures_util::stream::{self, BoxStream};
use stint_consensus::{Origin, VERSION};
use stint_core::{Command, Refusal, RemoteWorkerRefusal, RemoteWorkersChange, TokenId};
use stint_proto::work::v1::work_server::{Work, WorkServer};
use stint_proto::work::v1::{self as pb, to_worker};
use tonic::metadata::MetadataValue;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};

use super::worker_stream::{Caller, WorkerStream};
use super::{Dispatcher, admission, enrollment};
use crate::limits::MESSAGE_BYTES_MAX;
use crate::proofs::SecretFiles;
use crate::wire::{HAS_TICKET, Identity, VERDICT};

pub(super) fn routes(dispatcher: Dispatcher, secrets: SecretFiles) -> Routes {
    Routes::new(
        WorkServer::new(Service { dispatcher, secrets })
            .max_decoding_message_size(MESSAGE_BYTES_MAX),
    )
}

struct Service {
    dispatcher: Dispatcher,
    secrets: SecretFiles,
}

#[tonic::async_trait]
impl Work for Service {
    async fn join(
        &self,
        request: Request<pb::JoinRequest>,
    ) -> Result<Response<pb::JoinResponse>, Status> {
        let hub = &self.dispatcher.hub;
        let mut claim = claim_of(&request)?;
        let pb::JoinRequest { invitation, ticket, is_ephemeral } = request.into_inner();
        let invitation = if ticket.is_empty() {
            Some(admission::hash(&invitation))
        } else {
            self.check_ticket(claim.caller, &ticket).await?;
            claim.cluster = hub.replica.cluster();
            None
        };
        let caller = self.caller(claim).await?;
        let Caller { worker, token, .. } = caller;
        let refused =
            |reason: Refusal| verdict(Status::invalid_argument(caller.refuse(hub, &reason)));
        hub.replica.barrier().await.map_err(|error| Status::unavailable(error.to_string()))?;
        // Check first, so that an invalid invitation puts nothing into the log.
        let now = hub.replica.now();
        hub.replica
            .with_state(|state| state.may_admit(invitation, worker, token, now))
            .map_err(refused)?;
        let change = match invitation {
            Some(invitation) if !is_ephemeral => {
                RemoteWorkersChange::Admit { invitation, worker, token }
            }
            Some(_) | None => {
                RemoteWorkersChange::Enroll { invitation, worker, token, is_ephemeral }
            }
        };
        let (token, remote) = (invitation.map(TokenId::of), caller.source());
        let origin = Origin { token, remote, ..Origin::default() };
        let answer =
            hub.replica.propose_for(&origin, Command::RemoteWorkers(Box::new(change))).await;
        answer.map_err(|error| Status::unavailable(error.to_string()))?.map_err(refused)?;
        hub.refusals.lock().forget(worker);
        tracing::info!(%worker, from = caller.source(), "a worker has joined");
        Ok(Response::new(pb::JoinResponse { cluster: hub.replica.cluster().into() }))
    }

    async fn get_authority(
        &self,
        request: Request<pb::GetAuthorityRequest>,
    ) -> Result<Response<pb::Authority>, Status> {
        let mut answer = enrollment::authority(&self.dispatcher.hub.replica)?;
        answer.proof = self.secrets.prove_authorities(request.get_ref(), &answer.trusted).await?;
        Ok(Response::new(answer))
    }

    async fn enroll(
        &self,
        request: Request<pb::EnrollRequest>,
    ) -> Result<Response<pb::EnrollResponse>, Status> {
        enrollment::enroll(&self.dispatcher.hub, request.into_inner()).await.map(Response::new)
    }

    type AttachStream = BoxStream<'static, Result<pb::ToWorker, Status>>;

    async fn attach(
        &self,
        request: Request<Streaming<pb::FromWorker>>,
    ) -> Result<Response<Self::AttachStream>, Status> {
        let hub = &self.dispatcher.hub;
        let claim = claim_of(&request)?;
        // Such a worker answers this rejection by joining, so operators need no warning.
        let can_rejoin =
            self.secrets.worker.is_some() && request.metadata().contains_key(HAS_TICKET);
        let rejoin = || verdict(Status::unauthenticated("the worker must join again"));
        if can_rejoin && claim.cluster != hub.replica.cluster() {
            return Err(rejoin());
        }
        let caller = self.caller(claim).await?;
        // This replica's state must not be older than the previous replica's, or the worker would kill its
        // runs.
        hub.replica.barrier().await.map_err(|error| Status::unavailable(error.to_string()))?;
        if caller.is_known(hub) {
            return Ok(Response::new(WorkerStream::serve(
                &self.dispatcher,
                caller,
                request.into_inner(),
            )));
        }
        let previous =
            hub.replica.with_state(|state| state.check_not_revoked_or_forgotten(caller.worker));
        if let Err(Refusal::RemoteWorkers(RemoteWorkerRefusal::Revoked(_))) = previous {
            let last =
                pb::ToWorker { kind: Some(to_worker::Kind::Revoked(true)), ..Default::default() };
            return Ok(Response::new(Box::pin(stream::iter([Ok(last)]))));
        }
        if can_rejoin {
            return Err(rejoin());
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
    async fn check_ticket(&self, caller: Caller, ticket: &[u8]) -> Result<(), Status> {
        let replica = &self.dispatcher.hub.replica;
        if self.secrets.accepts_ticket(replica, caller.worker, caller.token, ticket).await? {
            return Ok(());
        }
        let reason = "the worker's secret was replaced, or is not in this replica's cluster.worker_secret_file; join \
            with the current secret";
        Err(Status::failed_precondition(caller.refuse(&self.dispatcher.hub, &reason)))
    }

    /// Returns the caller's claimed identity, after checking its cluster and version.
    async fn caller(&self, claim: Claim) -> Result<Caller, Status> {
        let (hub, Claim { caller, cluster, version }) = (&self.dispatcher.hub, claim);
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
        let hub = &self.dispatcher.hub;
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
