//! How a notifier sends: by mail, or to a webhook.
//!
//! The cluster keeps it as the definition of a declared action, so secrets are only named here: the worker
//! that sends has their values.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::Deserialize;
use stint_core::{
    ActionOffer, ActionTraits, Backoff, Defaults, OnWorkerLoss, Placement, Selector, Span, Timeout,
};

use crate::problem::Problem;
use crate::wrong::Wrong;

mod definition;
mod read;
mod template;
#[cfg(test)]
mod tests;
mod written;

pub use read::is_reserved_header;
pub(crate) use read::sender;
pub use template::{Encoding, Field, Template};
pub(crate) use written::Written;

/// With [`BACKOFF`] a message is tried for a little over an hour, which outlasts a restart and greylisting.
const RETRIES: u32 = 20;

const BACKOFF: Backoff = Backoff {
    first: Span::from_ms(2_000),
    factor_percent: 200,
    max: Some(Span::from_ms(300_000)),
    jitter_percent: 10,
};

/// Of one attempt. Giving up on a slow server that has taken the message sends it twice, so it is long.
const DEADLINE: &str = "1m";

/// A notifier that sends mail or calls a webhook.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sender {
    /// Where its messages go.
    pub destination: Destination,
    /// A file on the worker with authorities that are trusted beside those of the system.
    pub ca: Option<PathBuf>,
    /// Where people open the web page, without a slash at the end; `None` leaves it to the worker.
    pub page_url: Option<String>,
    /// Bytes of a job's output in a message, if fewer are wanted than the receiver takes.
    pub output_bytes_max: Option<usize>,
    /// `where`: the workers that may send.
    selector: Option<Selector>,
    retries: u32,
    backoff: Backoff,
    deadline: Timeout,
}

/// Where the messages of a notifier go.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Destination {
    /// To a mail server.
    Mail(Mail),
    /// To a URL.
    Webhook(Webhook),
}

/// Mail over SMTP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mail {
    /// The receivers; there is at least one.
    pub to: Vec<Mailbox>,
    /// The sender.
    pub from: Mailbox,
    /// The server, in lower case and without the brackets of an IPv6 address.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// How the connection is encrypted.
    pub tls: MailTls,
    /// Who logs in, if not the address of `from`. It may name secrets.
    pub user: Option<String>,
    /// `{secret:NAME}`; without it nobody logs in.
    pub password: Option<String>,
}

/// A mail address, with the name of its owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mailbox {
    /// What stands before the angle brackets.
    pub name: Option<String>,
    /// In ASCII.
    pub address: String,
}

/// How the connection to a mail server is encrypted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MailTls {
    /// After the greeting. A server that cannot gets nothing.
    Starttls,
    /// From the first byte.
    Implicit,
    /// Not at all.
    None,
}

/// A POST to a URL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Webhook {
    /// It may name secrets.
    pub url: String,
    /// What the body looks like.
    pub form: Form,
    /// More headers; their values may name secrets.
    pub headers: BTreeMap<String, String>,
    /// `{secret:NAME}`, which signs the body.
    pub sign: Option<String>,
}

/// What the body of a webhook looks like.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Form {
    /// All that is known, for programs.
    Json,
    /// For an incoming webhook of Slack.
    Slack,
    /// An adaptive card for a workflow of Microsoft Teams.
    Teams,
    /// An event for version 2 of the Events API.
    PagerDuty {
        /// `{secret:NAME}`.
        routing_key: String,
    },
    /// Plain text for a topic of ntfy.
    Ntfy,
    /// What its owner has written.
    Template(Template),
}

impl Sender {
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

    /// Returns whether it uses a key or a placeholder that replicas below the sixth level cannot read.
    pub(crate) fn needs_sixth_level(&self) -> bool {
        self.selector.is_some()
            || matches!(&self.destination, Destination::Webhook(Webhook { form: Form::Template(template), .. })
                if template.text().contains("{host}"))
    }

    /// Reads the keys of one table, as [`definition`](Self::definition) writes them.
    ///
    /// # Errors
    /// All that is wrong with them.
    pub fn parse(name: &str, definition: &str) -> Result<Self, Vec<Problem>> {
        let problem = |wrong| Problem::new("", definition, wrong);
        let written = toml::from_str(definition);
        let written = written.map_err(|error| vec![problem(Wrong::from(error))])?;
        sender(name, written).map_err(|wrongs| wrongs.into_iter().map(problem).collect())
    }

    /// What the cluster is told of it. Everybody who may read sees this, so it has no address.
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
            traits: ActionTraits {
                on_worker_loss: OnWorkerLoss::Reclaim,
                disconnect_timeout: None,
                backoff: self.backoff,
                has_children: false,
            },
            placement: Placement::of(self.selector.clone(), None),
            description: format!("Sends notifications {way}."),
            defaults: Defaults {
                deadline: Some(self.deadline.clone()),
                retries: self.retries,
                ..Defaults::default()
            },
            ..ActionOffer::default()
        }
    }

    /// The names of the secrets that a worker needs for it.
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
    /// The host and the port, as they are written.
    pub fn server(&self) -> String {
        let Self { host, port, .. } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }
}

impl MailTls {
    /// What holds on this port if nothing is said.
    fn usual_on(port: Option<u16>) -> Self {
        if port == Some(Self::Implicit.usual_port()) { Self::Implicit } else { Self::Starttls }
    }

    fn usual_port(self) -> u16 {
        match self {
            Self::Starttls => 587,
            Self::Implicit => 465,
            Self::None => 25,
        }
    }
}

/// Reads the address of the web page, to which links in messages lead.
///
/// # Errors
/// Why it is none.
pub fn page_url(text: &str) -> Result<String, String> {
    read::url(text)?;
    if text.contains(['?', '#', '{', '}']) {
        return Err("write only where the page begins, like https://stint.example.org".to_owned());
    }
    Ok(text.trim_end_matches('/').to_owned())
}
