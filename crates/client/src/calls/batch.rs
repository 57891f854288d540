//! Batch submission.

use stint_proto::v0;

use crate::calls::detail::DetailedError;
use crate::calls::rpc::rpc;
use crate::client::Client;
use crate::error::Error;
use crate::limits;
use crate::transport::retry::Retry;

impl Client {
    /// Submits up to 10,000 jobs (at most 4 MiB) atomically, and returns their IDs in the same order.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// use stint_client::v0;
    ///
    /// let job = v0::SubmitJobRequest { action: "noop".into(), ..Default::default() };
    /// let batch = v0::SubmitJobsRequest { jobs: vec![job; 500], idempotency_key: "load-7".into() };
    /// let jobs = client.submit_jobs(batch).await?;
    /// println!("{} are new", jobs.iter().filter(|job| !job.existing).count());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// The batch's `idempotency_key` covers the jobs that have none, and works as in [`Client::submit_job`].
    ///
    /// # Errors
    /// The same as [`Client::submit_job`]. A message about one job starts with `jobs[N]`, counting from 0.
    pub async fn submit_jobs(
        &self,
        batch: v0::SubmitJobsRequest,
    ) -> Result<Vec<v0::SubmittedJob>, Error> {
        self.submit_jobs_detailed(batch).await.map_err(|detailed| detailed.error)
    }

    /// Like [`Client::submit_jobs`], with the details of an error.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client, batch: stint_client::v0::SubmitJobsRequest) {
    /// if let Err(failed) = client.submit_jobs_detailed(batch).await {
    ///     eprintln!("job {:?}: {}", failed.detail.get("jobIndex"), failed.error);
    /// }
    /// # }
    /// ```
    ///
    /// # Errors
    /// An error about one job has its index in the detail `jobIndex`, counting from 0.
    pub async fn submit_jobs_detailed(
        &self,
        mut batch: v0::SubmitJobsRequest,
    ) -> Result<Vec<v0::SubmittedJob>, DetailedError> {
        let has_keys = batch.jobs.iter().all(|job| !job.idempotency_key.is_empty());
        let policy =
            if has_keys { Retry::Keyed } else { self.ensure_key(&mut batch.idempotency_key) };
        let rpc = rpc!(JobsClient.submit_jobs(batch));
        Ok(self.change_detailed(limits::BATCH_TIMEOUT, policy, rpc).await?.jobs)
    }

    /// Like [`Client::submit_jobs`], with an empty idempotency key for the batch.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let job = stint_client::v0::SubmitJobRequest { action: "noop".into(), ..Default::default() };
    /// client.submit_all(vec![job; 500]).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn submit_all(
        &self,
        jobs: Vec<v0::SubmitJobRequest>,
    ) -> Result<Vec<v0::SubmittedJob>, Error> {
        self.submit_jobs(v0::SubmitJobsRequest { jobs, idempotency_key: String::new() }).await
    }
}
