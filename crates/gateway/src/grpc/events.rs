//! The `Events` service, which streams a watch.

use std::pin::Pin;
use std::sync::Arc;

use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use stint_consensus::Error;
use stint_proto::v0;
use stint_proto::v0::events_server::Events;
use tonic::{Request, Response, Status};

use super::deadline::Deadline;
use super::{caller, service};
use crate::api::{Api, ApiError, Message, Topics, WatchQuery, WatchReader};
use crate::{parse, shape};

#[derive(Clone)]
pub(super) struct Service(pub(super) Arc<Api>);

type Messages = Pin<Box<dyn Stream<Item = Result<v0::WatchResponse, Status>> + Send>>;

service!(Events for Service, WatchStream = Messages {
    watch(v0::WatchRequest) -> Messages;
});

impl Service {
    async fn watch(
        &self,
        request: Request<v0::WatchRequest>,
    ) -> Result<Response<Messages>, Status> {
        let deadline = request.extensions().get::<Deadline>().copied();
        let caller = caller(&request)?;
        let v0::WatchRequest { from, kinds, all, from_index } = request.into_inner();
        let from = parse::first_index(from, from_index)?;
        let topics = Topics::named(kinds.iter().map(String::as_str), all)?;
        let query = WatchQuery { from, seen: None, topics };
        let reader = self.0.watch(&caller, query).await?;
        let batches = stream::try_unfold(reader, move |reader| next(reader, deadline));
        let messages =
            batches.map_ok(|batch| stream::iter(batch).map(|message| Ok(shape::message(&message))));
        Ok(Response::new(Box::pin(messages.try_flatten())))
    }
}

/// Returns the next messages, or fails at the client's deadline.
async fn next(
    mut reader: WatchReader,
    deadline: Option<Deadline>,
) -> Result<Option<(Vec<Message>, WatchReader)>, Status> {
    let batch = match deadline {
        None => reader.next().await,
        Some(Deadline(at)) => match tokio::time::timeout_at(at, reader.next()).await {
            Ok(batch) => batch,
            Err(_) => return Err(Deadline::exceeded()),
        },
    };
    // A watch never ends with OK, which would imply that there are no more events.
    let batch = batch?.ok_or_else(|| ApiError::from(Error::ShuttingDown))?;
    Ok(Some((batch, reader)))
}
