//! The gRPC frontend: the services of `proto/stint/v0`, plus health and reflection.

mod action_configs;
mod actions;
mod attention;
mod audit;
mod batch;
mod cluster;
mod crons;
mod deadline;
mod declarations;
mod events;
mod form;
#[cfg(test)]
mod fuzz;
mod health;
mod jobs;
mod message;
mod page;
mod queues;
mod settings;
mod status;
mod tokens;
mod workers;

use std::sync::Arc;

use axum::Router;
use http::{HeaderMap, header};
use stint_proto::service;
use stint_proto::v0;
use stint_proto::v0::action_configs_server::ActionConfigsServer;
use stint_proto::v0::actions_server::ActionsServer;
use stint_proto::v0::attention_server::AttentionServer;
use stint_proto::v0::audit_server::AuditServer;
use stint_proto::v0::checks_server::ChecksServer;
use stint_proto::v0::cluster_server::ClusterServer;
use stint_proto::v0::crons_server::CronsServer;
use stint_proto::v0::declarations_server::DeclarationsServer;
use stint_proto::v0::events_server::EventsServer;
use stint_proto::v0::jobs_server::JobsServer;
use stint_proto::v0::notifiers_server::NotifiersServer;
use stint_proto::v0::queues_server::QueuesServer;
use stint_proto::v0::settings_server::SettingsServer;
use stint_proto::v0::tokens_server::TokensServer;
use stint_proto::v0::workers_server::WorkersServer;
use tonic::Request;
use tonic::codec::CompressionEncoding;
use tonic::service::Routes;
use tonic_reflection::server::Builder;

pub(crate) use deadline::Deadline;
pub(crate) use health::Health;
pub(crate) use message::forward;
pub(crate) use status::status;

use crate::api::{Api, ApiError, Caller};
use crate::error::Error;
use crate::limits;

/// The path prefix of the health service. It needs no token, because load balancers have none.
pub(crate) const HEALTH_PATH: &str = "/grpc.health.v1.Health/";

/// Builds the router for all services. Unknown methods return `UNIMPLEMENTED`.
pub(crate) fn router(api: &Arc<Api>) -> Result<(Router, Health), Error> {
    let (health, health_service) = Health::new(api);
    let descriptors = || {
        Builder::configure()
            .register_encoded_file_descriptor_set(v0::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_types::pb::FILE_DESCRIPTOR_SET)
    };
    let max = limits::GRPC_MESSAGE_BYTES_MAX;
    // The generated servers share these methods but no trait, so this cannot be a function.
    macro_rules! server {
        ($server:ident, $module:ident, $max:expr) => {
            $server::new($module::Service(Arc::clone(api)))
                .accept_compressed(CompressionEncoding::Gzip)
                .max_decoding_message_size($max)
        };
    }
    let routes = Routes::new(server!(JobsServer, jobs, max))
        .add_service(server!(QueuesServer, queues, max))
        .add_service(server!(WorkersServer, workers, max))
        .add_service(server!(CronsServer, crons, max))
        .add_service(server!(ActionsServer, actions, max))
        .add_service(server!(ActionConfigsServer, action_configs, max))
        .add_service(server!(DeclarationsServer, declarations, limits::DECLARATIONS_BYTES_MAX))
        .add_service(server!(AttentionServer, attention, max))
        .add_service(server!(ChecksServer, attention, max))
        .add_service(server!(NotifiersServer, attention, max))
        .add_service(server!(SettingsServer, settings, max))
        .add_service(server!(ClusterServer, cluster, max))
        .add_service(server!(EventsServer, events, max))
        .add_service(server!(TokensServer, tokens, max))
        .add_service(server!(AuditServer, audit, max))
        .add_service(health_service)
        .add_service(descriptors().build_v1()?)
        .add_service(descriptors().build_v1alpha()?);
    Ok((routes.prepare().into_axum_router(), health))
}

/// Returns the caller that the frontend has authenticated.
fn caller<T>(request: &Request<T>) -> Result<Caller, ApiError> {
    let anonymous = ApiError::NotAuthenticated("a token is needed");
    request.extensions().get::<Caller>().cloned().ok_or(anonymous)
}

/// Returns whether the content type marks a request as gRPC.
pub(crate) fn is_grpc(headers: &HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE).map(http::HeaderValue::as_bytes);
    let suffix = kind.and_then(|kind| kind.strip_prefix(b"application/grpc"));
    suffix.is_some_and(|suffix| matches!(suffix.first(), None | Some(b'+' | b';')))
}
