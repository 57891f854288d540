//! Parses query strings.

use std::borrow::Cow;

use hex::FromHex as _;

use crate::api::ApiError;
use crate::parse::{self, quoted};

/// The decoded pairs of a query string.
#[derive(Debug)]
pub(super) struct Query<'a>(Vec<(Cow<'a, str>, Cow<'a, str>)>);

impl<'a> Query<'a> {
    /// Splits and decodes a query. Invalid encoding is an error even in an unknown parameter.
    pub(super) fn parse(text: &'a str) -> Result<Self, ApiError> {
        let pairs = text.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let name = decode(name).ok_or_else(|| undecodable(name))?;
            let value = decode(value).ok_or_else(|| undecodable(value))?;
            Ok((name, value))
        });
        pairs.collect::<Result<_, _>>().map(Self)
    }

    /// Returns a parameter's first value, or an empty string if it is missing, as in Go.
    pub(super) fn text(&self, name: &str) -> &str {
        let found = self.0.iter().find(|(known, _)| known == name);
        found.map_or("", |(_, value)| value.as_ref())
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(name, _)| name.as_ref())
    }

    /// Returns all values of a parameter.
    pub(super) fn texts(&self, name: &str) -> Vec<&str> {
        let found = self.0.iter().filter(|(known, _)| known == name);
        found.map(|(_, value)| value.as_ref()).collect()
    }

    /// Parses an optional non-negative integer.
    pub(super) fn number(&self, name: &str) -> Result<Option<u64>, ApiError> {
        let text = self.text(name);
        if text.is_empty() {
            return Ok(None);
        }
        let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
        match text.parse() {
            Ok(number) if is_number => Ok(Some(number)),
            Ok(_) | Err(_) => Err(ApiError::field(name, "an integer of at least 0", quoted(text))),
        }
    }

    /// Parses a boolean, which is false by default.
    pub(super) fn boolean(&self, name: &str) -> Result<bool, ApiError> {
        let text = self.text(name);
        if text.is_empty() { Ok(false) } else { parse::boolean(name, text) }
    }
}

fn undecodable(text: &str) -> ApiError {
    ApiError::field("query", "percent-encoded UTF-8", quoted(text))
}

/// Decodes percent escapes, and `+` as a space.
pub(super) fn decode(text: &str) -> Option<Cow<'_, str>> {
    if !text.bytes().any(|byte| matches!(byte, b'%' | b'+')) {
        return Some(Cow::Borrowed(text));
    }
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        bytes.push(match byte {
            b'+' => b' ',
            b'%' => <[u8; 1]>::from_hex([rest.next()?, rest.next()?]).ok()?[0],
            other => other,
        });
    }
    String::from_utf8(bytes).ok().map(Cow::Owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_value_wins_and_unknown_names_are_ignored() {
        let query = Query::parse("b=x&action=a%2Fb+c&action=d&&empty=&flag").unwrap();
        assert_eq!(query.text("action"), "a/b c");
        assert_eq!(query.text("empty"), "");
        assert_eq!(query.text("flag"), "");
        assert_eq!(query.text("nothing"), "");
    }

    #[test]
    fn numbers_must_be_plain_digits() {
        let query = Query::parse("a=0&b=18446744073709551615&empty=").unwrap();
        assert_eq!(query.number("a"), Ok(Some(0)));
        assert_eq!(query.number("b"), Ok(Some(u64::MAX)));
        assert_eq!(query.number("empty"), Ok(None));
        for text in ["n=-1", "n=%2B1", "n=+1", "n=1.0", "n=0x1", "n=18446744073709551616", "n=٣"] {
            let error = Query::parse(text).unwrap().number("n").unwrap_err();
            let message = error.to_string();
            assert!(
                message.starts_with("n: expected an integer of at least 0, got \""),
                "{message}"
            );
        }
    }

    #[test]
    fn rejects_invalid_percent_encoding() {
        for text in ["a=%", "a=%4", "a=%zz", "%ff=1", "a=%c3%28", "other=%f0%9f"] {
            let error = Query::parse(text).unwrap_err();
            assert_eq!(error.code(), "INVALID_PARAMETERS", "{text}");
        }
    }
}
