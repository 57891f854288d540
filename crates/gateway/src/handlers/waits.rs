//! The handlers that wait for many jobs.

use futures_util::future::join_all;
use futures_util::stream::{self, BoxStream, Fuse};
use futures_util::{FutureExt as _, StreamExt as _};
use stint_proto::v0;

use super::Result;
use crate::api::{ApiError, Awaited, Call, Resource, WaitChanges, WaitReader};
use crate::limits;

type Requests = BoxStream<'static, Result<v0::StreamWaitsRequest>>;

impl Call {
    pub(crate) async fn wait_jobs(&self, request: v0::WaitJobsRequest) -> Result<WaitReader> {
        let mut awaited = Awaited::from_ids(&request.ids)?;
        // Authorizing a job can need a read barrier, and concurrent reads share one.
        for chunk in awaited.chunks_mut(limits::WAIT_AUTHORIZED_AT_ONCE) {
            let mut checks = Vec::with_capacity(chunk.len());
            for one in chunk {
                checks.push(self.authorize_awaited(one));
            }
            let outcomes = join_all(checks).await;
            outcomes.into_iter().collect::<Result<()>>()?;
        }
        let (api, caller) = self.authorize(Resource::Any).await?;
        api.wait_jobs(caller, awaited, request.follow_retries).await
    }

    pub(crate) async fn stream_waits(&self, requests: Requests) -> Result<WaitReader> {
        let start = (self.clone(), requests.fuse());
        let changes = stream::try_unfold(start, |(call, mut requests)| async move {
            let Some(mut changes) = next_changes(&mut requests).await? else { return Ok(None) };
            if !changes.add.is_empty() {
                call.admit_added(&mut changes.add).await?;
            }
            Ok(Some((changes, (call, requests))))
        });
        let (api, caller) = self.authorize(Resource::Any).await?;
        api.stream_waits(caller, changes.boxed())
    }

    async fn admit_added(&self, added: &mut [(u64, Awaited)]) -> Result<()> {
        for chunk in added.chunks_mut(limits::WAIT_AUTHORIZED_AT_ONCE) {
            let mut checks = Vec::with_capacity(chunk.len());
            for (_, one) in chunk {
                checks.push(self.authorize_added(one));
            }
            join_all(checks).await.into_iter().collect::<Result<()>>()?;
        }
        let (api, caller) = self.authorize(Resource::Any).await?;
        api.admit_waits(caller, added).await
    }

    /// Like [`Self::authorize_awaited`], but a forbidden job is missing too, so that the other waits go on.
    async fn authorize_added(&self, awaited: &mut Awaited) -> Result<()> {
        let outcome = self.authorize_awaited(awaited).await;
        let Err(ApiError::NotAuthorized(_)) = outcome else { return outcome };
        awaited.job = None;
        Ok(())
    }

    /// Authorizes one id. A job that does not exist for the caller is reported as missing.
    async fn authorize_awaited(&self, awaited: &mut Awaited) -> Result<()> {
        let Some(id) = awaited.job else { return Ok(()) };
        match self.authorize(Resource::Job(id)).await {
            Ok(_) => {}
            Err(ApiError::NoSuchJob(_)) => awaited.job = None,
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

/// Waits for a request, and joins it with those that have arrived too, so that they share one read barrier.
async fn next_changes(requests: &mut Fuse<Requests>) -> Result<Option<WaitChanges>> {
    let (mut changes, mut total) = (WaitChanges::default(), 0);
    let mut next = requests.next().await;
    while let Some(v0::StreamWaitsRequest { add, remove }) = next.transpose()? {
        let count = add.len() + remove.len();
        if count > limits::WAIT_CHANGES_MAX {
            let expected = format!("at most {} changes with `remove`", limits::WAIT_CHANGES_MAX);
            return Err(ApiError::field("add", expected, count.to_string()));
        }
        changes.add.extend(add.iter().map(|wait| (wait.number, Awaited::added(&wait.id))));
        changes.remove.extend(remove);
        total += count.max(1);
        if total >= limits::WAIT_IDS_MAX {
            break;
        }
        next = requests.next().now_or_never().flatten();
    }
    Ok((total > 0).then_some(changes))
}
