//! Reads a JSON object field by field, so that an error can name the field, the expected value and the actual
//! one.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Deserializer as _;
use serde::de::{IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};
use stint_core::{CapacityMap, JobSpec, Parameters};

use crate::api::ApiError;
use crate::limits;
use crate::parse::{self, quoted, shown};

/// An unparsed JSON body.
#[derive(Debug, Clone, Copy)]
pub(in crate::http) struct Json<'a>(pub(in crate::http) &'a [u8]);

/// The field names that a request accepts.
pub(super) type Names = &'static [&'static str];

/// The fields of a request object. Null counts as missing.
#[derive(Debug)]
pub(in crate::http) struct Fields {
    names: Names,
    found: Map<String, Value>,
    /// Unknown field names, up to [`limits::UNKNOWN_FIELDS_MAX`].
    pub(super) others: Vec<String>,
}

impl<'a> Json<'a> {
    /// Wraps an optional body. An empty one counts as `{}`.
    pub(in crate::http) fn or_none(bytes: &'a [u8]) -> Self {
        Self(if bytes.is_empty() { b"{}" } else { bytes })
    }

    /// Decodes the body from any supported encoding, and rejects excessive nesting.
    pub(super) fn text(self) -> Result<Cow<'a, str>, ApiError> {
        let Self(bytes) = self;
        if bytes.is_empty() {
            return Err(ApiError::InvalidJson("the body is empty; a JSON object is needed".into()));
        }
        let text = stint_text::decode(bytes).map(stint_text::normalize_spaces);
        let text = text.map_err(|error| {
            ApiError::InvalidJson(format!("the body is not valid text: {error}"))
        })?;
        check_depth(&text)?;
        Ok(text)
    }

    /// Extracts the named fields. Names match case-insensitively, as in Go's decoder. A near miss is probably
    /// a typo and is rejected. Other unknown names may come from another version and are ignored.
    pub(super) fn fields(self, names: Names) -> Result<Fields, ApiError> {
        let text = self.text()?;
        let text = &*text;
        let read = if text.trim_ascii_start().starts_with(['{', '[']) {
            read_known(text, names)
        } else {
            serde_json::from_str(text).map(Err)
        };
        match read {
            Ok(Ok(fields)) => {
                fields.check_misspellings("")?;
                Ok(fields)
            }
            Ok(Err(other)) => {
                let message = format!("the body is {}, not an object", kind(&other));
                Err(ApiError::InvalidJson(message))
            }
            Err(error) => Err(ApiError::InvalidJson(format!("the body is not JSON: {error}"))),
        }
    }
}

impl Fields {
    /// Extracts the fields of a nested object. `name` is its key in the parent, for errors.
    pub(super) fn within(
        name: &str,
        object: Map<String, Value>,
        names: Names,
    ) -> Result<Self, ApiError> {
        let mut fields = Self::none(names);
        for (name, value) in object {
            match find_name(names, &name) {
                Some(known) => drop(fields.found.insert(known.to_owned(), value)),
                None => fields.record_unknown(&name),
            }
        }
        fields.check_misspellings(&format!("{name}."))?;
        Ok(fields)
    }

    pub(super) fn none(names: Names) -> Self {
        Self { names, found: Map::new(), others: Vec::new() }
    }

    /// Records an unknown field name.
    fn record_unknown(&mut self, name: &str) {
        if self.others.len() < limits::UNKNOWN_FIELDS_MAX {
            self.others.push(shown(name).to_owned());
        }
    }

    fn check_misspellings(&self, place: &str) -> Result<(), ApiError> {
        let misspelled =
            self.others.iter().find_map(|sent| Some((sent, closest_name(self.names, sent)?)));
        misspelled.map_or(Ok(()), |(sent, suggestion)| {
            Err(ApiError::InvalidValue {
                field: format!("{place}{sent}"),
                problem: format!("there is no such field; do you mean {place}{suggestion}?"),
            })
        })
    }

    /// Returns whether the field is present and not null.
    pub(super) fn has(&self, name: &str) -> bool {
        self.found.get(name).is_some_and(|value| !value.is_null())
    }

    /// Removes and returns a field, unless it is missing or null.
    pub(super) fn take(&mut self, name: &str) -> Option<Value> {
        debug_assert!(self.names.contains(&name), "{name} is not in the list of field names");
        self.found.remove(name).filter(|value| !value.is_null())
    }

    /// Reads an optional field with `read`.
    pub(super) fn if_given<T>(
        &mut self,
        name: &str,
        read: impl Fn(&str, Value) -> Result<T, ApiError>,
    ) -> Result<Option<T>, ApiError> {
        self.take(name).map(|value| read(name, value)).transpose()
    }

    /// Reads the fields that jobs and crons share.
    pub(super) fn spec(&mut self) -> Result<JobSpec, ApiError> {
        Ok(JobSpec {
            action: self.text("action")?,
            parameters: self.texts("parameters")?,
            capacity_map: self.amounts("capacityMap")?,
            deadline: parse::timeout("deadline", &self.text("deadline")?)?,
            stop_timeout: parse::timeout("stopTimeout", &self.text("stopTimeout")?)?,
        })
    }

    /// Reads a string, which is empty by default.
    pub(super) fn text(&mut self, name: &str) -> Result<String, ApiError> {
        self.take(name).map_or_else(|| Ok(String::new()), |value| text(name, value))
    }

    /// Reads a string or an array of strings, which it joins with commas.
    pub(super) fn text_or_texts(&mut self, name: &str) -> Result<String, ApiError> {
        match self.take(name) {
            Some(Value::Array(texts)) => {
                let texts = texts.into_iter().map(|value| text(name, value));
                Ok(texts.collect::<Result<Vec<_>, _>>()?.join(","))
            }
            Some(value) => text(name, value),
            None => Ok(String::new()),
        }
    }

    /// Reads an array of names, which is empty by default.
    pub(super) fn names(&mut self, name: &str) -> Result<BTreeSet<String>, ApiError> {
        match self.take(name) {
            None => Ok(BTreeSet::new()),
            Some(Value::Array(names)) => names.into_iter().map(|one| text(name, one)).collect(),
            Some(other) => Err(wrong(name, "an array of strings", &other)),
        }
    }

    /// Reads a boolean or a string, as a string.
    pub(super) fn flag_or_text(&mut self, name: &str) -> Result<String, ApiError> {
        match self.take(name) {
            Some(Value::Bool(flag)) => Ok(flag.to_string()),
            Some(value) => text(name, value),
            None => Ok(String::new()),
        }
    }

    /// Reads an optional 32-bit count. `max` is used only in the error message.
    pub(super) fn count_if_given(&mut self, name: &str, max: u32) -> Result<Option<u32>, ApiError> {
        let Some(value) = self.take(name) else { return Ok(None) };
        let number = value.as_u64().and_then(|number| u32::try_from(number).ok());
        let expected = || wrong(name, &format!("an integer from 0 to {max}"), &value);
        number.map(Some).ok_or_else(expected)
    }

    /// Reads an object of strings.
    pub(super) fn texts(&mut self, name: &str) -> Result<Option<Parameters>, ApiError> {
        let entries = self.entries(name, "an object of strings", text)?;
        Ok(entries.map(Parameters::from))
    }

    /// Reads an object of non-negative integers.
    pub(super) fn amounts(&mut self, name: &str) -> Result<Option<CapacityMap>, ApiError> {
        let entries = self.entries(name, "an object of integers", number)?;
        Ok(entries.map(CapacityMap::from_iter))
    }

    /// Reads an optional object whose values have one type. A null value becomes the type's default, as in
    /// Go.
    fn entries<T: Default>(
        &mut self,
        name: &str,
        expected: &str,
        read: impl Fn(&str, Value) -> Result<T, ApiError>,
    ) -> Result<Option<BTreeMap<String, T>>, ApiError> {
        match self.take(name) {
            None => Ok(None),
            Some(Value::Object(entries)) => {
                let entries = entries.into_iter().map(|(key, value)| {
                    if value.is_null() {
                        return Ok((key, T::default()));
                    }
                    let value = read(&format!("{name}.{}", shown(&key)), value)?;
                    Ok((key, value))
                });
                entries.collect::<Result<_, _>>().map(Some)
            }
            Some(other) => Err(wrong(name, expected, &other)),
        }
    }
}

/// Looks up a field name case-insensitively. If an object repeats a name in any case, the last value wins.
fn find_name(names: Names, sent: &str) -> Option<&'static str> {
    names.iter().copied().find(|name| name.eq_ignore_ascii_case(sent))
}

/// Returns the field that an unknown name is probably a misspelling of.
fn closest_name(names: Names, sent: &str) -> Option<&'static str> {
    let letters = |name: &str| {
        let letters = name.chars().filter(char::is_ascii_alphanumeric);
        letters.map(|letter| letter.to_ascii_lowercase()).collect::<String>()
    };
    let sent = letters(sent);
    names.iter().copied().find(|name| {
        let name = letters(name);
        // Short names tolerate fewer edits, or they would match unrelated words.
        let max_edits = match name.len() {
            0..4 => 0,
            4..8 => 1,
            _ => 2,
        };
        strsim::osa_distance(&name, &sent) <= max_edits
    })
}

/// Parses the known fields of an object. For an array it returns an empty array as the `Err` value. Unknown
/// values are skipped without being built, because 1 MB of JSON can become 14 MB of values.
fn read_known(text: &str, names: Names) -> serde_json::Result<Result<Fields, Value>> {
    struct Known(Names);

    impl<'de> Visitor<'de> for Known {
        type Value = Result<Fields, Value>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
            let mut fields = Fields::none(self.0);
            while let Some(name) = map.next_key::<String>()? {
                if let Some(known) = find_name(self.0, &name) {
                    fields.found.insert(known.to_owned(), map.next_value()?);
                } else {
                    map.next_value::<IgnoredAny>()?;
                    fields.record_unknown(&name);
                }
            }
            Ok(Ok(fields))
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Self::Value, A::Error> {
            while seq.next_element::<IgnoredAny>()?.is_some() {}
            Ok(Err(Value::Array(Vec::new())))
        }
    }

    let mut json = serde_json::Deserializer::from_str(text);
    let read = json.deserialize_any(Known(names))?;
    json.end()?;
    Ok(read)
}

pub(super) fn text(name: &str, value: Value) -> Result<String, ApiError> {
    if let Value::String(text) = value { Ok(text) } else { Err(wrong(name, "a string", &value)) }
}

#[expect(clippy::needless_pass_by_value, reason = "all field readers share one signature")]
pub(super) fn number(name: &str, value: Value) -> Result<u64, ApiError> {
    value.as_u64().ok_or_else(|| wrong(name, "an integer of at least 0", &value))
}

#[expect(clippy::needless_pass_by_value, reason = "all field readers share one signature")]
pub(super) fn boolean(name: &str, value: Value) -> Result<bool, ApiError> {
    value.as_bool().ok_or_else(|| wrong(name, "true or false", &value))
}

pub(super) fn wrong(field: &str, expected: &str, got: &Value) -> ApiError {
    ApiError::field(field, expected, kind(got))
}

/// Describes a value for an error message.
fn kind(value: &Value) -> String {
    match value {
        Value::Null => "null".to_owned(),
        Value::Bool(value) => format!("the boolean {value}"),
        Value::Number(number) => format!("the number {number}"),
        Value::String(text) => format!("the string {}", quoted(text)),
        Value::Array(_) => "an array".to_owned(),
        Value::Object(_) => "an object".to_owned(),
    }
}

/// Rejects deep nesting before the recursive parser sees it.
fn check_depth(text: &str) -> Result<(), ApiError> {
    let (mut depth, mut is_in_string, mut is_escaped) = (0_usize, false, false);
    for byte in text.bytes() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' if is_in_string => is_escaped = true,
            b'"' => is_in_string = !is_in_string,
            b'[' | b'{' if !is_in_string => depth += 1,
            b']' | b'}' if !is_in_string => depth = depth.saturating_sub(1),
            _ => {}
        }
        if depth > limits::JSON_DEPTH_MAX {
            let message = format!("the body is nested deeper than {}", limits::JSON_DEPTH_MAX);
            return Err(ApiError::InvalidJson(message));
        }
    }
    Ok(())
}
