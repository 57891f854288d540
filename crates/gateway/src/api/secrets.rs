//! Operations on stored secrets. No error or response contains a value.

use std::sync::Arc;

use stint_consensus::RecoveryKey;
use stint_core::{Command, Refusal, SecretId, SecretsChange, State, StoredSecret};

use super::{Api, ApiError, Caller};
use crate::parse::shown;

impl Api {
    /// Lists the secrets of `team`, or all that the caller may see if it is empty.
    pub(crate) async fn list_secrets(
        &self,
        caller: &Caller,
        team: &str,
    ) -> Result<Vec<Arc<StoredSecret>>, ApiError> {
        let find = |state: &State| {
            if team.is_empty() {
                let Some(teams) = caller.view().teams() else {
                    return Ok(state.secrets().cloned().collect());
                };
                let own = teams.into_iter().flat_map(|team| state.secrets_of(Some(team)));
                return Ok(own.cloned().collect());
            }
            let found: Vec<_> = state.secrets_of(Some(&team.into())).cloned().collect();
            if found.is_empty() && state.team(team).is_none() {
                return Err(ApiError::from(Refusal::NoSuchTeam(shown(team).to_owned())));
            }
            Ok(found)
        };
        self.list(caller, find).await?
    }

    pub(crate) async fn set_secret(
        &self,
        caller: &Caller,
        id: &SecretId,
        value: &str,
    ) -> Result<(), ApiError> {
        id.check_name().map_err(|why| ApiError::invalid_value("name", why.to_string()))?;
        if value.is_empty() {
            return Err(ApiError::invalid_value("value", "a secret must not be empty"));
        }
        if value.contains('\0') {
            let problem =
                "a secret must not contain a NUL byte; encode binary data, such as in base64";
            return Err(ApiError::invalid_value("value", problem));
        }
        let _slot = self.acquire_call_slot(caller).await?;
        Ok(self.replica.set_secret(&caller.origin(), id, value).await??)
    }

    pub(crate) async fn delete_secret(
        &self,
        caller: &Caller,
        id: SecretId,
    ) -> Result<(), ApiError> {
        id.check_name().map_err(|why| ApiError::NoSuchSecret(format!("no such secret: {why}")))?;
        self.replica.wait_for_key_rotation().await;
        self.execute(caller, Command::Secrets(Box::new(SecretsChange::Delete { id }))).await
    }

    pub(crate) async fn rotate_secret_key(
        &self,
        caller: &Caller,
        discards_lost: bool,
    ) -> Result<RecoveryKey, ApiError> {
        let _slot = self.acquire_call_slot(caller).await?;
        Ok(self.replica.rotate_secret_key(&caller.origin(), discards_lost).await??)
    }

    /// Returns the ID of the current recovery key, according to the local state.
    pub(crate) fn recovery_key_id(&self) -> Option<[u8; 16]> {
        self.replica.with_state(|state| Some(state.secret_key()?.wrapped.as_ref()?.recovery_id))
    }
}

/// Returns warnings about values that are lost or missing, or that a restore would lose. They name no secret, because
/// every team can read them.
pub(super) fn warnings(state: &State) -> impl Iterator<Item = String> {
    let lost = state.secrets().filter(|secret| secret.is_lost()).count();
    let is_unprotected =
        state.secrets().len() > lost && state.secret_key().is_some_and(|key| key.wrapped.is_none());
    let unprotected = "the stored secrets have no recovery key, so a backup cannot restore them; create one \
        with `stint secret rotate-key`";
    let lost = (lost > 0).then(|| {
        format!(
            "{} lost the value; `stint secret list` shows which to set again or delete",
            stint_text::counted(lost, "stored secret")
        )
    });
    lost.into_iter()
        .chain(is_unprotected.then(|| unprotected.to_owned()))
        .chain(super::triggers::warning(state))
}
