//! Action config calls.

use std::collections::BTreeMap;

use stint_proto::v0;

use crate::calls::rpc::{all_pages, change, rpc};
use crate::client::Client;
use crate::error::Error;

impl Client {
    /// Lists all action configs, sorted by action.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// for config in client.list_action_configs().await? {
    ///     println!("{}: {:?}", config.action, config.parameters);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn list_action_configs(&self) -> Result<Vec<v0::ActionConfig>, Error> {
        all_pages!(
            self,
            ActionConfigsClient.list_action_configs(ListActionConfigsRequest),
            action_configs
        )
    }

    /// Returns an action's config.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let config = client.get_action_config("scan").await?;
    /// println!("{:?}", config.parameters);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`NoSuchActionConfig`](crate::Code::NoSuchActionConfig) if the action has none.
    pub async fn get_action_config(&self, action: &str) -> Result<v0::ActionConfig, Error> {
        let request = v0::GetActionConfigRequest { action: action.to_owned() };
        self.call(rpc!(ActionConfigsClient.get_action_config(request))).await
    }

    /// Sets the default parameters of an action's jobs, replacing the previous ones.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.put_action_config("scan", [("depth".to_owned(), "2".to_owned())].into()).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`NoSuchAction`](crate::Code::NoSuchAction) if no worker offers the action.
    pub async fn put_action_config(
        &self,
        action: &str,
        parameters: BTreeMap<String, String>,
    ) -> Result<v0::ActionConfig, Error> {
        let parameters = Some(v0::StringMap { entries: parameters });
        let request = v0::PutActionConfigRequest { action: action.to_owned(), parameters };
        change!(self, ActionConfigsClient.put_action_config(request)).await
    }

    /// Deletes an action's config. Jobs that were already submitted are not affected.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.delete_action_config("scan").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`NoSuchActionConfig`](crate::Code::NoSuchActionConfig) if the action has none.
    /// [`Error::OutcomeUnknown`] if the request was sent but no response arrived. It is not retried, because
    /// that could delete a config that was created in the meantime.
    pub async fn delete_action_config(&self, action: &str) -> Result<(), Error> {
        let request = v0::DeleteActionConfigRequest { action: action.to_owned() };
        change!(self, ActionConfigsClient.delete_action_config(request)).await.map(drop)
    }
}
