//! The configuration keys that only change with a restart.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::LazyLock;

use toml::{Table, Value};

use super::Error;
use super::keys::KEYS;
use super::layers::Layers;

/// Returns whether SIGHUP reloads a key. Actions are also reloaded, but are not in the key table.
fn is_reloadable(path: &str) -> bool {
    (path.starts_with("worker.") || path.starts_with("webhook.") || path == "cluster.hold_level")
        && !matches!(path, "worker.enabled" | "worker.lease_ttl" | "worker.cores")
}

/// Returns the effective values of all keys that need a restart to change.
pub(crate) fn restart_only_values(
    layers: &Layers,
) -> Result<BTreeMap<&'static str, String>, Error> {
    let mut text = layers.read()?;
    text.add_defaults()?;
    let table: Table = text.source().parse()?;
    let keys = KEYS.iter().map(|key| key.path).filter(|path| !is_reloadable(path));
    let mut values: BTreeMap<_, _> = keys.map(|path| (path, value_at(&table, path))).collect();
    // A replica follows these keys by itself, if it was started with a list.
    values.retain(|path, _| {
        !matches!(
            *path,
            "cluster.secret_file" | "cluster.admin_token_file" | "cluster.recovery_key_file"
        )
    });
    if let Some(list) = values.get_mut("cluster.peers").filter(|list| !list.is_empty()) {
        "a list".clone_into(list);
    }
    // The worker reloads its proxy, but single sign-on and traces do not.
    if ["oidc.issuer", "traces.endpoint"].iter().all(|path| value_at(&table, path).is_empty()) {
        values.retain(|path, _| !path.starts_with("outbound."));
    }
    // Changed values are logged, so a keyed hash replaces the proxy's credentials.
    if let Some(proxy) = values.get_mut("outbound.proxy")
        && let Some((login, server)) = proxy.rsplit_once('@')
    {
        static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);
        *proxy = format!("\"(hidden {:x})@{server}", KEY.hash_one(login));
    }
    Ok(values)
}

fn value_at(table: &Table, path: &str) -> String {
    let (outer, key) = path.split_once('.').unwrap_or(("", path));
    let value = table.get(outer).and_then(Value::as_table).and_then(|table| table.get(key));
    value.map_or(String::new(), ToString::to_string)
}
