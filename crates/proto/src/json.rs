//! Serializes timestamps for the v0 JSON.

use std::fmt;

use prost_types::Timestamp;
use serde::{Serialize, Serializer};

/// Formats as RFC 3339 in UTC, without trailing zeros in the fraction, as Go does.
struct Rfc3339<'a>(&'a Timestamp);

impl fmt::Display for Rfc3339<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.0.to_string();
        match text.strip_suffix('Z').filter(|text| text.contains('.')) {
            Some(text) => write!(f, "{}Z", text.trim_end_matches('0').trim_end_matches('.')),
            None => f.write_str(&text),
        }
    }
}

impl Serialize for Rfc3339<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Serializes an optional timestamp. Absent ones are skipped by their field attribute.
pub(crate) fn time<S: Serializer>(
    at: &Option<Timestamp>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    at.as_ref().map(Rfc3339).serialize(serializer)
}

/// Serializes a timestamp that v0 requires. An absent one is the start of the year 9999, which no check finds overdue.
pub(crate) fn time_or_never<S: Serializer>(
    at: &Option<Timestamp>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    const NEVER: Timestamp = Timestamp { seconds: 253_370_764_800, nanos: 0 };
    Rfc3339(at.as_ref().unwrap_or(&NEVER)).serialize(serializer)
}

pub(crate) fn times<S: Serializer>(all: &[Timestamp], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(all.iter().map(Rfc3339))
}
