//! Declaration calls, which read and apply actions, schedules and action configs as one TOML text.

use stint_proto::v0;

use crate::calls::detail::DetailedError;
use crate::calls::rpc::{policy, rpc};
use crate::client::Client;
use crate::error::Error;
use crate::limits;

impl Client {
    /// Exports the declarations of one set as TOML, or all of them if `set` is empty. Requires the `admin`
    /// role.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// std::fs::write("jobs.toml", client.declarations("").await?)?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn declarations(&self, set: &str) -> Result<String, Error> {
        let request = v0::GetDeclarationsRequest { set: set.to_owned(), ..Default::default() };
        let rpc = rpc!(DeclarationsClient.get_declarations(request));
        Ok(self
            .send(self.failover(), limits::DECLARE_TIMEOUT, policy!(get_declarations), rpc)
            .await?
            .text)
    }

    /// Lists the recorded changes of sets, newest first.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// for revision in client.list_revisions(Default::default()).await? {
    ///     println!("{} {}: {}", revision.set, revision.number, revision.summary);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn list_revisions(
        &self,
        request: v0::ListRevisionsRequest,
    ) -> Result<Vec<v0::Revision>, Error> {
        Ok(self.call(rpc!(DeclarationsClient.list_revisions(request))).await?.revisions)
    }

    /// Returns a revision with its differences and its whole set. Requires the `admin` role.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// let text = client.revision("shop", 3).await?.text;
    /// client.declare(stint_client::v0::DeclareRequest { text, rollback_of: Some(3), ..Default::default() }).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn revision(&self, set: &str, number: u32) -> Result<v0::GetRevisionResponse, Error> {
        let request = v0::GetRevisionRequest { set: set.to_owned(), number };
        self.call(rpc!(DeclarationsClient.get_revision(request))).await
    }

    /// Lists the caller's teams with their use of every quota.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), stint_client::Error> {
    /// for team in client.list_teams().await? {
    ///     let is_full = team.quotas.iter().any(|quota| quota.used >= quota.limit);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn list_teams(&self) -> Result<Vec<v0::TeamStatus>, Error> {
        let rpc = rpc!(DeclarationsClient.list_teams(v0::ListTeamsRequest {}));
        Ok(self.call(rpc).await?.teams)
    }

    /// Applies declarations atomically and returns the differences. Requires the `admin` role.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// use stint_client::v0;
    ///
    /// let text = std::fs::read_to_string("jobs.toml")?;
    /// let declared = client.declare(v0::DeclareRequest { text, ..Default::default() }).await?;
    /// for difference in declared.differences {
    ///     println!("{}", difference.text);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`InvalidParameters`](crate::Code::InvalidParameters) if the text is invalid. The message lists every
    /// error with its line.
    pub async fn declare(
        &self,
        declarations: v0::DeclareRequest,
    ) -> Result<v0::DeclareResponse, Error> {
        self.declare_detailed(declarations).await.map_err(|detailed| detailed.error)
    }

    /// Like [`Client::declare`], with the details of an error.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client, request: stint_client::v0::DeclareRequest) {
    /// if let Err(failed) = client.declare_detailed(request).await {
    ///     eprintln!("at {:?}: {}", failed.detail.get("positions"), failed.error);
    /// }
    /// # }
    /// ```
    ///
    /// # Errors
    /// If the text is invalid, the detail `positions` has `LINE:COLUMN` for each line of the message, separated by
    /// commas. Line 0 means that the problem has no position.
    pub async fn declare_detailed(
        &self,
        declarations: v0::DeclareRequest,
    ) -> Result<v0::DeclareResponse, DetailedError> {
        self.change_detailed(
            limits::DECLARE_TIMEOUT,
            policy!(declare),
            rpc!(DeclarationsClient.declare(declarations)),
        )
        .await
    }
}
