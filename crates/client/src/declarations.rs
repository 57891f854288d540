//! The calls about declarations: actions, schedules and action configs as one text.

use stint_proto::v0;

use crate::client::{self, Client};
use crate::error::Error;
use crate::limits;
use crate::retry::Repeat;

impl Client {
    /// What the cluster declares, as TOML that can be declared; or what came with one set, unless that is
    /// empty. It takes the role `admin`.
    ///
    /// ```no_run
    /// # async fn example(client: stint_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// std::fs::write("jobs.toml", client.declarations("").await?)?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn declarations(&self, set: &str) -> Result<String, Error> {
        let request = &v0::GetDeclarationsRequest { set: set.to_owned(), ..Default::default() };
        let answer = self.call_within(limits::DECLARE_MAX, Repeat::Harmless, |channel| async {
            client::declarations(channel).get_declarations(request.clone()).await
        });
        Ok(answer.await?.text)
    }

    /// Makes the cluster as a text says, as a whole or not at all, and gives what that changes. It takes the
    /// role `admin`.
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
    /// [`InvalidParameters`](crate::Code::InvalidParameters) names all that is wrong in the text, with its
    /// lines.
    pub async fn declare(
        &self,
        declarations: v0::DeclareRequest,
    ) -> Result<v0::DeclareResponse, Error> {
        let declarations = &declarations;
        // What is declared already changes nothing.
        self.change_within(limits::DECLARE_MAX, Repeat::Harmless, |channel| async {
            client::declarations(channel).declare(declarations.clone()).await
        })
        .await
    }
}
