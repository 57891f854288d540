//! Calls for attention items, checks and notifiers.

use stint_proto::v0;

use crate::calls::rpc::{all_pages, change, policy, rpc, service};
use crate::client::Client;
use crate::error::Error;
use crate::transport::bearer::Authorized;

impl Client {
    /// Returns the items that need attention, most severe first.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// for item in client.attention().await?.items {
    ///     println!("{}: {}", item.kind, item.description);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn attention(&self) -> Result<v0::GetAttentionResponse, Error> {
        self.call(rpc!(AttentionClient.get_attention(v0::GetAttentionRequest {}))).await
    }

    /// Lists all checks, sorted by name.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let all_ok = client.list_checks().await?.iter().all(|check| check.status == "ok");
    /// # Ok(())
    /// # }
    /// ```
    pub async fn list_checks(&self) -> Result<Vec<v0::Check>, Error> {
        all_pages!(self, ChecksClient.list_checks(ListChecksRequest), checks)
    }

    /// Reports that a check's job has started, succeeded or failed.
    ///
    /// A report that gets no response is retried, so it may count twice. That is better than losing the
    /// report of a failure.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let name = "old-backup".to_owned();
    /// client.report_check(stint_client::v0::ReportCheckRequest { name, ..Default::default() }).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`crate::Code::NoSuchCheck`] if the check is not declared.
    pub async fn report_check(&self, report: v0::ReportCheckRequest) -> Result<v0::Check, Error> {
        change!(self, ChecksClient.report_check(report)).await
    }

    /// Reports like [`Client::report_check`], for one of several runs that may overlap. Pass the same random
    /// `run` with the start and the end of a run.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let (name, event) = ("old-backup".to_owned(), "start".to_owned());
    /// let start = stint_client::v0::ReportCheckRequest { name, event, ..Default::default() };
    /// client.report_check_run(start, 4711).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`crate::Code::NoSuchCheck`] if it is not declared.
    pub async fn report_check_run(
        &self,
        report: v0::ReportCheckRequest,
        run: u64,
    ) -> Result<v0::Check, Error> {
        let rpc = |channel: Authorized| async {
            let mut request = tonic::Request::new(report.clone());
            request.metadata_mut().insert("stint-run-id", run.into());
            service!(ChecksClient, channel).report_check(request).await
        };
        self.change(policy!(report_check), rpc).await
    }

    /// Creates a URL for reporting to a check without a token. Any previous URL stops working. The URL has
    /// the address of the replica that responded last, but its path works on every replica.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// println!("curl -fsS {}", client.create_check_url("old-backup").await?);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`crate::Code::NoSuchCheck`] if the check is not declared.
    pub async fn create_check_url(&self, name: &str) -> Result<String, Error> {
        let request = v0::CreateCheckUrlRequest { name: name.to_owned() };
        let rpc = rpc!(ChecksClient.create_check_url(request));
        let path = self.change(policy!(create_check_url), rpc).await?.path;
        let replica = &self.endpoints().get(self.endpoints().last_good()).url;
        Ok(format!("{}{path}", replica.trim_end_matches('/')))
    }

    /// Lists all notifiers, sorted by name.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let can_send = client.list_notifiers().await?.iter().all(|one| one.problem.is_empty());
    /// # Ok(())
    /// # }
    /// ```
    pub async fn list_notifiers(&self) -> Result<Vec<v0::Notifier>, Error> {
        let rpc = rpc!(NotifiersClient.list_notifiers(v0::ListNotifiersRequest {}));
        Ok(self.call(rpc).await?.notifiers)
    }

    /// Creates a job that sends a test message through a notifier.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let job = client.test_notifier("ops").await?;
    /// println!("{}", client.wait_job(&job.id, None).await?.status);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`crate::Code::NoSuchNotifier`] if the notifier is not declared.
    pub async fn test_notifier(&self, name: &str) -> Result<v0::Job, Error> {
        let request = v0::TestNotifierRequest { name: name.to_owned() };
        change!(self, NotifiersClient.test_notifier(request)).await
    }

    /// Lists the notification jobs about a job, oldest first.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let sent = client.list_job_notifications("1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`crate::Code::NoSuchJob`] if the job does not exist.
    pub async fn list_job_notifications(&self, id: &str) -> Result<Vec<v0::Job>, Error> {
        let request = v0::ListJobNotificationsRequest { id: id.to_owned() };
        let rpc = rpc!(JobsClient.list_job_notifications(request));
        Ok(self.call(rpc).await?.jobs)
    }
}
