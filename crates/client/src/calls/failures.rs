//! Calls about failed work.

use stint_proto::v0;

use crate::calls::level::UNRESOLVED_WORK;
use crate::calls::rpc::rpc;
use crate::client::Client;
use crate::error::{Code, Error};
use crate::transport::retry::Retry;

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
        self.needs_level(UNRESOLVED_WORK, "lists of failures").await?;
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
    /// [`Code::Conflict`] if the work has succeeded, is unfinished or was dismissed.
    pub async fn retry_failed_job(&self, id: &str) -> Result<v0::Job, Error> {
        let mut request =
            v0::RetryJobRequest { id: id.to_owned(), failed: true, ..Default::default() };
        match self.needs_level(UNRESOLVED_WORK, "conditional retries").await {
            // An older replica ignores `failed`, so the check is made here.
            Err(Error::Refused { code: Code::NoLeader, endpoint, .. }) => {
                let job = self.get_job(id).await?;
                if job.status == "done" || !job.retried_by_id.is_empty() {
                    let message = format!(
                        "job {id} has succeeded or was already retried; nothing was changed"
                    );
                    return Err(Error::Refused {
                        code: Code::Conflict,
                        message,
                        endpoint,
                        is_repetition: false,
                    });
                }
                request.idempotency_key = format!("stint-retry-{}", job.id);
            }
            checked => checked?,
        }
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
    /// [`Code::Conflict`] if the work has succeeded or is unfinished.
    pub async fn dismiss_job(&self, id: &str) -> Result<(), Error> {
        self.needs_level(UNRESOLVED_WORK, "dismissals").await?;
        let request = v0::DismissJobRequest { id: id.to_owned() };
        self.change(Retry::Safe, rpc!(FailuresClient.dismiss_job(request))).await.map(drop)
    }

    /// Fails if an older replica would ignore a filter, and so select too many jobs.
    pub(super) async fn check_filters(&self, has_new: bool) -> Result<(), Error> {
        if has_new { self.needs_level(UNRESOLVED_WORK, "these filters").await } else { Ok(()) }
    }
}
