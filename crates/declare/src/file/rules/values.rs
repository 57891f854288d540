//! The value types of rules. Each validates itself during deserialization, so errors get their key and line.

use std::fmt;
use std::num::NonZeroU32;

use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer};
use stint_core::{KeyPart, Rate, Slow, Span, limits};

use crate::action::command_line::key_parts;
use crate::schema::value;
use crate::text::{Time, duration, with_unit};
use crate::toml_text::line;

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

value!(Count => NonZeroU32, |count| count.0, |count| count.to_string());

const NOTHING: &str = "0 would block everything: use 1 or more, or remove the key";

/// A non-zero duration.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(try_from = "Time")]
pub(in crate::file) struct Period(pub(super) Span);

value!(Period => Span, |period| period.0, |span| format!("\"{span}\""));

impl TryFrom<Time> for Period {
    type Error = String;

    fn try_from(Time(time): Time) -> Result<Self, String> {
        if time.span().as_ms() == 0 {
            return Err(format!("{time} is zero: use a duration like \"10m\", or remove the key"));
        }
        Ok(Self(time.span()))
    }
}

/// A non-zero duration, or `auto`.
#[derive(Debug, Clone, Copy)]
pub(in crate::file) struct SlowValue(pub(super) Slow);

value!(SlowValue => Slow, |slow| slow.0, |slow| match slow {
    Slow::After(span) => format!("\"{span}\""),
    Slow::Auto => "\"auto\"".to_owned(),
});

impl<'de> Deserialize<'de> for SlowValue {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        with_unit(from, "s", |text| {
            if text == "auto" {
                return Ok(Self(Slow::Auto));
            }
            let time = duration(text).map_err(|error| format!("{error}, or use \"auto\""))?;
            Ok(Self(Slow::After(Period::try_from(Time(time))?.0)))
        })
    }
}

/// A rate, such as `30/m` or `100/15m`.
#[derive(Debug, Clone, Copy)]
pub(super) struct RateValue(Rate);

value!(RateValue => Rate, |rate| rate.0, |rate| format_rate(*rate));

fn format_rate(rate: Rate) -> String {
    let per = rate.per.to_string();
    let unit = per.strip_prefix('1').filter(|rest| rest.chars().all(char::is_alphabetic));
    format!("\"{}/{}\"", rate.count, unit.unwrap_or(&per))
}

impl<'de> Deserialize<'de> for RateValue {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        with_unit(from, "/m", Self::parse)
    }
}

impl RateValue {
    fn parse(text: &str) -> Result<Self, String> {
        let none = || {
            format!("{text:?} is not a rate: write it like \"30/m\" (s, m, h, d) or \"100/15m\"")
        };
        let (count, per) = text.split_once('/').ok_or_else(none)?;
        let count = count.trim().parse().map_err(|_| none())?;
        let per = per.trim();
        let one = if per.starts_with(char::is_alphabetic) { "1" } else { "" };
        let per = duration(&format!("{one}{per}")).ok().map(|time| time.span());
        let per = per.filter(|per| per.as_ms() > 0).ok_or_else(none)?;
        Ok(Self(Rate { count: NonZeroU32::new(count).ok_or(NOTHING)?, per, burst: None }))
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
        if parts.iter().all(|part| matches!(part, KeyPart::Text(_))) {
            return Err(format!(
                "{text:?} is the same for all jobs: include a parameter, as in \"{{param:customer}}\", or \
                 use max_running"
            ));
        }
        let (most, bytes) = (limits::KEY_PARTS_MAX, limits::NAME_BYTES_MAX);
        let is_long = |part: &KeyPart| part.text().len() > bytes;
        if parts.len() > most || parts.iter().any(is_long) {
            return Err(format!(
                "too long: a key can have at most {most} parts of at most {bytes} bytes each"
            ));
        }
        Ok(Self(parts))
    }
}

/// Formats a concurrency key with its placeholders.
pub(super) fn format_key(parts: &[KeyPart]) -> String {
    let format = |part: &KeyPart| match part {
        KeyPart::Text(text) => text.replace('{', "{{").replace('}', "}}"),
        KeyPart::Parameter(name) | KeyPart::Field(name) => format!("{{param:{name}}}"),
    };
    line(&parts.iter().map(format).collect::<String>())
}
