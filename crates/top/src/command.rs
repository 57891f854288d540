//! Key bindings.

pub(crate) use crossterm::event::KeyCode as Key;

/// An action that a key triggers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Command {
    Quit,
    Help,
    NextTab,
    PreviousTab,
    /// Switches to the tab at this zero-based index.
    Show(usize),
    Up,
    Down,
    PageUp,
    PageDown,
    First,
    Last,
    Open,
    Back,
    Filter,
    NextMatch,
    Sort,
    Reverse,
    Output,
    Cancel,
    Delete,
    Retry,
    Approve,
    Reject,
    Resume,
    Pause,
}

/// A key binding, with its optional hint for the bottom line and its help text.
pub(crate) struct Entry {
    pub(crate) command: Command,
    pub(crate) keys: &'static [Key],
    pub(crate) shown: &'static str,
    pub(crate) short: &'static str,
    pub(crate) help: &'static str,
}

const fn entry(
    command: Command,
    keys: &'static [Key],
    shown: &'static str,
    short: &'static str,
    help: &'static str,
) -> Entry {
    Entry { command, keys, shown, short, help }
}

/// All bindings, most important first. Those without help text are covered by the one before.
pub(crate) const ENTRIES: [Entry; 29] = [
    entry(Command::Quit, &[Key::Char('q')], "q", "quit", "quit"),
    entry(Command::Help, &[Key::Char('?')], "?", "help", "show this help"),
    entry(
        Command::Back,
        &[Key::Esc, Key::Backspace],
        "esc",
        "back",
        "go back, or clear the filter",
    ),
    entry(
        Command::Open,
        &[Key::Enter],
        "enter",
        "details",
        "show job details, or the selected row's jobs",
    ),
    entry(Command::Output, &[Key::Char('l')], "l", "output", "follow the job's output"),
    entry(
        Command::Filter,
        &[Key::Char('/')],
        "/",
        "filter",
        "words or status=S; jobs: action=A; workers: where=gpu",
    ),
    entry(Command::NextMatch, &[Key::Char('n')], "n", "next", "go to the next match"),
    entry(Command::Cancel, &[Key::Char('c')], "c", "cancel", "cancel the job"),
    entry(Command::Delete, &[Key::Char('d')], "d", "delete", "delete the job and its other tries"),
    entry(Command::Retry, &[Key::Char('r')], "r", "retry", "run the job again"),
    entry(
        Command::Approve,
        &[Key::Char('a')],
        "a",
        "approve",
        "approve a step; x rejects it; R resumes a failed run",
    ),
    entry(Command::Reject, &[Key::Char('x')], "x", "reject", ""),
    entry(Command::Resume, &[Key::Char('R')], "R", "resume", ""),
    entry(
        Command::Pause,
        &[Key::Char('p')],
        "p",
        "pause",
        "pause or resume a queue or schedule; drain a worker",
    ),
    entry(Command::Sort, &[Key::Char('s')], "s", "sort", "sort by the next column"),
    entry(Command::Reverse, &[Key::Char('S')], "S", "", "reverse the sort order"),
    entry(
        Command::NextTab,
        &[Key::Tab, Key::Right],
        "tab",
        "",
        "next tab; shift-tab for the previous one",
    ),
    entry(Command::PreviousTab, &[Key::BackTab, Key::Left], "", "", ""),
    entry(
        Command::Show(0),
        &[Key::Char('1')],
        "1 to 5",
        "",
        "jobs, workers, queues, schedules, cluster",
    ),
    entry(Command::Show(1), &[Key::Char('2')], "", "", ""),
    entry(Command::Show(2), &[Key::Char('3')], "", "", ""),
    entry(Command::Show(3), &[Key::Char('4')], "", "", ""),
    entry(Command::Show(4), &[Key::Char('5')], "", "", ""),
    entry(Command::Up, &[Key::Up, Key::Char('k')], "arrows", "", "move up and down; also k and j"),
    entry(Command::Down, &[Key::Down, Key::Char('j')], "", "", ""),
    entry(Command::PageUp, &[Key::PageUp], "page", "", "move up or down one screen"),
    entry(Command::PageDown, &[Key::PageDown, Key::Char(' ')], "", "", ""),
    entry(Command::First, &[Key::Home, Key::Char('g')], "home", "", "go to the top"),
    entry(
        Command::Last,
        &[Key::End, Key::Char('G')],
        "end",
        "",
        "go to the end, load more, or follow the output",
    ),
];

impl Command {
    /// Returns the command bound to a key.
    pub(crate) fn of(key: Key) -> Option<Self> {
        ENTRIES.iter().find(|entry| entry.keys.contains(&key)).map(|entry| entry.command)
    }
}

#[cfg(test)]
mod tests {
    use crossterm::event::{KeyEvent, KeyModifiers};

    use super::*;
    use crate::app::{App, Now};

    #[test]
    fn no_key_is_bound_twice() {
        let keys: Vec<_> = ENTRIES.iter().flat_map(|entry| entry.keys).collect();
        for (i, key) in keys.iter().enumerate() {
            assert!(!keys.iter().skip(i + 1).any(|other| other == key), "{key:?}");
        }
    }

    #[test]
    fn control_c_quits_and_does_not_cancel() {
        let mut app = App::new(String::new(), true, false, Now::read());
        app.handle(KeyEvent::new(Key::Char('c'), KeyModifiers::NONE));
        assert!(!app.should_quit);
        assert_eq!(Command::of(Key::Char('c')), Some(Command::Cancel));
        app.handle(KeyEvent::new(Key::Char('c'), KeyModifiers::CONTROL));
        assert!(app.should_quit);
    }
}
