//! What a service starts, as a command or a script.

use crate::plan::{Action, LeftOut, Value};
use crate::shell;

use super::unit::{Entry, Unit};

/// One command of a service.
struct Command {
    words: Vec<String>,
    /// systemd puts variables into it.
    has_variables: bool,
    /// Its failure counts for nothing.
    may_fail: bool,
}

/// Sets what the action runs, where, and with which variables.
pub(super) fn run(
    service: &mut Unit,
    action: &mut Action,
    left: &mut LeftOut,
) -> Result<(), String> {
    let mut commands = Vec::new();
    for key in ["ExecStartPre", "ExecStart", "ExecStartPost"] {
        for entry in service.all("Service", key) {
            commands.push(command(&entry, left));
        }
    }
    let keys = &mut action.keys;
    match <[Command; 1]>::try_from(commands) {
        Ok([one]) if !one.may_fail && (!one.has_variables || is_script(&one.words)) => {
            keys.run(one.words);
        }
        Ok([one]) => keys.set("shell", one.line()),
        Err(commands) if commands.is_empty() => {
            return Err(format!("{}: the service has no ExecStart", service.place));
        }
        Err(commands) => {
            let lines: Vec<_> = commands.iter().map(Command::line).collect();
            keys.set("shell", format!("set -e\n{}\n", lines.join("\n")));
        }
    }
    if let Some(entry) = service.last("Service", "WorkingDirectory") {
        note_specifiers(&entry, left);
        // A missing directory is no failure with a `-`.
        match entry.value.trim_start_matches('-') {
            "~" => left.add(entry.shown(), "begin the command with `cd` for the home of its user"),
            dir => keys.set("working_dir", dir),
        }
    }
    let settings = service.all("Service", "Environment");
    for entry in &settings {
        note_specifiers(entry, left);
    }
    let words = settings.iter().flat_map(|entry| words(&entry.value));
    let pairs: Vec<_> = words
        .filter_map(|word| {
            word.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()))
        })
        .collect();
    if !pairs.is_empty() {
        keys.set("environment", Value::Pairs(pairs));
    }
    Ok(())
}

fn is_script(words: &[String]) -> bool {
    matches!(words, [program, flag, _] if flag == "-c" && shell::base_name(program).ends_with("sh"))
}

/// Reads a command with the marks that can stand before it.
fn command(entry: &Entry, left: &mut LeftOut) -> Command {
    let line = entry.value.trim_start_matches(['-', '@', ':', '+', '!', '|']);
    let marks = entry.value.strip_suffix(line).unwrap_or_default();
    let mut words = words(line);
    if marks.contains('@') && words.len() > 1 {
        // The second word is only what the program is told to be called.
        words.remove(1);
    }
    if marks.contains(['+', '!']) {
        left.add(
            entry.shown(),
            "systemd ran it with all rights; here it runs as `user`, like the rest",
        );
    }
    let has_variables =
        !marks.contains(':') && words.iter().any(|word| word.replace("$$", "").contains('$'));
    if !marks.contains(':') && !has_variables || is_script(&words) {
        words = words.iter().map(|word| word.replace("$$", "$")).collect();
    }
    note_specifiers(entry, left);
    let words = words.iter().map(|word| word.replace("%%", "%")).collect();
    Command { words, has_variables, may_fail: marks.contains('-') }
}

fn note_specifiers(entry: &Entry, left: &mut LeftOut) {
    let rest = entry.value.replace("%%", "");
    if rest.split('%').skip(1).any(|after| after.starts_with(|c: char| c.is_ascii_alphabetic())) {
        left.add(
            entry.shown(),
            "a letter behind % stood for something of systemd: write what it was",
        );
    }
}

impl Command {
    /// It as a line of a script.
    fn line(&self) -> String {
        let has_variables = self.has_variables && !is_script(&self.words);
        let word =
            |word: &String| if has_variables { with_variables(word) } else { shell::quoted(word) };
        let line = self.words.iter().map(word).collect::<Vec<_>>().join(" ");
        if self.may_fail { format!("{line} || true") } else { line }
    }
}

/// A word in which a shell puts the variables that systemd would: `$NAME` alone may become several words, and
/// `${NAME}` none but this one.
fn with_variables(word: &str) -> String {
    let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    if word.strip_prefix('$').is_some_and(is_name) {
        return word.to_owned();
    }
    if !word.contains("${") {
        return shell::quoted(&word.replace("$$", "$"));
    }
    let escaped =
        word.replace('\\', "\\\\").replace('"', "\\\"").replace('`', "\\`").replace("$$", "\\$");
    format!("\"{escaped}\"")
}

/// Splits a line as systemd does: quotes go around whole words, and a backslash begins an escape.
fn words(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;
    let mut chars = line.chars();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (Some(open), _) if open == c => quote = None,
            (None, '"' | '\'') => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (None, ' ' | '\t') => words.extend(word.take()),
            (_, '\\') => {
                let escaped = match chars.next() {
                    Some('n') => '\n',
                    Some('t') => '\t',
                    Some('s') => ' ',
                    Some(other) => other,
                    None => '\\',
                };
                word.get_or_insert_default().push(escaped);
            }
            (_, _) => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_split_as_systemd_does_it() {
        assert_eq!(words(r#"a "b c" 'd "e"' f\ g ''"#), ["a", "b c", "d \"e\"", "f g", ""]);
        assert_eq!(with_variables("$OPTIONS"), "$OPTIONS");
        assert_eq!(with_variables("--a=${B} c"), "\"--a=${B} c\"");
        assert_eq!(with_variables("a b"), "'a b'");
    }
}
