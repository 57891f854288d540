//! The `Declarations` service.

use std::sync::Arc;

use stint_proto::v0;
use stint_proto::v0::declarations_server::Declarations;
use tonic::{Request, Response, Status};

use super::{caller, service};
use crate::api::{Api, DeclareForm, Prune};
use crate::{parse, shape};

#[derive(Clone)]
pub(super) struct Service(pub(super) Arc<Api>);

service!(Declarations for Service {
    get_declarations(v0::GetDeclarationsRequest) -> v0::GetDeclarationsResponse;
    declare(v0::DeclareRequest) -> v0::DeclareResponse;
});

impl Service {
    async fn get_declarations(
        &self,
        request: Request<v0::GetDeclarationsRequest>,
    ) -> Result<Response<v0::GetDeclarationsResponse>, Status> {
        let caller = caller(&request)?;
        let v0::GetDeclarationsRequest { set, action } = request.into_inner();
        let text = self.0.declarations(&caller, parse::label("set", &set)?, action).await?;
        Ok(Response::new(shape::declarations(text)))
    }

    async fn declare(
        &self,
        request: Request<v0::DeclareRequest>,
    ) -> Result<Response<v0::DeclareResponse>, Status> {
        let caller = caller(&request)?;
        let v0::DeclareRequest { text, set, dry_run, prune, action, plan, take_over } =
            request.into_inner();
        let set = parse::label("set", &set)?;
        let prune = Prune::from_request(prune, action);
        let form = DeclareForm { text, set, is_dry_run: dry_run, prune, take_over, plan };
        Ok(Response::new(shape::declared(self.0.declare(&caller, form).await?)))
    }
}
