//! The help dialog and the key hints.

use crate::app::App;
use crate::command::{Command, ENTRIES};

/// Returns one line for each key that this user's role can use.
pub(crate) fn lines(app: &App) -> Vec<String> {
    let is_allowed = |command: Command| {
        app.may_change
            || !matches!(
                command,
                Command::Cancel
                    | Command::Delete
                    | Command::Retry
                    | Command::Approve
                    | Command::Pause
            )
    };
    let line = |entry: &crate::command::Entry| format!("{:<10} {}", entry.shown, entry.help);
    let documented =
        ENTRIES.iter().filter(|entry| !entry.help.is_empty() && is_allowed(entry.command));
    documented.map(line).collect()
}

/// Returns the bottom line, which lists the keys that currently apply.
pub(crate) fn offered(app: &App) -> String {
    let offered =
        ENTRIES.iter().filter(|entry| !entry.short.is_empty() && app.offers(entry.command));
    offered.map(|entry| format!("{} {}", entry.shown, entry.short)).collect::<Vec<_>>().join("  ")
}
