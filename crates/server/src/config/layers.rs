//! Configuration overrides: environment variables override the file, and `--set` overrides both.
//!
//! A variable name uses two underscores for the dot: `STINT_RAFT__HEARTBEAT` is `heartbeat` in `[raft]`. The
//! command line uses the dotted key: `--set raft.heartbeat=50ms`.

use std::ffi::OsString;
use std::ops::Range;
use std::path::{Path, PathBuf};

use super::Error;
use super::keys;
use super::source::ConfigText;

/// The prefix of all variables that set a key.
const PREFIX: &str = "STINT_";

/// Replaces the dot in a variable name.
const SEPARATOR: &str = "__";

/// The prefix of job parameters, which a job may pass on to a child process. They never set a key.
const PARAMETER_PREFIX: &str = "STINT_PARAM_";

/// A shorter variable for the log filter, kept for compatibility.
const LOG_FILTER: (&str, &str) = ("STINT_LOG", "log.level");

/// The sources of a configuration, kept so that it can be reloaded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layers {
    file: Option<PathBuf>,
    /// Later overrides take precedence.
    overrides: Vec<Override>,
}

/// One overridden key and its value.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Override {
    origin: Origin,
    path: Vec<String>,
    value: String,
}

/// The source of a value that is not from the file.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub(crate) enum Origin {
    /// An environment variable, by name.
    Variable(String),
    /// A `--set` flag, by key.
    #[display("--set {_0}")]
    Flag(String),
    /// The built-in default.
    #[display("default")]
    Default,
}

/// An override from the environment, `--set` or the defaults, in the form that the TOML parser reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ParsedOverride {
    pub(super) origin: Origin,
    pub(super) path: Vec<String>,
    /// The value's span if all overrides were appended to the file in order.
    pub(super) place: Range<usize>,
    /// A `key=value` document, padded with spaces so that the parser's spans match that position.
    pub(super) text: String,
}

/// The file's contents together with its overrides.
#[derive(Debug, Default)]
pub(crate) struct LoadedLayers {
    file: PathBuf,
    /// The file's contents.
    contents: String,
    parts: Vec<ParsedOverride>,
}

impl ParsedOverride {
    /// The placeholder key in `text`.
    pub(super) const KEY: &str = "v";

    fn new(origin: Origin, path: Vec<String>, value: &str, after: usize) -> Self {
        let key = format!("{}=", Self::KEY);
        // Leave a gap, so that the spans of two parts never touch.
        let start = after + 1 + key.len();
        // Format widths are limited to 16 bits, which a file with many actions exceeds.
        let text = " ".repeat(after + 1) + &key + value;
        Self { origin, path, place: start..text.len(), text }
    }

    /// Returns the value's source text.
    pub(super) fn value(&self) -> &str {
        self.text.get(self.place.clone()).unwrap_or_default()
    }

    /// Returns whether the key takes an unquoted string.
    pub(super) fn takes_string(&self) -> bool {
        keys::takes_string(&self.path.join("."))
    }
}

impl Layers {
    /// Uses only the file.
    pub(crate) fn file(file: &Path) -> Self {
        Self { file: Some(file.to_owned()), overrides: Vec::new() }
    }

    /// Uses the file, this process's environment and the `--set` flags.
    pub fn new(file: &Path, set: &[(String, String)]) -> Result<Self, Error> {
        Self::of(file, std::env::vars_os(), set)
    }

    /// Uses only the environment and the `--set` flags.
    pub fn without_file(set: &[(String, String)]) -> Result<Self, Error> {
        Ok(Self { file: None, ..Self::new(Path::new(""), set)? })
    }

    /// Returns the file's path, which is empty without a file.
    pub(crate) fn path(&self) -> &Path {
        self.file.as_deref().unwrap_or(Path::new(""))
    }

    pub(super) fn has_file(&self) -> bool {
        self.file.is_some()
    }

    /// Returns whether this configures a remote worker: it has worker tables and no replica tables.
    pub fn is_remote_worker(&self) -> Result<bool, Error> {
        let text = self.read()?;
        let tree = text.source().tree()?;
        let has = |tables: &[&str]| tables.iter().any(|table| tree.get_ref().contains_key(*table));
        Ok(has(&["machine", "tls", "worker", "actions"]) && !has(&["replica", "cluster"]))
    }

    pub(super) fn of(
        file: &Path,
        variables: impl IntoIterator<Item = (OsString, OsString)>,
        set: &[(String, String)],
    ) -> Result<Self, Error> {
        let mut overrides = Vec::new();
        for (name, value) in variables {
            let Some(key) = name.to_str().and_then(key_of) else { continue };
            let name = name.to_string_lossy().into_owned();
            let origin = Origin::Variable(name);
            let invalid = |message: String| Error::Override { origin: origin.to_string(), message };
            let value = value
                .into_string()
                .map_err(|_| invalid("the value is not valid UTF-8".to_owned()))?;
            // Container tools pass unset variables as empty strings.
            if value.is_empty() {
                continue;
            }
            let path = key.map_err(invalid)?;
            // An environment file saved on Windows leaves a carriage return in each value.
            overrides.push(Override { origin, path, value: stint_text::line(&value).to_owned() });
        }
        // The order of the environment is arbitrary, so sort it. `STINT_LOG` goes last to keep its
        // precedence.
        overrides.sort_by_key(|entry| match &entry.origin {
            Origin::Variable(name) => (name == LOG_FILTER.0, name.clone()),
            Origin::Flag(_) | Origin::Default => (false, String::new()),
        });
        overrides.extend(set.iter().map(|(key, value)| Override {
            origin: Origin::Flag(key.clone()),
            path: key.split('.').map(str::to_owned).collect(),
            value: value.clone(),
        }));
        Ok(Self { file: Some(file.to_owned()), overrides })
    }

    /// Reads the file and attaches the overrides.
    pub(crate) fn read(&self) -> Result<LoadedLayers, Error> {
        let mut text =
            self.file.as_deref().map(LoadedLayers::of_file).transpose()?.unwrap_or_default();
        for Override { origin, path, value } in &self.overrides {
            text.add(origin.clone(), path.clone(), value);
        }
        for (key, value) in super::peers::defaults(text.source()).into_iter().flatten() {
            text.add(Origin::Default, key.split('.').map(str::to_owned).collect(), &value);
        }
        Ok(text)
    }
}

impl LoadedLayers {
    pub(super) fn of_file(file: &Path) -> Result<Self, Error> {
        Ok(Self { file: file.to_owned(), contents: super::read(file)?, parts: Vec::new() })
    }

    /// Adds the default values.
    pub(super) fn add_defaults(&mut self) -> Result<(), Error> {
        let is_replica = self.source().is_replica()?;
        for (key, value) in
            if is_replica { keys::defaults() } else { keys::remote_worker_defaults() }
        {
            let path = key.split('.').map(str::to_owned).collect();
            self.add(Origin::Default, path, &value.to_string());
        }
        Ok(())
    }

    /// Removes the default IDs, which only stand in for those in the data directory.
    pub(super) fn remove_placeholders(&mut self) {
        self.parts.retain(|part| {
            part.origin != Origin::Default || part.path.last().is_none_or(|key| key != "id")
        });
    }

    fn add(&mut self, origin: Origin, path: Vec<String>, value: &str) {
        let after = self.parts.last().map_or(self.contents.len(), |part| part.place.end);
        self.parts.push(ParsedOverride::new(origin, path, value, after));
    }

    pub(crate) fn source(&self) -> ConfigText<'_> {
        ConfigText { file: &self.file, text: &self.contents, parts: &self.parts }
    }
}

/// Returns the key path that a variable sets, an error if it is malformed, or `None` for an unrelated
/// variable.
fn key_of(variable: &str) -> Option<Result<Vec<String>, String>> {
    if variable == LOG_FILTER.0 {
        return Some(Ok(LOG_FILTER.1.split('.').map(str::to_owned).collect()));
    }
    let name = variable.strip_prefix(PREFIX)?;
    if variable.starts_with(PARAMETER_PREFIX) || !name.contains(SEPARATOR) {
        return None;
    }
    let path: Vec<_> = name.split(SEPARATOR).map(str::to_ascii_lowercase).collect();
    if path.len() == 2 && path.iter().all(|part| !part.is_empty()) {
        return Some(Ok(path));
    }
    Some(Err(format!(
        "a variable can only set one key of a top-level table, as in \
         {PREFIX}RAFT{SEPARATOR}HEARTBEAT; for nested keys, use --set or set the whole table as TOML, \
         as in {PREFIX}WORKER{SEPARATOR}CAPACITY='{{ scan = 1 }}'"
    )))
}

/// Returns a warning for each variable that would set a key if it had a second underscore.
pub fn misspelled_variables() -> Vec<String> {
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    let mut found: Vec<_> = names.filter_map(|name| misspelling(&name)).collect();
    found.sort();
    found
}

fn misspelling(variable: &str) -> Option<String> {
    let (table, key) = variable.strip_prefix(PREFIX)?.split_once('_')?;
    let path = format!("{table}.{key}").to_ascii_lowercase();
    let is_key = keys::KEYS.iter().any(|key| key.path == path);
    is_key.then(|| {
        format!("{variable} is ignored; to set {path}, use {PREFIX}{table}{SEPARATOR}{key}")
    })
}

/// Returns the variables that set a key. Child processes with their own configuration must not inherit them.
pub fn variables() -> impl Iterator<Item = OsString> {
    let names = std::env::vars_os().map(|(name, _)| name);
    names.filter(|name| name.to_str().is_some_and(|name| key_of(name).is_some()))
}

#[cfg(test)]
mod tests;
