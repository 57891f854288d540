//! A recursive-descent parser for selectors.
//!
//! ```text
//! any   = all { "||" all }
//! all   = one { "&&" one }
//! one   = "!" one | "(" any ")" | word [ ("==" | "!=") value ]
//! value = word | text in single or double quotes
//! ```

use thiserror::Error;

use super::Condition;
use crate::record::labels::is_word_char;
use crate::record::limits::{SELECTOR_BYTES_MAX, SELECTOR_DEPTH_MAX};

/// An error from parsing a selector.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("at character {at}: {problem}")]
pub struct ParseSelectorError {
    /// The character position, from 1.
    pub at: usize,
    pub problem: String,
}

type Parsed<T> = Result<T, ParseSelectorError>;

pub(super) fn parse(text: &str) -> Parsed<Condition> {
    let mut reader = Reader { text, rest: text };
    if text.len() > SELECTOR_BYTES_MAX {
        reader.take(text.floor_char_boundary(SELECTOR_BYTES_MAX));
        return Err(reader.error(format!("longer than the limit of {SELECTOR_BYTES_MAX} bytes")));
    }
    let condition = reader.any(0)?;
    if reader.rest.is_empty() { Ok(condition) } else { Err(reader.expected("`&&` or `||`")) }
}

struct Reader<'a> {
    text: &'a str,
    rest: &'a str,
}

impl<'a> Reader<'a> {
    fn any(&mut self, depth: usize) -> Parsed<Condition> {
        let mut all = vec![self.all(depth)?];
        while self.consume("||") {
            all.push(self.all(depth)?);
        }
        Ok(<[_; 1]>::try_from(all).map_or_else(Condition::Any, |[one]| one))
    }

    fn all(&mut self, depth: usize) -> Parsed<Condition> {
        let mut all = vec![self.one(depth)?];
        while self.consume("&&") {
            all.push(self.one(depth)?);
        }
        Ok(<[_; 1]>::try_from(all).map_or_else(Condition::All, |[one]| one))
    }

    fn one(&mut self, depth: usize) -> Parsed<Condition> {
        if depth > SELECTOR_DEPTH_MAX {
            return Err(self.error(format!("nested more than {SELECTOR_DEPTH_MAX} levels deep")));
        }
        if self.consume("!") {
            return Ok(Condition::Not(Box::new(self.one(depth + 1)?)));
        }
        if self.consume("(") {
            let inner = self.any(depth + 1)?;
            return if self.consume(")") { Ok(inner) } else { Err(self.expected("`)`")) };
        }
        let name = self.word("a label, as in `gpu && zone != us`")?;
        if self.consume("==") {
            Ok(Condition::Is(name, self.value()?))
        } else if self.consume("!=") {
            Ok(Condition::Not(Box::new(Condition::Is(name, self.value()?))))
        } else if self.rest.starts_with('=') {
            Err(self.error("write `==` to compare, not `=`".to_owned()))
        } else {
            Ok(Condition::Has(name))
        }
    }

    fn value(&mut self) -> Parsed<String> {
        let Some(quote) = ["\"", "'"].into_iter().find(|quote| self.consume(quote)) else {
            return self.word("a value (in quotes if it has special characters)");
        };
        let value = self.take_while(|letter| !letter.is_control() && !quote.contains(letter));
        self.rest =
            self.rest.strip_prefix(quote).ok_or_else(|| self.expected("a closing quote"))?;
        Ok(value.to_owned())
    }

    fn word(&mut self, what: &str) -> Parsed<String> {
        match self.take_while(is_word_char) {
            "" => Err(self.expected(what)),
            word => Ok(word.to_owned()),
        }
    }

    /// Skips whitespace, then consumes `sign` if it is next. Returns whether it was.
    fn consume(&mut self, sign: &str) -> bool {
        self.rest = self.rest.trim_ascii_start();
        let behind = self.rest.strip_prefix(sign);
        self.rest = behind.unwrap_or(self.rest);
        behind.is_some()
    }

    fn take_while(&mut self, belongs: impl Fn(char) -> bool) -> &'a str {
        self.take(self.rest.find(|letter| !belongs(letter)).unwrap_or(self.rest.len()))
    }

    fn take(&mut self, bytes: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(bytes);
        self.rest = rest;
        taken
    }

    fn expected(&self, what: &str) -> ParseSelectorError {
        self.error(match self.rest.chars().next() {
            Some(found) => format!("expected {what}, found {found:?}"),
            None => format!("expected {what}, found the end"),
        })
    }

    fn error(&self, problem: String) -> ParseSelectorError {
        let at = self.text.chars().count() - self.rest.chars().count() + 1;
        ParseSelectorError { at, problem }
    }
}
