//! Settings calls.

use stint_proto::v0;

use crate::calls::rpc::{change, rpc};
use crate::client::Client;
use crate::error::Error;

impl Client {
    /// Returns the cluster settings.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let settings = client.settings().await?;
    /// println!("history keeps {} jobs", settings.job_history_to_keep);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn settings(&self) -> Result<v0::ClusterSettings, Error> {
        self.call(rpc!(SettingsClient.get_settings(v0::GetSettingsRequest::default()))).await
    }

    /// Changes the settings that are present in the request, and returns all settings.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// use stint_client::v0;
    ///
    /// let change =
    ///     v0::ChangeSettingsRequest { job_history_to_keep: Some(10_000), ..Default::default() };
    /// client.change_settings(change).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`InvalidParameters`](crate::Code::InvalidParameters) if a value is invalid. The message names the
    /// setting.
    pub async fn change_settings(
        &self,
        change: v0::ChangeSettingsRequest,
    ) -> Result<v0::ClusterSettings, Error> {
        change!(self, SettingsClient.change_settings(change)).await
    }
}
