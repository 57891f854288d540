//! Formats a message for each supported service.
//!
//! Job output goes only into fields that the service does not parse as markup: Slack rich text elements,
//! adaptive card text runs, event details, and the plain body of ntfy.

use serde_json::{Value, json};
use stint_core::{Detail, Occasion, Subject};
use stint_declare::{Encoding, Field, Form};

use super::message::Message;
use super::sanitize;
use crate::config::secrets;
use crate::limits::{NTFY_BYTES_MAX, SLACK_OUTPUT_BYTES_MAX, TEAMS_OUTPUT_BYTES_MAX};
use crate::run::invocation::Secret;

/// The body of a request, and the headers that belong to it.
pub(super) struct Body {
    pub(super) text: String,
    pub(super) headers: Vec<(&'static str, String)>,
}

impl Body {
    pub(super) fn of(form: &Form, message: &Message, secret: Secret<'_>) -> Result<Self, String> {
        let of_json = |value: Value| Self::new(value.to_string(), Encoding::Json);
        Ok(match form {
            Form::Json => of_json(all_fields(message)),
            Form::Slack => of_json(slack(message)),
            Form::Teams => of_json(teams(message)),
            Form::PagerDuty { routing_key } => {
                of_json(pagerduty(message, &secrets::fill(routing_key, secret)?))
            }
            Form::Ntfy => ntfy(message),
            Form::Template(template) => {
                let mut message = message.clone();
                message.notification.output =
                    sanitize::neutralize_markup(&message.notification.output);
                let detail = sanitize::neutralize_markup(&message.notification.detail.to_string());
                message.notification.detail = Detail::verbatim(&detail);
                let text = template.fill(&|field| message.field(field), secret)?;
                Self::new(text, template.encoding())
            }
        })
    }

    fn new(text: String, encoding: Encoding) -> Self {
        let charset = if encoding == Encoding::Text { "; charset=utf-8" } else { "" };
        Self { text, headers: vec![("content-type", [encoding.content_type(), charset].concat())] }
    }
}

fn all_fields(message: &Message) -> Value {
    let field = |field| Some(message.field(field)).filter(|text| !text.is_empty());
    json!({
        "id": field(Field::Id),
        "notifier": field(Field::Notifier),
        "event": field(Field::Event),
        "title": field(Field::Title),
        "action": field(Field::Action),
        "schedule": field(Field::Schedule),
        "check": field(Field::Check),
        "at": field(Field::At),
        "job": field(Field::Job),
        "exit_code": message.notification.exit_code,
        "detail": field(Field::Detail),
        "output": field(Field::Output),
        "link": field(Field::Link),
        "retry": field(Field::Retry),
        "folded": message.notification.folded,
        "failing": message.notification.is_failing,
        "host": field(Field::Host),
    })
}

fn slack(message: &Message) -> Value {
    let title = message.title();
    let mut head = vec![
        json!({"type": "text", "text": title, "style": {"bold": true}}),
        json!({"type": "text", "text": format!("\n{}\n", message.facts().join("\n"))}),
    ];
    head.extend(message.link.iter().map(|url| json!({"type": "link", "url": url})));
    let mut parts = vec![json!({"type": "rich_text_section", "elements": head})];
    let output = sanitize::last_lines(&message.notification.output, SLACK_OUTPUT_BYTES_MAX);
    if !output.is_empty() {
        let text = json!({"type": "text", "text": output});
        parts.push(json!({"type": "rich_text_preformatted", "elements": [text]}));
    }
    json!({
        "text": title.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;"),
        "mrkdwn": false,
        "unfurl_links": false,
        "unfurl_media": false,
        "blocks": [{"type": "rich_text", "elements": parts}],
    })
}

fn teams(message: &Message) -> Value {
    // Not every client breaks lines within a run, so each line is a block.
    let block = |text: &str, (key, value): (&str, &str), is_first: bool| {
        let spacing = if is_first { "Default" } else { "None" };
        let run = json!({"type": "TextRun", "text": text, key: value});
        json!({"type": "RichTextBlock", "spacing": spacing, "inlines": [run]})
    };
    let mut body = vec![block(&message.title(), ("weight", "Bolder"), true)];
    let output = sanitize::last_lines(&message.notification.output, TEAMS_OUTPUT_BYTES_MAX);
    for (text, font) in [(message.facts().join("\n"), "Default"), (output, "Monospace")] {
        let lines = text.lines().filter(|line| !line.is_empty()).enumerate();
        body.extend(lines.map(|(i, line)| block(line, ("fontType", font), i == 0)));
    }
    let open = |url| json!({"type": "Action.OpenUrl", "title": "Open in stint", "url": url});
    json!({
        "type": "message",
        "attachments": [{
            "contentType": "application/vnd.microsoft.card.adaptive",
            "content": {
                "type": "AdaptiveCard",
                "version": "1.2",
                "msteams": {"width": "Full"},
                "body": body,
                "actions": message.link.iter().map(open).collect::<Vec<_>>(),
            },
        }],
    })
}

/// Builds a `PagerDuty` event from the subject's current state. Otherwise a delayed or retried message could
/// open an incident that nothing resolves.
fn pagerduty(message: &Message, routing_key: &str) -> Value {
    let affects_health = message.is_failure() || message.is_success();
    let key = dedup_key(message, affects_health);
    if resolves(message) {
        return json!({"routing_key": routing_key, "event_action": "resolve", "dedup_key": key});
    }
    let other_severity =
        if message.notification.occasion == Occasion::Test { "info" } else { "warning" };
    let open = |url| json!({"href": url, "text": "Open in stint"});
    json!({
        "routing_key": routing_key,
        "event_action": "trigger",
        "dedup_key": key,
        "payload": {
            "summary": message.title(),
            "source": "stint",
            "severity": if affects_health { "error" } else { other_severity },
            "timestamp": message.field(Field::At),
            "class": message.field(Field::Event),
            "custom_details": all_fields(message),
        },
        "links": message.link.iter().map(open).collect::<Vec<_>>(),
    })
}

/// Returns whether a message closes the incident of its subject.
fn resolves(message: &Message) -> bool {
    (message.is_failure() || message.is_success()) && !message.notification.is_failing
}

/// Returns the incident key. Events that no recovery resolves get their own key, so that they cannot hide a
/// failure. Names have no spaces, so keys are unambiguous.
fn dedup_key(message: &Message, affects_health: bool) -> String {
    let subject = match &message.notification.subject {
        _ if message.notification.occasion == Occasion::Test => message.id.to_string(),
        Subject::Action(name) => format!("action {name}"),
        Subject::Check(name) => format!("check {name}"),
        Subject::Condition(title) => format!("cluster {title}"),
        Subject::Schedule(cron) => {
            format!("schedule {} {}", cron.action, cron.name.as_deref().unwrap_or_default())
        }
    };
    let occasion = if affects_health { Occasion::Failure } else { message.notification.occasion };
    // Two clusters may share a service, and have actions with the same name.
    let cluster = message.cluster.as_ref().map_or_default(|id| format!("{id} "));
    format!("stint {cluster}{} {}", occasion.name(), subject.trim_end())
}

fn ntfy(message: &Message) -> Body {
    let (priority, tag) = match message.notification.occasion {
        Occasion::Failure | Occasion::Missing => ("high", "rotating_light"),
        Occasion::Recovery | Occasion::Success | Occasion::Test => ("default", "white_check_mark"),
        Occasion::Approval => ("default", "raised_hand"),
        Occasion::Late | Occasion::Slow | Occasion::Skipped | Occasion::WorkerLost => {
            ("default", "warning")
        }
    };
    let mut body = Body::new(message.text(NTFY_BYTES_MAX), Encoding::Text);
    let (priority, tag) = (priority.to_owned(), tag.to_owned());
    body.headers.extend([("title", message.title()), ("priority", priority), ("tags", tag)]);
    body.headers.extend(message.link.clone().map(|link| ("click", link)));
    body
}
