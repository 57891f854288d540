//! Empty messages in a quiet stream, by which a client tells a working replica from a silent or partitioned one.

use futures_util::{StreamExt as _, stream};
use stint_consensus::Replica;
use tonic::Request;

use crate::api::Call;
use crate::limits::STREAM_HEARTBEAT_INTERVAL;

/// The responses of a streaming method.
pub(super) type Messages<T> =
    std::pin::Pin<Box<dyn futures_util::Stream<Item = Result<T, tonic::Status>> + Send>>;

/// Adds heartbeats to the stream of a request that has asked for them.
pub(super) struct Heartbeats(Option<Replica>);

impl Heartbeats {
    pub(super) fn of<T>(call: &Call, request: &Request<T>) -> Self {
        Self(request.metadata().contains_key("stint-heartbeats").then(|| call.replica()))
    }

    pub(super) fn add_to<T: Default + Send + 'static>(self, messages: Messages<T>) -> Messages<T> {
        let Some(replica) = self.0 else { return messages };
        Box::pin(stream::unfold((messages, replica), async |(mut messages, replica)| {
            let heartbeat = async {
                loop {
                    tokio::time::sleep(STREAM_HEARTBEAT_INTERVAL).await;
                    if replica.barrier().await.is_ok() {
                        return T::default();
                    }
                }
            };
            let next = tokio::select! {
                biased;
                message = messages.next() => message?,
                empty = heartbeat => Ok(empty),
            };
            Some((next, (messages, replica)))
        }))
    }
}
