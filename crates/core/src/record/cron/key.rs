//! The lookup key of a cron.

use std::fmt;

use crate::record::bounds::truncated;
use crate::record::{ActionName, ScheduleName, limits};

/// The action and optional name that identify a cron.
///
/// An action can have one unnamed cron, which is the only one that clients without name support see. It sorts
/// before the named ones.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, GetSize)]
pub struct CronKey {
    pub action: ActionName,
    /// `None` for the unnamed cron.
    pub name: Option<ScheduleName>,
}

impl CronKey {
    /// Describes the cron in a reply, which must keep the wording of released versions.
    pub(crate) fn in_reply(&self) -> String {
        let name = self.name.as_ref().map_or_default(|name| format!(" \"{name}\""));
        format!("the cron{name} of \"{}\"", self.action)
    }

    /// Checks that a cron name has only letters, digits, `.`, `_` and `-`, which are safe in shells, URLs and
    /// file names.
    pub fn is_name(text: &str) -> bool {
        let is_of_name =
            |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-');
        (1..=limits::CRON_NAME_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_of_name)
    }

    /// Truncates the key for use in a refusal.
    pub(crate) fn truncated(&self) -> Self {
        let name = self.name.as_deref().map(|name| truncated(name).into());
        Self { action: truncated(&self.action).into(), name }
    }
}

impl<T: Into<ActionName>> From<T> for CronKey {
    fn from(action: T) -> Self {
        Self { action: action.into(), name: None }
    }
}

impl From<&Self> for CronKey {
    fn from(key: &Self) -> Self {
        key.clone()
    }
}

/// Formats as `schedule` or `schedule "weekly"`, for messages that already name the action.
impl fmt::Display for CronKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            None => f.write_str("schedule"),
            Some(name) => write!(f, "schedule \"{name}\""),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cron_names_are_short_and_shell_safe() {
        let longest = "a".repeat(limits::CRON_NAME_BYTES_MAX);
        for name in ["weekly", "a", "Before-weekend_2.1", longest.as_str()] {
            assert!(CronKey::is_name(name), "{name}");
        }
        let too_long = format!("{longest}a");
        for name in ["", "a b", "a/b", "w\u{f6}chentlich", "a\n", "a\"", too_long.as_str()] {
            assert!(!CronKey::is_name(name), "{name:?}");
        }
    }

    #[test]
    fn the_unnamed_cron_sorts_first() {
        let named =
            |action: &str, name: &str| CronKey { action: action.into(), name: Some(name.into()) };
        let all = ["a".into(), named("a", "b"), named("a", "c"), "aa".into(), named("aa", "a")];
        assert!(all.is_sorted(), "{all:?}");
    }
}
