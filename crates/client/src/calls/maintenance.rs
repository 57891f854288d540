//! Maintenance calls.

use stint_proto::v0;

use crate::calls::rpc::{change, policy, rpc};
use crate::client::Client;
use crate::error::Error;

impl Client {
    /// Holds the jobs, workflow steps and ticks of some actions for a time, and silences their alarms.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let request = stint_client::v0::StartMaintenanceRequest {
    ///     uses: vec!["database".into()],
    ///     duration: "2h".into(),
    ///     ..Default::default()
    /// };
    /// let maintenance = client.start_maintenance(request).await?;
    /// client.end_maintenance(&maintenance.id).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`crate::Code::NoSuchAction`] if a name selects no action.
    pub async fn start_maintenance(
        &self,
        request: v0::StartMaintenanceRequest,
    ) -> Result<v0::Maintenance, Error> {
        change!(self, QueuesClient.start_maintenance(request)).await
    }

    /// Lists the maintenance in progress, oldest first.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// for maintenance in client.list_maintenance().await? {
    ///     println!("{}: {} running", maintenance.reason, maintenance.running);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn list_maintenance(&self) -> Result<Vec<v0::Maintenance>, Error> {
        let request = v0::ListMaintenanceRequest {};
        Ok(self.call(rpc!(QueuesClient.list_maintenance(request))).await?.maintenance)
    }

    /// Ends maintenance early.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// for maintenance in client.list_maintenance().await? {
    ///     client.end_maintenance(&maintenance.id).await?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// `NO_SUCH_MAINTENANCE` if it does not exist, or ended long ago.
    pub async fn end_maintenance(&self, id: &str) -> Result<(), Error> {
        let request = v0::EndMaintenanceRequest { id: id.to_owned(), dismiss: false };
        change!(self, QueuesClient.end_maintenance(request)).await.map(drop)
    }

    /// Ends the maintenance `restore`, and cancels the jobs that it holds.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.dismiss_maintenance("restore").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// `INVALID_PARAMETERS` for any other maintenance.
    pub async fn dismiss_maintenance(&self, id: &str) -> Result<(), Error> {
        let request = v0::EndMaintenanceRequest { id: id.to_owned(), dismiss: true };
        let rpc = rpc!(QueuesClient.end_maintenance(request));
        self.change_within(crate::limits::BATCH_TIMEOUT, policy!(end_maintenance), rpc)
            .await
            .map(drop)
    }
}
