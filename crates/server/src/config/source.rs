//! Parses a configuration with its overrides, and maps errors to their source location.

use std::borrow::Cow;
use std::ops::Range;
use std::path::Path;

use stint_declare::KeyError;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::Error;
use super::layers::{Origin, ParsedOverride};

/// A configuration's text, its path and its overrides.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ConfigText<'a> {
    pub(crate) file: &'a Path,
    pub(crate) text: &'a str,
    pub(crate) parts: &'a [ParsedOverride],
}

impl<'a> ConfigText<'a> {
    /// Creates a source without overrides.
    #[cfg(test)]
    pub(crate) fn of_file(file: &'a Path, text: &'a str) -> Self {
        Self { file, text, parts: &[] }
    }

    /// Returns whether this configures a replica, as opposed to a remote worker or only actions.
    pub(crate) fn is_replica(self) -> Result<bool, Error> {
        Ok(self.tree()?.get_ref().contains_key("replica"))
    }

    /// Deserializes the text with its overrides.
    pub(crate) fn parse<T: serde::de::DeserializeOwned>(self) -> Result<T, Error> {
        let tree = self.tree()?;
        if let Some(invalid) = stint_declare::misplaced(tree.get_ref()) {
            return Err(self.at(&invalid));
        }
        T::deserialize(toml::Deserializer::from(tree)).map_err(|error| self.parse_error(error))
    }

    /// Parses the file and applies the overrides.
    pub(crate) fn tree(self) -> Result<Spanned<DeTable<'a>>, Error> {
        let mut root = DeTable::parse(self.text).map_err(|error| self.parse_error(error))?;
        for part in self.parts {
            let value = self.value(part)?;
            self.put(root.get_mut(), part, value)?;
        }
        Ok(root)
    }

    /// Parses an override's value as TOML, falling back to a plain string.
    fn value(self, part: &'a ParsedOverride) -> Result<Spanned<DeValue<'a>>, Error> {
        let written = part.value();
        let as_string =
            || Spanned::new(part.place.clone(), DeValue::String(Cow::Borrowed(written)));
        let mut table = match DeTable::parse(&part.text) {
            Ok(table) => table.into_inner(),
            Err(error) if written.starts_with(['{', '[', '"', '\'']) => {
                return Err(self.parse_error(error));
            }
            Err(_) => return Ok(as_string()),
        };
        // A value with a newline could define a second key.
        let has_one_key = table.len() == 1;
        let value = table.remove(ParsedOverride::KEY).filter(|_| has_one_key);
        let has_wrong_type =
            |value: &Spanned<DeValue<'_>>| part.takes_string() && !value.get_ref().is_str();
        Ok(value.filter(|value| !has_wrong_type(value)).unwrap_or_else(as_string))
    }

    /// Inserts a value at its path. Defaults never replace an existing value.
    fn put(
        self,
        root: &mut DeTable<'a>,
        part: &'a ParsedOverride,
        value: Spanned<DeValue<'a>>,
    ) -> Result<(), Error> {
        let Some((last, tables)) = part.path.split_last() else { return Ok(()) };
        let key = |name: &'a str| Spanned::new(part.place.clone(), Cow::Borrowed(name));
        let mut table = root;
        for name in tables {
            let place = part.place.clone();
            let inner = table
                .entry(key(name))
                .or_insert_with(|| Spanned::new(place, DeValue::Table(DeTable::new())));
            let DeValue::Table(inner) = inner.get_mut() else {
                let message = format!("{}: {name} is not a table", part.path.join("."));
                return Err(self.error_at(&part.place, &message));
            };
            table = inner;
        }
        if part.origin == Origin::Default {
            table.entry(key(last)).or_insert(value);
        } else {
            table.remove(last.as_str());
            table.insert(key(last), value);
        }
        Ok(())
    }

    /// Converts a TOML parser error.
    fn parse_error(self, error: toml::de::Error) -> Error {
        self.at(&KeyError::from(error))
    }

    /// Converts a validation error from `stint_declare`.
    pub(crate) fn at(self, invalid: &KeyError) -> Error {
        self.error_at(&invalid.place, &invalid.message)
    }

    /// Creates an error at the given span.
    pub(crate) fn error_at(self, place: &Range<usize>, message: &str) -> Error {
        let message = message.to_owned();
        if let Some(part) = self.part_at(place) {
            return Error::Override { origin: part.origin.to_string(), message };
        }
        let (line, column) = self.line_and_column(place);
        Error::Invalid { file: self.file.to_owned(), line, column, message }
    }

    /// Describes where the value at the given span comes from.
    pub(crate) fn origin(self, place: &Range<usize>) -> String {
        match self.part_at(place) {
            Some(part) => part.origin.to_string(),
            None => format!("{}:{}", self.file.display(), self.line_and_column(place).0),
        }
    }

    fn part_at(self, place: &Range<usize>) -> Option<&'a ParsedOverride> {
        // The end is inclusive, because errors about missing input point just past the value.
        let is_in = |part: &&ParsedOverride| {
            part.place.start <= place.start && place.start <= part.place.end
        };
        self.parts.iter().find(is_in)
    }

    fn line_and_column(self, place: &Range<usize>) -> (usize, usize) {
        let before = self.text.get(..place.start).unwrap_or(self.text);
        let line = before.matches('\n').count() + 1;
        let column = before.rsplit('\n').next().map_or(0, |text| text.chars().count()) + 1;
        (line, column)
    }
}
