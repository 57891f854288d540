//! The `Settings` service.

use std::sync::Arc;

use stint_proto::v0;
use stint_proto::v0::settings_server::Settings;
use tonic::{Request, Response, Status};

use super::{caller, service};
use crate::api::{Api, SettingsForm};
use crate::shape;

#[derive(Clone)]
pub(super) struct Service(pub(super) Arc<Api>);

service!(Settings for Service {
    get_settings(v0::GetSettingsRequest) -> v0::ClusterSettings;
    change_settings(v0::ChangeSettingsRequest) -> v0::ClusterSettings;
});

impl Service {
    async fn get_settings(
        &self,
        request: Request<v0::GetSettingsRequest>,
    ) -> Result<Response<v0::ClusterSettings>, Status> {
        Ok(Response::new(shape::settings(&self.0.settings(&caller(&request)?).await?)))
    }

    async fn change_settings(
        &self,
        request: Request<v0::ChangeSettingsRequest>,
    ) -> Result<Response<v0::ClusterSettings>, Status> {
        let caller = caller(&request)?;
        let request = request.into_inner();
        let form = SettingsForm {
            compaction_enabled: request.job_history_compaction_enabled,
            to_keep: request.job_history_to_keep,
            max_age: request.job_history_max_age,
            forget_workers_after: request.forget_workers_after,
        };
        Ok(Response::new(shape::settings(&self.0.change_settings(&caller, form).await?)))
    }
}
