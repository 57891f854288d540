//! Heartbeats, on both the leader's and the follower's side.
//!
//! They share one stream for as long as each is answered. A separate call for each heartbeat would cost more
//! than everything else that an idle cluster does.

use openraft::raft::{AppendEntriesRequest, AppendResult};
use stint_proto::peer::v1 as pb;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataValue;
use tonic::{Request, Status, Streaming};

use crate::limits::APPEND_TIMEOUT_FACTOR;
use crate::peers::Client;
use crate::raft::node::Node;
use crate::raft_types::Types;

/// The header that marks a stream of heartbeats.
const HEADER: &str = "stint-heartbeats";

/// Returns whether the leader has marked this call as a stream of heartbeats.
pub(crate) fn is_heartbeat_stream<T>(request: &Request<T>) -> bool {
    request.metadata().contains_key(HEADER)
}

/// Answers a heartbeat, unless the disk has hung for [`APPEND_TIMEOUT_FACTOR`] election timeouts.
///
/// The answer acknowledges no new entries, so openraft does not wait for the disk. Reads therefore continue while
/// jobs saturate the disks of a majority. But a follower that cannot write at all must look unreachable.
pub(crate) async fn answer(
    node: &Node,
    heartbeat: AppendEntriesRequest<Types>,
) -> Result<AppendResult<Types>, Status> {
    let answer = node.raft.append_entries(heartbeat).await;
    while node.log.longest_wait() >= node.timing.election_max * APPEND_TIMEOUT_FACTOR {
        // The leader's timeout cancels this wait.
        tokio::time::sleep(node.timing.heartbeat).await;
    }
    answer.map_err(|fatal| Status::unavailable(fatal.to_string()))
}

/// A heartbeat stream with at most one request in flight.
pub(crate) struct Session {
    requests: mpsc::Sender<pb::AppendEntriesRequest>,
    answers: Streaming<pb::AppendEntriesResponse>,
}

impl Session {
    /// Opens a stream and sends its first heartbeat.
    pub(crate) async fn begin(
        mut client: Client,
        first: pb::AppendEntriesRequest,
    ) -> Result<(Self, pb::AppendEntriesResponse), Status> {
        let (requests, to_send) = mpsc::channel(1);
        send(&requests, first)?;
        let mut call = Request::new(ReceiverStream::new(to_send));
        call.metadata_mut().insert(HEADER, MetadataValue::from_static("1"));
        let answers = client.append_entries(call).await?.into_inner();
        let mut session = Self { requests, answers };
        let answer = session.answer().await?;
        Ok((session, answer))
    }

    /// Sends the next heartbeat. The stream is unusable after an error.
    pub(crate) async fn request(
        &mut self,
        request: pb::AppendEntriesRequest,
    ) -> Result<pb::AppendEntriesResponse, Status> {
        send(&self.requests, request)?;
        self.answer().await
    }

    async fn answer(&mut self) -> Result<pb::AppendEntriesResponse, Status> {
        let answer = self.answers.message().await?;
        answer.ok_or_else(|| Status::unavailable("no answer to a heartbeat"))
    }
}

/// Queues a heartbeat. The channel is never full, because the previous one was answered.
fn send(
    requests: &mpsc::Sender<pb::AppendEntriesRequest>,
    request: pb::AppendEntriesRequest,
) -> Result<(), Status> {
    let sent = requests.try_send(request);
    sent.map_err(|_| Status::unavailable("the heartbeat stream has ended"))
}
