//! The `Actions` service.

use std::sync::Arc;

use stint_proto::v0;
use stint_proto::v0::actions_server::Actions;
use tonic::{Request, Response, Status};

use super::{caller, page, service};
use crate::api::{ActionsQuery, Api};
use crate::shape;

#[derive(Clone)]
pub(super) struct Service(pub(super) Arc<Api>);

service!(Actions for Service {
    list_actions(v0::ListActionsRequest) -> v0::ListActionsResponse;
    get_action(v0::GetActionRequest) -> v0::Action;
});

impl Service {
    async fn list_actions(
        &self,
        request: Request<v0::ListActionsRequest>,
    ) -> Result<Response<v0::ListActionsResponse>, Status> {
        let v0::ListActionsRequest { after, text, limit } = request.get_ref();
        let query = ActionsQuery { after, text, limit: *limit };
        let actions = self.0.list_actions(&caller(&request)?, query).await?;
        let actions = actions.into_iter().map(shape::action);
        let (actions, next) = page::take_page(actions, |action| &action.name);
        Ok(Response::new(v0::ListActionsResponse { actions, next }))
    }

    async fn get_action(
        &self,
        request: Request<v0::GetActionRequest>,
    ) -> Result<Response<v0::Action>, Status> {
        let action = self.0.get_action(&caller(&request)?, &request.get_ref().action).await?;
        Ok(Response::new(shape::action(action)))
    }
}
