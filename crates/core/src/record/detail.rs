//! Descriptions for people, which the state stores without their wording.
//!
//! Replicas of two releases must compute the same state, even if one has reworded a message. A handler therefore builds
//! a [`Phrase`], which is a number with arguments, and stores it as a [`Detail`]. The words are added when a job is
//! shown or sent to a worker, so clients and workers of any release get plain text.
//!
//! A stored phrase is a NUL followed by JSON, such as `[33,"load",[1,3]]`. It fits wherever earlier levels have text,
//! including the parameters of a notification, and that text never starts with NUL.

mod wording;

use std::borrow::Cow;
use std::fmt;

use serde_json::Value;

use crate::record::{Level, OldRule, limits, replay};

/// The first character of a stored phrase.
const MARKER: char = '\0';

/// The number of the phrase that [`Phrase::truncated`] builds.
const TRUNCATED: u64 = 0;

/// A stored description: a phrase, or text from a command or an earlier feature level. `Display` words it.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct Detail(String);

/// A description that is being built. `wording.rs` has its constructors.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Phrase(Value);

impl Detail {
    /// Wraps text that arrived in a command. Removes NUL, which a notifier's process could not receive.
    pub fn verbatim(text: &str) -> Self {
        Self(text.replace(MARKER, ""))
    }

    /// Reverses [`Self::as_stored`].
    pub const fn from_stored(stored: String) -> Self {
        Self(stored)
    }

    /// Returns its encoding, which is not meant for people.
    pub fn as_stored(&self) -> &str {
        &self.0
    }

    /// Returns whether text may include a stored phrase, whose words a search of that text would miss.
    pub fn may_be_in(text: &str) -> bool {
        text.split(MARKER).skip(1).any(|rest| rest.starts_with('['))
    }

    /// Returns it as an argument for another phrase.
    pub(crate) fn phrase(&self) -> Phrase {
        Phrase::decode(&self.0).unwrap_or_else(|| Phrase::verbatim(&self.0))
    }

    /// Words an encoded detail.
    pub(crate) fn word(stored: &str) -> Cow<'_, str> {
        let worded = Phrase::decode(stored).and_then(|phrase| phrase.word());
        worded.map_or(Cow::Borrowed(stored), Cow::Owned)
    }
}

impl fmt::Display for Detail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Self::word(&self.0))
    }
}

impl Phrase {
    /// Wraps text that arrived in a command.
    pub(crate) fn verbatim(text: &str) -> Self {
        Self(text.into())
    }

    /// Returns a phrase that reads like this one, but without NUL and in at most `bytes_max` bytes.
    pub(crate) fn truncated(self, bytes_max: usize) -> Self {
        Self(Value::Array(vec![TRUNCATED.into(), bytes_max.into(), self.0]))
    }

    /// Returns its number, or `None` for text from a command.
    pub(crate) fn number(&self) -> Option<u64> {
        self.0.get(0)?.as_u64()
    }

    /// Returns the form that an entry of this level stores.
    pub(crate) fn store(self, level: Level) -> Detail {
        if level.replays(OldRule::TextDetails) || self.0.is_string() {
            return Detail(render(&self.0, replay::texts::released).unwrap_or_default());
        }
        Detail(format!("{MARKER}{}", self.into_json(limits::DETAIL_TEXT_BYTES_MAX)))
    }

    /// Encodes it with only the first `text_bytes` of its arguments, rounded up to a whole character.
    pub(super) fn into_json(mut self, mut text_bytes: usize) -> Value {
        clip(&mut self.0, &mut text_bytes);
        self.0
    }

    pub(super) const fn from_json(json: Value) -> Self {
        Self(json)
    }

    /// Returns its current wording, which must never enter the state, or `None` if it is no known phrase.
    pub(super) fn word(&self) -> Option<String> {
        // A client can imitate a notification, and nested quoting would double its size at each level.
        render(&self.0, |number, arguments| {
            wording::current(number, arguments)
                .filter(|text| text.len() <= limits::DETAIL_BYTES_MAX)
        })
    }

    fn decode(stored: &str) -> Option<Self> {
        let json =
            stored.strip_prefix(MARKER).filter(|json| json.len() < limits::DETAIL_BYTES_MAX)?;
        serde_json::from_str(json).ok().map(Self)
    }
}

fn render(phrase: &Value, wording: fn(u64, &[String]) -> Option<String>) -> Option<String> {
    let Value::Array(parts) = phrase else {
        return Some(phrase.as_str().map_or_else(|| phrase.to_string(), str::to_owned));
    };
    let (number, arguments) = parts.split_first()?;
    let number = number.as_u64()?;
    if let (TRUNCATED, [bytes_max, inner]) = (number, arguments) {
        let mut text = render(inner, wording)?.replace('\0', "");
        text.truncate(text.floor_char_boundary(bytes_max.as_u64()?.try_into().ok()?));
        return Some(text);
    }
    let arguments: Option<Vec<_>> = arguments.iter().map(|one| render(one, wording)).collect();
    wording(number, &arguments?)
}

/// Shortens the texts of a phrase to `bytes_left` in all. Text that a truncation hides does not use them up.
fn clip(phrase: &mut Value, bytes_left: &mut usize) {
    if let Value::String(text) = phrase {
        text.truncate(text.ceil_char_boundary(*bytes_left));
        *bytes_left = bytes_left.saturating_sub(text.len());
    } else if let Value::Array(parts) = phrase {
        if let [number, bytes_max, inner] = parts.as_mut_slice()
            && *number == TRUNCATED
            && let Some(mut bytes_max) = bytes_max.as_u64().and_then(|it| usize::try_from(it).ok())
        {
            clip(inner, &mut bytes_max);
        }
        for part in parts {
            clip(part, bytes_left);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_released_levels_store_words() {
        let text = "step \"load\" failed: exit code 3";
        for (level, stored) in [(Level::new(6), text), (Level::new(7), "\0[33,\"load\",[1,3]]")] {
            let detail = Phrase::step_failed("load", Phrase::exit_code(3)).store(level);
            assert_eq!((detail.as_stored(), detail.to_string().as_str()), (stored, text));
        }
    }

    #[test]
    fn long_details_read_the_same_across_an_upgrade() {
        for unit in ["a", "€", "\"", "\u{1}"] {
            let nested = |first, second| {
                let inner = Phrase::not_allowed(&unit.repeat(20_000));
                let inner = inner.truncated(limits::REASON_BYTES_MAX).store(first);
                let outer = Phrase::of_backfill(inner.phrase(), "noon").store(second);
                assert!(outer.as_stored().len() <= limits::DETAIL_BYTES_MAX);
                outer.to_string()
            };
            let released = nested(Level::new(6), Level::new(6));
            assert_eq!(nested(Level::new(6), Level::new(7)), released);
            assert_eq!(nested(Level::new(7), Level::new(7)), released);
        }
    }

    #[test]
    fn text_from_a_command_is_never_a_phrase() {
        assert_eq!(Detail::verbatim("\0[3]").to_string(), "[3]");
        let quoted = Phrase::rejected_by("\0[3]").store(Level::new(7));
        assert_eq!(quoted.to_string(), "rejected by \0[3]");
    }

    #[test]
    fn an_invalid_phrase_is_shown_as_it_is() {
        let nested = format!("\0{}1{}", "[52,".repeat(100), ",1]".repeat(100));
        for stored in ["\0", "\0[]", "\0[1]", "\0[9999]", "\0[0,-1,1]", &nested] {
            assert_eq!(Detail::word(stored), stored);
        }
    }
}
