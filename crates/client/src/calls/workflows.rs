//! Calls for runs of workflows. A run is a job, so [`Client::submit_job`] starts it.

use stint_proto::v0;

use crate::calls::rpc::{change, rpc};
use crate::client::Client;
use crate::error::Error;

impl Client {
    /// Returns a run of a workflow with the state of each step.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// for step in client.get_run("1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b").await?.steps {
    ///     println!("{} is {}", step.job_id, step.state);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Code::InvalidParameters`](crate::Code::InvalidParameters) if the job is not a run, and
    /// [`Code::NoSuchJob`](crate::Code::NoSuchJob) if it does not exist.
    pub async fn get_run(&self, id: &str) -> Result<v0::Run, Error> {
        let request = v0::GetRunRequest { id: id.to_owned() };
        self.call(rpc!(WorkflowsClient.get_run(request))).await
    }

    /// Returns one page of runs with their steps, most recently scheduled first.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let which = stint_client::v0::ListRunsRequest { action: "etl".into(), ..Default::default() };
    /// for run in client.page_runs(which).await?.runs {
    ///     println!("{}", run.failed_step);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn page_runs(
        &self,
        which: v0::ListRunsRequest,
    ) -> Result<v0::ListRunsResponse, Error> {
        self.call(rpc!(WorkflowsClient.list_runs(which))).await
    }

    /// Starts a new run that adopts the successful steps of a finished one. A non-empty `from` names a step to repeat
    /// in any case, with all steps after it.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let run = client.resume_job("1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b", "", "resume-42").await?;
    /// println!("{}", run.id);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// `idempotency_key` may be empty, and works as in [`Client::submit_job`].
    ///
    /// # Errors
    /// [`Code::Conflict`](crate::Code::Conflict) if the run is unfinished, or has succeeded and `from` is empty.
    pub async fn resume_job(
        &self,
        id: &str,
        from: &str,
        idempotency_key: &str,
    ) -> Result<v0::Job, Error> {
        let request = v0::ResumeJobRequest {
            id: id.to_owned(),
            from: from.to_owned(),
            idempotency_key: idempotency_key.to_owned(),
            ..Default::default()
        };
        self.resume_job_with(request).await
    }

    /// Like [`Client::resume_job`], but can also replace parameters and mark steps as done.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client, id: String) -> Result<(), stint_client::Error> {
    /// let request = stint_client::v0::ResumeJobRequest { id, mark_done: vec!["load".into()], ..Default::default() };
    /// println!("{}", client.resume_job_with(request).await?.id);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn resume_job_with(
        &self,
        mut request: v0::ResumeJobRequest,
    ) -> Result<v0::Job, Error> {
        let policy = self.ensure_key(&mut request.idempotency_key);
        self.change(policy, rpc!(WorkflowsClient.resume_job(request))).await
    }

    /// Approves an approval step, and returns its job. `id` is that job or its run. For a run, `step` may be empty if
    /// only one step is waiting for approval.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.approve_job("1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b", "review", "looks good").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// The call is not repeated after a lost response, because it could then apply to the run's next approval.
    ///
    /// # Errors
    /// [`Code::Conflict`](crate::Code::Conflict) if no step is waiting for approval.
    pub async fn approve_job(&self, id: &str, step: &str, comment: &str) -> Result<v0::Job, Error> {
        self.approve_job_with(decision(id, step, comment)).await
    }

    /// Like [`Client::approve_job`], with all options, such as a result for later steps.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client, id: String) -> Result<(), stint_client::Error> {
    /// let (step, result) = ("paid".into(), r#"{"amount":12}"#.into());
    /// client.approve_job_with(stint_client::v0::DecideJobRequest { id, step, result, ..Default::default() }).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn approve_job_with(&self, request: v0::DecideJobRequest) -> Result<v0::Job, Error> {
        change!(self, WorkflowsClient.approve_job(request)).await
    }

    /// Like [`Client::approve_job`], but lets the step fail.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.reject_job("1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b", "", "wrong totals").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn reject_job(&self, id: &str, step: &str, comment: &str) -> Result<v0::Job, Error> {
        let request = decision(id, step, comment);
        change!(self, WorkflowsClient.reject_job(request)).await
    }

    /// Like [`Client::cancel_job`], but a run does not execute its `always` steps either.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.force_cancel_job("1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn force_cancel_job(&self, id: &str) -> Result<(), Error> {
        self.cancel(id, true).await
    }
}

fn decision(id: &str, step: &str, comment: &str) -> v0::DecideJobRequest {
    let [id, step, comment] = [id, step, comment].map(str::to_owned);
    v0::DecideJobRequest { id, step, comment, result: String::new() }
}
