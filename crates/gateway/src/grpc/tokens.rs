//! The `Tokens` service.

use std::sync::Arc;

use stint_proto::v0;
use stint_proto::v0::tokens_server::Tokens;
use tonic::{Request, Response, Status};

use super::{caller, form, service};
use crate::api::Api;
use crate::parse;
use crate::shape;

#[derive(Clone)]
pub(super) struct Service(pub(super) Arc<Api>);

service!(Tokens for Service {
    list_tokens(v0::ListTokensRequest) -> v0::ListTokensResponse;
    get_caller(v0::GetCallerRequest) -> v0::Caller;
    create_token(v0::CreateTokenRequest) -> v0::CreateTokenResponse;
    revoke_token(v0::RevokeTokenRequest) -> v0::RevokeTokenResponse;
});

impl Service {
    async fn list_tokens(
        &self,
        request: Request<v0::ListTokensRequest>,
    ) -> Result<Response<v0::ListTokensResponse>, Status> {
        let tokens = self.0.list_tokens(&caller(&request)?).await?;
        Ok(Response::new(shape::tokens(&tokens)))
    }

    #[expect(clippy::unused_async, reason = "service methods must be async")]
    async fn get_caller(
        &self,
        request: Request<v0::GetCallerRequest>,
    ) -> Result<Response<v0::Caller>, Status> {
        Ok(Response::new(shape::caller_info(caller(&request)?.info())))
    }

    async fn create_token(
        &self,
        request: Request<v0::CreateTokenRequest>,
    ) -> Result<Response<v0::CreateTokenResponse>, Status> {
        let caller = caller(&request)?;
        let request = form::token_request(request.into_inner())?;
        let (token, secret) = self.0.create_token(&caller, request).await?;
        Ok(Response::new(shape::new_token(&token, &secret)))
    }

    async fn revoke_token(
        &self,
        request: Request<v0::RevokeTokenRequest>,
    ) -> Result<Response<v0::RevokeTokenResponse>, Status> {
        let caller = caller(&request)?;
        self.0.revoke_token(&caller, parse::token_id(&request.get_ref().id)?).await?;
        Ok(Response::new(v0::RevokeTokenResponse {}))
    }
}
