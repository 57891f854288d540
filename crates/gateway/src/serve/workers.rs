//! Forwards requests from remote workers to their gRPC service, which authenticates them itself.

use std::time::Duration;

use axum::Router;
use axum::body::Body;
use http::{Request, Response};
use tonic::service::Routes;
use tower::Service as _;

use crate::api::ApiError;
use crate::config::Config;
use crate::serve::connection::Activity;

/// The path prefix of the service.
pub(super) const PATH: &str = "/stint.work.v1.Work/";

/// The bidirectional stream that stays open while a worker is attached.
pub(super) const STREAM_PATH: &str = "/stint.work.v1.Work/Attach";

pub(super) struct Workers {
    router: Option<Router>,
    need_certificates: bool,
    /// How long a slow caller may delay the service's response headers.
    timeout: Duration,
}

impl Workers {
    pub(super) fn new(config: &Config, need_certificates: bool) -> Self {
        let router = config.workers.clone().map(Routes::prepare).map(Routes::into_axum_router);
        Self { router, need_certificates, timeout: config.body_timeout }
    }

    pub(super) async fn receive(
        &self,
        connection: &Activity,
        mut request: Request<Body>,
    ) -> Result<Response<Body>, ApiError> {
        let Some(mut router) = self.router.clone() else {
            return Ok(tonic::Status::unimplemented("this replica does not accept remote workers")
                .into_http());
        };
        if self.need_certificates && !connection.is_certified() {
            return Err(ApiError::NotAuthorized(
                "this cluster requires a worker certificate signed by its tls.workers_ca; set \
                 tls.certificate and tls.key in the worker's configuration"
                    .to_owned(),
            ));
        }
        request.extensions_mut().insert(connection.peer());
        let response = tokio::time::timeout(self.timeout, router.call(request)).await;
        let Ok(response) = response.map_err(|_| ApiError::TooSlow(self.timeout.as_secs()))?;
        Ok(response)
    }
}

/// Returns whether a gRPC response starts a stream. A rejection has its status in the headers.
pub(super) fn is_admitted(response: &Response<Body>) -> bool {
    response.status().is_success() && !response.headers().contains_key(tonic::Status::GRPC_STATUS)
}
