//! Parses one line of a crontab.

use std::borrow::Cow;

use crate::options::Cron;

/// A parsed line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Parsed<'a> {
    Blank,
    Comment(&'a str),
    Variable(String, String),
    Entry(Entry<'a>),
    /// An invalid line, with the error message.
    Invalid(String),
}

/// A schedule and the command that it runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Entry<'a> {
    pub(super) schedule: String,
    /// The command, preceded by the user in a system crontab.
    pub(super) rest: &'a str,
}

pub(super) fn read(line: &str) -> Parsed<'_> {
    let line = line.trim();
    if line.is_empty() {
        return Parsed::Blank;
    }
    if line.starts_with('#') {
        return Parsed::Comment(line);
    }
    if let Some((name, value)) = variable(line) {
        return Parsed::Variable(name, value);
    }
    if is_anacron_entry(line) {
        return Parsed::Invalid(format!(
            "`{}` is an anacrontab entry, so import its file by itself",
            display(line)
        ));
    }
    // In cronie, a leading hyphen disables logging for the entry.
    let line = line.strip_prefix('-').unwrap_or(line);
    let count = match line.split_whitespace().next() {
        Some("@every") => 2,
        Some(first) if first.starts_with('@') => 1,
        Some(_) | None => 5,
    };
    let Some((schedule, rest)) = split(line, count) else {
        return Parsed::Invalid(format!(
            "`{}` is not a valid entry: write five fields or a name such as @daily, then a command, or \
             comment it out with #",
            display(line)
        ));
    };
    let is_field = |word: &str| word.chars().all(|c| c.is_ascii_digit() || "*/,-?".contains(c));
    if count == 5 && rest.split_whitespace().next().is_some_and(is_field) {
        return Parsed::Invalid(format!(
            "`{}` has more than five fields: the sixth could be seconds or a year; use five",
            display(line)
        ));
    }
    Parsed::Entry(Entry { schedule, rest })
}

/// Detects `PERIOD DELAY IDENTIFIER COMMAND`.
pub(super) fn is_anacron_entry(line: &str) -> bool {
    let words: Vec<_> = line.split_whitespace().take(4).collect();
    let [period, delay, identifier, program] = words.as_slice() else { return false };
    let is_number = |word: &str| word.chars().all(|c| c.is_ascii_digit());
    (is_number(period) || period.starts_with('@') && *period != "@every")
        && is_number(delay)
        && identifier.contains(char::is_alphabetic)
        && !program.starts_with(|c: char| c.is_ascii_digit() || c == '*')
}

/// Removes cronie's option `-n` from the start of a command, and returns whether it was there.
pub(super) fn without_option(command: &str) -> (&str, bool) {
    match command.strip_prefix("-n").filter(|rest| rest.starts_with([' ', '\t'])) {
        Some(rest) => (rest.trim_start(), true),
        None => (command, false),
    }
}

/// Truncates a line for use in a message.
pub(super) fn display(line: &str) -> Cow<'_, str> {
    const CHARS_MAX: usize = 60;
    match line.char_indices().nth(CHARS_MAX) {
        Some((at, _)) => Cow::Owned(format!("{}...", line.get(..at).unwrap_or_default())),
        None => Cow::Borrowed(line),
    }
}

/// Splits off the first `count` words, joined by single spaces, and returns them with the rest.
pub(super) fn split(line: &str, count: usize) -> Option<(String, &str)> {
    let mut words = Vec::new();
    let mut rest = line;
    for _ in 0..count {
        let (word, after) = rest.split_once(char::is_whitespace)?;
        words.push(word);
        rest = after.trim_start();
    }
    (!rest.is_empty()).then(|| (words.join(" "), rest))
}

/// Parses `NAME = value`. Both sides may be quoted.
fn variable(line: &str) -> Option<(String, String)> {
    let (name, value) = line.split_once('=')?;
    let name = unquoted(name.trim());
    let is_name =
        !name.is_empty() && !name.contains(|c: char| c.is_whitespace() || "*/@$".contains(c));
    is_name.then(|| (name.to_owned(), unquoted(value.trim()).to_owned()))
}

pub(super) fn unquoted(text: &str) -> &str {
    let between = |quote: char| text.strip_prefix(quote)?.strip_suffix(quote);
    between('"').or_else(|| between('\'')).unwrap_or(text)
}

/// Derives a name for one of several schedules, such as `mon-18-00` or `weekly`.
pub(super) fn schedule_name(text: &str) -> Option<String> {
    if let Some(name) = text.strip_prefix('@') {
        return Some(name.replace(' ', "-"));
    }
    let words: Vec<_> = text.split(' ').collect();
    let [minute, hour, day, month, weekday] = words.as_slice() else { return None };
    let time = format!("{:02}-{:02}", hour.parse::<u8>().ok()?, minute.parse::<u8>().ok()?);
    let is_plain = |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    match (*day, *month, *weekday) {
        ("*", "*", "*") => Some(format!("at-{time}")),
        ("*", "*", weekday) if is_plain(weekday) => {
            let names = ["sun", "mon", "tue", "wed", "thu", "fri", "sat", "sun"];
            let name = weekday.parse::<usize>().ok().and_then(|day| names.get(day).copied());
            let name = name.map_or_else(|| weekday.to_ascii_lowercase(), str::to_owned);
            Some(if name.starts_with(|c: char| c.is_ascii_digit()) {
                return None;
            } else {
                format!("{name}-{time}")
            })
        }
        (day, "*", "*") if is_plain(day) => Some(format!("day-{day}-{time}")),
        _ => None,
    }
}

/// Splits an entry into its command and standard input. The first `%` ends the command, and later ones are
/// newlines.
pub(super) fn split_input(text: &str, cron: Cron) -> (String, Option<String>) {
    let (mut command, mut input) = (String::new(), String::new());
    let mut is_input = false;
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let part = if is_input { &mut input } else { &mut command };
        match c {
            '%' if is_input => part.push('\n'),
            '%' => is_input = true,
            '\\' => match chars.next() {
                Some('%') => part.push('%'),
                // Only Debian cron turns two backslashes into one, and only in the command.
                Some('\\') if cron == Cron::Debian && !is_input => part.push('\\'),
                next => part.extend([c].into_iter().chain(next)),
            },
            _ => part.push(c),
        }
    }
    if !input.is_empty() && !input.ends_with('\n') {
        input.push('\n');
    }
    (command.trim_end().to_owned(), (!input.is_empty()).then_some(input))
}

/// Returns a script that runs `command` with `input`, which ends with a newline, as its standard input.
pub(super) fn with_input(command: &str, input: &str) -> String {
    let longest = input.lines().filter(|line| line.starts_with("END")).map(str::len).max();
    let end = format!("END{}", "_".repeat(longest.map_or(0, |bytes| bytes - 2)));
    format!("exec <<'{end}'\n{input}{end}\n{command}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_entries_and_variables() {
        let variable =
            |name: &str, value: &str| Parsed::Variable(name.to_owned(), value.to_owned());
        assert_eq!(read(" MAILTO = \"a b\" "), variable("MAILTO", "a b"));
        assert_eq!(read("PATH=/bin:$HOME"), variable("PATH", "/bin:$HOME"));
        let entry =
            |schedule: &str, rest| Parsed::Entry(Entry { schedule: schedule.to_owned(), rest });
        assert_eq!(read("0\t3 * * 1  A=b c  d"), entry("0 3 * * 1", "A=b c  d"));
        assert_eq!(read("@every 5m a"), entry("@every 5m", "a"));
        assert_eq!(read("-*/5 * * * * a"), entry("*/5 * * * *", "a"));
        for line in ["0 3 * * *", "hello", "@daily", "0 0 3 * * * a"] {
            assert!(matches!(read(line), Parsed::Invalid(_)), "{line}");
        }
    }

    #[test]
    fn percent_signs_start_standard_input() {
        for (text, cron, command, input) in [
            (r"date +\%F", Cron::Debian, "date +%F", None),
            ("mail joe%Joe,%%Where?", Cron::Debian, "mail joe", Some("Joe,\n\nWhere?\n")),
            ("cat%a%", Cron::Debian, "cat", Some("a\n")),
            ("cat%", Cron::Debian, "cat", None),
            (r"a \\ \n\\%\\ \%", Cron::Debian, r"a \ \n\", Some("\\\\ %\n")),
            (r"a \\ \n", Cron::Cronie, r"a \\ \n", None),
        ] {
            let (found, read) = split_input(text, cron);
            assert_eq!((found.as_str(), read.as_deref()), (command, input), "{text}");
        }
        assert_eq!(with_input("cat # a", "END\n"), "exec <<'END_'\nEND\nEND_\ncat # a\n");
    }

    #[test]
    fn schedules_are_named_after_their_time() {
        for (schedule, name) in [
            ("0 19 * * *", Some("at-19-00")),
            ("5 6 * * 7", Some("sun-06-05")),
            ("5 6 * * MON-FRI", Some("mon-fri-06-05")),
            ("5 6 1 * *", Some("day-1-06-05")),
            ("@weekly", Some("weekly")),
            ("*/5 * * * *", None),
        ] {
            assert_eq!(schedule_name(schedule).as_deref(), name, "{schedule}");
        }
    }
}
