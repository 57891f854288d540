//! The TOML tables of a mail or webhook notifier.

use serde::{Deserialize, Deserializer};
use stint_core::Selector;
use toml::Spanned;

use super::{Destination, Encoding, Form, Mail, MailTls, Mailbox, Sender, Template, Webhook};
use crate::action::{BackoffValue, Choice};
use crate::schema::{StringList, Strings, Value, table, variants};
use crate::text::Time;
use crate::toml_text::{Keys, line, list, text};

table! {
    /// A `[notifiers.NAME]` table that has no `action`, with its `storm` key removed.
    pub(crate) struct Raw for sender: Sender, default Sender::new(sender.destination.clone());
    pub(super) mail: Option<MailTable> = match &sender.destination {
        Destination::Mail(mail) => Some(with_ca(MailTable::write(mail), sender)),
        Destination::Webhook(_) => None,
    },
    pub(super) webhook: Option<WebhookTable> = match &sender.destination {
        Destination::Webhook(webhook) => Some(with_ca(WebhookTable::write(webhook), sender)),
        Destination::Mail(_) => None,
    },
    pub(super) r#where: Option<Choice<Selector>> = sender.selector.as_ref().map(|it| line(it.text())),
    pub(super) page_url: Option<Spanned<String>> = sender.page_url.as_deref().map(line),
    output_bytes_max: Option<usize> => output_bytes_max,
    pub(super) retries: Option<Spanned<u32>> => retries,
    pub(super) backoff: Option<Spanned<BackoffValue>> => backoff,
    pub(super) deadline: Option<Spanned<Time>> => deadline,
}

table! {
    #[serde(expecting = "a table with to, from and server")]
    pub(super) struct MailTable for mail: Mail;
    pub(super) to: Spanned<Recipients> = list(mail.to.iter().map(mailbox)),
    pub(super) from: Spanned<String> = line(&mailbox(&mail.from)),
    pub(super) server: Spanned<String> = line(&mail.server()),
    pub(super) tls: Option<TlsName> =
        (mail.tls != MailTls::default_for_port(Some(mail.port))).then(|| TlsName::write(&mail.tls)),
    pub(super) user: Option<Spanned<String>> = mail.user.as_deref().map(line),
    pub(super) password: Option<Spanned<String>> = mail.password.as_deref().map(line),
    pub(super) ca: Option<Spanned<String>>,
}

table! {
    #[serde(expecting = "a table with a url")]
    pub(super) struct WebhookTable for webhook: Webhook;
    pub(super) url: Spanned<String> = line(&webhook.url),
    pub(super) form: Option<Spanned<FormName>> = match webhook.form {
        Form::Json | Form::Template(_) => None,
        Form::Slack => Some(line("slack")),
        Form::Teams => Some(line("teams")),
        Form::PagerDuty { .. } => Some(line("pagerduty")),
        Form::Ntfy => Some(line("ntfy")),
    },
    pub(super) routing_key: Option<Spanned<String>> =
        if let Form::PagerDuty { routing_key } = &webhook.form { Some(line(routing_key)) } else { None },
    pub(super) template: Option<Spanned<String>> = template(webhook).map(|it| text(it.text())),
    pub(super) content_type: Option<Spanned<String>> = template(webhook)
        .map(Template::encoding)
        .filter(|encoding| *encoding != Encoding::Json)
        .map(|encoding| line(encoding.content_type())),
    #[serde(default)]
    pub(super) headers: Strings = Strings::write(&webhook.headers),
    pub(super) sign: Option<Spanned<String>> = webhook.sign.as_deref().map(line),
    pub(super) ca: Option<Spanned<String>>,
}

variants!(pub(super) TlsName => MailTls { Starttls, Implicit, None });

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum FormName {
    Json,
    Slack,
    Teams,
    PagerDuty,
    Ntfy,
}

/// A list of addresses. A single address may be written without brackets.
#[derive(Debug)]
pub(super) struct Recipients(pub(super) Vec<String>);

impl<'de> Deserialize<'de> for Recipients {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let expected = "a list like [\"ops@example.org\"]";
        StringList { expected, allows_single: true }.read(from).map(Self)
    }
}

/// Adds `ca`, which belongs to the sender but is written in the table of its destination.
fn with_ca(mut keys: Keys, sender: &Sender) -> Keys {
    keys.add("ca", sender.ca.as_ref().map(|file| line(&file.to_string_lossy())));
    keys
}

fn mailbox(Mailbox { name, address }: &Mailbox) -> String {
    name.as_ref().map_or_else(|| address.clone(), |name| format!("{name} <{address}>"))
}

fn template(webhook: &Webhook) -> Option<&Template> {
    if let Form::Template(template) = &webhook.form { Some(template) } else { None }
}
