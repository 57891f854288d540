//! The value types of rules. Each validates itself during deserialization, so errors get their key and line.

use std::collections::BTreeSet;
use std::fmt;
use std::num::NonZeroU32;

use serde::de::value::SeqAccessDeserializer;
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use stint_core::{KeyPart, Notify, Occasion, Span, limits};

use crate::command_line::key_parts;
use crate::names::check_label;
use crate::text::{Time, duration, with_unit};

/// A positive number of jobs or messages.
#[derive(Debug, Clone, Copy)]
pub(super) struct Count(pub(super) NonZeroU32);

impl<'de> Deserialize<'de> for Count {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Number;
        impl Visitor<'_> for Number {
            type Value = Count;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a whole number without quotes")
            }

            fn visit_i64<E: Error>(self, number: i64) -> Result<Count, E> {
                let out =
                    |_| E::custom(format!("{number} is out of range: expected 1 to {}", u32::MAX));
                let count = NonZeroU32::new(u32::try_from(number).map_err(out)?);
                count.map(Count).ok_or_else(|| E::custom(NOTHING))
            }
        }
        from.deserialize_any(Number)
    }
}

const NOTHING: &str = "0 would block everything: use 1 or more, or remove the key";

/// A non-zero duration.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(try_from = "Time")]
pub(in crate::file) struct Period(pub(super) Span);

impl TryFrom<Time> for Period {
    type Error = String;

    fn try_from(Time(time): Time) -> Result<Self, String> {
        if time.span().as_ms() == 0 {
            return Err(format!("{time} is zero: use a duration like \"10m\", or remove the key"));
        }
        Ok(Self(time.span()))
    }
}

/// A rate, such as `30/m` or `100/15m`.
#[derive(Debug, Clone, Copy)]
pub(super) struct RateValue {
    pub(super) count: NonZeroU32,
    pub(super) per: Span,
}

impl<'de> Deserialize<'de> for RateValue {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        with_unit(from, "/m")
    }
}

impl TryFrom<String> for RateValue {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let none = || {
            format!("{text:?} is not a rate: write it like \"30/m\" (s, m, h, d) or \"100/15m\"")
        };
        let (count, per) = text.split_once('/').ok_or_else(none)?;
        let count = count.trim().parse().map_err(|_| none())?;
        let per = per.trim();
        let one = if per.starts_with(char::is_alphabetic) { "1" } else { "" };
        let per = duration(&format!("{one}{per}")).ok().map(|time| time.span());
        let per = per.filter(|per| per.as_ms() > 0).ok_or_else(none)?;
        Ok(Self { count: NonZeroU32::new(count).ok_or(NOTHING)?, per })
    }
}

/// A concurrency key.
#[derive(Debug, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Key(pub(super) Vec<KeyPart>);

impl TryFrom<String> for Key {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let parts = key_parts(&text)?;
        if !parts.iter().any(|part| matches!(part, KeyPart::Parameter(_))) {
            return Err(format!(
                "{text:?} is the same for all jobs: include a parameter, as in \"{{param:customer}}\", or \
                 use max_running"
            ));
        }
        let (most, bytes) = (limits::KEY_PARTS_MAX, limits::NAME_BYTES_MAX);
        let is_long =
            |(KeyPart::Text(text) | KeyPart::Parameter(text)): &KeyPart| text.len() > bytes;
        if parts.len() > most || parts.iter().any(is_long) {
            return Err(format!(
                "too long: a key can have at most {most} parts of at most {bytes} bytes each"
            ));
        }
        Ok(Self(parts))
    }
}

/// A list of notifier or limit names. A single name may be written without brackets.
#[derive(Debug, Default)]
pub(super) struct Names<const MAX: usize>(pub(super) BTreeSet<String>);

impl<'de, const MAX: usize> Deserialize<'de> for Names<MAX> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct OneOrMore;
        impl<'de> Visitor<'de> for OneOrMore {
            type Value = BTreeSet<String>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a name, or a list like [\"one\", \"other\"]")
            }

            fn visit_str<E: Error>(self, name: &str) -> Result<Self::Value, E> {
                Ok([name.to_owned()].into())
            }

            fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Self::Value, A::Error> {
                BTreeSet::deserialize(SeqAccessDeserializer::new(list))
            }
        }
        let names = from.deserialize_any(OneOrMore)?;
        if names.len() > MAX {
            return Err(Error::custom(format!(
                "too many names ({}); the limit is {MAX}",
                names.len()
            )));
        }
        for name in &names {
            check_label(name).map_err(|why| Error::custom(format!("{name:?}: {why}")))?;
        }
        Ok(Self(names))
    }
}

/// The value of `notify`.
#[derive(Debug, Default)]
pub(in crate::file) struct NotifyTable(pub(in crate::file) Notify);

impl<'de> Deserialize<'de> for NotifyTable {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Table;
        impl<'de> Visitor<'de> for Table {
            type Value = NotifyTable;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a table like { failure = [\"ops\"] }")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<NotifyTable, A::Error> {
                let mut notify = Notify::new();
                while let Some(When(occasion)) = map.next_key()? {
                    let names: Names<{ limits::NOTIFY_NAMES_MAX }> = map.next_value()?;
                    notify.insert(occasion, names.0);
                }
                Ok(NotifyTable(notify))
            }
        }
        from.deserialize_any(Table)
    }
}

/// A key of `notify`.
#[derive(Deserialize)]
#[serde(try_from = "String")]
struct When(Occasion);

impl TryFrom<String> for When {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        Occasion::DECLARED.into_iter().find(|one| one.name() == name).map(Self).ok_or_else(|| {
            let known = Occasion::DECLARED.map(Occasion::name).join(", ");
            format!("unknown key {name:?}; expected one of {known}")
        })
    }
}
