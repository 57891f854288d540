//! The `backoff` key of an action or notifier: either a fixed duration or a table that describes growth.

use std::fmt;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use stint_core::{Backoff, limits};
use toml::Spanned;

use crate::error::Errors;
use crate::schema::{Table, table, value};
use crate::text::{Delay, duration, format_span};

/// The value of `backoff`, before validation.
#[derive(Debug)]
pub(crate) struct BackoffValue(Backoff);

table! {
    struct BackoffTable for backoff: Backoff, default Backoff::constant(backoff.first);
    first: Delay = format_span(backoff.first),
    factor_percent: Option<u32> => factor_percent,
    max: Option<Delay> => max,
    jitter_percent: Option<u32> => jitter_percent,
}

value!(BackoffValue => Backoff, |raw| raw.0, |backoff| format_backoff(*backoff));

fn format_backoff(backoff: Backoff) -> String {
    if backoff == Backoff::constant(backoff.first) {
        return format_span(backoff.first);
    }
    BackoffTable::write(&backoff).into_inline()
}

impl<'de> Deserialize<'de> for BackoffValue {
    /// Implemented by hand, because serde's error for an untagged enum does not say what is wrong.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Either;
        impl<'de> Visitor<'de> for Either {
            type Value = Backoff;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a duration like \"10s\", or a table with the key \"first\"")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Backoff, E> {
                Ok(Backoff::constant(duration(text).map_err(E::custom)?.span()))
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Backoff, A::Error> {
                let table = BackoffTable::deserialize(MapAccessDeserializer::new(map))?;
                let constant = Backoff::constant(table.first.span());
                Ok(table.read(constant))
            }
        }
        deserializer.deserialize_any(Either).map(Self)
    }
}

pub(crate) fn check_backoff(errors: &mut Errors, raw: Option<&Spanned<BackoffValue>>) {
    let Some(raw) = raw else { return };
    let Backoff { first, factor_percent, max, jitter_percent } = raw.get_ref().0;
    let mut report = |what: &str| errors.report(raw, "backoff", what);
    let most = limits::BACKOFF_FACTOR_MAX;
    if !(100..=most).contains(&factor_percent) {
        report(&format!("factor_percent is {factor_percent}: expected 100 (no growth) to {most}"));
    }
    if jitter_percent > 100 {
        report(&format!("jitter_percent is {jitter_percent}: expected 0 to 100"));
    }
    if first.max(max.unwrap_or_default()) > limits::BACKOFF_MAX {
        report("a retry delay must be at most 168h (one week)");
    }
    if max.is_some_and(|max| max < first) {
        report("max is less than first");
    }
}
