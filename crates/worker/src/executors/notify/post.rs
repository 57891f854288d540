//! Posts a notification to a webhook. A chat's URL is a credential, so it never appears in the output.

use std::sync::Arc;

use http::{HeaderMap, HeaderName, HeaderValue};
use stint_core::{Line, Stream};
use stint_declare::{Form, Webhook};

use super::form::{self, Body};
use super::message::Message;
use super::policy::Permit;
use crate::executors::webhook::{Delivery, Outcome, RequestIds, Url, exchange, is_permanent};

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
    let outcome = post(webhook, permit, body(message)?, ids).await?;
    let is_pagerduty = matches!(webhook.form, Form::PagerDuty { .. });
    if !(outcome.is_success && is_pagerduty && form::resolves(message) && message.cluster.is_some())
    {
        return Ok(outcome);
    }
    // The incident may have been opened before keys had the cluster's id. PagerDuty drops an unmatched resolve.
    let without_id = Message { cluster: None, ..message.clone() };
    post(webhook, permit, body(&without_id)?, ids).await
}

async fn post(
    webhook: &Webhook,
    permit: &Permit,
    body: Body,
    ids: RequestIds,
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
    let host = delivery.host.clone();
    let mut outcome =
        exchange(delivery, Arc::clone(&permit.webhooks_config)).await.map_err(|why| {
            let why = if shown.contains('{') { why.replace(&host, "***") } else { why };
            format!("POST {shown}: {why}")
        })?;
    let reply = outcome.lines.extract_if(.., |line| line.stream == Stream::Out);
    let reply: Vec<_> = reply.map(|line| line.text).collect();
    if let Some((_, rest)) = reply.iter().find_map(|line| line.split_once(TEAMS_ERROR)) {
        let status = rest.get(..3).and_then(|digits| digits.parse().ok());
        (outcome.is_success, outcome.is_refused) = (false, status.is_some_and(is_permanent));
    }
    if !outcome.is_success && !reply.is_empty() {
        let private: Vec<_> = webhook.headers.values().map(String::as_str).chain([path]).collect();
        let text = permit.redact(&reply.join("\n"), &private);
        outcome.lines.push(Line { stream: Stream::Err, text });
    }
    Ok(outcome)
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
