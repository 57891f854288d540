//! Detects problems that would fail every job of an action on this host, so that the operator is warned
//! early.

use std::fs::{self, File};
use std::io::{ErrorKind, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use stint_declare::Action;

use crate::host::account;
use crate::host::path::find;
use crate::limits::PATH_DEFAULT;

mod checker;

pub(crate) use checker::{RequirementChecker, Verdict, secret_names};

/// The number of bytes that the kernel reads from a script to find its interpreter.
const FIRST_LINE_BYTES: u64 = 256;

/// Returns the problems that would keep every job of the action from starting here, each with the action key
/// that causes it. Anything that cannot be checked, such as an unreadable directory, is not reported. Reads
/// the disk and the user database.
pub fn obstacles(action: &Action) -> Vec<(&'static str, String)> {
    obstacles_in(action, None)
}

/// Like [`obstacles`], for a worker that may pass its own `PATH` on.
pub(crate) fn obstacles_in(action: &Action, path: Option<&String>) -> Vec<(&'static str, String)> {
    if action.container.is_some() {
        // Programs, directories and users come from the image.
        return Vec::new();
    }
    let dir = action.working_dir.as_deref().unwrap_or(Path::new("/"));
    // A workspace, and any program in it, exists only during a run.
    let is_in_workspace = action.dir_in_workspace().is_some();
    let dir_exists = is_in_workspace || !is_missing(dir) && !dir.is_file();
    let no_dir = || ("working_dir", format!("directory not found: {}", dir.display()));
    let path = action.environment.get("PATH").or(path).map_or(PATH_DEFAULT, String::as_str);
    let program = find(action.command.program(), path)
        .and_then(|program| {
            if is_in_workspace && program.is_relative() {
                Ok(())
            } else {
                can_start(&dir.join(program))
            }
        })
        .map_err(|why| ("command", why));
    let key = if action.confinement.user.is_some() { "user" } else { "group" };
    let account = account::resolve(&action.confinement).map_err(|why| (key, why));
    let obstacles = [dir_exists.then_some(()).ok_or_else(no_dir), program, account.map(|_| ())];
    obstacles.into_iter().filter_map(Result::err).collect()
}

fn is_missing(file: &Path) -> bool {
    let error = fs::metadata(file).err().map(|error| error.kind());
    matches!(error, Some(ErrorKind::NotFound | ErrorKind::NotADirectory))
}

/// Checks that a file looks executable.
fn can_start(program: &Path) -> Result<(), String> {
    let shown = program.display();
    if is_missing(program) {
        return Err(format!("program not found: {shown}"));
    }
    let Ok(found) = fs::metadata(program) else { return Ok(()) };
    if !found.is_file() {
        return Err(format!("{shown} is a directory or a device, not a program"));
    }
    if found.permissions().mode() & 0o111 == 0 {
        return Err(format!("{shown} is not executable: chmod +x {shown}"));
    }
    let mut first = Vec::new();
    let read =
        File::open(program).and_then(|file| file.take(FIRST_LINE_BYTES).read_to_end(&mut first));
    if read.is_err() {
        return Ok(());
    }
    interpreter(&String::from_utf8_lossy(&first)).map_err(|why| format!("{shown}: {why}"))
}

/// Checks that a script's `#!` line is well formed and names an existing interpreter.
fn interpreter(beginning: &str) -> Result<(), String> {
    let first = beginning.lines().next().unwrap_or_default();
    if first.starts_with("\u{feff}#!") {
        return Err(
            "a byte-order mark precedes the #! line, so the script cannot be executed: save it as UTF-8 \
             without a BOM"
                .to_owned(),
        );
    }
    let Some(line) = first.strip_prefix("#!") else { return Ok(()) };
    // `lines` strips the carriage return, but the kernel does not.
    if beginning.get(first.len()..).is_some_and(|rest| rest.starts_with('\r')) {
        return Err(format!(
            "the script's first line has a Windows line ending, so the interpreter {line} is not found: save it \
             with Unix line endings"
        ));
    }
    let interpreter = PathBuf::from(line.split_whitespace().next().unwrap_or_default());
    if interpreter.is_absolute() && is_missing(&interpreter) {
        return Err(format!("interpreter not found: {}", interpreter.display()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CommandLine;

    fn missing(command: &str, change: impl FnOnce(&mut Action)) -> String {
        let mut action = Action::new(CommandLine::parse(&[command.to_owned()]).unwrap());
        change(&mut action);
        let found = obstacles(&action).into_iter().map(|(key, why)| format!("{key}: {why}"));
        found.collect::<Vec<_>>().join("; ")
    }

    #[test]
    fn obstacles_name_their_action_key() {
        assert_eq!(missing("sh", |_| ()), "");
        assert_eq!(missing("/bin/sh", |action| action.working_dir = Some("/tmp".into())), "");
        for (command, expected) in [
            ("no-such-program", "command: cannot start \"no-such-program\""),
            ("/no/such", "command: program not found: /no/such"),
            ("/etc", "command: /etc is a directory"),
            ("/etc/passwd", "command: /etc/passwd is not executable"),
        ] {
            let found = missing(command, |_| ());
            assert!(found.starts_with(expected), "{found}");
        }
        let found = missing("sh", |action| action.working_dir = Some("/no/such".into()));
        assert_eq!(found, "working_dir: directory not found: /no/such");
        let found = missing("sh", |action| action.confinement.user = Some("no-such".into()));
        assert_eq!(found, "user: user not found: \"no-such\"");
        let found = missing("sh", |action| action.confinement.group = Some("no-such".into()));
        assert_eq!(found, "group: group not found: \"no-such\"");
    }

    #[test]
    fn broken_shebang_lines_are_explained() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("script");
        for (text, expected) in [
            ("#!/bin/sh\necho\n", ""),
            ("#! /bin/sh -e\n", ""),
            ("\u{7f}ELF", ""),
            ("#!/bin/sh\r\necho\r\n", "Windows line ending"),
            ("\u{feff}#!/bin/sh\n", "byte-order mark"),
            ("#!/no/such -e\n", "interpreter not found: /no/such"),
        ] {
            fs::write(&file, text).unwrap();
            fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).unwrap();
            let found = missing(file.to_str().unwrap(), |_| ());
            let is_right =
                if expected.is_empty() { found.is_empty() } else { found.contains(expected) };
            assert!(is_right, "{text:?}: {found}");
            // The same script, by a path relative to the working directory.
            let relative =
                missing("./script", |action| action.working_dir = Some(dir.path().into()));
            assert_eq!(relative.is_empty(), expected.is_empty(), "{text:?}: {relative}");
        }
    }
}
