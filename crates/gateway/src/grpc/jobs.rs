//! The `Jobs` service.

use std::pin::Pin;
use std::sync::Arc;

use futures_util::{Stream, stream};
use stint_proto::v0;
use stint_proto::v0::jobs_server::Jobs;
use tonic::{Request, Response, Status};

use super::deadline::Deadline;
use super::status::for_submission;
use super::{caller, form, page, service};
use crate::api::{Api, Batch, JobsQuery, LogQuery, LogReader};
use crate::parse;
use crate::shape;

#[derive(Clone)]
pub(super) struct Service(pub(super) Arc<Api>);

type Lines = Pin<Box<dyn Stream<Item = Result<v0::GetJobLogsResponse, Status>> + Send>>;

service!(Jobs for Service, GetJobLogsStream = Lines {
    list_jobs(v0::ListJobsRequest) -> v0::ListJobsResponse;
    submit_job(v0::SubmitJobRequest) -> v0::Job;
    submit_jobs(v0::SubmitJobsRequest) -> v0::SubmitJobsResponse;
    get_job(v0::GetJobRequest) -> v0::Job;
    delete_job(v0::DeleteJobRequest) -> v0::DeleteJobResponse;
    cancel_job(v0::CancelJobRequest) -> v0::CancelJobResponse;
    list_job_attempts(v0::ListJobAttemptsRequest) -> v0::ListJobAttemptsResponse;
    list_job_notifications(v0::ListJobNotificationsRequest) -> v0::ListJobNotificationsResponse;
    retry_job(v0::RetryJobRequest) -> v0::Job;
    bulk_jobs(v0::BulkJobsRequest) -> v0::BulkJobsResponse;
    get_job_logs(v0::GetJobLogsRequest) -> Lines;
});

impl Service {
    async fn list_jobs(
        &self,
        request: Request<v0::ListJobsRequest>,
    ) -> Result<Response<v0::ListJobsResponse>, Status> {
        let caller = caller(&request)?;
        let request = request.into_inner();
        let (start, limit) = (u64::from(request.start), request.limit.map(u64::from));
        let order = parse::order(&request.order)?;
        let (selection, after) = form::selection_of_list(request)?;
        let query = JobsQuery { selection, order, after, start, limit };
        let mut reader = self.0.list_jobs(&caller, query).await?;
        let mut page = page::JobsPage::default();
        while !reader.is_at_end() {
            let added = move |views: &[_]| {
                let has_space = page.add(views);
                (page, has_space)
            };
            let has_space;
            (page, has_space) = reader.next(added).await?;
            if !has_space {
                return Ok(Response::new(page.cut()));
            }
        }
        Ok(Response::new(page.end(reader.rest())))
    }

    async fn submit_job(
        &self,
        request: Request<v0::SubmitJobRequest>,
    ) -> Result<Response<v0::Job>, Status> {
        let caller = caller(&request)?;
        let submission = form::submission(request.into_inner())?;
        let has_key = submission.key.is_some();
        let job = self.0.submit_job(&caller, submission).await;
        let job = job.map_err(|error| for_submission(has_key, &error))?;
        Ok(Response::new(shape::job(&job)))
    }

    async fn submit_jobs(
        &self,
        request: Request<v0::SubmitJobsRequest>,
    ) -> Result<Response<v0::SubmitJobsResponse>, Status> {
        let caller = caller(&request)?;
        let v0::SubmitJobsRequest { jobs, idempotency_key } = request.into_inner();
        let batch = Batch::read(jobs, form::submission)?.with_key(form::key(&idempotency_key)?);
        let is_repeatable = batch.is_repeatable();
        let jobs = self.0.submit_jobs(&caller, batch).await;
        let jobs = jobs.map_err(|error| for_submission(is_repeatable, &error))?;
        Ok(Response::new(shape::submitted(&jobs)))
    }

    async fn get_job(
        &self,
        request: Request<v0::GetJobRequest>,
    ) -> Result<Response<v0::Job>, Status> {
        let caller = caller(&request)?;
        let id = self.0.resolve_job_id(&caller, &request.get_ref().id).await?;
        let job = self.0.get_job(&caller, id).await?;
        Ok(Response::new(shape::job(&job)))
    }

    async fn delete_job(
        &self,
        request: Request<v0::DeleteJobRequest>,
    ) -> Result<Response<v0::DeleteJobResponse>, Status> {
        let caller = caller(&request)?;
        self.0.delete_job(&caller, parse::job_id(&request.get_ref().id)?).await?;
        Ok(Response::new(v0::DeleteJobResponse {}))
    }

    async fn cancel_job(
        &self,
        request: Request<v0::CancelJobRequest>,
    ) -> Result<Response<v0::CancelJobResponse>, Status> {
        let caller = caller(&request)?;
        self.0.cancel_job(&caller, parse::job_id(&request.get_ref().id)?).await?;
        Ok(Response::new(v0::CancelJobResponse {}))
    }

    async fn list_job_attempts(
        &self,
        request: Request<v0::ListJobAttemptsRequest>,
    ) -> Result<Response<v0::ListJobAttemptsResponse>, Status> {
        let caller = caller(&request)?;
        let id = self.0.resolve_job_id(&caller, &request.get_ref().id).await?;
        let job = self.0.get_job(&caller, id).await?;
        Ok(Response::new(shape::attempts(&job)))
    }

    async fn list_job_notifications(
        &self,
        request: Request<v0::ListJobNotificationsRequest>,
    ) -> Result<Response<v0::ListJobNotificationsResponse>, Status> {
        let caller = caller(&request)?;
        let id = self.0.resolve_job_id(&caller, &request.get_ref().id).await?;
        Ok(Response::new(shape::notifications(&self.0.job_notifications(&caller, id).await?)))
    }

    async fn retry_job(
        &self,
        request: Request<v0::RetryJobRequest>,
    ) -> Result<Response<v0::Job>, Status> {
        let caller = caller(&request)?;
        let request = request.into_inner();
        let key = form::key(&request.idempotency_key)?;
        let has_key = key.is_some();
        let job = self.0.retry_job(&caller, parse::job_id(&request.id)?, key).await;
        let job = job.map_err(|error| for_submission(has_key, &error))?;
        Ok(Response::new(shape::job(&job)))
    }

    async fn bulk_jobs(
        &self,
        request: Request<v0::BulkJobsRequest>,
    ) -> Result<Response<v0::BulkJobsResponse>, Status> {
        let caller = caller(&request)?;
        let form = form::bulk_form(request.into_inner())?;
        let has_key = form.key.is_some();
        let view = self.0.bulk_jobs(&caller, form).await;
        let view = view.map_err(|error| for_submission(has_key, &error))?;
        Ok(Response::new(shape::bulk(view)))
    }

    async fn get_job_logs(
        &self,
        request: Request<v0::GetJobLogsRequest>,
    ) -> Result<Response<Lines>, Status> {
        let deadline = request.extensions().get::<Deadline>().copied();
        let caller = caller(&request)?;
        let request = request.into_inner();
        let id = self.0.resolve_job_id(&caller, &request.id).await?;
        let query =
            LogQuery { offset: request.offset, limit: request.limit, is_followed: request.stream };
        let reader = self.0.job_logs(&caller, id, query).await?;
        let lines = stream::try_unfold(reader, move |reader| next(reader, deadline));
        Ok(Response::new(Box::pin(lines)))
    }
}

/// Returns the next lines, or fails at the client's deadline.
async fn next(
    mut reader: LogReader,
    deadline: Option<Deadline>,
) -> Result<Option<(v0::GetJobLogsResponse, LogReader)>, Status> {
    let page = match deadline {
        None => reader.next().await,
        Some(Deadline(at)) => match tokio::time::timeout_at(at, reader.next()).await {
            Ok(page) => page,
            Err(_) => return Err(Deadline::exceeded()),
        },
    };
    Ok(page?.map(|page| (shape::lines(page), reader)))
}
