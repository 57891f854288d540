//! Handlers for runs of workflows.

use stint_proto::v0;

use super::Result;
use crate::api::{Call, Resource};
use crate::{parse, shape};

impl Call {
    pub(crate) async fn get_run(&self, request: v0::GetRunRequest) -> Result<v0::Run> {
        let id = self.resolve_job_id(&request.id).await?;
        let (api, caller) = self.authorize(Resource::Job(id)).await?;
        Ok(shape::run(&api.get_run(caller, id).await?))
    }

    pub(crate) async fn list_runs(
        &self,
        request: v0::ListRunsRequest,
    ) -> Result<v0::ListRunsResponse> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        if request.by_period {
            return Ok(shape::run_periods(&api.list_run_periods(caller, request).await?));
        }
        let (runs, next) = api.list_runs(caller, request).await?;
        Ok(shape::runs(&runs, next))
    }

    pub(crate) async fn resume_job(&self, request: v0::ResumeJobRequest) -> Result<v0::Job> {
        let id = parse::job_id(&request.id)?;
        let (api, caller) = self.authorize(Resource::Job(id)).await?;
        Ok(shape::job(&api.resume_job(caller, id, &request).await?))
    }

    pub(crate) async fn approve_job(&self, request: v0::DecideJobRequest) -> Result<v0::Job> {
        self.decide(request, true).await
    }

    pub(crate) async fn reject_job(&self, request: v0::DecideJobRequest) -> Result<v0::Job> {
        self.decide(request, false).await
    }

    async fn decide(&self, request: v0::DecideJobRequest, is_approved: bool) -> Result<v0::Job> {
        let id = parse::job_id(&request.id)?;
        let (api, caller) = self.authorize(Resource::Any).await?;
        Ok(shape::job(&api.decide(caller, id, request, is_approved).await?))
    }
}
