//! The command of an entry as a script.

use std::collections::BTreeSet;

use crate::duration;
use crate::plan::{Keys, Value};
use crate::shell::{self, Token};

use super::line;
use super::prefix::{self, Prefix};
use super::variables::Variables;

/// What an entry runs, and what stood before it.
pub(super) struct Command {
    pub(super) script: String,
    pub(super) overlap: Option<&'static str>,
    /// The limits of its action.
    pub(super) keys: Keys,
    pub(super) deadline: Option<String>,
    pub(super) stop_timeout: Option<String>,
    pub(super) remarks: Vec<String>,
}

/// Reads a command. `shared` are locks that others take as well.
pub(super) fn of(
    text: &str,
    variables: &Variables,
    shared: &BTreeSet<String>,
    place: &str,
) -> Command {
    let (mut script, input) = line::percents(text);
    let mut command = Command {
        script: String::new(),
        overlap: None,
        keys: Keys::default(),
        deadline: None,
        stop_timeout: None,
        remarks: Vec::new(),
    };
    while let Some((prefix, rest)) = prefix::take(&script) {
        match prefix {
            Prefix::Lock { file, gives_up: true } if !shared.contains(&file) => {
                command.overlap = Some("skip");
                // Overlap knows neither other schedules nor jobs that somebody submits.
                command.keys.set("max_running", 1);
            }
            Prefix::Lock { file, gives_up } => {
                if gives_up {
                    command.overlap = Some("skip");
                    command.remarks.push(format!(
                        "{place}: while another command has {file}, this one now waits for its turn; it used to \
                         give up."
                    ));
                }
                // The lock stays too: what is not imported may take it as well.
                command.keys.set("uses", Value::Lock(file));
                break;
            }
            Prefix::Deadline { .. } if command.deadline.is_some() => break,
            Prefix::Deadline { seconds, until_kill } => {
                command.deadline = Some(duration::written(seconds));
                command.stop_timeout = until_kill.map(duration::written);
            }
        }
        script = rest;
    }
    let waits =
        shell::tokens(&script).first().is_some_and(|token| shell::base_name(token.text) == "flock");
    if waits && command.keys.get("uses").is_none() {
        command.remarks.push(format!(
            "{place}: only processes of the same machine see this lock; `max_running` is for all of them."
        ));
    }
    // Cron starts commands at home, and stint in the root directory.
    if !variables.has_home() && is_relative(&script) {
        script = format!("cd && {script}");
    }
    command.script = match input {
        Some(input) => line::with_input(&script, &input),
        None => script,
    };
    command
}

/// Whether a command seems to name files by where it starts.
fn is_relative(command: &str) -> bool {
    let tokens = shell::tokens(command);
    let is_cd = |token: &Token<'_>| matches!(token.text, "cd" | "pushd");
    if tokens.first().is_some_and(is_cd)
        && tokens.get(1).is_some_and(|to| to.text.starts_with(['/', '~', '$', '"']))
    {
        return false;
    }
    let mut is_target = false;
    for token in &tokens {
        if token.is_operator {
            is_target = token.text.contains('>');
            continue;
        }
        let text = token.text.trim_matches(['"', '\'']);
        let is_elsewhere = text.starts_with(['/', '~', '$', '-', '+', '&', '`', '(', '{', '@']);
        let is_file =
            text.starts_with("./") || text.starts_with("../") || is_target || has_ending(text);
        if !is_elsewhere
            && is_file
            && !text.contains([':', '=', ' '])
            && text.parse::<u64>().is_err()
        {
            return true;
        }
        is_target = false;
    }
    false
}

/// Whether it is called like a script or a file.
fn has_ending(text: &str) -> bool {
    const ENDINGS: &[&str] = &[
        "sh", "bash", "py", "pl", "rb", "php", "js", "jar", "sql", "txt", "log", "json", "yml",
        "yaml", "conf",
    ];
    text.rsplit_once('.')
        .is_some_and(|(stem, ending)| !stem.is_empty() && ENDINGS.contains(&ending))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_that_names_files_from_home_starts_there() {
        for (command, is_so) in [
            ("./a.sh", true),
            ("python report.py", true),
            ("/bin/a > out.log", true),
            ("/bin/a > /dev/null 2>&1", false),
            ("cd /srv && ./a.sh", false),
            ("curl https://example.org/a.php", false),
            ("$HOME/a.sh", false),
            ("certbot renew", false),
        ] {
            assert_eq!(is_relative(command), is_so, "{command}");
        }
    }
}
