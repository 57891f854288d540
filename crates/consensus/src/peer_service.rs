//! The gRPC service that handles requests from other replicas.

mod checks;
mod status;

use std::pin::Pin;
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest,
};
use openraft::type_config::alias::{SnapshotMetaOf, SnapshotOf};
use stint_codec::{DecodeError, level_of_header};
use stint_failpoint::failpoint;
use stint_proto::peer::v1 as pb;
use stint_proto::peer::v1::peer_server::Peer;
use stint_storage::{CheckpointHeader, Received};
use tonic::{Code, Request, Response, Status, Streaming};

use crate::blocking::blocking;
use crate::error::Error;
use crate::members::group::Group;
use crate::members::{authority, early_election, secret_keys};
use crate::peer_service::checks::{
    check_cluster, check_disk, check_member, check_not_self, check_raft_request, check_vote_sender,
    denied,
};
use crate::peers::inbound::Sender;
use crate::raft::heartbeat;
use crate::raft::node::Node;
use crate::raft_types::{
    Types, decode_entry, log_id_of, log_id_to_wire, stored_membership_of, vote_of, vote_to_wire,
};
use crate::snapshot::SnapshotData;

/// The peer service of one replica. It holds a weak reference, because connections can outlive the replica
/// and must not keep its data directory locked.
#[derive(Clone)]
pub(crate) struct PeerService(pub(crate) Weak<Group>);

type RpcResult<T> = Result<Response<T>, Status>;

impl PeerService {
    fn group(&self) -> Result<Arc<Group>, Status> {
        let group = self.0.upgrade().filter(|group| !group.node().failure.is_stopping());
        group.ok_or_else(|| failed(Error::ShuttingDown))
    }

    /// Returns the replica if it is the request's target and may handle Raft messages.
    fn authorize_raft(
        &self,
        sender: Sender,
        cluster: &[u8],
        target: u64,
    ) -> Result<Arc<Group>, Status> {
        let group = self.group()?;
        check_raft_request(&group, sender, cluster, target)?;
        Ok(group)
    }

    fn authorize_member(&self, sender: Sender, cluster: &[u8]) -> Result<Arc<Group>, Status> {
        let group = self.group()?;
        check_member(&group, sender, cluster)?;
        check_not_self(&group, sender)?;
        Ok(group)
    }
}

/// Logs a rejected append, except for the codes whose causes are reported elsewhere.
fn log_refused_entries(status: &Status) {
    if !matches!(status.code(), Code::PermissionDenied | Code::FailedPrecondition) {
        tracing::warn!(%status, "rejected entries from a peer");
    }
}

fn malformed(error: &DecodeError) -> Status {
    Status::invalid_argument(error.to_string())
}

fn missing(what: &str) -> Status {
    Status::invalid_argument(format!("the request has no {what}"))
}

fn append_of(request: pb::AppendEntriesRequest) -> Result<AppendEntriesRequest<Types>, Status> {
    let mut entries = Vec::with_capacity(request.entries.len());
    for entry in request.entries {
        entries.push(decode_entry(entry).map_err(|error| malformed(&error))?);
    }
    Ok(AppendEntriesRequest {
        vote: vote_of(&request.vote.ok_or_else(|| missing("vote"))?),
        prev_log_id: request.prev_log_id.as_ref().map(log_id_of),
        entries,
        leader_commit: request.leader_commit.as_ref().map(log_id_of),
    })
}

fn append_answer(answer: &AppendResult<Types>) -> pb::AppendEntriesResponse {
    use pb::append_entries_response::Result as Wire;
    let mut conflict_hint = Vec::new();
    let (result, log_id) = match answer {
        Ok(log_id) => (Wire::Success(true), log_id.as_ref()),
        Err(AppendError::Conflict { log_id, hint }) => {
            conflict_hint.extend(hint.iter().flat_map(|hint| &hint.log_ids).map(log_id_to_wire));
            (Wire::Conflict(true), Some(log_id))
        }
        Err(AppendError::HigherVote(vote)) => (Wire::HigherVote(vote_to_wire(vote)), None),
    };
    pb::AppendEntriesResponse {
        result: Some(result),
        log_id: log_id.map(log_id_to_wire),
        conflict_hint,
    }
}

fn vote_request(request: &pb::VoteRequest) -> Result<VoteRequest<Types>, Status> {
    Ok(VoteRequest {
        vote: vote_of(request.vote.as_ref().ok_or_else(|| missing("vote"))?),
        last_log_id: request.last_log_id.as_ref().map(log_id_of),
        leadership_transfer_from: None,
    })
}

fn vote_answer(answer: &openraft::raft::VoteResponse<Types>) -> pb::VoteResponse {
    pb::VoteResponse {
        vote: Some(vote_to_wire(&answer.vote)),
        last_log_id: answer.last_log_id.as_ref().map(log_id_to_wire),
        is_granted: answer.vote_granted,
    }
}

fn failed(error: impl std::fmt::Display) -> Status {
    Status::unavailable(error.to_string())
}

type AppendStream = Pin<Box<dyn Stream<Item = Result<pb::AppendEntriesResponse, Status>> + Send>>;
type FrameStream = Pin<Box<dyn Stream<Item = Result<pb::SnapshotFrame, Status>> + Send>>;

stint_proto::service!(Peer for PeerService, AppendEntriesStream = AppendStream, FetchSnapshotStream = FrameStream {
    append_entries(Streaming<pb::AppendEntriesRequest>) -> AppendStream;
    vote(pb::VoteRequest) -> pb::VoteResponse;
    pre_vote(pb::VoteRequest) -> pb::VoteResponse;
    install_snapshot(Streaming<pb::SnapshotFrame>) -> pb::SnapshotResponse;
    fetch_snapshot(pb::FetchSnapshotRequest) -> FrameStream;
    snapshot_place(pb::SnapshotPlaceRequest) -> pb::SnapshotPlaceResponse;
    transfer_leader(pb::TransferLeaderRequest) -> pb::TransferLeaderResponse;
    clock(pb::ClockRequest) -> pb::ClockResponse;
    join(pb::JoinRequest) -> pb::JoinResponse;
    change_members(pb::ChangeMembersRequest) -> pb::ChangeMembersResponse;
    exchange_keyring(pb::KeyringMessage) -> pb::KeyringMessage;
    exchange_secret_key(pb::SecretKeyRequest) -> pb::SecretKeyResponse;
    propose(pb::ProposeRequest) -> pb::ProposeResponse;
    read_index(pb::ReadIndexRequest) -> pb::ReadIndexResponse;
    fetch_output(pb::FetchOutputRequest) -> pb::FetchOutputResponse;
});

impl PeerService {
    #[expect(
        clippy::unused_async,
        clippy::unused_async_trait_impl,
        reason = "the service macro requires async methods"
    )]
    async fn append_entries(
        &self,
        request: Request<Streaming<pb::AppendEntriesRequest>>,
    ) -> RpcResult<AppendStream> {
        let sender = Sender::of(&request);
        let group = self.group()?;
        let is_heartbeat_stream = heartbeat::is_heartbeat_stream(&request);
        let receiver = Arc::clone(&group);
        // A rejection ends the stream with an error status. The leader would treat a clean end as a pause.
        let refusal = Arc::new(OnceLock::new());
        let last_error = Arc::clone(&refusal);
        let mut counted = None;
        let appends = request.into_inner().map(move |message| {
            let append = message.and_then(|message| {
                check_raft_request(&receiver, sender, &message.cluster, message.target)
                    .and_then(|()| check_vote_sender(sender, message.vote.as_ref()))
                    .inspect(|()| receiver.node().record_contact(&message))
                    .and_then(|()| early_election::check_not_replacing(receiver.node(), &message))
                    .and_then(|()| receiver.requests.check_reserve_for(&message.entries))
                    .and_then(|()| {
                        if message.entries.is_empty() { Ok(()) } else { check_disk(&receiver) }
                    })
                    .and_then(|()| failpoint!("consensus::peer::append").map_err(failed))
                    .and_then(|()| append_of(message))
            });
            if let Ok(append) = &append {
                counted.get_or_insert_with(|| {
                    receiver.node().leader_streams.open(append.vote.leader_id)
                });
            }
            // Rejections before admission are expected, so they are not logged.
            if let (Err(status), true) = (&append, *receiver.rollback.admitted.borrow()) {
                log_refused_entries(status);
            }
            append.map_err(|status| refusal.set(status)).ok()
        });
        let appends = appends.take_while(|append| std::future::ready(append.is_some()));
        // The request stream stays open as long as the leader lives, so end it at shutdown.
        let appends =
            appends.filter_map(std::future::ready).take_until(group.node().failure.stopped());
        let answers = if is_heartbeat_stream {
            let group = Arc::clone(&group);
            let answer = move |request| {
                let group = Arc::clone(&group);
                async move { heartbeat::answer(group.node(), request).await }
            };
            appends.then(answer).boxed()
        } else {
            group
                .node()
                .raft
                .stream_append(Box::pin(appends))
                .map(|answer| answer.map_err(failed))
                .boxed()
        };
        let answers = answers.map(|answer| answer.map(|answer| append_answer(&answer)));
        let end = futures_util::stream::once(async move { last_error.get().cloned().map(Err) });
        let answers = answers.chain(end.filter_map(std::future::ready));
        Ok(Response::new(Box::pin(answers.take_until(group.node().failure.stopped()))))
    }

    async fn vote(&self, request: Request<pb::VoteRequest>) -> RpcResult<pb::VoteResponse> {
        let (sender, request) = (Sender::of(&request), request.get_ref());
        let group = self.authorize_raft(sender, &request.cluster, request.target)?;
        check_vote_sender(sender, request.vote.as_ref())?;
        failpoint!("consensus::peer::vote").map_err(failed)?;
        let (is_transfer, mut request) = (request.is_leader_transfer, vote_request(request)?);
        if is_transfer {
            // A transfer overrides only the lease of the previous term, so a late request cannot depose a successor.
            let known = group.node().vote().await;
            request.leadership_transfer_from =
                known.filter(|known| known.leader_id.term + 1 == request.vote.leader_id.term);
        }
        if let Some(refusal) = group.vote_refusal(&request) {
            return Ok(Response::new(vote_answer(&refusal)));
        }
        let answer = group.node().raft.vote(request).await.map_err(failed)?;
        Ok(Response::new(vote_answer(&answer)))
    }

    async fn pre_vote(&self, request: Request<pb::VoteRequest>) -> RpcResult<pb::VoteResponse> {
        let (sender, request) = (Sender::of(&request), request.get_ref());
        let group = self.authorize_raft(sender, &request.cluster, request.target)?;
        check_vote_sender(sender, request.vote.as_ref())?;
        let (is_early, request) = (request.is_leader_gone, vote_request(request)?);
        if let Some(refusal) = group.vote_refusal(&request) {
            return Ok(Response::new(vote_answer(&refusal)));
        }
        if is_early {
            group.node().leader_contact.link.record_early_pre_vote();
        }
        let mut answer = group.node().raft.pre_vote(request.clone()).await.map_err(failed)?;
        if is_early && !answer.vote_granted {
            answer.vote_granted = early_election::grants(group.node(), &request, &answer).await;
        }
        Ok(Response::new(vote_answer(&answer)))
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<pb::SnapshotFrame>>,
    ) -> RpcResult<pb::SnapshotResponse> {
        let sender = Sender::of(&request);
        let mut frames = request.into_inner();
        let first = frames.message().await?.ok_or_else(|| missing("frame"))?;
        let header = first.header.ok_or_else(|| missing("header"))?;
        let group = self.authorize_raft(sender, &header.cluster, header.target)?;
        check_vote_sender(sender, header.vote.as_ref())?;
        check_disk(&group)?;
        let (transfer, from) = (header.transfer, header.from_frame);
        let vote = vote_of(&header.vote.ok_or_else(|| missing("vote"))?);
        let membership = stored_membership_of(header.last_membership.unwrap_or_default());
        let meta = SnapshotMetaOf::<Types> {
            last_log_id: header.last_log_id.as_ref().map(log_id_of),
            last_membership: membership.map_err(|cause| malformed(&cause))?,
        };
        // A handler is cancelled when its connection drops. A separate task can still keep the partial
        // transfer.
        let receiving =
            tokio::spawn(receive(Arc::clone(group.node()), transfer, from, frames)).await;
        let received = receiving.map_err(|error| Status::internal(error.to_string()))??;
        let index = meta.last_log_id.as_ref().map_or(0, |id| id.index);
        if received.checkpoint().index != index {
            // The sender wrote a newer checkpoint between announcing this one and opening it.
            return Err(Status::aborted("the snapshot does not match its announced index"));
        }
        let snapshot = SnapshotData::Received(Box::new(received));
        let snapshot = SnapshotOf::<Types, SnapshotData> { meta, snapshot };
        let answer =
            group.node().raft.install_full_snapshot(vote, snapshot).await.map_err(failed)?;
        Ok(Response::new(pb::SnapshotResponse { vote: Some(vote_to_wire(&answer.vote)) }))
    }

    async fn fetch_snapshot(
        &self,
        request: Request<pb::FetchSnapshotRequest>,
    ) -> RpcResult<FrameStream> {
        let (sender, request) = (Sender::of(&request), request.into_inner());
        let group = self.authorize_raft(sender, &request.cluster, request.target)?;
        if sender.replica.is_some_and(|sender| sender != request.replica) {
            return Err(denied(format!(
                "replica {:012x} requested a snapshot with another replica's certificate",
                request.replica
            )));
        }
        let frames = crate::recovery::recover::serve_snapshot(group.node(), &request).await?;
        Ok(Response::new(Box::pin(frames.map(Ok).take_until(group.node().failure.stopped()))))
    }

    async fn snapshot_place(
        &self,
        request: Request<pb::SnapshotPlaceRequest>,
    ) -> RpcResult<pb::SnapshotPlaceResponse> {
        let (sender, request) = (Sender::of(&request), request.into_inner());
        let group = self.authorize_raft(sender, &request.cluster, request.target)?;
        let next_frame = group.node().peers.incoming.next_frame(request.transfer).await?;
        Ok(Response::new(pb::SnapshotPlaceResponse { next_frame }))
    }

    async fn transfer_leader(
        &self,
        request: Request<pb::TransferLeaderRequest>,
    ) -> RpcResult<pb::TransferLeaderResponse> {
        let (sender, request) = (Sender::of(&request), request.into_inner());
        let group = self.authorize_raft(sender, &request.cluster, request.target)?;
        check_vote_sender(sender, request.from_leader.as_ref())?;
        if let Some(required) = group.missing_entries().await {
            return Err(Status::failed_precondition(required.to_string()));
        }
        let from = vote_of(&request.from_leader.ok_or_else(|| missing("vote"))?);
        let last = request.last_log_id.as_ref().map(log_id_of);
        let transfer = TransferLeaderRequest::new(from, request.to, last);
        group
            .node()
            .raft
            .handle_transfer_leader(transfer)
            .await
            .map_err(failed)?
            .map_err(|error| Status::failed_precondition(error.to_string()))?;
        Ok(Response::new(pb::TransferLeaderResponse {}))
    }

    async fn clock(&self, request: Request<pb::ClockRequest>) -> RpcResult<pb::ClockResponse> {
        let (sender, request) = (Sender::of(&request), request.into_inner());
        status::answer(&self.group()?, sender, request).await.map(Response::new)
    }

    async fn join(&self, request: Request<pb::JoinRequest>) -> RpcResult<pb::JoinResponse> {
        let (sender, request) = (Sender::of(&request), request.into_inner());
        let group = self.group()?;
        if request.cluster != group.configured_cluster {
            return Err(Status::failed_precondition("this replica belongs to another cluster"));
        }
        check_not_self(&group, sender)?;
        if sender.replica.is_some_and(|sender| sender != request.replica) {
            return Err(denied(format!(
                "replica {:012x} tried to join with another replica's certificate",
                request.replica
            )));
        }
        let result = crate::recovery::join::accept(&group, request).await;
        let lineage = group.node().cluster.to_vec();
        Ok(Response::new(pb::JoinResponse { result: Some(result), lineage }))
    }

    async fn change_members(
        &self,
        request: Request<pb::ChangeMembersRequest>,
    ) -> RpcResult<pb::ChangeMembersResponse> {
        let (sender, request) = (Sender::of(&request), request.into_inner());
        let group = self.authorize_member(sender, &request.cluster)?;
        let change = request.change.ok_or_else(|| missing("change"))?;
        let result = crate::members::changes::to_wire(group.change_as_leader(&change).await);
        Ok(Response::new(pb::ChangeMembersResponse { result: Some(result) }))
    }

    async fn exchange_keyring(
        &self,
        request: Request<pb::KeyringMessage>,
    ) -> RpcResult<pb::KeyringMessage> {
        let (sender, request) = (Sender::of(&request), request.into_inner());
        let group = self.group()?;
        check_cluster(&group, &request.cluster)?;
        authority::answer(&group.requests, sender, request).await.map(Response::new)
    }

    async fn exchange_secret_key(
        &self,
        request: Request<pb::SecretKeyRequest>,
    ) -> RpcResult<pb::SecretKeyResponse> {
        let (sender, request) = (Sender::of(&request), request.into_inner());
        let group = self.authorize_member(sender, &request.cluster)?;
        secret_keys::answer(&group.requests, sender, request).await.map(Response::new)
    }

    async fn propose(
        &self,
        request: Request<pb::ProposeRequest>,
    ) -> RpcResult<pb::ProposeResponse> {
        let (sender, request) = (Sender::of(&request), request.into_inner());
        let group = self.authorize_member(sender, &request.cluster)?;
        group.node().peers.notices.hurry();
        let results = group.requests.propose_for_peer(request.proposals).await;
        Ok(Response::new(crate::requests::answers::encode(results)))
    }

    async fn read_index(
        &self,
        request: Request<pb::ReadIndexRequest>,
    ) -> RpcResult<pb::ReadIndexResponse> {
        use pb::read_index_response::Result as Wire;
        let group = self.authorize_member(Sender::of(&request), &request.get_ref().cluster)?;
        group.node().peers.notices.hurry();
        let result = match group.requests.read_index_as_leader().await {
            Ok(index) => Wire::ReadIndex(index),
            Err(reason) => Wire::Unavailable(reason),
        };
        Ok(Response::new(pb::ReadIndexResponse { result: Some(result) }))
    }

    async fn fetch_output(
        &self,
        request: Request<pb::FetchOutputRequest>,
    ) -> RpcResult<pb::FetchOutputResponse> {
        let (sender, request) = (Sender::of(&request), request.into_inner());
        let group = self.authorize_member(sender, &request.cluster)?;
        let job = <[u8; 16]>::try_from(request.job.as_slice()).map_err(|_| missing("job"))?;
        let output = group.node().applied.store().output.clone();
        let read = blocking(move || {
            let limit = crate::limits::LINES_BYTES_MAX;
            let batches = output.read(request.period, &job, request.first, limit)?;
            let next = if batches.is_empty() {
                output.next_line(request.period, &job, request.first)?
            } else {
                None
            };
            Ok::<_, stint_storage::Error>((batches, next))
        });
        let (batches, next) = read.await.map_err(failed)?.map_err(failed)?;
        Ok(Response::new(pb::FetchOutputResponse {
            next,
            batches: batches
                .into_iter()
                .map(|batch| pb::OutputBatch {
                    first: batch.first_line,
                    count: batch.line_count,
                    batch: Bytes::from(batch.bytes),
                })
                .collect(),
        }))
    }
}

/// Receives a snapshot, and rejects it early if this version cannot read its header.
async fn receive(
    node: Arc<Node>,
    transfer: u64,
    from: u32,
    frames: Streaming<pb::SnapshotFrame>,
) -> Result<Received, Status> {
    let validate = |head: &CheckpointHeader| {
        let known = level_of_header(&head.header);
        known.map(drop).map_err(|error| {
            drop(node.failure.unreadable("a snapshot", &error));
            Status::failed_precondition(error.to_string())
        })
    };
    let state = &node.applied.store().state;
    tokio::select! {
        received = node.peers.incoming.receive(state, transfer, from, frames, validate) => received,
        () = node.failure.stopped() => Err(failed(Error::ShuttingDown)),
    }
}
