//! The URLs of triggers, at which a signature takes the place of a token.

use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};
use http::{HeaderValue, Method, StatusCode, header};
use serde_json::json;

use super::{answer, body, query, status};
use crate::api::{Api, ApiError, HOOKS_PATH, RequestContext, WebhookAnswer};
use crate::limits::SUBMISSION_BYTES_MAX;
use crate::operation::Operation;
use crate::parse::shown;

/// Handles a request whose path begins with [`HOOKS_PATH`].
pub(crate) async fn receive(api: &Api, context: RequestContext, request: Request) -> Response {
    // Slack accepts no other success than 200.
    let mut response = match deliver(api, context, request).await {
        Ok(WebhookAnswer::Job(id)) => {
            answer::json(StatusCode::OK, &json!({ "id": id.to_string() }))
        }
        Ok(WebhookAnswer::Empty) => answer::empty(StatusCode::OK),
        Ok(WebhookAnswer::Text(text)) => text.into_response(),
        Ok(WebhookAnswer::Header(name, value)) => [(name, value)].into_response(),
        Err(error) => status::response(&error),
    };
    response.headers_mut().remove(header::WWW_AUTHENTICATE);
    response.headers_mut().insert(header::ALLOW, HeaderValue::from_static("POST"));
    response.extensions_mut().insert(Operation::SubmitJob);
    response
}

async fn deliver(
    api: &Api,
    context: RequestContext,
    request: Request,
) -> Result<WebhookAnswer, ApiError> {
    let (head, body) = request.into_parts();
    if head.method != Method::POST {
        return Err(ApiError::NotAllowed(shown(head.method.as_str()).to_owned()));
    }
    let name = head.uri.path().strip_prefix(HOOKS_PATH).unwrap_or_default();
    let name = name.trim_end_matches('/').replace('+', "%2B");
    let body = body::read_any(&head.headers, body, SUBMISSION_BYTES_MAX).await?;
    api.receive_webhook(context, &query::decode(&name).unwrap_or_default(), &head.headers, &body)
        .await
}
