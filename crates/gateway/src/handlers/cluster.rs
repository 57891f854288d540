//! Handlers for the cluster as a whole: status, members, settings, tokens, events and the audit log.

use stint_core::Command;
use stint_proto::v0;

use super::Result;
use crate::api::{BackupReader, Call, Resource, WatchQuery, WatchReader};
use crate::{parse, shape};

impl Call {
    pub(crate) async fn get_attention(
        &self,
        _: v0::GetAttentionRequest,
    ) -> Result<v0::GetAttentionResponse> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        api.attention(caller).await
    }

    pub(crate) async fn get_settings(
        &self,
        request: v0::GetSettingsRequest,
    ) -> Result<v0::ClusterSettings> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        let view = api.settings(caller).await?;
        let version = request.versioned.then(|| crate::api::versions::of(&view.settings));
        Ok(v0::ClusterSettings { version: version.unwrap_or_default(), ..shape::settings(&view) })
    }

    pub(crate) async fn change_settings(
        &self,
        request: v0::ChangeSettingsRequest,
    ) -> Result<v0::ClusterSettings> {
        let (api, caller) = self.authorize(Resource::Cluster).await?;
        Ok(shape::settings(&api.change_settings(caller, &request).await?))
    }

    pub(crate) async fn get_cluster_status(
        &self,
        _: v0::GetClusterStatusRequest,
    ) -> Result<v0::GetClusterStatusResponse> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        let mut status = shape::cluster(api.cluster_status());
        if !caller.view().is_all() {
            // Warnings may name the actions and workers of any team.
            status.warnings.clear();
            status.cluster_warnings.clear();
            status.warning_details.clear();
            status.current_issues.retain(|issue| issue.critical);
        }
        Ok(status)
    }

    pub(crate) async fn get_statistics(
        &self,
        request: v0::GetStatisticsRequest,
    ) -> Result<v0::GetStatisticsResponse> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        Ok(api.statistics(caller, parse::instant("since", request.since)?).await)
    }

    pub(crate) async fn get_diagnostics(
        &self,
        _: v0::GetDiagnosticsRequest,
    ) -> Result<v0::DiagnosticsResponse> {
        let (api, caller) = self.authorize(Resource::Cluster).await?;
        api.diagnostics(caller).await
    }

    pub(crate) async fn backup(&self, _: v0::BackupRequest) -> Result<BackupReader> {
        let (api, caller) = self.authorize(Resource::Cluster).await?;
        api.backup(caller).await
    }

    pub(crate) async fn invite_replica(
        &self,
        request: v0::InviteReplicaRequest,
    ) -> Result<v0::InviteReplicaResponse> {
        let (api, caller) = self.authorize(Resource::Cluster).await?;
        let expires_in = parse::timeout("expiresIn", &request.expires_in)?;
        Ok(shape::invited(&api.invite_replica(caller, expires_in).await?))
    }

    pub(crate) async fn list_invitations(
        &self,
        _: v0::ListInvitationsRequest,
    ) -> Result<v0::ListInvitationsResponse> {
        let (api, _) = self.authorize(Resource::Cluster).await?;
        api.list_invitations().await
    }

    pub(crate) async fn revoke_invitation(
        &self,
        request: v0::RevokeInvitationRequest,
    ) -> Result<v0::RevokeInvitationResponse> {
        let (api, caller) = self.authorize(Resource::Cluster).await?;
        api.revoke_invitation(caller, &request.id).await?;
        Ok(v0::RevokeInvitationResponse {})
    }

    pub(crate) async fn get_authority(&self, _: v0::GetAuthorityRequest) -> Result<v0::Authority> {
        let (api, _) = self.authorize(Resource::Any).await?;
        Ok(api.keyring().as_ref().map_or_default(shape::authority))
    }

    pub(crate) async fn rotate_authority(
        &self,
        _: v0::RotateAuthorityRequest,
    ) -> Result<v0::Authority> {
        let (api, caller) = self.authorize(Resource::Cluster).await?;
        Ok(shape::authority(&api.rotate_authority(caller).await?))
    }

    pub(crate) async fn reset_time(
        &self,
        request: v0::ResetTimeRequest,
    ) -> Result<v0::ResetTimeResponse> {
        let (api, caller) = self.authorize(Resource::Cluster).await?;
        api.reset_time(caller, request.dry_run).await
    }

    pub(crate) async fn remove_replica(
        &self,
        request: v0::RemoveReplicaRequest,
    ) -> Result<v0::RemoveReplicaResponse> {
        let (api, caller) = self.authorize(Resource::Cluster).await?;
        api.remove_replica(caller, parse::member_id(&request.id)?, request.force).await?;
        Ok(v0::RemoveReplicaResponse {})
    }

    pub(crate) async fn transfer_leader(
        &self,
        request: v0::TransferLeaderRequest,
    ) -> Result<v0::TransferLeaderResponse> {
        let (api, caller) = self.authorize(Resource::Cluster).await?;
        api.transfer_leader(caller, parse::member_id(&request.id)?).await?;
        Ok(v0::TransferLeaderResponse {})
    }

    pub(crate) async fn watch(&self, query: WatchQuery) -> Result<WatchReader> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        api.watch(caller, query).await
    }

    pub(crate) async fn list_tokens(
        &self,
        request: v0::ListTokensRequest,
    ) -> Result<v0::ListTokensResponse> {
        let (api, caller) = self.authorize(Resource::Cluster).await?;
        Ok(shape::tokens(&api.list_tokens(caller).await?, &request.after))
    }

    pub(crate) async fn create_token(
        &self,
        request: v0::CreateTokenRequest,
    ) -> Result<v0::CreateTokenResponse> {
        let (api, caller) = self.authorize(Resource::Cluster).await?;
        let (token, secret) = api.create_token(caller, request).await?;
        Ok(v0::CreateTokenResponse { token: Some(shape::token(&token)), secret: secret.reveal() })
    }

    pub(crate) async fn revoke_token(
        &self,
        request: v0::RevokeTokenRequest,
    ) -> Result<v0::RevokeTokenResponse> {
        let (api, caller) = self.authorize(Resource::Cluster).await?;
        api.execute(caller, Command::RevokeToken { id: parse::token_id(&request.id)? }).await?;
        Ok(v0::RevokeTokenResponse {})
    }

    pub(crate) async fn get_caller(&self, _: v0::GetCallerRequest) -> Result<v0::Caller> {
        let (_, caller) = self.authorize(Resource::Any).await?;
        Ok(shape::caller_info(caller.info()))
    }

    pub(crate) async fn list_audit(
        &self,
        request: v0::ListAuditRequest,
    ) -> Result<v0::ListAuditResponse> {
        let (api, caller) = self.authorize(Resource::Cluster).await?;
        Ok(shape::audit_page(api.list_audit(caller, request).await?))
    }
}
