//! Lets the `#!` line of a script choose its interpreter. The result is an ordinary command, which every worker can run.

use toml::Spanned;

use super::Raw;
use crate::error::KeyError;

/// Replaces a `shell` that begins with `#!` by the command that passes it to that interpreter.
pub(super) fn follow(path: &str, raw: &mut Raw) -> Result<(), KeyError> {
    let Some(script) = raw.shell.as_ref().filter(|_| raw.command.is_none()) else { return Ok(()) };
    let first = script.get_ref().trim_start().lines().next().unwrap_or_default();
    let Some(line) = first.strip_prefix("#!") else { return Ok(()) };
    let words = line.split_whitespace().skip_while(|word| word.ends_with("/env") || *word == "-S");
    // `-` and `--` only end the options before the name of a file.
    let mut words: Vec<_> = words.filter(|word| !["-", "--"].contains(word)).collect();
    let program = words.first().and_then(|it| it.rsplit('/').next()).unwrap_or_default();
    words.push(match program.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.') {
        "sh" | "ash" | "bash" | "dash" | "ksh" | "mksh" | "zsh" | "csh" | "tcsh" | "fish" | "python" | "pypy" => "-c",
        "perl" | "ruby" | "node" => "-e",
        _ => {
            let what = format!(
                "{path}.shell: the line {first:?} names no shell, python, perl, ruby or node; put the script in a \
                 file, and run that with `command`"
            );
            return Err(KeyError::new(&script.span(), &what));
        }
    });
    words.push(script.get_ref());
    let words = words.iter().map(|word| word.replace('{', "{{").replace('}', "}}")).collect();
    raw.command = Some(Spanned::new(script.span(), words));
    (raw.shell, raw.interpreter) = (None, None);
    Ok(())
}
