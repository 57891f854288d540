//! Reads an action's `environment_file` with the worker's own rights, as systemd reads it with root's.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd as _;
use std::path::Path;

use rustix::fs::{Mode, OFlags};
use stint_declare::Action;

use super::Context;
use crate::limits::ENVIRONMENT_NOTES_MAX;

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
        let text = match open(path, &is_hidden) {
            Err(error) if optional.is_some() && error.kind() == ErrorKind::NotFound => continue,
            file => file.map_err(stint_text::Error::from).and_then(stint_text::read_from),
        };
        let found = stint_text::variables(&text.map_err(|error| failed(&error.to_string()))?);
        for (name, value) in found.all {
            if !(name.starts_with("STINT_") && environment.contains_key(&name)) {
                environment.insert(name, value);
            }
        }
        notes.extend(
            found
                .doubts
                .iter()
                .take(ENVIRONMENT_NOTES_MAX)
                .map(|(line, why)| failed(&format!("line {line}: {why}"))),
        );
    }
    Ok(notes)
}

fn open(path: &str, is_hidden: impl Fn(&Path) -> bool) -> io::Result<File> {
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
