//! Deserializes TOML tables with error recovery, so that all errors are reported and not only the first.

use std::ops::Range;

use serde::de::DeserializeOwned;
use toml::Spanned;
use toml::de::{DeTable, DeValue, ValueDeserializer};

use crate::error::KeyError;
use crate::limits::{ALL_ERRORS_BYTES_MAX, PROBLEMS_MAX};
use crate::memory::may_be_copied;

/// A deserialized table, and whether invalid keys had to be dropped from it.
pub(super) struct Read<T> {
    pub(super) value: T,
    pub(super) is_partial: bool,
}

/// Deserializes the table at `path`. After each error, it drops the offending key and tries again.
pub(super) fn table<T: DeserializeOwned>(
    path: &str,
    mut value: Spanned<DeValue<'_>>,
    errors: &mut Vec<KeyError>,
) -> Option<Read<T>> {
    if !value.get_ref().is_table() {
        errors.push(KeyError::new(&value.span(), &format!("{path}: expected a table")));
        return None;
    }
    if !may_be_copied(value.get_ref()) {
        let what = format!(
            "{path}: this table has too many keys and values; split it into smaller tables"
        );
        errors.push(KeyError::new(&value.span(), &what));
        return None;
    }
    let mut is_partial = false;
    // Bounded, because each attempt deserializes the whole table.
    for _ in 0..PROBLEMS_MAX {
        let error = match T::deserialize(ValueDeserializer::from(value.clone())) {
            Ok(value) => return Some(Read { value, is_partial }),
            Err(error) => KeyError::within(path, error),
        };
        let place = error.place.clone();
        // A missing key may be one that an earlier attempt dropped.
        if !is_partial || !error.is_missing_key {
            errors.push(error);
        }
        let DeValue::Table(table) = value.get_mut() else { return None };
        if !remove_at(table, &place) {
            return None;
        }
        is_partial = true;
    }
    None
}

/// Moves these keys into a new table. Returns `None` if none of them is present.
pub(super) fn split_off<'a>(
    value: &mut Spanned<DeValue<'a>>,
    keys: &[&str],
) -> Option<Spanned<DeValue<'a>>> {
    let DeValue::Table(table) = value.get_mut() else { return None };
    let taken: DeTable<'a> = keys.iter().filter_map(|key| table.remove_entry(*key)).collect();
    (!taken.is_empty()).then(|| Spanned::new(value.span(), DeValue::Table(taken)))
}

/// Removes the entry whose key or value is at `place`. Returns false if there is none.
fn remove_at(table: &mut DeTable<'_>, place: &Range<usize>) -> bool {
    let exists = |span: Range<usize>| span.start <= place.start && place.start < span.end;
    let mut found = None;
    for (key, value) in table.iter_mut() {
        let is_key = exists(key.span());
        if let DeValue::Table(inner) = value.get_mut()
            && !is_key
            && remove_at(inner, place)
        {
            return true;
        }
        if is_key || exists(value.span()) {
            found = Some(key.get_ref().to_string());
            break;
        }
    }
    found.is_some_and(|key| table.remove(key.as_str()).is_some())
}

/// Parses TOML, and returns its syntax errors: all of a short text, the first of a long one.
pub(super) fn parse(text: &str) -> (DeTable<'_>, Vec<toml::de::Error>) {
    if text.len() <= ALL_ERRORS_BYTES_MAX {
        let (root, errors) = DeTable::parse_recoverable(text);
        return (root.into_inner(), errors);
    }
    match DeTable::parse(text) {
        Ok(root) => (root.into_inner(), Vec::new()),
        Err(error) => (DeTable::new(), vec![error]),
    }
}

/// Calls `read` for each entry of a table.
pub(super) fn for_each<'a>(
    value: Spanned<DeValue<'a>>,
    path: &str,
    errors: &mut Vec<KeyError>,
    mut read: impl FnMut(&Spanned<String>, Spanned<DeValue<'a>>, &mut Vec<KeyError>),
) {
    let place = value.span();
    let DeValue::Table(tables) = value.into_inner() else {
        let what = format!("{path}: expected tables: write one [{path}.NAME] per entry");
        return errors.push(KeyError::new(&place, &what));
    };
    for (name, value) in tables {
        let name = Spanned::new(name.span(), name.into_inner().into_owned());
        read(&name, value, errors);
    }
}
