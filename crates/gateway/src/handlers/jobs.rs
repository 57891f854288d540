//! Handlers for jobs, their output and their queues.

use std::sync::Arc;

use stint_proto::v0;

use super::{Items, Result};
use crate::api::{
    Batch, Call, Correction, IdempotencyKey, JobsReader, LogQuery, LogReader, Resource, Submission,
    wait_time,
};
use crate::{parse, shape};

impl Call {
    /// Shortens a long poll so that it ends before the caller's deadline.
    fn in_time(&self, wait: std::time::Duration) -> std::time::Duration {
        self.answer_by.map_or(wait, |end| wait.min(end.duration_since(tokio::time::Instant::now())))
    }

    pub(crate) async fn list_jobs(&self, request: v0::ListJobsRequest) -> Result<JobsReader> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        api.list_jobs(caller, request).await
    }

    pub(crate) async fn submit_job(&self, mut request: Submission) -> Result<v0::Job> {
        self.resolve_aliases(std::slice::from_mut(&mut request));
        let (api, caller) = self.authorize(Resource::Action(&request.spec.action)).await?;
        let (wait, follows) = (request.wait, request.follows_retries);
        let mut view = if request.after.is_some() {
            Box::pin(api.submit_job_after(caller, request)).await?
        } else {
            api.submit_job(caller, request).await?
        };
        if !wait.is_zero()
            && (!view.job.is_finished() || follows && view.job.extra().retried_by.is_some())
        {
            view =
                Box::pin(api.wait_for_submitted(caller, view, self.in_time(wait), follows)).await;
        }
        Ok(shape::job(&view))
    }

    pub(crate) async fn submit_jobs(&self, mut request: Batch) -> Result<v0::SubmitJobsResponse> {
        self.resolve_aliases(request.jobs_mut());
        for job in request.jobs() {
            self.authorize(Resource::Action(&job.spec.action)).await?;
        }
        let (api, caller) = self.authorize(Resource::Any).await?;
        if request.jobs().iter().any(|job| job.after.is_some()) {
            return Ok(shape::submitted(&Box::pin(api.submit_jobs_after(caller, request)).await?));
        }
        Ok(shape::submitted(&api.submit_jobs(caller, request).await?))
    }

    pub(crate) async fn get_job(&self, request: v0::GetJobRequest) -> Result<v0::Job> {
        let wait = wait_time(&request.wait)?;
        let id = self.resolve_job_id(&request.id).await?;
        let (api, caller) = self.authorize(Resource::Job(id)).await?;
        let mut view = if wait.is_zero() {
            api.get_job(caller, id, request.follow_retries).await?
        } else {
            Box::pin(api.get_job_when_finished(
                caller,
                id,
                self.in_time(wait),
                request.follow_retries,
            ))
            .await?
        };
        if request.short_ids {
            view.short_id = api.short_id(view.job.id).await?;
        }
        let latest_id = parse::or_empty(api.later_try(caller, &view.job).await?);
        let version =
            parse::or_empty(request.versioned.then(|| crate::api::versions::of_job(&view.job)));
        Ok(v0::Job { latest_id, version, ..shape::job(&view) })
    }

    pub(crate) async fn delete_job(
        &self,
        request: v0::DeleteJobRequest,
    ) -> Result<v0::DeleteJobResponse> {
        let id = parse::job_id(&request.id)?;
        let (api, caller) = self.authorize(Resource::Job(id)).await?;
        Box::pin(api.delete_job(caller, id)).await?;
        Ok(v0::DeleteJobResponse {})
    }

    pub(crate) async fn cancel_job(
        &self,
        request: v0::CancelJobRequest,
    ) -> Result<v0::CancelJobResponse> {
        let id = parse::job_id(&request.id)?;
        let (api, caller) = self.authorize(Resource::Job(id)).await?;
        Box::pin(api.cancel_job(caller, id, request.force)).await?;
        Ok(v0::CancelJobResponse {})
    }

    pub(crate) async fn retry_job(&self, request: v0::RetryJobRequest) -> Result<v0::Job> {
        if !request.update {
            self.refuse_run_token()?;
        }
        let key = IdempotencyKey::from_field(&request.idempotency_key)?;
        let id = parse::job_id(&request.id)?;
        let (api, caller) = self.authorize(Resource::Job(id)).await?;
        let v0::RetryJobRequest { again, failed, update, .. } = request;
        let _edit = api.begin_edit(&request.if_version).await;
        let correction = Correction::from_request(request)?;
        if !again {
            return Ok(shape::job(
                &Box::pin(api.retry_work(caller, id, key, failed, &correction)).await?,
            ));
        }
        if failed || update {
            let expected = if failed { "either again or failed" } else { "either again or update" };
            return Err(crate::api::ApiError::field("again", expected, "both"));
        }
        let (view, earlier) = Box::pin(api.run_again(caller, id, key, &correction)).await?;
        Ok(v0::Job { earlier_retry_id: parse::or_empty(earlier), ..shape::job(&view) })
    }

    pub(crate) async fn dismiss_job(
        &self,
        request: v0::DismissJobRequest,
    ) -> Result<v0::DismissJobResponse> {
        let id = parse::job_id(&request.id)?;
        let (api, caller) = self.authorize(Resource::Job(id)).await?;
        api.dismiss_job(caller, id).await?;
        Ok(v0::DismissJobResponse {})
    }

    pub(crate) async fn list_failures(
        &self,
        request: v0::ListFailuresRequest,
    ) -> Result<v0::ListFailuresResponse> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        api.list_failures(caller, &request).await
    }

    pub(crate) async fn bulk_jobs(
        &self,
        request: v0::BulkJobsRequest,
    ) -> Result<v0::BulkJobsResponse> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        Box::pin(api.bulk_jobs(caller, request)).await
    }

    pub(crate) async fn get_job_logs(&self, id: &str, query: LogQuery) -> Result<LogReader> {
        let id = self.resolve_job_id(id).await?;
        let (api, caller) = self.authorize(Resource::Job(id)).await?;
        api.job_logs(caller, id, query).await
    }

    pub(crate) async fn list_job_attempts(
        &self,
        request: v0::ListJobAttemptsRequest,
    ) -> Result<v0::ListJobAttemptsResponse> {
        let id = self.resolve_job_id(&request.id).await?;
        let (api, caller) = self.authorize(Resource::Job(id)).await?;
        let view = api.get_job(caller, id, false).await?;
        Ok(shape::attempts(&view, &Box::pin(api.list_tries(caller, &view.job)).await?))
    }

    pub(crate) async fn list_job_notifications(
        &self,
        request: v0::ListJobNotificationsRequest,
    ) -> Result<v0::ListJobNotificationsResponse> {
        let id = self.resolve_job_id(&request.id).await?;
        let (api, caller) = self.authorize(Resource::Job(id)).await?;
        Ok(shape::notifications(&api.job_notifications(caller, id).await?))
    }

    pub(crate) async fn list_queues(
        &self,
        request: v0::ListQueuesRequest,
    ) -> Result<Items<v0::Queue>> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        let mut queues = api.list_queues(caller, &request.after).await?;
        queues.retain(|queue| request.action.is_empty() || queue.action == request.action);
        let named = queues.iter().find(|queue| queue.action == request.action);
        let keys = named.map_or_default(|queue| api.key_backlogs(&queue.action));
        let (usual, api) = (api.long_durations(&queues).await?, Arc::clone(api));
        let limits = api.queue_limits(&queues);
        Ok(Box::new(queues.into_iter().zip(limits).map(move |(queue, limit)| {
            let mut backlog = api.backlog(&queue, limit, usual.get(&queue.action).copied());
            backlog.keys.clone_from(&keys);
            shape::queue(&queue, &backlog)
        })))
    }

    pub(crate) async fn pause_queue(&self, request: v0::PauseQueueRequest) -> Result<v0::Queue> {
        let (api, caller) = self.authorize(Resource::Action(&request.action)).await?;
        let queue = api.pause_queue(caller, &request.action, request.reason).await?;
        let queue = shape::queue(&queue, &api.backlog_of(&queue));
        Ok(v0::Queue { continuing_steps: api.continuing_steps(&request.action), ..queue })
    }

    pub(crate) async fn resume_queue(&self, request: v0::ResumeQueueRequest) -> Result<v0::Queue> {
        let (api, caller) = self.authorize(Resource::Action(&request.action)).await?;
        let queue = api.resume_queue(caller, &request.action).await?;
        Ok(shape::queue(&queue, &api.backlog_of(&queue)))
    }
}
