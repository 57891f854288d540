//! Creates and empties the data directory of a replica with a list of peers. All functions block on the disk.
//!
//! A file records each step before it begins, so that the next start can finish or undo it. It also keeps an empty
//! replica's ID, because a founder may have made that ID an initial member.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use stint_core::WorkerId;
use stint_storage::{Identity, PEERS_FILE, Store};
use stint_tls::Managed;

use super::messages::{Grant, Place, members_of};
use crate::config::Member;
use crate::error::Error;
use crate::members::disks;
use crate::recovery::new_cluster::NewCluster;
use crate::recovery::restore::{BackupFile, invalid};
use crate::secret_keys::SecretKeys;
use crate::secret_keys::cipher::{Key, RecoveryKey, random};

/// The facts that a replica with a list of peers has found out about itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormationRecord {
    #[serde(skip)]
    dir: PathBuf,
    pub(super) replica: u64,
    /// The entry of the list that leads to this replica.
    pub address: Option<String>,
    stage: Stage,
    initial_members: Vec<Place>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
enum Stage {
    #[default]
    Empty,
    /// The data is being created, and no replica has run on it.
    Creating,
    Member,
    /// The replica was removed, and its data is being set aside.
    Removed,
}

impl FormationRecord {
    /// Reads the record of a data directory, if it has one.
    pub fn read(dir: &Path) -> Result<Option<Self>, Error> {
        let file = dir.join(PEERS_FILE);
        let bytes = match std::fs::read(&file) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(invalid(format!("{}: {error}", file.display()))),
        };
        let read: Self = serde_json::from_slice(&bytes)
            .map_err(|_| invalid(format!("{}: the file is damaged; delete it", file.display())))?;
        Ok(Some(Self { dir: dir.to_owned(), ..read }))
    }

    /// Returns the value for [`crate::Config::initial_members`].
    pub fn initial_members(&self) -> BTreeMap<WorkerId, Member> {
        members_of(&self.initial_members)
    }

    /// Completes an interrupted step, and returns the record of a directory that is either empty or a member's.
    pub(super) fn open(dir: &Path) -> Result<Self, Error> {
        let saved = Self::read(dir)?;
        let blank = Self { dir: dir.to_owned(), ..Self::default() };
        let record = saved.clone().unwrap_or_else(|| blank.clone());
        match (record.stage, Store::identity_of(dir)?.map(|found| found.replica)) {
            (Stage::Member, Some(replica)) if replica == record.replica => Ok(record),
            // The data is from before the list was configured, or an operator has put it here.
            (stage, Some(replica)) if replica != record.replica || stage == Stage::Empty => {
                Self { replica, ..blank }.save(Stage::Member)
            }
            (Stage::Creating, _) => {
                Store::discard(dir)?;
                record.save(Stage::Empty)
            }
            (Stage::Removed, _) => record.set_aside(),
            (Stage::Empty, _) if saved.is_some() => Ok(Store::check_empty(dir).map(|()| record)?),
            (Stage::Empty | Stage::Member, _) => record.with_new_id(),
        }
    }

    pub(super) fn is_member(&self) -> bool {
        self.stage == Stage::Member
    }

    /// Returns the cluster's configured ID, and the one that this member exchanges with its peers.
    pub(super) fn cluster_and_lineage(&self) -> Result<Option<[[u8; 16]; 2]>, Error> {
        let lineage = Store::lineage_of(&self.dir)?;
        Ok(Store::identity_of(&self.dir)?.map(|it| [it.cluster, lineage.unwrap_or(it.cluster)]))
    }

    pub(super) fn with_new_id(self) -> Result<Self, Error> {
        Store::check_empty(&self.dir)?;
        let replica = (u64::from_le_bytes(random()?) & WorkerId::MAX).max(1);
        Self { dir: self.dir, replica, ..Self::default() }.save(Stage::Empty)
    }

    pub(super) fn with_address(self, address: String) -> Result<Self, Error> {
        if self.address.as_ref() == Some(&address) {
            return Ok(self);
        }
        let stage = self.stage;
        Self { address: Some(address), ..self }.save(stage)
    }

    /// Makes room for the successor of a removed replica.
    pub(super) fn set_aside(self) -> Result<Self, Error> {
        let record = self.save(Stage::Removed)?;
        let kept = Store::set_aside(&record.dir, record.replica)?;
        tracing::warn!(
            "replica {:012x} was removed from the cluster; its data is now in {}, which can be deleted",
            record.replica,
            kept.display()
        );
        record.with_new_id()
    }

    /// Creates the data of a member with an empty log.
    pub(super) fn install(self, grant: Grant) -> Result<Self, Error> {
        let mut record = self.begin_creating()?;
        let identity = Identity { replica: record.replica, cluster: grant.cluster };
        let store = Store::open(&record.dir, identity)?;
        if grant.lineage != grant.cluster {
            store.begin_lineage(grant.lineage)?;
        }
        if let Some(takeover) = grant.takeover {
            takeover.save(&store.log)?;
        }
        if grant.bootstraps {
            record.initial_members = grant.members;
        } else {
            let members = members_of(&grant.members).into_iter();
            let inviters: Vec<_> = members.map(|(id, member)| (id, member.peer_address)).collect();
            disks::mark_joined(&store.log, &inviters)?;
        }
        if let Some(keyring) = &grant.keyring {
            Managed::save(&record.dir, keyring).map_err(|error| invalid(error.to_string()))?;
        }
        if let Some(granted) = &grant.secret_key
            && let Some(key) = Key::from_hex(&granted.hex)
        {
            SecretKeys::open(&record.dir)?.add(granted.revision, key)?;
        }
        record.save(Stage::Member)
    }

    /// Creates the data of a new cluster. The other `members` get a backup as a snapshot, before which nothing can be
    /// committed.
    pub(super) fn found(
        self,
        members: Vec<Place>,
        backup: Option<&Path>,
        recovery_key: Option<&RecoveryKey>,
        has_tls: bool,
    ) -> Result<Self, Error> {
        let backup = backup.map(BackupFile::open).transpose()?;
        let mut record = self.begin_creating()?;
        let new = NewCluster {
            dir: &record.dir,
            identity: Identity { replica: record.replica, cluster: random()? },
            members: &members_of(&members),
            backup: backup.as_ref(),
            recovery_key,
        };
        let info = new.create()?;
        let unlocked = info.as_ref().zip(recovery_key).map(|(info, key)| info.authority(key));
        let previous = unlocked.transpose()?.flatten();
        if has_tls {
            new.save_authority(previous.as_ref())?;
        }
        if let Some(info) = info {
            if previous.is_none() {
                tracing::warn!("the certificate authority is new, so users must log in again");
            }
            if recovery_key.is_none() && !info.secrets.is_empty() {
                tracing::warn!(secrets = ?info.secrets, "restored without cluster.recovery_key_file; set these secrets again");
            }
        } else {
            record.initial_members = members;
        }
        record.save(Stage::Member)
    }

    fn begin_creating(self) -> Result<Self, Error> {
        Store::check_empty(&self.dir)?;
        self.save(Stage::Creating)
    }

    fn save(mut self, stage: Stage) -> Result<Self, Error> {
        self.stage = stage;
        let bytes = serde_json::to_vec(&self).expect("strings and numbers can be encoded");
        let written = stint_tls::replace_file(&self.dir.join(PEERS_FILE), &bytes, 0o600);
        written.map(|()| self).map_err(|error| invalid(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(dir: &Path) -> FormationRecord {
        let cluster = [1; 16];
        let grant = Grant {
            cluster,
            lineage: cluster,
            members: Vec::new(),
            bootstraps: false,
            keyring: None,
            secret_key: None,
            takeover: None,
        };
        FormationRecord::open(dir).unwrap().install(grant).unwrap()
    }

    #[test]
    fn an_interrupted_creation_keeps_only_the_id() {
        let dir = tempfile::tempdir().unwrap();
        let before = member(dir.path()).save(Stage::Creating).unwrap();
        for _ in 0..2 {
            assert_eq!(FormationRecord::open(dir.path()).unwrap().replica, before.replica);
            Store::check_empty(dir.path()).unwrap();
        }
    }

    #[test]
    fn an_interrupted_removal_keeps_the_data() {
        let dir = tempfile::tempdir().unwrap();
        let before = member(dir.path()).save(Stage::Removed).unwrap().replica;
        assert_ne!(FormationRecord::open(dir.path()).unwrap().replica, before);
        let kept = Store::identity_of(&dir.path().join(format!("removed/{before:012x}")));
        assert_eq!(kept.unwrap().unwrap().replica, before);
    }

    #[test]
    fn lost_data_needs_a_new_id() {
        let dir = tempfile::tempdir().unwrap();
        let before = member(dir.path()).replica;
        Store::discard(dir.path()).unwrap();
        assert_ne!(FormationRecord::open(dir.path()).unwrap().replica, before);
    }

    #[test]
    fn damaged_data_does_not_count_as_empty() {
        let dir = tempfile::tempdir().unwrap();
        member(dir.path());
        std::fs::remove_file(dir.path().join("format.toml")).unwrap();
        assert!(FormationRecord::open(dir.path()).is_err());
    }
}
