//! The HTTP frontend: routes the v0 JSON API to `handlers`.

mod accept;
mod answer;
mod body;
mod decode;
mod dispatch;
mod docs;
pub(crate) mod hooks;
mod jobs;
mod list;
mod logs;
pub(crate) mod page;
pub(crate) mod ping;
pub(crate) mod probes;
mod query;
mod sse;
mod status;
mod time;
mod tokens;
mod wait;
mod watch;

use std::sync::Arc;

use axum::Router;
use axum::extract::rejection::RawPathParamsRejection;
use axum::extract::{RawPathParams, Request};
use axum::response::Response;
use axum::routing::{MethodFilter, get, on};

use crate::api::{Api, ApiError, Call, Caller};
use crate::operation::Operation;
use crate::parse::shown;
pub use decode::job_of_json;
pub(crate) use jobs::list_of;
pub(crate) use status::{closing_response, response as refusal};

/// Builds the router for the probes and for every operation, with and without a trailing slash.
pub(crate) fn router(api: &Arc<Api>) -> Router {
    let mut router = probes::router(api).merge(docs::router(&api.prefix));
    for operation in Operation::ALL {
        let (method, path) = operation.http();
        let filter = MethodFilter::try_from(method).expect("operations use only standard methods");
        for slash in ["", "/"] {
            let api = Arc::clone(api);
            let path = format!("{}{path}{slash}", Operation::BASE_PATH);
            let handler = move |id: Id, request: Request| handle(api, operation, id, request);
            router = router.route(&path, on(filter, handler));
        }
    }
    router = router.route(tokens::EXCHANGE_PATH, get(tokens::exchange));
    router.fallback(not_found).method_not_allowed_fallback(not_allowed)
}

/// The `{id}` path parameter.
type Id = Result<RawPathParams, RawPathParamsRejection>;

async fn handle(api: Arc<Api>, operation: Operation, id: Id, request: Request) -> Response {
    let outcome = call(api, operation, id, request).await;
    let mut response = outcome.unwrap_or_else(|error| status::response(&error));
    // Request metrics need the operation, which the path alone does not determine.
    response.extensions_mut().insert(operation);
    response
}

async fn call(
    api: Arc<Api>,
    operation: Operation,
    id: Id,
    mut request: Request,
) -> Result<Response, ApiError> {
    // The frontend always sets the caller. Fail closed if it did not.
    let anonymous = ApiError::NotAuthenticated("a token is needed");
    let caller = request.extensions_mut().remove::<Caller>().ok_or(anonymous)?;
    let call = Call::begin(api, caller, operation).await?;
    dispatch::dispatch(&call, &id_in_path(&id), request).await
}

/// Returns the `{id}` parameter. Invalid UTF-8 becomes a value that matches no id.
fn id_in_path(id: &Id) -> String {
    let params = id.as_ref().ok().into_iter().flatten();
    params.map(|(_, text)| text.to_owned()).next().unwrap_or_else(|| "\u{fffd}".to_owned())
}

async fn not_found(request: Request) -> Response {
    status::response(&ApiError::NotFound(
        shown(ping::without_secret(request.uri().path())).to_owned(),
    ))
}

async fn not_allowed(request: Request) -> Response {
    status::response(&ApiError::NotAllowed(shown(request.method().as_str()).to_owned()))
}
