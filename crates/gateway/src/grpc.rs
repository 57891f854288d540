//! The gRPC frontend: the services of `proto/stint/v0`, plus health and reflection.

mod adapters;
mod batch;
mod deadline;
#[cfg(test)]
mod fuzz;
mod health;
mod heartbeats;
mod message;
mod page;
mod reflection;
mod services;
mod status;

use std::sync::Arc;

use axum::Router;
use http::{HeaderMap, header};
use stint_proto::v0;
use tonic::codec::CompressionEncoding;
use tonic::service::Routes;

pub(crate) use deadline::Deadline;
pub(crate) use health::Health;
pub(crate) use message::forward;
pub(crate) use status::status;

use crate::api::Api;
use crate::limits;
use crate::operation::Operation;

/// The path prefix of the health service. It needs no token, because load balancers have none.
pub(crate) const HEALTH_PATH: &str = "/grpc.health.v1.Health/";

/// Builds the router for all services. Unknown methods return `UNIMPLEMENTED`.
pub(crate) fn router(api: &Arc<Api>) -> (Router, Health) {
    let (health, health_service) = Health::new(api);
    let max = limits::GRPC_MESSAGE_BYTES_MAX;
    // The generated servers share these methods but no trait, so this cannot be a function.
    macro_rules! server {
        ($module:ident::$server:ident, $max:expr) => {
            v0::$module::$server::new(services::Service)
                .accept_compressed(CompressionEncoding::Gzip)
                .max_decoding_message_size($max)
        };
    }
    let routes = Routes::new(server!(jobs_server::JobsServer, max))
        .add_service(server!(waits_server::WaitsServer, max))
        .add_service(server!(failures_server::FailuresServer, max))
        .add_service(server!(workflows_server::WorkflowsServer, max))
        .add_service(server!(queues_server::QueuesServer, max))
        .add_service(server!(workers_server::WorkersServer, max))
        .add_service(server!(crons_server::CronsServer, max))
        .add_service(server!(actions_server::ActionsServer, max))
        .add_service(server!(stats_server::StatsServer, max))
        .add_service(server!(action_configs_server::ActionConfigsServer, max))
        .add_service(server!(
            declarations_server::DeclarationsServer,
            limits::DECLARATIONS_BYTES_MAX
        ))
        .add_service(server!(attention_server::AttentionServer, max))
        .add_service(server!(checks_server::ChecksServer, max))
        .add_service(server!(notifiers_server::NotifiersServer, max))
        .add_service(server!(settings_server::SettingsServer, max))
        .add_service(server!(cluster_server::ClusterServer, max))
        .add_service(server!(events_server::EventsServer, max))
        .add_service(server!(tokens_server::TokensServer, max))
        .add_service(server!(secrets_server::SecretsServer, max))
        .add_service(server!(audit_server::AuditServer, max))
        .add_service(health_service);
    let stream_waits = server!(waits_server::WaitsServer, limits::SMALL_BODY_BYTES_MAX);
    let services = routes.prepare().into_axum_router();
    (reflection::add_to(services.route_service(Operation::STREAM_WAITS_PATH, stream_waits)), health)
}

/// Returns whether the content type marks a request as gRPC.
pub(crate) fn is_grpc(headers: &HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE).map(http::HeaderValue::as_bytes);
    let suffix = kind.and_then(|kind| kind.strip_prefix(b"application/grpc"));
    suffix.is_some_and(|suffix| matches!(suffix.first(), None | Some(b'+' | b';')))
}
