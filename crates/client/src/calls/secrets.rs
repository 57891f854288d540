//! Calls for stored secrets. An empty `team` means a cluster-wide secret.

use stint_proto::v0;

use crate::calls::rpc::{change, rpc};
use crate::client::Client;
use crate::error::Error;

impl Client {
    /// Lists a team's secrets without their values, or all that the caller may see if `team` is empty.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// for secret in client.list_secrets("data").await?.secrets {
    ///     println!("{} was set by {}", secret.name, secret.updated_by);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn list_secrets(&self, team: &str) -> Result<v0::ListSecretsResponse, Error> {
        let request = v0::ListSecretsRequest { team: team.to_owned() };
        self.call(rpc!(SecretsClient.list_secrets(request))).await
    }

    /// Creates or replaces a secret.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client, value: String) -> Result<(), stint_client::Error> {
    /// use stint_client::v0::SetSecretRequest;
    ///
    /// client.set_secret(SetSecretRequest { name: "db".into(), team: "data".into(), value }).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn set_secret(
        &self,
        new: v0::SetSecretRequest,
    ) -> Result<v0::SetSecretResponse, Error> {
        change!(self, SecretsClient.set_secret(new)).await
    }

    /// Deletes a secret.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// client.delete_secret("data", "db").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// `NO_SUCH_SECRET` if it does not exist.
    pub async fn delete_secret(&self, team: &str, name: &str) -> Result<(), Error> {
        let request = v0::DeleteSecretRequest { name: name.to_owned(), team: team.to_owned() };
        change!(self, SecretsClient.delete_secret(request)).await.map(drop)
    }

    /// Encrypts all secrets with a new key. The response contains the recovery key for later backups, which
    /// cannot be retrieved again.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// println!("{}", client.rotate_secret_key(Default::default()).await?.recovery_key);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn rotate_secret_key(
        &self,
        request: v0::RotateSecretKeyRequest,
    ) -> Result<v0::RotateSecretKeyResponse, Error> {
        change!(self, SecretsClient.rotate_secret_key(request)).await
    }
}
