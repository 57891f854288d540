//! The configuration files that `cluster create`, `cluster join` and `worker join` write.

use std::path::{Path, PathBuf};

use toml::{Table, Value};

use super::keys;
use super::source::{Error, Source};
use super::{Config, RemoteWorker, check};
use crate::usage::Usage;

/// A configuration file that has not been written yet.
#[derive(Debug, Clone)]
pub(crate) struct Generated {
    file: PathBuf,
    table: Table,
}

impl Generated {
    /// Starts a file whose worker runs the actions that are declared in the cluster.
    pub(crate) fn new(file: &Path) -> Self {
        let mut new = Self { file: file.to_owned(), table: Table::new() };
        new.put("worker", "declared_actions", true);
        new
    }

    /// Sets one key.
    pub(crate) fn put(&mut self, table: &str, key: &str, value: impl Into<Value>) {
        insert(&mut self.table, &[table, key], value.into());
    }

    /// Applies `--set` flags. A value that is not valid TOML is a string.
    pub(crate) fn apply(&mut self, flags: &[(String, String)]) {
        for (key, text) in flags {
            let is_text = keys::is_text(key);
            let value = text.parse::<Value>().ok().filter(|value| !is_text || value.is_str());
            let path: Vec<_> = key.split('.').collect();
            insert(&mut self.table, &path, value.unwrap_or_else(|| text.as_str().into()));
        }
    }

    /// Validates the file as a replica's configuration.
    pub(crate) fn replica(&self) -> Result<Config, Usage> {
        self.validate(check::config)
    }

    /// Validates the file as a remote worker's configuration.
    pub(crate) fn remote_worker(&self) -> Result<RemoteWorker, Usage> {
        self.validate(|source| RemoteWorker::of_source(source, true))
    }

    /// Writes the file. It has no secrets, and the service's user must be able to read it.
    pub(crate) fn write(&self) -> Result<(), stint_tls::Error> {
        stint_tls::replace_file(&self.file, self.text().as_bytes(), 0o644)
    }

    /// Returns whether the file exists with exactly these contents.
    pub(crate) fn is_written(&self) -> bool {
        std::fs::read_to_string(&self.file).is_ok_and(|text| text == self.text())
    }

    /// Reports errors without a line number, because the user has not seen the file.
    fn validate<T>(&self, read: impl Fn(Source<'_>) -> Result<T, Error>) -> Result<T, Usage> {
        read(Source { file: &self.file, text: &self.text(), parts: &[] }).map_err(|error| {
            let why = if let Error::Invalid { message, .. } = &error {
                message.clone()
            } else {
                error.to_string()
            };
            Usage(format!("invalid option or --set flag: {why}"))
        })
    }

    fn text(&self) -> String {
        format!(
            "# Written by stint, and yours to edit. `stint config show` adds the defaults.\n\n{}",
            self.table
        )
    }
}

fn insert(table: &mut Table, path: &[&str], value: Value) {
    match path {
        [] => {}
        [key] => drop(table.insert((*key).to_owned(), value)),
        [outer, rest @ ..] => {
            let mut inner = if let Some(Value::Table(inner)) = table.remove(*outer) {
                inner
            } else {
                Table::new()
            };
            insert(&mut inner, rest, value);
            table.insert((*outer).to_owned(), inner.into());
        }
    }
}
