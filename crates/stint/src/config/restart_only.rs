//! The configuration keys that only change with a restart.

use std::collections::BTreeMap;

use toml::{Table, Value};

use super::keys::KEYS;
use super::layers::Layers;
use super::source::Error;

/// The keys that SIGHUP reloads. Actions are also reloaded, but are not in the key table.
const RELOADABLE: &[&str] = &[
    "worker.labels",
    "worker.results_dir",
    "worker.containers",
    "worker.runs_max",
    "worker.capacity",
    "worker.drain_limit",
    "worker.actions_file",
    "worker.declared_actions",
    "worker.default_user",
    "worker.notifiers",
    "worker.page_url",
    "worker.secrets_dir",
    "webhook.allow",
    "webhook.ca",
    "webhook.secret_files",
];

/// Returns the effective values of all keys that need a restart to change.
pub(crate) fn restart_only_values(
    layers: &Layers,
) -> Result<BTreeMap<&'static str, String>, Error> {
    let mut text = layers.read()?;
    text.add_defaults()?;
    let table: Table = text.source().parse()?;
    let keys = KEYS.iter().map(|key| key.path).filter(|path| !RELOADABLE.contains(path));
    Ok(keys.map(|path| (path, value_at(&table, path))).collect())
}

fn value_at(table: &Table, path: &str) -> String {
    let (outer, key) = path.split_once('.').unwrap_or(("", path));
    let value = table.get(outer).and_then(Value::as_table).and_then(|table| table.get(key));
    value.map_or(String::new(), ToString::to_string)
}
