//! Creates the data directory of an initial member of a new cluster, empty or from a backup.
//!
//! Every way to set up a cluster ends here: `cluster.members`, `stint cluster create` and `cluster.peers`. They differ
//! only in how they choose the members.

use std::collections::BTreeMap;
use std::path::Path;

use stint_core::WorkerId;
use stint_storage::{Identity, Store};
use stint_tls::{Keyring, Managed};

use super::restore::{BackupFile, BackupInfo, invalid, restore};
use crate::config::Member;
use crate::error::Error;
use crate::secret_keys::cipher::RecoveryKey;

/// The parameters of a new cluster, for one of its initial members.
#[derive(Clone, Copy)]
pub struct NewCluster<'a> {
    /// The data directory, which must have no data.
    pub dir: &'a Path,
    /// The IDs of the cluster and of this member.
    pub identity: Identity,
    /// All initial members.
    pub members: &'a BTreeMap<WorkerId, Member>,
    /// The backup to start from.
    pub backup: Option<&'a BackupFile>,
    /// The key that unlocks the backup's secrets and authority.
    pub recovery_key: Option<&'a RecoveryKey>,
}

impl NewCluster<'_> {
    /// Creates the log and the state. Returns the description of the backup, if there is one.
    pub fn create(&self) -> Result<Option<BackupInfo>, Error> {
        let Self { dir, identity, members, backup, recovery_key } = *self;
        if let Some(backup) = backup {
            return restore(backup, dir, identity, members, recovery_key).map(Some);
        }
        if Store::open(dir, identity)?.is_new() {
            return Ok(None);
        }
        Err(invalid(format!("{}: another process initialized it at the same time", dir.display())))
    }

    /// Gives a cluster that manages its certificates an authority. If it continues a `previous` one, logins stay valid.
    pub fn save_authority(&self, previous: Option<&Keyring>) -> Result<(), Error> {
        let keyring = previous.map_or_else(Keyring::generate, Keyring::for_restored_cluster);
        let saved = Managed::save(self.dir, &keyring.map_err(Error::failed)?);
        saved.map_err(|error| invalid(error.to_string()))
    }
}
