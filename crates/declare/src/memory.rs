//! Estimates the memory that reading TOML takes, before it is allocated.
//!
//! The parser keeps every token and builds the whole tree: 50 bytes of memory for each byte of a usual file, and over
//! 500 for a hostile one. Its lexer allocates nothing, so it can count first.

use toml::de::DeValue;
use toml_parser::lexer::TokenKind;

use crate::limits::{READ_MEMORY_MAX, TABLE_MEMORY_MAX};

/// The memory for a token, with its parser event and its share of a value.
const TOKEN_BYTES: u64 = 96;
/// The first allocation of an array.
const ARRAY_BYTES: u64 = 224;
/// The first allocation of a table, which is a whole B-tree node.
const TABLE_BYTES: u64 = 1_200;

/// The memory for each byte of a selector, which every action parses several times into its own tree.
const SELECTOR_BYTES: u64 = 32;

/// The selectors of a text. Any of them may be a default, which every action without its own inherits.
#[derive(Default)]
struct Selectors {
    is_next: bool,
    has_defaults: bool,
    longest: u64,
    total: u64,
    count: u64,
    commands: u64,
}

impl Selectors {
    fn add(&mut self, word: &str) {
        if std::mem::take(&mut self.is_next) {
            let bytes = u64::try_from(word.len()).unwrap_or(u64::MAX);
            self.longest = self.longest.max(bytes);
            self.total += bytes;
            self.count += 1;
        }
        match word.trim_matches(['"', '\'']) {
            "where" | "prefer" => self.is_next = true,
            "defaults" | "applications" => self.has_defaults = true,
            "shell" | "command" | "container" => self.commands += 1,
            _ => {}
        }
    }

    fn memory(&self) -> u64 {
        let inherited =
            if self.has_defaults { self.commands * self.count.min(2) * self.longest } else { 0 };
        (self.total + inherited) * SELECTOR_BYTES
    }
}

/// Returns about how many bytes of memory [`read`](crate::read) needs for a text.
///
/// # Errors
/// If that is more than any text may need.
#[expect(clippy::wildcard_enum_match_arm, reason = "other tokens allocate nothing more")]
pub fn memory_to_read(text: &str) -> Result<u64, String> {
    let (mut bytes, mut depth, mut is_value) = (0, 0_usize, false);
    // The keys of the last table header, and the position in the current one. A shared prefix creates no tables.
    let (mut header, mut position) = (Vec::new(), 0);
    // The opening bracket of a header pays for its first new table.
    let mut is_paid = false;
    let mut selectors = Selectors::default();
    for token in toml_parser::Source::new(text).lex() {
        let word = text.get(token.span().start()..token.span().end());
        if token.kind() == TokenKind::Atom || token.kind().encoding().is_some() {
            selectors.add(word.unwrap_or_default());
        }
        bytes += TOKEN_BYTES;
        let is_header = depth > 0 && !is_value;
        match token.kind() {
            TokenKind::Equals => is_value = true,
            TokenKind::Newline if depth == 0 => is_value = false,
            kind @ (TokenKind::LeftSquareBracket | TokenKind::LeftCurlyBracket) => {
                let is_array = is_value && kind == TokenKind::LeftSquareBracket;
                if !is_header {
                    bytes += if is_array { ARRAY_BYTES } else { TABLE_BYTES };
                }
                (depth, position, is_paid) = (depth + 1, 0, true);
            }
            TokenKind::RightSquareBracket | TokenKind::RightCurlyBracket => {
                depth = depth.saturating_sub(1);
            }
            TokenKind::Dot if !is_header => bytes += TABLE_BYTES,
            TokenKind::Atom | TokenKind::BasicString | TokenKind::LiteralString if is_header => {
                if header.get(position) != Some(&word) {
                    bytes += if std::mem::take(&mut is_paid) { 0 } else { TABLE_BYTES };
                    header.truncate(position);
                    header.push(word);
                }
                position += 1;
            }
            _ => {}
        }
        if bytes + selectors.memory() > READ_MEMORY_MAX {
            return Err(format!(
                "the file has too many keys and values: parsing would need more than {} MiB of memory; split it into smaller sets",
                READ_MEMORY_MAX >> 20
            ));
        }
    }
    Ok(bytes + selectors.memory())
}

/// Returns whether one parsed declaration is small enough to be copied while it is checked.
pub(crate) fn may_be_copied(value: &DeValue<'_>) -> bool {
    memory_of(value) <= TABLE_MEMORY_MAX
}

/// Returns about how much memory a value takes once it is validated, with its own copy of each text.
pub(crate) fn memory_to_keep(value: &DeValue<'_>) -> u64 {
    let of_text =
        |text: &str| TOKEN_BYTES.saturating_add(u64::try_from(text.len()).unwrap_or(u64::MAX));
    if let Some(table) = value.as_table() {
        table
            .iter()
            .map(|(key, value)| of_text(key.get_ref()) + memory_to_keep(value.get_ref()))
            .sum()
    } else if let Some(array) = value.as_array() {
        array.iter().map(|value| TOKEN_BYTES + memory_to_keep(value.get_ref())).sum()
    } else {
        of_text(value.as_str().unwrap_or_default())
    }
}

/// The parser limits the depth of values.
fn memory_of(value: &DeValue<'_>) -> u64 {
    if let Some(table) = value.as_table() {
        TABLE_BYTES + table.values().map(|value| memory_of(value.get_ref())).sum::<u64>()
    } else if let Some(array) = value.as_array() {
        ARRAY_BYTES + array.iter().map(|value| memory_of(value.get_ref())).sum::<u64>()
    } else {
        TOKEN_BYTES
    }
}
