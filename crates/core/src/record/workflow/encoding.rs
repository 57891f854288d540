//! Passes the encoding of a result on to the steps that read it, or a part of it.
//!
//! An encoding is a JSON tree with the shape of its value, as `docs/reference/values.md` describes. Only client libraries
//! know the types in it.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use super::json::JsonReader;
use crate::record::limits::ENCODING_BYTES_MAX;

/// The encoding of a value whose type is not known.
const ANY: &str = r#"{"type":"any"}"#;

/// The encoding of a value that is exactly what its JSON says.
const PLAIN: &str = "{}";

/// Checks whether a text from a client or a job can be stored as an encoding.
pub fn is_encoding(text: &str) -> bool {
    text.len() <= ENCODING_BYTES_MAX
        && serde_json::from_str::<BTreeMap<String, &RawValue>>(text).is_ok()
}

/// Returns the encoding of the part of a value at `path`.
pub(super) fn of_part<'a, 'p>(
    reader: &mut JsonReader<'a>,
    whole: &'a str,
    path: impl IntoIterator<Item = &'p String>,
) -> &'a str {
    path.into_iter().fold(whole, |tree, name| of_member(reader, tree, name).unwrap_or(PLAIN))
}

fn of_member<'a>(reader: &mut JsonReader<'a>, tree: &'a str, name: &str) -> Option<&'a str> {
    let mut get = |tree: &'a str, name: &str| reader.member(tree, name).map(RawValue::get);
    if matches!(get(tree, "type"), Some(r#""any""# | r#""other""#)) {
        return Some(ANY);
    }
    if let Some(items) = get(tree, "items") {
        let index = get(tree, "at").and_then(|all| get(all, name));
        return get(items, index.unwrap_or("0"));
    }
    get(tree, "fields").and_then(|all| get(all, name)).or_else(|| get(tree, "rest"))
}

/// Returns the encoding of a parameter that is filled with the JSON `value`, of which a string loses its quotes. A
/// version belongs to the action that wrote the value, so it is left out.
pub(super) fn of_parameter(tree: &str, value: &str) -> Option<String> {
    let mut keys: BTreeMap<String, &RawValue> = serde_json::from_str(tree).ok()?;
    keys.retain(|key, _| key != "version" && key != "text");
    if value.starts_with('"') {
        keys.insert("text".to_owned(), RawValue::TRUE);
    }
    serde_json::to_string(&keys).ok()
}

/// Returns the encoding of a list from those of its items, which are empty if unknown.
pub fn encoding_of_list(items: &[String]) -> Option<String> {
    let (mut indexes, mut distinct) = (BTreeMap::new(), Vec::new());
    let at = items.iter().map(|item| {
        *indexes.entry(item).or_insert_with(|| {
            distinct.push(if item.is_empty() { ANY } else { item });
            distinct.len() - 1
        })
    });
    let at: serde_json::Value = at.collect();
    let at = if distinct.len() > 1 { format!(r#","at":{at}"#) } else { String::new() };
    let is_known = items.iter().any(|item| !item.is_empty());
    is_known.then(|| format!(r#"{{"items":[{}]{at}}}"#, distinct.join(",")))
}
