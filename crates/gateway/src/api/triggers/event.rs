//! Reads the event in a verified webhook.

use std::collections::BTreeMap;

use http::HeaderMap;
use serde_json::value::RawValue;
use stint_core::SignatureScheme;

use super::signature::header;
use crate::api::ApiError;

/// The meaning of a webhook.
pub(super) enum Message {
    Event(Event),
    /// A test of the URL, with the text that answers it.
    Handshake(String),
}

pub(super) struct Event {
    /// Signed text that all deliveries of the event have in common.
    pub(super) id: String,
    /// The sender's name for the type of event. It can be empty.
    pub(super) kind: String,
    pub(super) payload: String,
}

pub(super) fn read(
    scheme: SignatureScheme,
    headers: &HeaderMap,
    body: &[u8],
) -> Result<Message, ApiError> {
    let body = str::from_utf8(body)
        .map_err(|error| ApiError::InvalidParameters(format!("the body is not UTF-8: {error}")))?;
    // The content type is not signed, so it must not decide how the body is read.
    let is_form = matches!(scheme, SignatureScheme::Github | SignatureScheme::Slack)
        && body.starts_with(|first: char| first.is_ascii_alphabetic())
        && body.contains('=');
    let payload = if is_form { json_of_form(body) } else { body.to_owned() };
    let fields = fields_of(&payload);
    let text = |name| text_in(&fields, name);
    let (id, kind) = match scheme {
        // Anyone who has seen a delivery could repeat it with another `X-GitHub-Delivery`, which is not signed.
        SignatureScheme::Github => (None, header(headers, "x-github-event").map(str::to_owned)),
        SignatureScheme::Stripe => (text("id"), text("type")),
        SignatureScheme::Slack => {
            let inner = fields.get("event").and_then(|it| text_in(&fields_of(it.get()), "type"));
            (text("event_id"), inner.or_else(|| text("type")).or_else(|| text("command")))
        }
        SignatureScheme::Standard => {
            (header(headers, "webhook-id").map(str::to_owned), text("type"))
        }
    };
    let kind = kind.unwrap_or_default();
    Ok(if scheme == SignatureScheme::Github && kind == "ping" {
        Message::Handshake(String::new())
    } else if scheme == SignatureScheme::Slack && kind == "url_verification" {
        Message::Handshake(text("challenge").unwrap_or_default())
    } else {
        Message::Event(Event { id: id.unwrap_or_else(|| payload.clone()), kind, payload })
    })
}

/// Checks for the request with which Slack tests the certificate of a command's URL. It need not be signed.
pub(super) fn is_certificate_check(body: &[u8]) -> bool {
    !body.starts_with(b"{") && body.split(|byte| *byte == b'&').any(|pair| pair == b"ssl_check=1")
}

/// Returns the JSON in a form's `payload`, or else the whole form as a JSON object.
fn json_of_form(form: &str) -> String {
    let mut fields: BTreeMap<_, _> = form_urlencoded::parse(form.as_bytes()).collect();
    let payload = fields.remove("payload");
    payload.map_or_else(|| serde_json::json!(fields).to_string(), String::from)
}

fn fields_of(json: &str) -> BTreeMap<String, &RawValue> {
    serde_json::from_str(json).unwrap_or_default()
}

fn text_in(fields: &BTreeMap<String, &RawValue>, name: &str) -> Option<String> {
    serde_json::from_str(fields.get(name)?.get()).ok()
}
