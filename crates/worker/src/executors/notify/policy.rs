//! Decides whether this worker sends for a notifier, and which addresses and secrets it may use.
//!
//! Cluster administrators declare notifiers, so a notifier must not give them more than the operator's policy
//! does. If they may run any command, a notifier may reach any address, since most mail servers are internal.
//! If they are restricted, it reaches only what webhooks may. If they cannot choose programs, they cannot
//! leak the host's secrets, so a notifier gets secrets only if the operator opts in.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_declare::{Destination, Sender};

use super::{mail, post, sanitize};
use crate::config::Config;
use crate::config::accepts::{Accepts, Rule};
use crate::config::secrets::{self, Scope, Secrets};
use crate::config::webhooks::{Allowed, Webhooks};
use crate::limits::{REPLY_BYTES_MAX, SECRET_WORD_BYTES_MIN};
use crate::output::mask::Mask;

/// The worker's policy for notifiers.
#[derive(Debug, Clone)]
pub(crate) struct SendPolicy {
    accepts: Accepts,
    notifiers: Option<bool>,
    pub(super) secrets: Secrets,
    pub(super) page_url: Option<String>,
}

/// The addresses and secrets that one message may use.
pub(super) struct Permit {
    /// The allowed addresses and the trusted CA.
    pub(super) webhooks_config: Arc<Webhooks>,
    secrets: BTreeMap<String, String>,
}

impl SendPolicy {
    pub(crate) fn of(config: &Config) -> Self {
        Self {
            accepts: config.accepts.clone(),
            notifiers: config.notifiers,
            secrets: config.secrets(),
            page_url: config.page_url.clone(),
        }
    }

    /// Returns the policy for a sender with this scope.
    pub(crate) fn within(&self, scope: Scope) -> Self {
        Self { secrets: self.secrets.within(scope), ..self.clone() }
    }

    /// Returns whether this worker sends notifications at all.
    pub(crate) fn is_enabled(&self) -> bool {
        self.notifiers.unwrap_or(self.accepts != Accepts::Nothing)
    }

    /// Checks whether this worker can send for `sender`. Reads files.
    pub(crate) fn check_policy(&self, sender: &Sender) -> Result<(), String> {
        let (stored, own): (Vec<_>, Vec<_>) =
            sender.secrets().into_iter().partition(|name| self.secrets.is_stored(name));
        if stored.is_empty() || !self.is_enabled() {
            return self.permit(sender).map(drop);
        }
        // Stored values arrive only with a job, so the URL and the headers cannot be checked yet.
        self.webhooks_config(sender)?;
        own.into_iter().try_for_each(|name| self.secret(name).map(drop))
    }

    /// Returns the permit for `sender`, or why it is refused. Reads files.
    pub(super) fn permit(&self, sender: &Sender) -> Result<Permit, String> {
        if !self.is_enabled() {
            return Err(
                "this worker sends no notifications: see `notifiers` in [worker]".to_owned()
            );
        }
        let webhooks_config = self.webhooks_config(sender)?;
        let named = sender.secrets().into_iter();
        let secrets = named.map(|name| Ok((name.to_owned(), self.secret(name)?)));
        let permit = Permit { webhooks_config, secrets: secrets.collect::<Result<_, String>>()? };
        if let Destination::Webhook(webhook) = &sender.destination {
            post::check(webhook, &permit)?;
        }
        Ok(permit)
    }

    /// Returns a suffix for the error of a timeout, about a proxy that `sender` could have used.
    pub(super) fn proxy_hint(&self, sender: &Sender) -> String {
        match sender.destination {
            Destination::Mail(_) => String::new(),
            Destination::Webhook(_) => self.secrets.files.outbound.hint(),
        }
    }

    fn webhooks_config(&self, sender: &Sender) -> Result<Arc<Webhooks>, String> {
        let webhooks = &self.secrets.files;
        if self.accepts != Accepts::Everything {
            if sender.ca.is_some() && sender.ca != webhooks.ca {
                return Err(
                    "the notifier sets `ca`, but a worker that restricts declared actions \
                            trusts only the `ca` in its [webhook] section"
                        .to_owned(),
                );
            }
            return Ok(Arc::clone(webhooks));
        }
        sender.ca.as_deref().map(mail::check_ca).transpose()?;
        let ca = sender.ca.as_ref().or(webhooks.ca.as_ref());
        let unrestricted = Webhooks::new(Allowed::EVERYTHING.into(), BTreeMap::new(), ca.cloned());
        Ok(Arc::new(unrestricted.through(&webhooks.outbound)))
    }

    fn secret(&self, name: &str) -> Result<String, String> {
        let restricts_programs =
            matches!(self.accepts, Accepts::Only(Rule { directories: Some(_), .. }));
        let is_of_host = !self.secrets.fetched.contains_key(name);
        if is_of_host && restricts_programs && self.notifiers.is_none() {
            return Err(format!(
                "the notifier needs the secret \"{name}\"; a worker that restricts declared actions to listed \
                 directories gives secrets to notifiers only with `notifiers = true` in [worker]"
            ));
        }
        let value = self.secrets.get(name)?;
        if value.is_empty() { Err(format!("the secret \"{name}\" is empty")) } else { Ok(value) }
    }
}

impl Permit {
    pub(super) fn secret(&self, name: &str) -> Result<String, String> {
        self.secrets.get(name).cloned().ok_or_else(|| format!("the secret \"{name}\" is missing"))
    }

    /// Replaces the secret placeholders in `text`.
    pub(super) fn fill(&self, text: &str) -> Result<String, String> {
        secrets::fill(text, &|name| self.secret(name))
    }

    /// Identifies the destination for its rate limit. Services with one URL for all customers limit each credential.
    pub(super) fn destination_key(&self, sender: &Sender) -> Result<Vec<String>, String> {
        let mut key = match &sender.destination {
            Destination::Mail(mail) => vec![mail.server(), mail.from.address.clone()],
            Destination::Webhook(webhook) => vec![self.fill(&webhook.url)?],
        };
        key.extend(self.secrets.values().cloned());
        Ok(key)
    }

    /// Turns a server's reply into one safe line of output. Servers echo requests in parts and with their own
    /// escaping, so each word of a secret or of `private` is masked.
    pub(super) fn redact(&self, reply: &str, private: &[&str]) -> String {
        let whole = self.secrets.values().map(String::as_str);
        let words = whole.clone().chain(private.iter().copied());
        let words = words.flat_map(|text| text.split(|c: char| !c.is_ascii_alphanumeric()));
        let words = words.filter(|word| word.len() >= SECRET_WORD_BYTES_MIN);
        let mut hidden: Vec<_> = words.chain(whole).collect();
        hidden.sort_by_key(|text| std::cmp::Reverse(text.len()));
        let reply = Mask::new(self.secrets.values().cloned().collect()).text(reply);
        let reply = hidden.iter().fold(reply, |reply, text| reply.replace(text, "***"));
        sanitize::truncate_middle(&sanitize::single_line(&reply), REPLY_BYTES_MAX)
    }
}
