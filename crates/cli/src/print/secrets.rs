//! Prints stored secrets and recovery keys.

use stint_client::v0;
use stint_console::args::Output;
use stint_top::or_dash;

use super::{Error, Printer, json, line, note, plain, table, table_of};

const NO_RECOVERY_KEY: &str = "there is no recovery key, so a backup cannot restore secrets; a cluster \
    administrator creates one with `stint secret rotate-key`";

impl Printer {
    pub(crate) fn stored_secret(self, stored: &v0::SetSecretResponse) -> Result<(), Error> {
        if stored.recovery_key_id.is_empty() {
            note(&format!("stored, but {NO_RECOVERY_KEY}"));
        }
        match self.0 {
            Output::Table => Ok(()),
            Output::Json => json(stored),
        }
    }

    pub(crate) fn secrets(self, list: &v0::ListSecretsResponse) -> Result<(), Error> {
        if self.0 == Output::Json {
            return json(list);
        }
        if list.secrets.is_empty() {
            note("no secrets; store one with `stint secret set NAME`");
            return Ok(());
        }
        let rows = list.secrets.iter().map(|secret| {
            [
                plain(&secret.name),
                or_dash(&secret.team),
                if secret.is_lost { "lost" } else { "set" }.to_owned(),
                table::at(secret.updated_at.as_ref()),
                or_dash(&secret.updated_by),
            ]
        });
        line(&table_of(&["name", "team", "value", "updated", "by"], rows))?;
        match list.recovery_key_id.as_str() {
            "" if list.secrets.iter().all(|secret| secret.is_lost) => {}
            "" => note(NO_RECOVERY_KEY),
            id => note(&format!("new backups need the recovery key with id {}", plain(id))),
        }
        Ok(())
    }

    /// Prints a new recovery key, which cannot be retrieved later.
    pub(crate) fn recovery_key(self, new: &v0::RotateSecretKeyResponse) -> Result<(), Error> {
        note(&format!(
            "backups from now on need this recovery key (id {}). It is shown only once: store it apart from \
             the backups, and keep earlier keys for earlier backups",
            plain(&new.recovery_key_id)
        ));
        self.show(new, |_| new.recovery_key.clone())
    }
}
