//! Parses a JSON body into the values of the expected fields.

use std::borrow::Cow;
use std::fmt;

use serde::Deserializer as _;
use serde::de::{IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

use super::fields::{Fields, kind};
use crate::api::ApiError;
use crate::limits;

/// Fills the fields from a JSON object.
pub(super) fn parse(bytes: &[u8], fields: Fields) -> Result<Fields, ApiError> {
    let text = text(bytes)?;
    let read = if text.trim_ascii_start().starts_with(['{', '[']) {
        let mut json = serde_json::Deserializer::from_str(&text);
        json.deserialize_any(fields).and_then(|read| json.end().map(|()| read))
    } else {
        serde_json::from_str(&text).map(Err)
    };
    let message = match read {
        Ok(Ok(fields)) => return fields.check_misspellings("").map(|()| fields),
        Ok(Err(other)) => format!("the body is {}, not an object", kind(&other)),
        Err(error) => format!("the body is not JSON: {error}"),
    };
    Err(ApiError::InvalidJson(message))
}

/// Decodes a body from any supported encoding, and rejects excessive nesting.
pub(super) fn text(bytes: &[u8]) -> Result<Cow<'_, str>, ApiError> {
    if bytes.is_empty() {
        return Err(ApiError::InvalidJson("the body is empty; a JSON object is needed".into()));
    }
    let text = stint_text::decode(bytes).map(stint_text::normalize_spaces);
    let text = text
        .map_err(|error| ApiError::InvalidJson(format!("the body is not valid text: {error}")))?;
    check_depth(&text)?;
    Ok(text)
}

/// Unknown values are skipped without being built, because 1 MB of JSON can become 14 MB of values. For the same
/// reason, an array in place of the object yields an empty array as the `Err` value.
impl<'de> Visitor<'de> for Fields {
    type Value = Result<Self, Value>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self::Value, A::Error> {
        while let Some(name) = map.next_key::<String>()? {
            if let Some(value) = self.slot(&name) {
                *value = map.next_value()?;
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(Ok(self))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Self::Value, A::Error> {
        while seq.next_element::<IgnoredAny>()?.is_some() {}
        Ok(Err(Value::Array(Vec::new())))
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
