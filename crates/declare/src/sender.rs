//! The mail and webhook settings of a notifier.
//!
//! The cluster stores them as the definition of a declared action. Secrets therefore appear only by name, and
//! the sending worker holds their values.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use stint_core::{
    ActionOffer, ActionTraits, Backoff, JobOptions, Placement, Selector, Span, Timeout,
};

use crate::error::KeyError;
use crate::problem::Problem;
use crate::schema::Table as _;
use crate::text::duration;

mod raw;
mod read;
mod template;
#[cfg(test)]
mod tests;

pub(crate) use raw::Raw;
pub use read::is_reserved_header;
pub(crate) use read::sender;
pub use template::{Encoding, Field, Template};

/// With [`BACKOFF`], a message is retried for just over an hour, which outlasts a restart and greylisting.
const RETRIES: u32 = 20;

const BACKOFF: Backoff = Backoff {
    first: Span::from_ms(2_000),
    factor_percent: 200,
    max: Some(Span::from_ms(300_000)),
    jitter_percent: 10,
};

/// The default deadline of one attempt. It is long because abandoning a slow server that has accepted the
/// message causes a duplicate.
const DEADLINE: &str = "1m";

/// A notifier that sends mail or calls a webhook.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sender {
    pub destination: Destination,
    /// A file on the worker with CA certificates to trust in addition to the system's.
    pub ca: Option<PathBuf>,
    /// The base URL of the web page, without a trailing slash. `None` uses the worker's setting.
    pub page_url: Option<String>,
    /// The most job output in a message, if it should be less than the receiver accepts.
    pub output_bytes_max: Option<usize>,
    /// `where`: the workers that may send.
    selector: Option<Selector>,
    retries: u32,
    backoff: Backoff,
    deadline: Timeout,
}

/// The destination of a notifier's messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Destination {
    Mail(Mail),
    Webhook(Webhook),
}

/// The settings for sending mail over SMTP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mail {
    /// The recipients, at least one.
    pub to: Vec<Mailbox>,
    pub from: Mailbox,
    /// The server's host, in lowercase and without the brackets of an IPv6 address.
    pub host: String,
    pub port: u16,
    pub tls: MailTls,
    /// The login name, which may contain secret placeholders. Defaults to the `from` address.
    pub user: Option<String>,
    /// A `{secret:NAME}` placeholder. Without it, the client does not authenticate.
    pub password: Option<String>,
}

/// A mail address with an optional display name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mailbox {
    /// The display name before the angle brackets.
    pub name: Option<String>,
    /// The address, in ASCII.
    pub address: String,
}

/// The encryption mode for the connection to a mail server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MailTls {
    /// Upgrade to TLS after the greeting. Nothing is sent to a server that does not support it.
    Starttls,
    /// Use TLS from the first byte.
    Implicit,
    /// Use no encryption.
    None,
}

/// The settings for an HTTP POST.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Webhook {
    /// The URL, which may contain secret placeholders.
    pub url: String,
    pub form: Form,
    /// Extra headers, whose values may contain secret placeholders.
    pub headers: BTreeMap<String, String>,
    /// A `{secret:NAME}` placeholder for the key that signs the body.
    pub sign: Option<String>,
}

/// The format of a webhook's body.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Form {
    /// All fields of the notification, for programs to consume.
    Json,
    /// A message for a Slack incoming webhook.
    Slack,
    /// An adaptive card for a Microsoft Teams workflow.
    Teams,
    /// An event for version 2 of the Events API.
    PagerDuty {
        /// A `{secret:NAME}` placeholder.
        routing_key: String,
    },
    /// Plain text for an ntfy topic.
    Ntfy,
    /// A user-defined template.
    Template(Template),
}

impl Sender {
    /// Creates a sender with default settings.
    fn new(destination: Destination) -> Self {
        Self {
            destination,
            ca: None,
            page_url: None,
            output_bytes_max: None,
            selector: None,
            retries: RETRIES,
            backoff: BACKOFF,
            deadline: duration(DEADLINE).expect("the default is a duration"),
        }
    }

    /// Returns the canonical TOML that the cluster stores, without a table header.
    pub fn definition(&self) -> String {
        Raw::write(self).into_text()
    }

    /// Returns the sender that calls a heartbeat URL, which may name secrets.
    ///
    /// # Errors
    /// Why the URL is invalid.
    pub fn heartbeat(url: &str) -> Result<Self, String> {
        let url = crate::toml_text::line(&read::url_with_secrets(url)?);
        let keys =
            format!("webhook = {{ url = {url}, template = 'ok', content_type = 'text/plain' }}");
        Self::parse("heartbeat", &keys).map_err(|_| "it is not a valid URL".to_owned())
    }

    /// Returns how long one attempt may take.
    pub fn deadline(&self) -> Span {
        self.deadline.span()
    }

    /// Parses a sender from the TOML that [`definition`](Self::definition) produces.
    ///
    /// # Errors
    /// Returns every problem in the definition.
    pub fn parse(name: &str, definition: &str) -> Result<Self, Vec<Problem>> {
        let problem = |err| Problem::new("", definition, err);
        let raw = toml::from_str(definition);
        let raw = raw.map_err(|error| vec![problem(KeyError::from(error))])?;
        sender(name, raw).map_err(|errors| errors.into_iter().map(problem).collect())
    }

    /// Returns the properties that the state machine needs. All viewers can read them, so they contain no
    /// address.
    pub fn offer(&self) -> ActionOffer {
        let way = match &self.destination {
            Destination::Mail(_) => "by mail",
            Destination::Webhook(webhook) => match webhook.form {
                Form::Json | Form::Template(_) => "to a webhook",
                Form::Slack => "to Slack",
                Form::Teams => "to Teams",
                Form::PagerDuty { .. } => "to PagerDuty",
                Form::Ntfy => "to ntfy",
            },
        };
        ActionOffer {
            traits: ActionTraits { backoff: self.backoff, ..ActionTraits::default() },
            placement: Placement::of(self.selector.clone(), None),
            description: format!("Sends notifications {way}."),
            tags: [].into(),
            trigger: None,
            values: stint_core::ValueRules::default(),
            defaults: JobOptions {
                deadline: Some(self.deadline.clone()),
                retries: Some(self.retries).filter(|count| *count > 0),
                ..JobOptions::default()
            },
            ..ActionOffer::default()
        }
    }

    /// Returns the names of the secrets that a worker needs to send.
    pub fn secrets(&self) -> BTreeSet<&str> {
        let texts: Vec<&str> = match &self.destination {
            Destination::Mail(mail) => {
                mail.user.iter().chain(&mail.password).map(String::as_str).collect()
            }
            Destination::Webhook(Webhook { url, form, headers, sign }) => {
                let of_form = match form {
                    Form::PagerDuty { routing_key } => routing_key,
                    Form::Template(template) => template.text(),
                    Form::Json | Form::Slack | Form::Teams | Form::Ntfy => "",
                };
                let others = headers.values().chain(sign).chain([url]);
                others.map(String::as_str).chain([of_form]).collect()
            }
        };
        texts.into_iter().flat_map(template::secrets).collect()
    }
}

impl Mail {
    /// Formats the server as `host:port`.
    pub fn server(&self) -> String {
        let Self { host, port, .. } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }
}

impl MailTls {
    /// Returns the default mode for a port.
    fn default_for_port(port: Option<u16>) -> Self {
        if port == Some(Self::Implicit.default_port()) { Self::Implicit } else { Self::Starttls }
    }

    fn default_port(self) -> u16 {
        match self {
            Self::Starttls => 587,
            Self::Implicit => 465,
            Self::None => 25,
        }
    }
}

/// Validates and normalizes the base URL for links in messages.
///
/// # Errors
/// Fails unless `text` is an HTTP or HTTPS URL without a query, fragment or placeholder.
pub fn page_url(text: &str) -> Result<String, String> {
    read::url(text)?;
    if text.contains(['?', '#', '{', '}']) {
        return Err("expected a base URL without a query, fragment or placeholder, like https://stint.example.org".to_owned());
    }
    Ok(text.trim_end_matches('/').to_owned())
}
