//! The methods for which gRPC adds something to the handler: truncated lists, streams with a deadline, metadata, and
//! the status of a submission whose outcome is unknown.

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use prost::Message as _;
use stint_consensus::Error;
use stint_proto::v0;
use tonic::{Request, Status, Streaming};

use super::deadline::Deadline;
use super::heartbeats::Heartbeats;
pub(super) use super::heartbeats::Messages;
use super::page;
use super::status::for_submission;
use crate::api::{ApiError, Batch, Call, IdempotencyKey, LogQuery, Submission, WatchQuery};
use crate::shape;

type Result<T> = std::result::Result<T, Status>;

pub(super) async fn submit_job(
    call: &Call,
    request: Request<v0::SubmitJobRequest>,
) -> Result<v0::Job> {
    let has_key = !request.get_ref().idempotency_key.is_empty();
    let job = Submission::from_request(request.into_inner())?;
    call.submit_job(job).await.map_err(|error| for_submission(has_key, &error))
}

pub(super) async fn submit_jobs(
    call: &Call,
    request: Request<v0::SubmitJobsRequest>,
) -> Result<v0::SubmitJobsResponse> {
    let v0::SubmitJobsRequest { jobs, idempotency_key } = request.into_inner();
    let batch = Batch::read(jobs, Submission::from_request)?;
    let batch = batch.with_key(IdempotencyKey::from_field(&idempotency_key)?);
    let is_repeatable = batch.is_repeatable();
    call.submit_jobs(batch).await.map_err(|error| for_submission(is_repeatable, &error))
}

pub(super) async fn retry_job(
    call: &Call,
    request: Request<v0::RetryJobRequest>,
) -> Result<v0::Job> {
    let has_key = !request.get_ref().idempotency_key.is_empty();
    call.retry_job(request.into_inner()).await.map_err(|error| for_submission(has_key, &error))
}

pub(super) async fn resume_job(
    call: &Call,
    request: Request<v0::ResumeJobRequest>,
) -> Result<v0::Job> {
    let has_key = !request.get_ref().idempotency_key.is_empty();
    call.resume_job(request.into_inner()).await.map_err(|error| for_submission(has_key, &error))
}

pub(super) async fn run_cron(call: &Call, request: Request<v0::RunCronRequest>) -> Result<v0::Job> {
    let has_key = !request.get_ref().idempotency_key.is_empty();
    call.run_cron(request.into_inner()).await.map_err(|error| for_submission(has_key, &error))
}

pub(super) async fn bulk_jobs(
    call: &Call,
    request: Request<v0::BulkJobsRequest>,
) -> Result<v0::BulkJobsResponse> {
    let has_key = !request.get_ref().idempotency_key.is_empty();
    call.bulk_jobs(request.into_inner()).await.map_err(|error| for_submission(has_key, &error))
}

pub(super) async fn report_check(
    call: &Call,
    request: Request<v0::ReportCheckRequest>,
) -> Result<v0::Check> {
    let run = request.metadata().get("stint-run-id").map(|id| id.as_encoded_bytes().to_vec());
    Ok(call.report_check(request.into_inner(), &run.unwrap_or_default()).await?)
}

pub(super) async fn list_jobs(
    call: &Call,
    request: Request<v0::ListJobsRequest>,
) -> Result<v0::ListJobsResponse> {
    let mut reader = call.list_jobs(request.into_inner()).await?;
    let mut page = page::JobsPage::default();
    while !reader.is_at_end() {
        let added = move |views: &[_]| {
            let has_space = page.add(views);
            (page, has_space)
        };
        let has_space;
        (page, has_space) = reader.next(added).await?;
        if !has_space {
            let next = page.cursor.take().map(|cursor| reader.scope.bind(&cursor));
            return Ok(page.end(next, reader.watch_from));
        }
    }
    Ok(page.end(reader.rest(), reader.watch_from))
}

pub(super) async fn list_workers(
    call: &Call,
    request: Request<v0::ListWorkersRequest>,
) -> Result<v0::ListWorkersResponse> {
    let (list, workers) = call.list_workers(request.into_inner()).await?;
    let (workers, cut) =
        page::take_page_with_overhead(list.encoded_len(), workers, |worker| &worker.id);
    let next = if cut.is_empty() { list.next } else { cut };
    Ok(v0::ListWorkersResponse { workers, next, ..list })
}

pub(super) async fn list_crons(
    call: &Call,
    request: Request<v0::ListCronsRequest>,
) -> Result<v0::ListCronsResponse> {
    let all = call.list_crons(request.into_inner()).await?;
    let (crons, next) = page::take_page(all, |cron| &cron.action);
    let last = crons.last().filter(|_| !next.is_empty());
    let next_name = last.map_or_default(|cron| cron.name.clone());
    Ok(v0::ListCronsResponse { crons, next, next_name })
}

pub(super) async fn list_tokens(
    call: &Call,
    request: Request<v0::ListTokensRequest>,
) -> Result<v0::ListTokensResponse> {
    let all = call.list_tokens(request.into_inner()).await?.tokens;
    let (tokens, cut) = page::take_page(all.into_iter(), |token| &token.id);
    let next = tokens.last().filter(|_| !cut.is_empty()).map(shape::token_cursor);
    Ok(v0::ListTokensResponse { tokens, next: next.unwrap_or_default() })
}

/// Defines a method that returns one page of `$items`, whose `next` is the `$key` of its last item.
macro_rules! paged {
    ($method:ident, $request:ident, $response:ident, $items:ident, $key:ident) => {
        pub(super) async fn $method(
            call: &Call,
            request: Request<v0::$request>,
        ) -> Result<v0::$response> {
            let all = call.$method(request.into_inner()).await?;
            let ($items, next) = page::take_page(all, |item| &item.$key);
            Ok(v0::$response { $items, next })
        }
    };
}

paged!(list_queues, ListQueuesRequest, ListQueuesResponse, queues, action);
paged!(list_actions, ListActionsRequest, ListActionsResponse, actions, name);
paged!(
    list_action_configs,
    ListActionConfigsRequest,
    ListActionConfigsResponse,
    action_configs,
    action
);
paged!(list_checks, ListChecksRequest, ListChecksResponse, checks, name);

pub(super) async fn get_job_logs(
    call: &Call,
    request: Request<v0::GetJobLogsRequest>,
) -> Result<Messages<v0::GetJobLogsResponse>> {
    let deadline = request.extensions().get::<Deadline>().copied();
    let heartbeats = Heartbeats::of(call, &request);
    let request = request.into_inner();
    let reader = call.get_job_logs(&request.id, LogQuery::from_request(&request)).await?;
    Ok(heartbeats.add_to(Box::pin(stream::try_unfold(reader, move |mut reader| async move {
        let page = until(deadline, reader.next()).await?;
        Ok::<_, Status>(page.map(|page| (shape::lines(page), reader)))
    }))))
}

pub(super) async fn wait_jobs(
    call: &Call,
    request: Request<v0::WaitJobsRequest>,
) -> Result<Messages<v0::WaitJobsResponse>> {
    let deadline = request.extensions().get::<Deadline>().copied();
    let heartbeats = Heartbeats::of(call, &request);
    let reader = call.wait_jobs(request.into_inner()).await?;
    Ok(heartbeats.add_to(Box::pin(stream::try_unfold(reader, move |mut reader| async move {
        let batch = until(deadline, reader.next()).await?;
        Ok::<_, Status>(batch.map(|batch| (shape::waited(batch), reader)))
    }))))
}

pub(super) async fn stream_waits(
    call: &Call,
    request: Request<Streaming<v0::StreamWaitsRequest>>,
) -> Result<Messages<v0::StreamWaitsResponse>> {
    let deadline = request.extensions().get::<Deadline>().copied();
    let heartbeats = Heartbeats::of(call, &request);
    let invalid =
        |status: Status| ApiError::field("message", "a StreamWaitsRequest", status.message());
    let reader = call.stream_waits(request.into_inner().map_err(invalid).boxed()).await?;
    Ok(heartbeats.add_to(Box::pin(stream::try_unfold(reader, move |mut reader| async move {
        let batch = until(deadline, reader.next()).await?;
        Ok::<_, Status>(batch.map(|batch| (shape::ended_waits(&batch), reader)))
    }))))
}

pub(super) async fn backup(
    call: &Call,
    request: Request<v0::BackupRequest>,
) -> Result<Messages<v0::BackupResponse>> {
    let deadline = request.extensions().get::<Deadline>().copied();
    let reader = call.backup(request.into_inner()).await?;
    Ok(Box::pin(stream::try_unfold(reader, move |mut reader| async move {
        let chunk = until(deadline, reader.next()).await?;
        Ok::<_, Status>(chunk.map(|data| (v0::BackupResponse { data }, reader)))
    })))
}

pub(super) async fn watch(
    call: &Call,
    request: Request<v0::WatchRequest>,
) -> Result<Messages<v0::WatchResponse>> {
    let deadline = request.extensions().get::<Deadline>().copied();
    let heartbeats = Heartbeats::of(call, &request);
    let query = WatchQuery::from_request(request.get_ref())?;
    let batches = stream::try_unfold(call.watch(query).await?, move |mut reader| async move {
        // A watch never ends with OK, which would imply that there are no more events.
        let batch = until(deadline, reader.next()).await?;
        let batch = batch.ok_or_else(|| ApiError::from(Error::ShuttingDown))?;
        Ok::<_, Status>(Some((batch, reader)))
    });
    let messages =
        batches.map_ok(|batch| stream::iter(batch).map(|message| Ok(shape::message(&message))));
    Ok(heartbeats.add_to(Box::pin(messages.try_flatten())))
}

/// Awaits the next part of a stream, or fails at the client's deadline.
async fn until<T>(
    deadline: Option<Deadline>,
    next: impl Future<Output = std::result::Result<T, ApiError>>,
) -> Result<T> {
    let Some(Deadline(at)) = deadline else { return Ok(next.await?) };
    Ok(tokio::time::timeout_at(at, next).await.map_err(|_| Deadline::exceeded())??)
}
