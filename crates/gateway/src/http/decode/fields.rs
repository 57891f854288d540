//! Reads JSON values as the types of their protobuf fields. An error names the field, the expected value and the
//! actual one.

use std::collections::BTreeMap;

use serde_json::Value;
use stint_core::Refusal;
use stint_core::limits::CAPACITY_AMOUNT_MAX;
use stint_proto::schema::{Field, FieldSource, Request};
use stint_proto::v0;

use crate::api::ApiError;
use crate::http::time;
use crate::limits;
use crate::parse::{quoted, shown, timestamp};

/// The values of a request's fields. Null counts as missing.
#[derive(Debug, Default)]
pub(super) struct Fields {
    /// Each expected JSON name with its value.
    values: Vec<(&'static str, Value)>,
    /// Unknown field names, up to [`limits::UNKNOWN_FIELDS_MAX`].
    pub(super) unknown: Vec<String>,
}

impl Fields {
    /// Creates the fields from their JSON names and initial values.
    pub(super) fn new(values: Vec<(&'static str, Value)>) -> Self {
        Self { values, unknown: Vec::new() }
    }

    /// Adds a field that was not in the body.
    pub(super) fn add(&mut self, field: &Field, value: Value) {
        if !value.is_null() {
            self.values.push((field.json_name, value));
        }
    }

    pub(super) fn and(mut self, more: Self) -> Self {
        self.values.extend(more.values);
        self
    }

    /// Returns the place for a field's value, or records the name as unknown. Names match case-insensitively, as in
    /// Go's decoder. If an object repeats a name in any case, the last value wins.
    pub(super) fn slot(&mut self, sent: &str) -> Option<&mut Value> {
        let found = self.values.iter_mut().find(|(name, _)| name.eq_ignore_ascii_case(sent));
        if found.is_none() && self.unknown.len() < limits::UNKNOWN_FIELDS_MAX {
            self.unknown.push(shown(sent).to_owned());
        }
        found.map(|(_, value)| value)
    }

    /// Returns the expected JSON names.
    pub(super) fn names(&self) -> impl Iterator<Item = &'static str> {
        self.values.iter().map(|(name, _)| *name)
    }

    /// Rejects a near miss, which is probably a typo.
    pub(super) fn check_misspellings(&self, place: &str) -> Result<(), ApiError> {
        // In a cron that is sent as a job, `expires` is no misspelling of `expiresAt`.
        let is_cron = self.unknown.iter().any(|name| name == "schedule");
        for sent in self.unknown.iter().filter(|name| !is_cron || name.as_str() != "expires") {
            if let Some(meant) = Self::closest_name(self.names(), sent) {
                let problem = format!("there is no such field; do you mean {place}{meant}?");
                return Err(ApiError::invalid_value(format!("{place}{sent}"), problem));
            }
        }
        Ok(())
    }

    /// Returns the field that an unknown name is probably a misspelling of.
    fn closest_name(
        mut names: impl Iterator<Item = &'static str>,
        sent: &str,
    ) -> Option<&'static str> {
        let letters = |name: &str| {
            let letters = name.chars().filter(char::is_ascii_alphanumeric);
            letters.map(|letter| letter.to_ascii_lowercase()).collect::<String>()
        };
        let sent = letters(sent);
        names.find(|name| {
            let name = letters(name);
            // Short names tolerate fewer edits, or they would match unrelated words.
            let max_edits = match name.len() {
                0..4 => 0,
                4..8 => usize::from(name.get(..1) == sent.get(..1)),
                _ => 2,
            };
            strsim::osa_distance(&name, &sent) <= max_edits
        })
    }

    /// Returns whether the field is present and not null.
    pub(super) fn has(&self, name: &str) -> bool {
        self.values.iter().any(|(known, value)| *known == name && !value.is_null())
    }

    pub(super) fn into_request<M: Request>(mut self) -> Result<M, ApiError> {
        M::read(&mut self)
    }

    /// Removes a field and converts it with `read`, unless it is missing.
    fn take<T>(
        &mut self,
        field: &Field,
        read: impl FnOnce(&str, Value) -> Result<T, ApiError>,
    ) -> Result<Option<T>, ApiError> {
        let mut given = self.values.iter_mut().filter(|(_, value)| !value.is_null());
        let found = given.find(|(name, _)| *name == field.json_name);
        found.map(|(name, value)| read(name, value.take())).transpose()
    }
}

impl FieldSource for Fields {
    type Error = ApiError;

    fn string(&mut self, field: &Field) -> Result<Option<String>, ApiError> {
        self.take(field, |name, value| {
            if field.rule.accepts_bool && value.is_boolean() {
                Ok(value.to_string())
            } else if field.rule.comma_separated && value.is_array() {
                Ok(strings(name, value)?.join(","))
            } else {
                string(name, value)
            }
        })
    }

    fn strings(&mut self, field: &Field) -> Result<Option<Vec<String>>, ApiError> {
        self.take(field, strings)
    }

    fn bool(&mut self, field: &Field) -> Result<Option<bool>, ApiError> {
        self.take(field, |name, value| {
            value.as_bool().ok_or_else(|| wrong(name, "true or false", &value))
        })
    }

    fn uint32(&mut self, field: &Field) -> Result<Option<u32>, ApiError> {
        self.take(field, |name, value| {
            let number = if field.rule.wide { Some(number(name, &value)?) } else { value.as_u64() };
            number.and_then(|number| number.try_into().ok()).ok_or_else(|| {
                let max = field.rule.maximum.unwrap_or(u32::MAX.into());
                wrong(name, &format!("an integer from 0 to {max}"), &value)
            })
        })
    }

    fn uint64(&mut self, field: &Field) -> Result<Option<u64>, ApiError> {
        self.take(field, |name, value| number(name, &value))
    }

    fn timestamp(&mut self, field: &Field) -> Result<Option<prost_types::Timestamp>, ApiError> {
        let at = self.take(field, |name, value| time::parse(name, &string(name, value)?))?;
        Ok(at.flatten().map(timestamp))
    }

    fn string_map(&mut self, field: &Field) -> Result<Option<v0::StringMap>, ApiError> {
        self.take(field, |name, value| {
            Ok(v0::StringMap { entries: entries(name, "an object of strings", value, string)? })
        })
    }

    fn capacity_map(&mut self, field: &Field) -> Result<Option<v0::CapacityMap>, ApiError> {
        let amount = |name: &str, value: Value| {
            let got = number(name, &value)?;
            // The state machine would refuse such an amount in the same words.
            let (what, limit) = ("amount of a capacity".into(), CAPACITY_AMOUNT_MAX);
            i64::try_from(got).map_err(|_| Refusal::OverLimit { what, got, limit }.into())
        };
        self.take(field, |name, value| {
            Ok(v0::CapacityMap { entries: entries(name, "an object of integers", value, amount)? })
        })
    }

    fn message<M: Request>(&mut self, field: &Field) -> Result<Option<M>, ApiError> {
        self.take(field, |name, value| {
            let Value::Object(object) = value else { return Err(wrong(name, "an object", &value)) };
            let mut inner =
                Self::new(M::FIELDS.iter().map(|it| (it.json_name, Value::Null)).collect());
            for (name, value) in object {
                if let Some(slot) = inner.slot(&name) {
                    *slot = value;
                }
            }
            inner.check_misspellings(&format!("{name}."))?;
            let message = M::read(&mut inner)?;
            let Some(sent) = inner.unknown.first() else {
                return Ok(message);
            };
            let expected =
                if name == "filter" { "a filter parameter of GET /jobs" } else { "a known field" };
            Err(ApiError::field(format!("{name}.{sent}"), expected, "an unknown name"))
        })
    }
}

/// Reads an object whose values have one type. A null value becomes the type's default, as in Go.
fn entries<T: Default>(
    name: &str,
    expected: &str,
    value: Value,
    read: impl Fn(&str, Value) -> Result<T, ApiError>,
) -> Result<BTreeMap<String, T>, ApiError> {
    let Value::Object(entries) = value else { return Err(wrong(name, expected, &value)) };
    let mut path = format!("{name}.");
    let entries = entries.into_iter().map(|(key, value)| {
        path.replace_range(name.len() + 1.., shown(&key));
        Ok((key, if value.is_null() { T::default() } else { read(&path, value)? }))
    });
    entries.collect()
}

fn string(name: &str, value: Value) -> Result<String, ApiError> {
    if let Value::String(text) = value { Ok(text) } else { Err(wrong(name, "a string", &value)) }
}

fn strings(name: &str, value: Value) -> Result<Vec<String>, ApiError> {
    let Value::Array(all) = value else { return Err(wrong(name, "an array of strings", &value)) };
    all.into_iter().map(|one| string(name, one)).collect()
}

fn number(name: &str, value: &Value) -> Result<u64, ApiError> {
    value.as_u64().ok_or_else(|| wrong(name, "an integer of at least 0", value))
}

pub(super) fn wrong(field: &str, expected: &str, got: &Value) -> ApiError {
    ApiError::field(field, expected, kind(got))
}

/// Describes a value for an error message.
pub(super) fn kind(value: &Value) -> String {
    match value {
        Value::Null => "null".to_owned(),
        Value::Bool(value) => format!("the boolean {value}"),
        Value::Number(number) => format!("the number {number}"),
        Value::String(text) => format!("the string {}", quoted(text)),
        Value::Array(_) => "an array".to_owned(),
        Value::Object(_) => "an object".to_owned(),
    }
}
