//! Endpoints outside the v0 API: liveness, readiness, version and metrics.

use std::sync::Arc;

use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Extension, Router};
use http::{Method, Request, StatusCode, header};
use serde_json::json;
use stint_tls::SharedSecret;

use super::docs::{self, API_VERSION};
use super::{answer, status};
use crate::VERSION;
use crate::api::{Api, Caller, Resource};
use crate::identity::Credentials;
use crate::metrics::CONTENT_TYPE;
use crate::operation::Operation;

/// The liveness probe, which is served even under overload.
pub(crate) const ALIVE_PATH: &str = "/healthz";

/// The Prometheus endpoint. It needs the same role as the statistics.
const METRICS_PATH: &str = "/metrics";

const READY_PATH: &str = "/readyz";
const VERSION_PATH: &str = "/version";

/// The readiness paths that load balancers for v0 are configured with.
const HEALTH_PATHS: [&str; 2] = ["/health", "/_ping"];

/// Returns whether the path is a health probe, which per-client limits do not apply to.
pub(crate) fn is_probe(path: &str) -> bool {
    let path = path.strip_suffix('/').unwrap_or(path);
    [ALIVE_PATH, READY_PATH].contains(&path) || HEALTH_PATHS.contains(&path)
}

/// Returns whether the path needs no authentication.
pub(crate) fn is_public(path: &str) -> bool {
    is_probe(path) || [VERSION_PATH, docs::PATH].contains(&path.strip_suffix('/').unwrap_or(path))
}

pub(super) fn router(api: &Arc<Api>) -> Router {
    let mut router = Router::new();
    for slash in ["", "/"] {
        let (health_api, api, metrics_api) = (api, Arc::clone(api), Arc::clone(api));
        router = router
            .route(
                &format!("{METRICS_PATH}{slash}"),
                get(move |Extension(caller): Extension<Caller>| async move {
                    metrics(&metrics_api, &caller).await
                }),
            )
            .route(&format!("{ALIVE_PATH}{slash}"), get(|| async { "ok\n" }))
            .route(&format!("{READY_PATH}{slash}"), get(move || ready(api)))
            .route(&format!("{VERSION_PATH}{slash}"), get(|| async { version() }));
        for path in HEALTH_PATHS {
            let api = Arc::clone(health_api);
            router = router.route(&format!("{path}{slash}"), get(move || health(api)));
        }
    }
    router
}

async fn ready(api: Arc<Api>) -> Response {
    match api.readiness().await {
        Ok(()) => "ready\n".into_response(),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")).into_response(),
    }
}

async fn health(api: Arc<Api>) -> Response {
    let (status, error) = match api.readiness().await {
        Ok(()) => (StatusCode::OK, String::new()),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, reason),
    };
    answer::json(status, &json!({"Healthy": status == StatusCode::OK, "Error": error}))
}

async fn metrics(api: &Api, caller: &Caller) -> Response {
    if let Err(error) = api.authorize(caller, Operation::GetStatistics, Resource::Cluster).await {
        return status::response(&error);
    }
    render_metrics(api).await
}

/// Returns whether the request asks for the metrics with the token that is configured for them.
pub(crate) fn is_scrape<B>(request: &Request<B>, token: Option<&SharedSecret>) -> bool {
    let Some(token) = token else { return false };
    request.method() == Method::GET
        && request.uri().path() == METRICS_PATH
        && Credentials::texts(request.headers()).is_some_and(|(_, text)| {
            SharedSecret::parse(&text).is_ok_and(|sent| token.overlaps(&sent))
        })
}

pub(crate) async fn render_metrics(api: &Api) -> Response {
    ([(header::CONTENT_TYPE, CONTENT_TYPE)], api.metrics_text().await).into_response()
}

fn version() -> Response {
    answer::json(StatusCode::OK, &json!({"version": VERSION, "apiVersion": API_VERSION}))
}
