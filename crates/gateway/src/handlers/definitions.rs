//! Handlers for crons, actions, checks, notifiers and the declarations that define them.

use stint_proto::v0;

use super::{Items, Result};
use crate::api::{Call, Resource};
use crate::{parse, shape};

impl Call {
    pub(crate) async fn list_crons(
        &self,
        request: v0::ListCronsRequest,
    ) -> Result<Items<v0::Cron>> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        let crons = api.list_crons(caller, &request).await?;
        Ok(Box::new(crons.into_iter().map(|cron| shape::cron(&cron))))
    }

    pub(crate) async fn put_cron(&self, request: v0::PutCronRequest) -> Result<v0::Cron> {
        let key = parse::cron_key(&request.action, &request.name)?;
        let (api, caller) = self.authorize(Resource::Cron(&key)).await?;
        Ok(shape::cron(&api.put_cron(caller, key, request).await?))
    }

    pub(crate) async fn get_cron(&self, request: v0::GetCronRequest) -> Result<v0::Cron> {
        let key = parse::cron_key(&request.action, &request.name)?;
        let (api, caller) = self.authorize(Resource::Cron(&key)).await?;
        Ok(shape::cron(&api.get_cron(caller, &key).await?))
    }

    pub(crate) async fn delete_cron(
        &self,
        request: v0::DeleteCronRequest,
    ) -> Result<v0::DeleteCronResponse> {
        let key = parse::cron_key(&request.action, &request.name)?;
        let (api, caller) = self.authorize(Resource::Cron(&key)).await?;
        api.delete_cron(caller, key).await?;
        Ok(v0::DeleteCronResponse {})
    }

    pub(crate) async fn pause_cron(&self, request: v0::PauseCronRequest) -> Result<v0::Cron> {
        let key = parse::cron_key(&request.action, &request.name)?;
        let (api, caller) = self.authorize(Resource::Cron(&key)).await?;
        Ok(shape::cron(&api.set_cron_paused(caller, key, true).await?))
    }

    pub(crate) async fn resume_cron(&self, request: v0::ResumeCronRequest) -> Result<v0::Cron> {
        let key = parse::cron_key(&request.action, &request.name)?;
        let (api, caller) = self.authorize(Resource::Cron(&key)).await?;
        Ok(shape::cron(&api.set_cron_paused(caller, key, false).await?))
    }

    pub(crate) async fn run_cron(&self, request: v0::RunCronRequest) -> Result<v0::Job> {
        let key = parse::cron_key(&request.action, &request.name)?;
        let (api, caller) = self.authorize(Resource::Cron(&key)).await?;
        Ok(shape::job(&api.run_cron(caller, key, request).await?))
    }

    pub(crate) async fn start_backfill(
        &self,
        request: v0::StartBackfillRequest,
    ) -> Result<v0::StartBackfillResponse> {
        let key = parse::cron_key(&request.action, &request.name)?;
        let (api, caller) = self.authorize(Resource::Cron(&key)).await?;
        let (plan, started) = api.start_backfill(caller, key, request).await?;
        Ok(v0::StartBackfillResponse { backfill: started.as_deref().map(shape::backfill), ..plan })
    }

    pub(crate) async fn cancel_backfill(
        &self,
        request: v0::CancelBackfillRequest,
    ) -> Result<v0::Backfill> {
        let key = parse::cron_key(&request.action, &request.name)?;
        let (api, caller) = self.authorize(Resource::Cron(&key)).await?;
        Ok(shape::backfill(&*api.cancel_backfill(caller, key).await?))
    }

    pub(crate) async fn get_cron_history(
        &self,
        request: v0::GetCronHistoryRequest,
    ) -> Result<v0::GetCronHistoryResponse> {
        let key = parse::cron_key(&request.action, &request.name)?;
        let (api, caller) = self.authorize(Resource::Cron(&key)).await?;
        Ok(shape::history(&api.get_cron(caller, &key).await?))
    }

    pub(crate) async fn preview_schedule(
        &self,
        request: v0::PreviewScheduleRequest,
    ) -> Result<v0::PreviewScheduleResponse> {
        let key = parse::cron_key(&request.action, &request.name)?;
        let resource = if key.action.is_empty() { Resource::Any } else { Resource::Cron(&key) };
        let (api, caller) = self.authorize(resource).await?;
        api.preview(caller, key, request).await
    }

    pub(crate) async fn list_actions(
        &self,
        request: v0::ListActionsRequest,
    ) -> Result<Items<v0::Action>> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        Ok(Box::new(api.list_actions(caller, &request).await?.into_iter().map(shape::action)))
    }

    pub(crate) async fn get_action(&self, request: v0::GetActionRequest) -> Result<v0::Action> {
        let (api, caller) = self.authorize(Resource::Action(&request.action)).await?;
        Ok(shape::action(api.get_action(caller, &request.action).await?))
    }

    pub(crate) async fn list_action_configs(
        &self,
        request: v0::ListActionConfigsRequest,
    ) -> Result<Items<v0::ActionConfig>> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        let configs = api.list_action_configs(caller, &request.after).await?;
        Ok(Box::new(configs.into_iter().map(|config| shape::action_config(&config))))
    }

    pub(crate) async fn put_action_config(
        &self,
        request: v0::PutActionConfigRequest,
    ) -> Result<v0::ActionConfig> {
        let (api, caller) = self.authorize(Resource::Action(&request.action)).await?;
        Ok(shape::action_config(&api.put_action_config(caller, request).await?))
    }

    pub(crate) async fn get_action_config(
        &self,
        request: v0::GetActionConfigRequest,
    ) -> Result<v0::ActionConfig> {
        let (api, caller) = self.authorize(Resource::Action(&request.action)).await?;
        let config = api.get_action_config(caller, &request.action).await?;
        Ok(shape::action_config(&config))
    }

    pub(crate) async fn delete_action_config(
        &self,
        request: v0::DeleteActionConfigRequest,
    ) -> Result<v0::DeleteActionConfigResponse> {
        let (api, caller) = self.authorize(Resource::Action(&request.action)).await?;
        api.delete_action_config(caller, request.action).await?;
        Ok(v0::DeleteActionConfigResponse {})
    }

    pub(crate) async fn get_declarations(
        &self,
        request: v0::GetDeclarationsRequest,
    ) -> Result<v0::GetDeclarationsResponse> {
        let set = parse::label("set", &request.set)?;
        let resource = set.as_deref().map_or(Resource::Any, Resource::Set);
        let (api, caller) = self.authorize(resource).await?;
        let text = api.declarations(caller, set, request.action).await?;
        Ok(v0::GetDeclarationsResponse { version: crate::api::versions::of(&text), text })
    }

    /// The text may name the set, so `Api::declare` checks the set's owner once it has parsed the text.
    pub(crate) async fn declare(&self, request: v0::DeclareRequest) -> Result<v0::DeclareResponse> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        api.declare(caller, request).await
    }

    pub(crate) async fn list_revisions(
        &self,
        request: v0::ListRevisionsRequest,
    ) -> Result<v0::ListRevisionsResponse> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        Ok(v0::ListRevisionsResponse { revisions: api.list_revisions(caller, request).await? })
    }

    /// A set that was pruned to nothing has no owner, so each revision names the team that may read it.
    pub(crate) async fn get_revision(
        &self,
        request: v0::GetRevisionRequest,
    ) -> Result<v0::GetRevisionResponse> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        api.get_revision(caller, request).await
    }

    pub(crate) async fn list_checks(
        &self,
        request: v0::ListChecksRequest,
    ) -> Result<Items<v0::Check>> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        let checks = api.list_checks(caller, &request.after, request.limit).await?;
        Ok(Box::new(checks.into_iter()))
    }

    /// `run` is the id that pairs the start of a run with its end, or empty.
    pub(crate) async fn report_check(
        &self,
        request: v0::ReportCheckRequest,
        run: &[u8],
    ) -> Result<v0::Check> {
        let (api, caller) = self.authorize(Resource::Check(&request.name)).await?;
        api.report_check(caller, &request, run).await
    }

    pub(crate) async fn create_check_url(
        &self,
        request: v0::CreateCheckUrlRequest,
    ) -> Result<v0::CreateCheckUrlResponse> {
        let (api, caller) = self.authorize(Resource::Check(&request.name)).await?;
        Ok(v0::CreateCheckUrlResponse { path: api.create_check_url(caller, &request.name).await? })
    }

    pub(crate) async fn list_teams(
        &self,
        _: v0::ListTeamsRequest,
    ) -> Result<v0::ListTeamsResponse> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        Ok(v0::ListTeamsResponse { teams: api.list_teams(caller).await? })
    }

    pub(crate) async fn list_notifiers(
        &self,
        _: v0::ListNotifiersRequest,
    ) -> Result<v0::ListNotifiersResponse> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        Ok(v0::ListNotifiersResponse { notifiers: api.list_notifiers(caller).await? })
    }

    pub(crate) async fn test_notifier(&self, request: v0::TestNotifierRequest) -> Result<v0::Job> {
        let (api, caller) = self.authorize(Resource::Notifier(&request.name)).await?;
        Ok(shape::job(&api.test_notifier(caller, &request.name).await?))
    }
}
