//! Initializes a replica's data directory, and identifies an existing one.

use std::path::Path;

use anyhow::{Context as _, bail};
use stint_consensus::NewCluster;
use stint_storage::{Identity, Store};

use crate::config::Config;
use crate::setup::ownership;

/// Initializes a new data directory. Fails without changes if it is already initialized.
pub fn prepare(config: &Config) -> anyhow::Result<()> {
    let dir = config.data_dir.as_path();
    ownership::check_owner(dir)?;
    if let Some(owner) = stored_identity(dir)? {
        let owner = describe_replica(owner);
        bail!("{}: already initialized for {owner}; nothing was changed", dir.display());
    }
    let created = new_cluster(config).create();
    created
        .map(drop)
        .with_context(|| format!("{}: cannot initialize the data directory", dir.display()))
}

/// Returns the new, empty cluster that a configuration describes.
pub fn new_cluster(config: &Config) -> NewCluster<'_> {
    NewCluster {
        dir: &config.data_dir,
        identity: config.identity(),
        members: &config.initial_members,
        backup: None,
        recovery_key: None,
    }
}

/// Opens the data directory, and initializes it if it is new.
pub fn open_store(config: &Config) -> anyhow::Result<Store> {
    let dir = &config.data_dir;
    Store::open(dir, config.identity())
        .with_context(|| format!("{}: cannot initialize the data directory", dir.display()))
}

/// Returns the identity stored in the directory, or `None` if it is uninitialized. Fails if this version
/// cannot read it.
pub fn stored_identity(dir: &Path) -> anyhow::Result<Option<Identity>> {
    let owner = Store::identity_of(dir)?;
    stint_consensus::check_level(dir)?;
    Ok(owner)
}

/// Names a replica and its cluster.
pub fn describe_replica(identity: Identity) -> String {
    format!("replica {:012x} of cluster {}", identity.replica, hex::encode(identity.cluster))
}
