//! Collects the paths of a configuration that jobs must not reach.

use std::path::{Path, PathBuf};
use std::{env, fs};

use stint_worker::{PrivatePaths, RESULTS};
use toml::{Table, Value};

use super::Error;
use super::check::relative_to;
use super::source::ConfigText;

/// The registry of the processes whose configurations are in one directory. If it exists, it replaces the user's.
pub const SHARED_REGISTRY: &str = ".stint-processes";

/// The keys that name configuration or credentials. A table's values are such paths.
const KEYS: [(&str, &str); 14] = [
    ("cluster", "admin_token_file"),
    ("cluster", "metrics_token_file"),
    ("cluster", "recovery_key_file"),
    ("cluster", "secret_file"),
    ("cluster", "worker_secret_file"),
    ("machine", "invitation_file"),
    ("machine", "secret_file"),
    ("oidc", "client_secret_file"),
    ("tls", "client_key"),
    ("tls", "key"),
    ("tls", "peer_key"),
    ("webhook", "secret_files"),
    ("worker", "actions_file"),
    ("worker", "secrets_dir"),
];

/// Returns the private paths of a process. `marker` is the file that shows that `data_dir` is in use.
pub(super) fn paths(
    source: ConfigText<'_>,
    data_dir: &Path,
    marker: &str,
) -> Result<PrivatePaths, Error> {
    let table: Table = source.parse()?;
    let mut own = named_in(&table, source.file);
    // The actions file may have the `[webhook]` table.
    if let Some(file) = table.get("worker").and_then(|it| it.get("actions_file")?.as_str()) {
        let file = relative_to(source.file, file.as_ref());
        let separate = super::read(&file).ok().and_then(|text| text.parse().ok());
        own.extend(separate.iter().flat_map(|table| named_in(table, &file)));
    }
    let results_dir = table.get("worker").and_then(|it| it.get("results_dir")?.as_str());
    own.extend(results_dir.map(|dir| relative_to(source.file, dir.as_ref()).join(RESULTS)));
    own.push(data_dir.to_owned());
    own.extend(repair_copies(data_dir));
    own.extend(user_dir("XDG_CONFIG_HOME", ".config").map(|dir| dir.join("stint")));
    own.extend(env::var_os("CREDENTIALS_DIRECTORY").map(PathBuf::from));
    let mut registry =
        user_dir("XDG_STATE_HOME", ".local/state").map(|it| it.join("stint/processes"));
    if let Some(name) = source.file.file_name() {
        let beside = |name: &Path| relative_to(source.file, name);
        own.extend([name.as_ref(), Path::new("admin.token")].map(beside));
        registry = Some(beside(SHARED_REGISTRY.as_ref())).filter(|dir| dir.is_dir()).or(registry);
    }
    let backups = table.get("cluster").and_then(|it| it.get("restore_from")?.as_str());
    let backups = backups.map(|path| relative_to(source.file, path.as_ref()));
    Ok(PrivatePaths { own, backups, marker: data_dir.join(marker), registry })
}

fn named_in(table: &Table, file: &Path) -> Vec<PathBuf> {
    let values = KEYS.iter().filter_map(|(outer, key)| table.get(*outer)?.get(key));
    let values = values.flat_map(|it| it.as_table().map_or(vec![it], |all| all.values().collect()));
    values.filter_map(Value::as_str).map(|path| relative_to(file, path.as_ref())).collect()
}

/// Lists the copies that `stint repair` has left next to the data directory.
fn repair_copies(data_dir: &Path) -> impl Iterator<Item = PathBuf> {
    let prefix = format!("{}.before-repair-", data_dir.display());
    let siblings = data_dir.parent().into_iter().flat_map(fs::read_dir).flatten().flatten();
    siblings.map(|entry| entry.path()).filter(move |it| it.to_string_lossy().starts_with(&prefix))
}

/// Returns one of the user's base directories: the value of `variable`, or else `default` in the home directory.
pub(super) fn user_dir(variable: &str, default: &str) -> Option<PathBuf> {
    absolute_dir(variable).or_else(|| Some(absolute_dir("HOME")?.join(default)))
}

/// Returns the first absolute path in a variable.
pub(super) fn absolute_dir(variable: &str) -> Option<PathBuf> {
    env::split_paths(&env::var_os(variable)?).find(|dir| dir.is_absolute())
}

/// Lists a process's paths for the other workers of this host.
pub fn register(paths: &PrivatePaths, purpose: &str) {
    if let Err(error) = paths.register(purpose) {
        tracing::info!(registry = ?paths.registry, %error, "cannot list this process's files for other workers on this host");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_for_a_credential_is_private() {
        for key in super::super::keys::KEYS {
            let is_credential = ["_file", "_files", "key"].iter().any(|it| key.path.ends_with(it));
            let is_private = KEYS.contains(&key.path.split_once('.').unwrap());
            assert!(is_private || !is_credential, "{}", key.path);
        }
    }
}
