//! Reads fields and items from results in JSON.
//!
//! Values are copied as text and never converted to numbers, so they arrive exactly as they were written. The
//! problems become part of the state, so they do not quote the parser, whose wording may differ between versions.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::value::RawValue;
use serde_json::{Value, from_str};

use crate::record::{JobResult, Phrase, limits};

/// The number of characters of an unexpected text that a message shows.
const EXCERPT_CHARS_MAX: usize = 40;

/// Reads fields from JSON texts. It parses each text, array and object only once, because the templates of one step can
/// have thousands of placeholders.
#[derive(Default)]
pub(crate) struct JsonReader<'a> {
    /// The value of each text, or `None` if it is not JSON.
    texts: BTreeMap<Location, Option<&'a RawValue>>,
    arrays: BTreeMap<Location, Option<Vec<&'a RawValue>>>,
    objects: BTreeMap<Location, Option<BTreeMap<String, &'a RawValue>>>,
}

/// The address and length of a text. They only identify it in a cache, and so cannot influence the state.
type Location = (usize, usize);

fn location(text: &str) -> Location {
    (text.as_ptr().addr(), text.len())
}

impl<'a> JsonReader<'a> {
    /// Returns the value at a path of field names and array indexes. A string loses its quotes.
    pub(super) fn value_at(
        &mut self,
        text: &'a str,
        path: &[String],
    ) -> Result<Cow<'a, str>, Phrase> {
        let value = self.json_at(text, path)?;
        let string = value.starts_with('"').then(|| from_str(value).ok()).flatten();
        Ok(string.map_or(Cow::Borrowed(value), Cow::Owned))
    }

    /// Returns the JSON text at a path.
    pub(super) fn json_at(&mut self, text: &'a str, path: &[String]) -> Result<&'a str, Phrase> {
        let parsed = self.texts.entry(location(text)).or_insert_with(|| from_str(text).ok());
        let mut value = parsed.ok_or_else(|| Phrase::not_json(&excerpt(text)))?;
        for name in path {
            let missing = || Phrase::no_field(name, &excerpt(value.get()));
            value = self.member(value.get(), name).ok_or_else(missing)?;
        }
        Ok(value.get())
    }

    pub(super) fn member(&mut self, text: &'a str, name: &str) -> Option<&'a RawValue> {
        if let Ok(index) = name.parse::<usize>()
            && let Some(items) =
                self.arrays.entry(location(text)).or_insert_with(|| from_str(text).ok())
        {
            return items.get(index).copied();
        }
        let fields = self.objects.entry(location(text)).or_insert_with(|| from_str(text).ok());
        fields.as_ref()?.get(name).copied()
    }
}

/// Returns the field that `NAME.FIELD.FIELD` selects in the parameter `NAME`, which `get` looks up. A string loses its quotes.
pub(crate) fn json_field<'a>(
    path: &str,
    get: impl FnOnce(&str) -> Option<&'a str>,
) -> Option<Cow<'a, str>> {
    let (name, fields) = path.split_once('.')?;
    let fields: Vec<_> = fields.split('.').map(str::to_owned).collect();
    JsonReader::default().value_at(get(name)?, &fields).ok()
}

/// Splits a JSON array into the JSON texts of its items.
pub(crate) fn items_of(text: &str) -> Result<Vec<&str>, Phrase> {
    let items: Vec<&RawValue> = from_str(text).map_err(|_| Phrase::not_array(&excerpt(text)))?;
    if items.len() > limits::ITEMS_MAX {
        return Err(Phrase::too_many_items(items.len(), limits::ITEMS_MAX));
    }
    Ok(items.into_iter().map(RawValue::get).collect())
}

/// Removes the line break that `echo` puts at the end of a result.
pub(super) fn without_last_newline(text: &str) -> &str {
    text.strip_suffix('\n').unwrap_or(text)
}

/// Quotes the start of a text, with control characters escaped.
fn excerpt(text: &str) -> String {
    let text = without_last_newline(text);
    let start: String = text.chars().take(EXCERPT_CHARS_MAX).collect();
    let more = if start.len() < text.len() { "..." } else { "" };
    format!("{}{more}", Value::String(start))
}

impl JobResult {
    /// Returns the result as later steps read it: without a byte-order mark, and with Unix line endings.
    pub(crate) fn for_steps(&self) -> Self {
        match self {
            Self::Inline(text) if text.starts_with('\u{feff}') || text.contains("\r\n") => {
                Self::Inline(text.trim_start_matches('\u{feff}').replace("\r\n", "\n").into())
            }
            Self::Inline(_) | Self::Reference { .. } => self.clone(),
        }
    }

    /// Returns the result as one element of the gathered results of a fan-out: unchanged if it is JSON, and
    /// otherwise as a string.
    pub fn to_json(&self) -> String {
        match &self.for_steps() {
            Self::Inline(text) => from_str::<&RawValue>(text).map_or_else(
                |_| Value::from(without_last_newline(text)).to_string(),
                |value| value.get().to_owned(),
            ),
            Self::Reference { location, bytes, sha256 } => {
                let location = Value::from(location.as_str());
                let sha256 = hex::encode(sha256);
                format!(r#"{{"location":{location},"bytes":{bytes},"sha256":"{sha256}"}}"#)
            }
        }
    }
}
