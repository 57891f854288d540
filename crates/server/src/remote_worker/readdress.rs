//! Gives a stopped remote worker the replicas' new hosts.

use std::collections::BTreeSet;

use anyhow::Context as _;
use stint_core::WorkerId;

use super::data_dir::{DataDir, SavedState};
use crate::config::RemoteWorker;
use crate::setup::ownership;

/// Adds `hosts` to the saved addresses, and returns the new ones. A worker knows no replica IDs, so each host gets all
/// known ports.
pub fn readdress(
    config: &RemoteWorker,
    hosts: &[(WorkerId, String)],
) -> anyhow::Result<Vec<String>> {
    let path = &config.worker.data_dir;
    ownership::as_owner(path, || {
        let saved = SavedState::read(path)?;
        let mut saved = saved.with_context(|| {
            format!(
                "{}: no worker has joined here; pass its directory with --set machine.data_dir=DIR",
                path.display()
            )
        })?;
        let dir = DataDir::open(path).context("the worker must be stopped")?;
        let ports: BTreeSet<_> =
            saved.addresses.iter().filter_map(|it| it.rsplit(':').next()).collect();
        let mut added = BTreeSet::new();
        for (_, host) in hosts {
            added.extend(ports.iter().map(|port| format!("{host}:{port}")));
        }
        let added = Vec::from_iter(added);
        saved.add_addresses(&added);
        dir.save(&saved).map(|()| added)
    })
}
