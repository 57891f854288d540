//! Reads an action's `environment_file` with the worker's own rights, as systemd reads it with root's.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};

use glob::{MatchOptions, Pattern};
use rustix::fs::{Mode, OFlags};
use stint_declare::Action;

use super::Context;
use crate::limits::ENVIRONMENT_NOTES_MAX;

/// The syntax that systemd's patterns and those of `glob` read differently.
const UNSUPPORTED: [&str; 7] = ["{", "**", "\\", "[^", "[:", "[=", "[."];

/// Adds the variables of the action's files, and returns notes about doubtful lines. `is_hidden` says whether a
/// path is out of the job's reach.
pub(super) fn add(
    context: &Context,
    action: &Action,
    is_hidden: impl Fn(&Path) -> bool,
    environment: &mut BTreeMap<String, String>,
) -> Result<Vec<String>, String> {
    let mut notes = Vec::new();
    for entry in &action.environment_files {
        let optional = entry.strip_prefix('-');
        let path = optional.unwrap_or(entry);
        let failed = |why: &str| format!("environment_file {path}: {why}");
        if context.rule.is_some() || context.secrets.scope.team.is_some() {
            return Err(failed(
                "a team's action, or one that `declared_actions` restricts, cannot read files as the worker; use a secret",
            ));
        }
        let paths = expand(path).map_err(|why| failed(&why))?;
        if paths.is_empty() && optional.is_none() {
            return Err(failed("no file matches this pattern"));
        }
        for path in paths {
            let failed = |why: &str| format!("environment_file {}: {why}", path.display());
            let text = match open(&path, &is_hidden) {
                Err(error) if optional.is_some() && error.kind() == ErrorKind::NotFound => continue,
                file => file.map_err(stint_text::Error::from).and_then(stint_text::read_from),
            };
            let found = stint_text::variables(&text.map_err(|error| failed(&error.to_string()))?);
            for (name, value) in found.all {
                if !(name.starts_with("STINT_") && environment.contains_key(&name)) {
                    environment.insert(name, value);
                }
            }
            let doubts = found.doubts.iter().take(ENVIRONMENT_NOTES_MAX);
            notes.extend(doubts.map(|(line, why)| failed(&format!("line {line}: {why}"))));
            let more = found.doubts.len().saturating_sub(ENVIRONMENT_NOTES_MAX);
            if more > 0 {
                notes.push(failed(&format!("and {more} more")));
            }
        }
    }
    Ok(notes)
}

/// Returns the files that match a pattern, in the order of their paths' bytes, or the path itself if it is none.
fn expand(path: &str) -> Result<Vec<PathBuf>, String> {
    if !path.contains(['*', '?', '[', '{']) || Path::new(path).exists() {
        return Ok(vec![path.into()]);
    }
    if let Some(syntax) = UNSUPPORTED.into_iter().find(|syntax| path.contains(*syntax)) {
        return Err(format!(
            "`{syntax}` is not supported in a pattern; use *, ?, [a-z] or [!a-z], or list each file"
        ));
    }
    let pattern =
        Pattern::new(&Path::new(path).components().collect::<PathBuf>().to_string_lossy())
            .map_err(|error| error.to_string())?;
    // The search itself would skip hidden files even if the pattern starts with a dot.
    let options = MatchOptions { require_literal_leading_dot: true, ..MatchOptions::new() };
    let found = glob::glob(path).map_err(|error| error.to_string())?;
    let mut found: Vec<_> = found.collect::<Result<_, _>>().map_err(|error| error.to_string())?;
    found.retain(|path| pattern.matches_path_with(path, options));
    // Paths compare by components, which would put `a/x` before `a-b/x`.
    found.sort_by(|one, other| one.as_os_str().cmp(other.as_os_str()));
    Ok(found)
}

fn open(path: &Path, is_hidden: impl Fn(&Path) -> bool) -> io::Result<File> {
    // Opening a pipe would block.
    let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK | OFlags::NOCTTY;
    let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    // The path may lead through links, which a job can change.
    if is_hidden(&fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()))?) {
        return Err(io::Error::other("it belongs to stint; keep the job's files elsewhere"));
    }
    if !file.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    Ok(file)
}
