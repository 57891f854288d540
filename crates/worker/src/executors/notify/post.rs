//! Posts a notification to a webhook. A chat's URL is a credential, so it never appears in the output.

use std::sync::Arc;

use http::{HeaderMap, HeaderName, HeaderValue};
use serde_json::Value;
use stint_core::{Line, Occasion, Stream, Subject};
use stint_declare::{Form, Webhook};

use super::form::Body;
use super::message::Message;
use super::policy::Permit;
use crate::executors::webhook::{Delivery, Outcome, RequestIds, Url, exchange};

/// Teams connectors return 200 even if they drop the message. The body then contains this text and the real
/// status.
const TEAMS_ERROR: &str = "Microsoft Teams endpoint returned HTTP error ";

/// Checks that the URL and the headers are valid with their secrets filled in.
pub(super) fn check(webhook: &Webhook, permit: &Permit) -> Result<(), String> {
    parse_url(webhook, permit)?;
    headers(webhook, permit).map(drop)
}

pub(super) async fn send(
    webhook: &Webhook,
    permit: &Permit,
    message: &Message,
    ids: RequestIds,
) -> Result<Outcome, String> {
    let body = |message: &Message| Body::of(&webhook.form, message, &|name| permit.secret(name));
    let is_test = message.notification.occasion == Occasion::Test;
    let mut outcome = post(webhook, permit, body(message)?, ids, is_test).await?;
    if matches!(webhook.form, Form::PagerDuty { .. }) {
        for other in further_resolves(message) {
            if outcome.is_success {
                outcome = post(webhook, permit, body(&other)?, ids, is_test).await?;
            }
        }
    }
    Ok(outcome)
}

/// Returns a message for each other `PagerDuty` incident that this one resolves. An unmatched resolve is dropped.
pub(super) fn further_resolves(message: &Message) -> Vec<Message> {
    let mut all = Vec::new();
    if message.notification.includes_action
        && let Some(action) = message.notification.subject.action()
    {
        let mut of_action = message.clone();
        of_action.notification.subject = Subject::Action(action.into());
        of_action.notification.is_failing = false;
        all.push(of_action);
    }
    all
}

async fn post(
    webhook: &Webhook,
    permit: &Permit,
    body: Body,
    ids: RequestIds,
    shows_reply: bool,
) -> Result<Outcome, String> {
    let mut headers = headers(webhook, permit)?;
    for (name, text) in &body.headers {
        headers.entry(*name).or_insert(value(name, text)?);
    }
    let key = webhook.sign.as_deref().map(|name| permit.fill(name)).transpose()?;
    let key = key.as_ref().map(String::as_bytes);
    let mut delivery = Delivery::new(parse_url(webhook, permit)?, headers, body.text, key, ids)?;
    let (shown, path) = origin_and_path(&webhook.url);
    shown.clone_into(&mut delivery.shown);
    let host = delivery.origin.host.clone();
    let mut outcome =
        exchange(delivery, Arc::clone(&permit.webhooks_config)).await.map_err(|why| {
            let why = if shown.contains('{') { why.replace(&host, "***") } else { why };
            format!("POST {shown}: {why}")
        })?;
    let reply = outcome.lines.extract_if(.., |line| line.stream == Stream::Out);
    let reply = reply.map(|line| line.text).collect::<Vec<_>>().join("\n");
    if outcome.is_success
        && let Some(status) = status_in_body(&webhook.form, &reply)
    {
        outcome = Outcome { is_success: false, ..Outcome::of_status(status, None, outcome.lines) };
    }
    if (shows_reply || !outcome.is_success) && !reply.is_empty() {
        let private: Vec<_> = webhook.headers.values().map(String::as_str).chain([path]).collect();
        let text = permit.redact(&reply, &private);
        let stream = if outcome.is_success { Stream::Out } else { Stream::Err };
        outcome.lines.push(Line { stream, text });
    }
    Ok(outcome)
}

/// Detects a failure in the body of a 2xx response, as from Teams or Slack's Web API. Returns the equivalent status.
fn status_in_body(form: &Form, reply: &str) -> Option<u16> {
    if let Some((_, rest)) = reply.split_once(TEAMS_ERROR) {
        return Some(rest.get(..3).and_then(|digits| digits.parse().ok()).unwrap_or(500));
    }
    // The other forms cannot reach that API, and their receivers may mean anything by `ok`.
    if !matches!(form, Form::Slack | Form::Template(_)) {
        return None;
    }
    let reply: Value = serde_json::from_str(reply).ok()?;
    if reply.get("ok")?.as_bool()? {
        return None;
    }
    Some(match reply.get("error")?.as_str()? {
        "ratelimited" | "rate_limited" => 429,
        "msg_too_long" | "msg_blocks_too_long" | "invalid_blocks" => 413,
        "internal_error" | "fatal_error" | "service_unavailable" | "request_timeout" => 503,
        _ => 403,
    })
}

/// Splits a declared URL, with its secret placeholders, into origin and path.
fn origin_and_path(url: &str) -> (&str, &str) {
    let slashes = if url.starts_with("http") { 2 } else { 0 };
    url.split_at(url.match_indices(['/', '?', '#']).nth(slashes).map_or(url.len(), |(at, _)| at))
}

fn parse_url(webhook: &Webhook, permit: &Permit) -> Result<Url, String> {
    let (shown, _) = origin_and_path(&webhook.url);
    Url::of(permit.fill(&webhook.url)?.trim()).map_err(|why| format!("the URL {shown} {why}"))
}

fn headers(webhook: &Webhook, permit: &Permit) -> Result<HeaderMap, String> {
    let header = |(name, text): (&String, &String)| {
        let parsed: HeaderName = name.parse().map_err(|error| format!("{name}: {error}"))?;
        Ok((parsed, value(name, &permit.fill(text)?)?))
    };
    webhook.headers.iter().map(header).collect()
}

fn value(name: &str, text: &str) -> Result<HeaderValue, String> {
    HeaderValue::from_str(text)
        .map_err(|_| format!("the value of the header {name} must be a single line"))
}
