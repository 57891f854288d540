//! Handlers for stored secrets.

use stint_core::{SecretId, StoredSecret};
use stint_proto::v0;

use super::Result;
use crate::api::{Call, Resource};
use crate::parse::timestamp;

impl Call {
    pub(crate) async fn list_secrets(
        &self,
        request: v0::ListSecretsRequest,
    ) -> Result<v0::ListSecretsResponse> {
        let team = request.team.as_str();
        let resource = if team.is_empty() { Resource::Any } else { Resource::Team(team) };
        let (api, caller) = self.authorize(resource).await?;
        let found = api.list_secrets(caller, team).await?;
        let secrets = found.iter().map(|secret| listed(secret)).collect();
        Ok(v0::ListSecretsResponse { secrets, recovery_key_id: key_id(api.recovery_key_id()) })
    }

    pub(crate) async fn set_secret(
        &self,
        request: v0::SetSecretRequest,
    ) -> Result<v0::SetSecretResponse> {
        let v0::SetSecretRequest { name, team, value } = request;
        let (api, caller) = self.authorize(owner(&team)).await?;
        api.set_secret(caller, &secret_id(&team, name), &value).await?;
        Ok(v0::SetSecretResponse { recovery_key_id: key_id(api.recovery_key_id()) })
    }

    pub(crate) async fn delete_secret(
        &self,
        request: v0::DeleteSecretRequest,
    ) -> Result<v0::DeleteSecretResponse> {
        let (api, caller) = self.authorize(owner(&request.team)).await?;
        api.delete_secret(caller, secret_id(&request.team, request.name)).await?;
        Ok(v0::DeleteSecretResponse {})
    }

    pub(crate) async fn rotate_secret_key(
        &self,
        request: v0::RotateSecretKeyRequest,
    ) -> Result<v0::RotateSecretKeyResponse> {
        let (api, caller) = self.authorize(Resource::Cluster).await?;
        let key = api.rotate_secret_key(caller, request.discard_lost).await?;
        let recovery_key_id = key_id(Some(key.id()));
        Ok(v0::RotateSecretKeyResponse { recovery_key: key.reveal(), recovery_key_id })
    }
}

fn owner(team: &str) -> Resource<'_> {
    if team.is_empty() { Resource::Cluster } else { Resource::Team(team) }
}

fn secret_id(team: &str, name: String) -> SecretId {
    SecretId { team: (!team.is_empty()).then(|| team.into()), name }
}

fn listed(secret: &StoredSecret) -> v0::Secret {
    v0::Secret {
        name: secret.id.name.clone(),
        team: secret.id.team.as_deref().unwrap_or_default().to_owned(),
        updated_at: Some(timestamp(secret.updated_at)),
        updated_by: secret.updated_by.clone(),
        is_lost: secret.is_lost(),
    }
}

fn key_id(id: Option<[u8; 16]>) -> String {
    id.map_or_default(hex::encode)
}
