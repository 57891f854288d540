//! The HTTP frontend: routes the v0 JSON API to the operations in `api`.

mod accept;
mod action_configs;
mod actions;
mod answer;
mod attention;
mod audit;
mod body;
mod cluster;
mod crons;
mod declarations;
mod docs;
mod form;
#[cfg(test)]
mod fuzz;
mod jobs;
mod list;
mod logs;
#[cfg(feature = "next-level")]
mod notches;
pub(crate) mod page;
pub(crate) mod ping;
pub(crate) mod probes;
mod query;
mod queues;
mod settings;
mod sse;
mod status;
mod time;
mod tokens;
mod watch;
mod workers;

use std::sync::Arc;

use axum::Router;
use axum::extract::rejection::RawPathParamsRejection;
use axum::extract::{RawPathParams, Request};
use axum::response::Response;
use axum::routing::{MethodFilter, get, on};

use crate::api::{Api, ApiError, Caller};
use crate::operation::Operation;
use crate::parse::shown;
pub use form::job_of_json;
pub(crate) use jobs::list_of;

/// Builds the router for the probes and for every operation, with and without a trailing slash.
pub(crate) fn router(api: &Arc<Api>) -> Router {
    let mut router = probes::router(api).merge(docs::router());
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
    #[cfg(feature = "next-level")]
    {
        router = router.merge(notches::router(api));
    }
    router.fallback(not_found).method_not_allowed_fallback(not_allowed)
}

/// The `{id}` path parameter.
type Id = Result<RawPathParams, RawPathParamsRejection>;

async fn handle(api: Arc<Api>, operation: Operation, id: Id, request: Request) -> Response {
    let outcome = dispatch(&api, operation, id, request).await;
    let mut response = outcome.unwrap_or_else(|error| status::response(&error));
    // Request metrics need the operation, which the path alone does not determine.
    response.extensions_mut().insert(operation);
    response
}

async fn dispatch(
    api: &Arc<Api>,
    operation: Operation,
    id: Id,
    request: Request,
) -> Result<Response, ApiError> {
    // The frontend always sets the caller. Fail closed if it did not.
    let anonymous = ApiError::NotAuthenticated("a token is needed");
    let caller = request.extensions().get::<Caller>().cloned().ok_or(anonymous)?;
    caller.may(operation)?;
    let kind = accept::kind(request.headers(), operation)?;
    let id = id_in_path(&id);
    let query = request.uri().query().unwrap_or_default();
    match operation {
        Operation::ListJobs => jobs::list(api, &caller, query).await,
        Operation::SubmitJob => jobs::submit(api, &caller, request).await,
        Operation::SubmitJobs => jobs::submit_all(api, &caller, request).await,
        Operation::GetJob => jobs::get(api, &caller, &id).await,
        Operation::DeleteJob => jobs::delete(api, &caller, &id).await,
        Operation::CancelJob => jobs::cancel(api, &caller, &id).await,
        Operation::RetryJob => jobs::retry(api, &caller, &id, request.headers()).await,
        Operation::BulkJobs => jobs::bulk(api, &caller, request).await,
        Operation::ListQueues => queues::list(api, &caller, query).await,
        Operation::PauseQueue => queues::pause(api, &caller, &id, request).await,
        Operation::ResumeQueue => queues::resume(api, &caller, &id).await,
        Operation::GetJobLogs => logs::get(api, &caller, &id, kind, query, request.headers()).await,
        Operation::ListJobAttempts => jobs::attempts(api, &caller, &id).await,
        Operation::ListJobNotifications => attention::job_notifications(api, &caller, &id).await,
        Operation::ListWorkers => workers::list(api, &caller, query).await,
        Operation::SetWorkerCapacity => workers::set_capacity(api, &caller, &id, request).await,
        Operation::DrainWorker => workers::drain(api, &caller, &id, request).await,
        Operation::ResumeWorker => workers::resume(api, &caller, &id).await,
        Operation::InviteWorker => workers::invite(api, &caller, request).await,
        Operation::RevokeWorker => workers::revoke(api, &caller, &id).await,
        Operation::ConfirmWorkerOff => workers::confirm_off(api, &caller, &id).await,
        Operation::ListCrons => crons::list(api, &caller, query).await,
        Operation::PutCron => crons::put(api, &caller, request).await,
        Operation::GetCron => crons::get(api, &caller, &crons::key(&id, query)?).await,
        Operation::DeleteCron => crons::delete(api, &caller, crons::key(&id, query)?).await,
        Operation::PauseCron => crons::pause(api, &caller, crons::key(&id, query)?).await,
        Operation::ResumeCron => crons::resume(api, &caller, crons::key(&id, query)?).await,
        Operation::RunCron => crons::run(api, &caller, crons::key(&id, query)?).await,
        Operation::GetCronHistory => crons::history(api, &caller, &crons::key(&id, query)?).await,
        Operation::PreviewSchedule => crons::preview(api, &caller, query).await,
        Operation::ListActions => actions::list(api, &caller, query).await,
        Operation::GetAction => actions::get(api, &caller, &id).await,
        Operation::ListActionConfigs => action_configs::list(api, &caller, query).await,
        Operation::PutActionConfig => action_configs::put(api, &caller, request).await,
        Operation::GetActionConfig => action_configs::get(api, &caller, &id).await,
        Operation::DeleteActionConfig => action_configs::delete(api, &caller, &id).await,
        Operation::GetDeclarations => declarations::get(api, &caller, query).await,
        Operation::Declare => declarations::declare(api, &caller, request).await,
        Operation::GetAttention => attention::get(api, &caller).await,
        Operation::ListChecks => attention::checks(api, &caller, query).await,
        Operation::ReportCheck => attention::report(api, &caller, &id, request).await,
        Operation::CreateCheckUrl => attention::url(api, &caller, &id).await,
        Operation::ListNotifiers => attention::notifiers(api, &caller).await,
        Operation::TestNotifier => attention::test(api, &caller, &id).await,
        Operation::GetSettings => settings::get(api, &caller).await,
        Operation::ChangeSettings => settings::change(api, &caller, request).await,
        Operation::GetClusterStatus => Ok(cluster::status(api)),
        Operation::GetStatistics => cluster::statistics(api, query).await,
        Operation::GetDiagnostics => cluster::diagnostics(api, &caller).await,
        Operation::Backup => cluster::backup(api, &caller).await,
        Operation::InviteReplica => cluster::invite(api, &caller, request).await,
        Operation::RemoveReplica => cluster::remove(api, &caller, &id).await,
        Operation::TransferLeader => cluster::lead(api, &caller, &id).await,
        Operation::Watch => watch::get(api, &caller, kind, query, request.headers()).await,
        Operation::ListTokens => tokens::list(api, &caller).await,
        Operation::CreateToken => tokens::create(api, &caller, request).await,
        Operation::RevokeToken => tokens::revoke(api, &caller, &id).await,
        Operation::GetCaller => Ok(tokens::caller(&caller)),
        Operation::ListAudit => audit::list(api, &caller, query).await,
    }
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

/// Renders an error as a raw HTTP/1.1 response that closes the connection.
pub(crate) fn closing_response(error: &ApiError) -> Vec<u8> {
    status::closing_response(error)
}

/// Returns the response for a request that is rejected before routing.
pub(crate) fn refusal(error: &ApiError) -> Response {
    status::response(error)
}
