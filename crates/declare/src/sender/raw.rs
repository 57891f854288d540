//! The TOML schema of a mail or webhook notifier.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::value::SeqAccessDeserializer;
use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use stint_core::Selector;
use toml::Spanned;

use super::MailTls;
use crate::action::{Choice, WrittenBackoff};
use crate::text::Time;

/// A `[notifiers.NAME]` table that has no `action`, with its `storm` key removed.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Raw {
    pub(super) mail: Option<Mail>,
    pub(super) webhook: Option<Webhook>,
    pub(super) page_url: Option<Spanned<String>>,
    pub(super) output_bytes_max: Option<usize>,
    #[serde(rename = "where")]
    pub(super) selector: Option<Choice<Selector>>,
    pub(super) retries: Option<Spanned<u32>>,
    pub(super) backoff: Option<Spanned<WrittenBackoff>>,
    pub(super) deadline: Option<Spanned<Time>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with to, from and server")]
pub(super) struct Mail {
    pub(super) to: Spanned<Recipients>,
    pub(super) from: Spanned<String>,
    pub(super) server: Spanned<String>,
    pub(super) tls: Option<MailTls>,
    pub(super) ca: Option<Spanned<String>>,
    pub(super) user: Option<Spanned<String>>,
    pub(super) password: Option<Spanned<String>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with a url")]
pub(super) struct Webhook {
    pub(super) url: Spanned<String>,
    pub(super) form: Option<Spanned<Form>>,
    pub(super) routing_key: Option<Spanned<String>>,
    pub(super) template: Option<Spanned<String>>,
    pub(super) content_type: Option<Spanned<String>>,
    #[serde(default)]
    pub(super) headers: BTreeMap<Spanned<String>, Spanned<String>>,
    pub(super) sign: Option<Spanned<String>>,
    pub(super) ca: Option<Spanned<String>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Form {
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
        struct Either;
        impl<'de> Visitor<'de> for Either {
            type Value = Vec<String>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a list like [\"ops@example.org\"]")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Vec<String>, E> {
                Ok(vec![text.to_owned()])
            }

            fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Vec<String>, A::Error> {
                Vec::deserialize(SeqAccessDeserializer::new(list))
            }
        }
        from.deserialize_any(Either).map(Self)
    }
}
