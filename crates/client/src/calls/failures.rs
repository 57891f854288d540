//! Calls about failed work.

use stint_proto::v0;

use crate::calls::rpc::{change, rpc};
use crate::client::Client;
use crate::error::Error;

impl Client {
    /// Counts the unresolved work by cause. A group's `cause` is a filter for [`Client::list_jobs`] and [`Client::bulk_jobs`].
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// for group in client.list_failures(Default::default()).await?.groups {
    ///     println!("{} jobs: {}", group.count, group.error_line);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn list_failures(
        &self,
        which: v0::ListFailuresRequest,
    ) -> Result<v0::ListFailuresResponse, Error> {
        self.call(rpc!(FailuresClient.list_failures(which))).await
    }

    /// Retries a job, or its latest retry, only if that work is still unresolved. Returns the new job.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.retry_failed_job("1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Conflict`](crate::Code::Conflict) if the work has succeeded, is unfinished or was dismissed.
    pub async fn retry_failed_job(&self, id: &str) -> Result<v0::Job, Error> {
        self.retry(v0::RetryJobRequest { id: id.to_owned(), failed: true, ..Default::default() })
            .await
    }

    /// Runs a finished job from the beginning, even if it has succeeded or has a retry. Returns the new job.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.run_job_again("1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b", "").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn run_job_again(&self, id: &str, idempotency_key: &str) -> Result<v0::Job, Error> {
        let (id, idempotency_key) = (id.to_owned(), idempotency_key.to_owned());
        self.retry(v0::RetryJobRequest { id, idempotency_key, again: true, ..Default::default() })
            .await
    }

    /// Retries a job with any options, such as corrected parameters. Returns the job that has the work.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let id = "1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b".to_owned();
    /// client.retry(stint_client::v0::RetryJobRequest { id, ..Default::default() }).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Conflict`](crate::Code::Conflict) if the work needs no retry.
    pub async fn retry(&self, mut request: v0::RetryJobRequest) -> Result<v0::Job, Error> {
        let policy = self.ensure_key(&mut request.idempotency_key);
        self.change(policy, rpc!(JobsClient.retry_job(request))).await
    }

    /// Gives up on the work of a failed job, or of its latest retry. The job stays in history.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.dismiss_job("1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Conflict`](crate::Code::Conflict) if the work has succeeded or is unfinished.
    pub async fn dismiss_job(&self, id: &str) -> Result<(), Error> {
        let request = v0::DismissJobRequest { id: id.to_owned() };
        change!(self, FailuresClient.dismiss_job(request)).await.map(drop)
    }
}
