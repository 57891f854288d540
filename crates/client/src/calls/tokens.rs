//! Token calls.

use stint_proto::v0;

use crate::calls::rpc::{change, rpc};
use crate::client::Client;
use crate::error::Error;

impl Client {
    /// Lists all tokens, including expired ones, without their secrets.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// for token in client.list_tokens().await? {
    ///     println!("{} is {} as {}", token.id, token.user, token.role);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn list_tokens(&self) -> Result<Vec<v0::Token>, Error> {
        let (mut list, mut request) = (Vec::new(), v0::ListTokensRequest::default());
        loop {
            let part = self.call(rpc!(TokensClient.list_tokens(request))).await?;
            list.extend(part.tokens);
            if part.next.is_empty() {
                return Ok(list);
            }
            request.after = part.next;
        }
    }

    /// Returns the user and role of the client's token.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let me = client.caller().await?;
    /// println!("{} has the role {}", me.user, me.role);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn caller(&self) -> Result<v0::Caller, Error> {
        self.call(rpc!(TokensClient.get_caller(v0::GetCallerRequest {}))).await
    }

    /// Creates a token. The response contains its secret, which cannot be retrieved later.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// use stint_client::v0::CreateTokenRequest;
    ///
    /// let (user, role) = ("ann".to_owned(), "operator".to_owned());
    /// let ann = CreateTokenRequest { user, role, ..Default::default() };
    /// println!("{}", client.create_token(ann).await?.secret);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn create_token(
        &self,
        new: v0::CreateTokenRequest,
    ) -> Result<v0::CreateTokenResponse, Error> {
        change!(self, TokensClient.create_token(new)).await
    }

    /// Revokes a token.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client, id: &str) -> Result<(), stint_client::Error> {
    /// client.revoke_token(id).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`NoSuchToken`](crate::Code::NoSuchToken) if the token does not exist, and
    /// [`Conflict`](crate::Code::Conflict) if no token that can manage tokens would remain.
    pub async fn revoke_token(&self, id: &str) -> Result<(), Error> {
        let request = v0::RevokeTokenRequest { id: id.to_owned() };
        change!(self, TokensClient.revoke_token(request)).await.map(drop)
    }
}
