//! Serializes a sender to the TOML that the cluster stores and [`Sender::parse`] reads.

use super::{
    BACKOFF, DEADLINE, Destination, Encoding, Form, Mail, MailTls, Mailbox, RETRIES, Sender,
    Webhook,
};
use crate::action::write_backoff;
use crate::toml_text::{Keys, line, list, text};

impl Sender {
    /// Returns the sender's keys as TOML, without a table header. Nested tables use dotted keys, so the text
    /// is valid under any header.
    pub fn definition(&self) -> String {
        let Self {
            destination,
            ca,
            page_url,
            output_bytes_max,
            selector,
            retries,
            backoff,
            deadline,
        } = self;
        let mut keys = Keys::default();
        let ca_key = match destination {
            Destination::Mail(table) => {
                mail(&mut keys, table);
                "mail.ca"
            }
            Destination::Webhook(table) => {
                webhook(&mut keys, table);
                "webhook.ca"
            }
        };
        keys.add_some(ca_key, ca.as_ref(), |file| line(&file.to_string_lossy()));
        keys.add_some("where", selector.as_ref(), |selector| line(selector.text()));
        keys.add_some("page_url", page_url.as_deref(), line);
        keys.add_some("output_bytes_max", *output_bytes_max, |bytes| bytes.to_string());
        keys.add_if(*retries != RETRIES, "retries", || retries.to_string());
        keys.add_if(*backoff != BACKOFF, "backoff", || write_backoff(*backoff));
        keys.add_if(deadline.text() != DEADLINE, "deadline", || line(deadline.text()));
        keys.into_text()
    }
}

fn mail(keys: &mut Keys, mail: &Mail) {
    let Mail { to, from, host: _, port, tls, user, password } = mail;
    let to: Vec<_> = to.iter().map(mailbox).collect();
    keys.add("mail.to", &list(to.iter().map(String::as_str)));
    keys.add("mail.from", &line(&mailbox(from)));
    keys.add("mail.server", &line(&mail.server()));
    keys.add_if(*tls != MailTls::default_for_port(Some(*port)), "mail.tls", || match tls {
        MailTls::Starttls => line("starttls"),
        MailTls::Implicit => line("implicit"),
        MailTls::None => line("none"),
    });
    keys.add_some("mail.user", user.as_deref(), line);
    keys.add_some("mail.password", password.as_deref(), line);
}

fn mailbox(Mailbox { name, address }: &Mailbox) -> String {
    name.as_ref().map_or_else(|| address.clone(), |name| format!("{name} <{address}>"))
}

fn webhook(keys: &mut Keys, Webhook { url, form, headers, sign }: &Webhook) {
    keys.add("webhook.url", &line(url));
    match form {
        Form::Json => {}
        Form::Slack => keys.add("webhook.form", &line("slack")),
        Form::Teams => keys.add("webhook.form", &line("teams")),
        Form::Ntfy => keys.add("webhook.form", &line("ntfy")),
        Form::PagerDuty { routing_key } => {
            keys.add("webhook.form", &line("pagerduty"));
            keys.add("webhook.routing_key", &line(routing_key));
        }
        Form::Template(template) => {
            let encoding = template.encoding();
            keys.add("webhook.template", &text(template.text()));
            let is_set = encoding != Encoding::Json;
            keys.add_if(is_set, "webhook.content_type", || line(encoding.content_type()));
        }
    }
    for (name, value) in headers {
        keys.add_within("webhook.headers", name, &line(value));
    }
    keys.add_some("webhook.sign", sign.as_deref(), line);
}
