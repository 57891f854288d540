//! The file `addresses.json` in a replica's data directory.
//!
//! It has a copy of the members' addresses, which `stint config check` can read while the log is locked, and the
//! addresses from `stint cluster readdress`. The log remains authoritative, so a missing or damaged file counts as empty.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use stint_consensus::{Addresses, Member, Replica};
use stint_core::WorkerId;

use crate::config::Config;
use crate::limits::ADDRESSES_POLL_INTERVAL;

const FILE: &str = "addresses.json";

/// The contents of the file. The keys of its maps are replica IDs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SavedAddresses {
    /// The members' peer addresses in the log.
    pub peers: BTreeMap<String, String>,
    /// The peer addresses from `stint cluster readdress` that the log does not have yet.
    pub pending: BTreeMap<String, String>,
    /// This replica's client address in the log.
    pub client: Option<String>,
    /// The value of `client` before its last change.
    previous_client: Option<String>,
}

impl SavedAddresses {
    /// Reads the file in the data directory `dir`.
    pub fn read(dir: &Path) -> Self {
        let bytes = std::fs::read(dir.join(FILE)).unwrap_or_default();
        serde_json::from_slice(&bytes).unwrap_or_default()
    }

    /// Replaces the file in the data directory `dir`.
    pub fn write(&self, dir: &Path) -> anyhow::Result<()> {
        Ok(stint_tls::replace_file(&dir.join(FILE), &serde_json::to_vec_pretty(self)?, 0o600)?)
    }

    /// Copies the membership of replica `own`.
    pub fn record(&mut self, own: WorkerId, members: &BTreeMap<WorkerId, Member>) {
        let Some(Member { client_address, .. }) = members.get(&own) else { return };
        if self.client.as_ref() != Some(client_address) {
            self.previous_client = self.client.replace(client_address.clone());
        }
        let peers = members.iter().map(|(id, one)| (id.to_string(), one.peer_address.clone()));
        self.peers = peers.collect();
        self.pending.retain(|id, new| self.peers.get(id).is_some_and(|known| known != new));
    }

    /// Returns the hosts under which workers and clients may still know this replica.
    pub(crate) fn client_hosts(&self) -> impl Iterator<Item = &str> {
        let addresses = self.client.iter().chain(&self.previous_client);
        addresses.filter_map(|address| Some(address.rsplit_once(':')?.0.trim_matches(['[', ']'])))
    }

    /// Returns the addresses with which a replica starts.
    pub fn with_configured(&self, config: &Config) -> Addresses {
        let listed = config.initial_members.iter().map(|(id, one)| (*id, one.peer_address.clone()));
        let pending =
            self.pending.iter().filter_map(|(id, at)| Some((id.parse().ok()?, at.clone())));
        Addresses { advertised: config.member.clone(), hints: listed.chain(pending).collect() }
    }
}

/// Creates the file before a replica first serves clients. One that has just joined is not in its own log yet.
pub(crate) fn save_first(replica: &Replica, dir: &Path, advertised: Member) {
    let mut saved = SavedAddresses::read(dir);
    if saved != SavedAddresses::default() {
        return;
    }
    let mut members = replica.members();
    members.entry(replica.id()).or_insert(advertised);
    saved.record(replica.id(), &members);
    if let Err(error) = saved.write(dir) {
        tracing::warn!(%error, "failed to save the members' addresses");
    }
}

/// Keeps the file current.
pub(crate) async fn save_changes(replica: Replica, dir: PathBuf) -> Infallible {
    let (own, mut known) = (replica.id(), BTreeMap::new());
    loop {
        let (members, dir) = (replica.members(), dir.clone());
        if members != known {
            known.clone_from(&members);
            let saving = tokio::task::spawn_blocking(move || {
                let before = SavedAddresses::read(&dir);
                let mut after = before.clone();
                after.record(own, &members);
                if after == before { Ok(()) } else { after.write(&dir) }
            });
            if let Ok(Err(error)) = saving.await {
                tracing::warn!(%error, "failed to save the members' addresses");
            }
        }
        tokio::time::sleep(ADDRESSES_POLL_INTERVAL).await;
    }
}
