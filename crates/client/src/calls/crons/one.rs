//! A handle to one cron, identified by its action and name.

use stint_proto::v0;

use crate::calls::rpc::{change, rpc};
use crate::client::Client;
use crate::error::Error;
use crate::transport::retry::Retry;

/// A handle to one cron, created by [`Client::cron`]. Every method fails with
/// [`NoSuchCron`](crate::Code::NoSuchCron) if the cron does not exist.
#[derive(Debug, Clone)]
pub struct OneCron {
    client: Client,
    action: String,
    name: String,
}

impl OneCron {
    pub(super) fn new(client: Client, action: &str, name: &str) -> Self {
        Self { client, action: action.to_owned(), name: name.to_owned() }
    }

    fn names(&self) -> (String, String) {
        (self.action.clone(), self.name.clone())
    }

    /// Returns the action and name if the cluster supports names, so that no other cron is affected.
    /// Returns the cron.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let cron = client.cron("report", "weekly").get().await?;
    /// println!("{} is next due at {:?}", cron.name, cron.next_run);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn get(&self) -> Result<v0::Cron, Error> {
        let (action, name) = self.names();
        let request = v0::GetCronRequest { action, name };
        self.client.call(rpc!(CronsClient.get_cron(request))).await
    }

    /// Deletes the cron, like [`Client::delete_cron`].
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.cron("report", "weekly").delete().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn delete(&self) -> Result<(), Error> {
        let (action, name) = self.names();
        let request = v0::DeleteCronRequest { action, name };
        change!(self.client, CronsClient.delete_cron(request)).await.map(drop)
    }

    /// Pauses the cron, like [`Client::pause_cron`].
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// assert!(client.cron("report", "weekly").pause().await?.is_paused);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn pause(&self) -> Result<v0::Cron, Error> {
        let (action, name) = self.names();
        let request = v0::PauseCronRequest { action, name };
        change!(self.client, CronsClient.pause_cron(request)).await
    }

    /// Resumes the cron, like [`Client::resume_cron`].
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// assert!(!client.cron("report", "weekly").resume().await?.is_paused);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn resume(&self) -> Result<v0::Cron, Error> {
        let (action, name) = self.names();
        let request = v0::ResumeCronRequest { action, name };
        change!(self.client, CronsClient.resume_cron(request)).await
    }

    /// Creates a job from the cron now, like [`Client::run_cron`].
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let job = client.cron("report", "weekly").run().await?;
    /// println!("{}", client.wait_job(&job.id, None).await?.status);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn run(&self) -> Result<v0::Job, Error> {
        self.run_with(v0::RunCronRequest::default()).await
    }

    /// Like [`Self::run`], with the `parameters`, the scheduled time `at` and the `idempotency_key` of the request. The
    /// handle supplies the action and name.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let request = stint_client::v0::RunCronRequest { at: "2026-01-31".into(), ..Default::default() };
    /// let job = client.cron("report", "weekly").run_with(request).await?;
    /// assert_eq!(job.scheduled_date, "2026-01-31");
    /// # Ok(())
    /// # }
    /// ```
    pub async fn run_with(&self, request: v0::RunCronRequest) -> Result<v0::Job, Error> {
        let (action, name) = self.names();
        let request = v0::RunCronRequest { action, name, ..request };
        // An older server ignores a key, so none is generated.
        let retry = if request.idempotency_key.is_empty() { Retry::Unsafe } else { Retry::Keyed };
        self.client.change(retry, rpc!(CronsClient.run_cron(request))).await
    }

    /// Starts to run the cron's past ticks. [`Self::get`] shows the progress. The handle supplies the action and name.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let (from, to) = ("2026-01-01".into(), "2026-01-31".into());
    /// let request = stint_client::v0::StartBackfillRequest { from, to, ..Default::default() };
    /// println!("{} ticks", client.cron("report", "weekly").start_backfill(request).await?.total);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn start_backfill(
        &self,
        request: v0::StartBackfillRequest,
    ) -> Result<v0::StartBackfillResponse, Error> {
        let (action, name) = self.names();
        let request = v0::StartBackfillRequest { action, name, ..request };
        change!(self.client, CronsClient.start_backfill(request)).await
    }

    /// Cancels the cron's backfill and its unfinished jobs.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// println!("{}", client.cron("report", "weekly").cancel_backfill().await?.status);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn cancel_backfill(&self) -> Result<v0::Backfill, Error> {
        let (action, name) = self.names();
        let request = v0::CancelBackfillRequest { action, name };
        change!(self.client, CronsClient.cancel_backfill(request)).await
    }

    /// Returns the cron's recent ticks and their outcomes, newest first.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// for tick in client.cron("report", "weekly").history().await? {
    ///     println!("{:?}: {}{}", tick.last, tick.job_id, tick.detail);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn history(&self) -> Result<Vec<v0::CronTick>, Error> {
        let (action, name) = self.names();
        let request = v0::GetCronHistoryRequest { action, name };
        let rpc = rpc!(CronsClient.get_cron_history(request));
        Ok(self.client.call(rpc).await?.history)
    }
}
