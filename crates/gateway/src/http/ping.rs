//! Check URLs, at which `curl` in a crontab can report without a token, headers or JSON.
//!
//! The secret in the URL is the only credential, so it never appears in a response or a log line.

use std::sync::Arc;

use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};
use http::{HeaderValue, Method, header};
use stint_core::limits::REPORT_OUTPUT_BYTES_MAX;
use stint_credentials::Secret;
use stint_proto::v0;

use super::query::Query;
use super::{body, status};
use crate::api::{Api, ApiError, Call, PING_PATH, RequestContext};
use crate::operation::Operation;
use crate::parse::shown;

/// Handles a request whose path begins with [`PING_PATH`].
pub(crate) async fn receive(api: &Arc<Api>, context: RequestContext, request: Request) -> Response {
    let mut response = match report(api, context, request).await {
        Ok(()) => "ok\n".into_response(),
        Err(error) => status::response(&error),
    };
    response.headers_mut().insert(header::ALLOW, HeaderValue::from_static("GET,HEAD,POST"));
    // A proxy that served a GET from its cache would drop the report.
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response.extensions_mut().insert(Operation::ReportCheck);
    response
}

async fn report(api: &Arc<Api>, context: RequestContext, request: Request) -> Result<(), ApiError> {
    let (head, body) = request.into_parts();
    if ![Method::GET, Method::HEAD, Method::POST].contains(&head.method) {
        return Err(ApiError::NotAllowed(shown(head.method.as_str()).to_owned()));
    }
    let path = head.uri.path().strip_prefix(PING_PATH).unwrap_or_default();
    let (name, rest) = path.split_once('/').unwrap_or_default();
    // A trailing slash means `URL/$CODE` with the variable unset, which must not count as a success.
    let (secret, end) = rest.split_once('/').unwrap_or((rest, "0"));
    let caller = api.authenticate_check_url(context, name, secret).await?;
    let (event, exit_code) = match (end, end.parse::<u8>()) {
        ("start", _) => ("start", None),
        ("fail", _) => ("failure", None),
        // Clients of healthchecks.io send progress here. It changes no state, and is not kept.
        ("log", _) => {
            body::end(body, REPORT_OUTPUT_BYTES_MAX).await;
            return Ok(());
        }
        (_, Ok(code)) => ("", Some(code.into())),
        (_, Err(_)) => {
            let reason =
                "the URL of a check takes /start, /fail, /log or an exit code from /0 to /255";
            return Err(ApiError::InvalidParameters(reason.to_owned()));
        }
    };
    let output = body::end(body, REPORT_OUTPUT_BYTES_MAX).await;
    let report = v0::ReportCheckRequest {
        name: name.to_owned(),
        event: event.to_owned(),
        exit_code,
        output,
    };
    // Other parameters were always ignored, so a query that cannot be decoded still is.
    let query = Query::parse(head.uri.query().unwrap_or_default());
    let run = query.as_ref().map_or("", |query| query.text("rid"));
    let call = Call::begin(Arc::clone(api), caller, Operation::ReportCheck).await?;
    call.report_check(report, run.as_bytes()).await.map(drop)
}

/// Truncates a path for logging before anything that may be a secret, even in a mistyped URL.
pub(crate) fn without_secret(path: &str) -> &str {
    let end = path.find(Secret::PREFIX).map(|at| at + Secret::PREFIX.len());
    if path.starts_with(PING_PATH) {
        PING_PATH
    } else {
        end.and_then(|end| path.get(..end)).unwrap_or(path)
    }
}
