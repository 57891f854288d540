//! The reflection services. They decode the descriptors at their first call, which most replicas never get.

use std::convert::Infallible;
use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::extract::Request;
use axum::response::IntoResponse as _;
use axum::routing::{MethodRouter, any};
use stint_proto::v0;
use tonic::Status;
use tonic::body::Body;
use tonic::server::NamedService;
use tonic_reflection::server::{Builder, Error};
use tower::{Service, ServiceExt as _};

/// Adds both versions of the reflection protocol.
pub(super) fn add_to(router: Router) -> Router {
    let router = add(router, || descriptors().build_v1());
    add(router, || descriptors().build_v1alpha())
}

fn descriptors() -> Builder<'static> {
    Builder::configure()
        .register_encoded_file_descriptor_set(v0::DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_types::pb::FILE_DESCRIPTOR_SET)
}

fn add<S>(router: Router, build: fn() -> Result<S, Error>) -> Router
where
    S: Service<Request, Response = http::Response<Body>, Error = Infallible, Future: Send>,
    S: NamedService + Clone + Send + Sync + 'static,
{
    let lazy = Arc::new(LazyLock::new(build));
    let handler: MethodRouter = any(move |request: Request| async move {
        match &**lazy {
            Ok(service) => service.clone().oneshot(request).await.into_response(),
            Err(error) => {
                let message = format!("the gRPC descriptors of this build cannot be read: {error}");
                Status::internal(message).into_http::<Body>().into_response()
            }
        }
    });
    router.route(&format!("/{}/{{*rest}}", S::NAME), handler)
}
