//! Handlers for maintenance.

use stint_proto::v0;

use super::Result;
use crate::api::{Call, Resource};

impl Call {
    pub(crate) async fn list_maintenance(
        &self,
        _: v0::ListMaintenanceRequest,
    ) -> Result<v0::ListMaintenanceResponse> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        Ok(v0::ListMaintenanceResponse { maintenance: api.list_maintenance(caller).await? })
    }

    pub(crate) async fn start_maintenance(
        &self,
        request: v0::StartMaintenanceRequest,
    ) -> Result<v0::Maintenance> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        api.start_maintenance(caller, request).await
    }

    pub(crate) async fn end_maintenance(
        &self,
        request: v0::EndMaintenanceRequest,
    ) -> Result<v0::EndMaintenanceResponse> {
        let (api, caller) = self.authorize(Resource::Any).await?;
        api.end_maintenance(caller, &request.id, request.dismiss).await?;
        Ok(v0::EndMaintenanceResponse {})
    }
}
