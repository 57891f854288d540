//! Job calls.

use stint_proto::v0;

use crate::calls::rpc::{change, rpc};
use crate::client::Client;
use crate::error::{Code, Error};
use crate::limits;

impl Client {
    /// Submits a job, and returns it once it is durably committed.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// use stint_client::v0;
    ///
    /// let mut job = v0::SubmitJobRequest { action: "scan".into(), ..Default::default() };
    /// job.retries = Some(2);
    /// job.deadline = "10m".into();
    /// let parameters = [("image".to_owned(), "alpine:3".to_owned())].into();
    /// job.parameters = Some(v0::StringMap { entries: parameters });
    /// let job = client.submit_job(job).await?;
    /// println!("{} is {}", job.id, job.status);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Repeating a submission with the same `idempotency_key` (1 to 255 visible ASCII characters) returns the
    /// same job, so the call is retried until a replica responds. An empty key is
    /// [generated](crate::Builder::generate_keys). Set your own to stay safe across restarts of your program.
    ///
    /// # Errors
    /// [`Error::OutcomeUnknown`] if you set no key, a response was lost, and no retry succeeded.
    /// [`Code::Conflict`] if a different submission used the key, or the key's job was deleted.
    pub async fn submit_job(&self, mut submission: v0::SubmitJobRequest) -> Result<v0::Job, Error> {
        let policy = self.ensure_key(&mut submission.idempotency_key);
        let mut failover = self.failover_for_write();
        failover.held =
            if submission.wait.is_empty() { failover.held } else { limits::SUBMIT_WAIT };
        self.send(
            failover,
            limits::ATTEMPT_TIMEOUT,
            policy,
            rpc!(JobsClient.submit_job(submission)),
        )
        .await
    }

    /// Returns the current state of a job.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let job = client.get_job("1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b").await?;
    /// println!("{}", job.status);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Code::NoSuchJob`] if the job does not exist.
    pub async fn get_job(&self, id: &str) -> Result<v0::Job, Error> {
        let request = v0::GetJobRequest { id: id.to_owned(), ..Default::default() };
        self.call(rpc!(JobsClient.get_job(request))).await
    }

    /// Like [`Self::get_job`], but returns the latest try of the job's work.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// println!("{}", client.latest_try("1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b").await?.status);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn latest_try(&self, id: &str) -> Result<v0::Job, Error> {
        let request =
            v0::GetJobRequest { id: id.to_owned(), follow_retries: true, ..Default::default() };
        self.call(rpc!(JobsClient.get_job(request))).await
    }

    /// Lists the matching jobs, most recently scheduled first unless `order` says otherwise.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// use stint_client::v0;
    ///
    /// let scans = v0::ListJobsRequest {
    ///     action: "scan".into(),
    ///     running: "true".into(),
    ///     limit: Some(100),
    ///     ..Default::default()
    /// };
    /// for job in client.list_jobs(scans).await? {
    ///     println!("{} on {}", job.id, job.worker_id);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Returns up to `limit` jobs, fetching as many pages as needed.
    pub async fn list_jobs(&self, which: v0::ListJobsRequest) -> Result<Vec<v0::Job>, Error> {
        self.list_jobs_with(which, |_, _| {}).await
    }

    /// Like [`Self::list_jobs`], but calls `progress` between pages, with the number of jobs so far and the cursor.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// use stint_client::v0;
    ///
    /// let search = v0::ListJobsRequest { text: "alpine".into(), ..Default::default() };
    /// let jobs = client.list_jobs_with(search, |found, _| eprintln!("{found} so far")).await?;
    /// println!("{} jobs", jobs.len());
    /// # Ok(())
    /// # }
    /// ```
    pub async fn list_jobs_with(
        &self,
        mut which: v0::ListJobsRequest,
        mut progress: impl FnMut(usize, &str),
    ) -> Result<Vec<v0::Job>, Error> {
        let wanted = match which.limit {
            None => limits::PAGE_DEFAULT,
            Some(0) => limits::PAGE_MAX,
            Some(limit) => limit,
        };
        let mut jobs = Vec::new();
        loop {
            let page = self.page_jobs(which.clone()).await?;
            jobs.extend(page.jobs);
            let found = u32::try_from(jobs.len()).unwrap_or(u32::MAX);
            if page.next.is_empty() || found >= wanted {
                return Ok(jobs);
            }
            progress(jobs.len(), &page.next);
            // Any jobs that remain to be skipped are encoded in `next`.
            (which.after, which.start, which.limit) = (page.next, 0, Some(wanted - found));
        }
    }

    /// Returns one page of matching jobs. A page can be short or empty even if more follow, because a replica
    /// scans a bounded number of jobs per request.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// use stint_client::v0;
    ///
    /// let mut request = v0::ListJobsRequest { text: "alpine".into(), ..Default::default() };
    /// loop {
    ///     let page = client.page_jobs(request.clone()).await?;
    ///     for job in page.jobs {
    ///         println!("{} is {}", job.id, job.status);
    ///     }
    ///     if page.next.is_empty() {
    ///         break;
    ///     }
    ///     request.after = page.next;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn page_jobs(
        &self,
        which: v0::ListJobsRequest,
    ) -> Result<v0::ListJobsResponse, Error> {
        self.call(rpc!(JobsClient.list_jobs(which))).await
    }

    /// Returns a job's attempts, oldest first, their total number, and all tries of its work.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let runs = client.list_job_attempts("1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b").await?;
    /// for attempt in runs.attempts {
    ///     println!("{} on {}: {}", attempt.number, attempt.worker_id, attempt.reason);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Code::NoSuchJob`] if the job does not exist.
    pub async fn list_job_attempts(&self, id: &str) -> Result<v0::ListJobAttemptsResponse, Error> {
        let request = v0::ListJobAttemptsRequest { id: id.to_owned() };
        self.call(rpc!(JobsClient.list_job_attempts(request))).await
    }

    /// Runs the undone work of a job now, and returns its new try, or the try that was waiting.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let job = client.retry_job("1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b", "retry-42").await?;
    /// println!("{} retries {}", job.id, job.retry_from_id);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// `idempotency_key` may be empty, and works as in [`Client::submit_job`].
    ///
    /// # Errors
    /// [`Code::Conflict`] if the work has succeeded, is running or is already due, and [`Code::NoSuchJob`] if the job does not exist.
    pub async fn retry_job(&self, id: &str, idempotency_key: &str) -> Result<v0::Job, Error> {
        let (id, idempotency_key) = (id.to_owned(), idempotency_key.to_owned());
        self.retry(v0::RetryJobRequest { id, idempotency_key, ..Default::default() }).await
    }

    /// Cancels, deletes, retries or dismisses one batch of the matching jobs. Call it again with the response's `next`
    /// until that is empty. The call is retried until a replica responds. For the first call of a `retry`,
    /// `idempotency_key` works as in [`Client::submit_job`].
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// use stint_client::v0;
    ///
    /// let filter = v0::JobFilter { action: "scan".into(), failed: true, ..Default::default() };
    /// let mut bulk = v0::BulkJobsRequest { operation: "retry".into(), ..Default::default() };
    /// bulk.filter = Some(filter);
    /// loop {
    ///     let done = client.bulk_jobs(bulk.clone()).await?;
    ///     println!("retried {} of {}", done.changed, done.matched);
    ///     if done.next.is_empty() {
    ///         break;
    ///     }
    ///     bulk.next = done.next;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn bulk_jobs(
        &self,
        bulk: v0::BulkJobsRequest,
    ) -> Result<v0::BulkJobsResponse, Error> {
        change!(self, JobsClient.bulk_jobs(bulk)).await
    }

    /// Cancels a job or its latest retry. A waiting job is canceled immediately, and a running one is stopped by its worker.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.cancel_job("1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Code::Conflict`] if the work has finished, and [`Code::NoSuchJob`] if it does not exist.
    pub async fn cancel_job(&self, id: &str) -> Result<(), Error> {
        self.cancel(id, false).await
    }

    pub(super) async fn cancel(&self, id: &str, force: bool) -> Result<(), Error> {
        let request = v0::CancelJobRequest { id: id.to_owned(), force };
        let canceled = change!(self, JobsClient.cancel_job(request)).await;
        let Err(error) = canceled else { return Ok(()) };
        // An earlier attempt whose response was lost may have canceled it.
        if is_repetition_of(&error, &Code::Conflict)
            && self.latest_try(id).await?.status == "cancel"
        {
            return Ok(());
        }
        Err(error)
    }

    /// Deletes a job with all tries of its work and their output, canceling it first if it is unfinished.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.delete_job("1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Code::NoSuchJob`] if the job does not exist.
    pub async fn delete_job(&self, id: &str) -> Result<(), Error> {
        let request = v0::DeleteJobRequest { id: id.to_owned() };
        let deleted = change!(self, JobsClient.delete_job(request)).await;
        match deleted {
            // An earlier attempt whose response was lost may have deleted it.
            Err(error) if !is_repetition_of(&error, &Code::NoSuchJob) => Err(error),
            Ok(_) | Err(_) => Ok(()),
        }
    }
}

/// Returns whether `error` has this code and follows an attempt that may have taken effect.
fn is_repetition_of(error: &Error, code: &Code) -> bool {
    error.code() == Some(code) && matches!(error, Error::Refused { is_repetition: true, .. })
}
