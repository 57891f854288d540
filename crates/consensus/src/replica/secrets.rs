//! Encrypts secrets before they are proposed, decrypts them for runs, and rotates their key.
//!
//! A rotation is refused if a secret has changed since it read the values. So that a stream of changes cannot starve
//! it, a replica that has been offered a new key holds back its own changes until the key is replaced.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_codec::Origin;
use stint_core::limits::SECRET_BYTES_MAX;
use stint_core::{
    Ciphertext, Command, Refusal, SecretId, SecretKey, SecretRefusal, SecretsChange, State,
    StoredSecret,
};

use crate::blocking::in_place;
use crate::error::Error;
use crate::limits::{ROTATION_POLL_INTERVAL, ROTATION_QUICK_ATTEMPTS, SECRET_ATTEMPTS_MAX};
use crate::members::secret_keys::{self, Search};
use crate::replica::Replica;
use crate::secret_keys::cipher::{Key, RecoveryKey};

/// The outcome of a change that the state machine may refuse.
type Proposed<T> = Result<Result<T, Refusal>, Error>;

impl Replica {
    /// Encrypts and stores a secret on behalf of a client. The cluster's first secret also creates the key.
    pub async fn set_secret(&self, origin: &Origin, id: &SecretId, value: &str) -> Proposed<()> {
        if value.len() > SECRET_BYTES_MAX {
            let change = SecretsChange::RefuseOversized { id: id.clone() };
            return self.change_secrets(origin, change).await;
        }
        let mut attempts = 1;
        loop {
            self.wait_for_key_rotation().await;
            let outcome = self.try_set_secret(origin, id, value).await;
            if !is_outdated(&outcome) || attempts == SECRET_ATTEMPTS_MAX {
                return outcome;
            }
            attempts += 1;
        }
    }

    /// Waits until the rotation that is under way, if any, has replaced the key or timed out.
    pub async fn wait_for_key_rotation(&self) {
        let current = || self.with_state(|state| state.secret_key().map(|record| record.revision));
        let Some(revision) = current() else { return };
        while current() == Some(revision) && self.requests().node.secret_keys.is_rotating(revision)
        {
            tokio::time::sleep(ROTATION_POLL_INTERVAL).await;
        }
    }

    /// Encrypts all secrets with a new key, and returns the new recovery key. If no replica has the current
    /// key, `discards_lost` gives up the values instead of failing.
    pub async fn rotate_secret_key(
        &self,
        origin: &Origin,
        discards_lost: bool,
    ) -> Proposed<RecoveryKey> {
        let recovery = RecoveryKey::generate()?;
        Ok(self.use_recovery_key(origin, &recovery, discards_lost).await?.map(|()| recovery))
    }

    /// Like [`Self::rotate_secret_key`], with a given recovery key.
    pub async fn use_recovery_key(
        &self,
        origin: &Origin,
        recovery: &RecoveryKey,
        discards_lost: bool,
    ) -> Proposed<()> {
        let mut attempts = 1;
        loop {
            let awaits_all = attempts > ROTATION_QUICK_ATTEMPTS;
            let outcome = self.try_rotate(origin, recovery, discards_lost, awaits_all).await;
            if !is_outdated(&outcome) || attempts == SECRET_ATTEMPTS_MAX {
                return outcome;
            }
            attempts += 1;
        }
    }

    /// Decrypts the secrets that `select` picks from the local state, and returns their values by name. It
    /// needs no leader if this replica has the key.
    pub async fn decrypt_secrets(
        &self,
        select: impl Fn(&State) -> Vec<Arc<StoredSecret>>,
    ) -> Result<BTreeMap<String, String>, Error> {
        let (record, secrets) =
            self.with_state(|state| (state.secret_key().cloned(), select(state)));
        let Some(record) = record.filter(|_| !secrets.is_empty()) else {
            return Ok(BTreeMap::new());
        };
        let Some(search) = self.find_secret_key(&record).await? else {
            return Err(Error::Unavailable(SecretRefusal::Changed.to_string()));
        };
        let key = search.key()?;
        let decrypt = |secret: &Arc<StoredSecret>| {
            let value = String::from_utf8_lossy(&key.decrypt(secret)?).into_owned();
            Ok((secret.id.name.clone(), value))
        };
        secrets.iter().map(decrypt).collect()
    }

    async fn try_set_secret(&self, origin: &Origin, id: &SecretId, value: &str) -> Proposed<()> {
        self.barrier().await?;
        let key = if let Some(record) = self.with_state(|state| state.secret_key().cloned()) {
            let Some(search) = self.find_secret_key(&record).await? else { return outdated() };
            search.key()?
        } else {
            match self.replace_key(origin, None, None, false).await? {
                Ok(key) => key,
                Err(refusal) => return Ok(Err(refusal)),
            }
        };
        let (value, by) = (key.encrypt(id, value.as_bytes())?, origin.user.clone());
        let change = SecretsChange::Put { id: id.clone(), key: key.id(), value, by };
        self.change_secrets(origin, change).await
    }

    async fn try_rotate(
        &self,
        origin: &Origin,
        recovery: &RecoveryKey,
        discards_lost: bool,
        awaits_all: bool,
    ) -> Proposed<()> {
        self.barrier().await?;
        let mut previous = None;
        if let Some(record) = self.with_state(|state| state.secret_key().cloned()) {
            match self.find_secret_key(&record).await? {
                None => return outdated(),
                Some(Search::Lost) if discards_lost => {
                    let change = SecretsChange::DropKey { key: record.id };
                    if let Err(refusal) = self.change_secrets(origin, change).await? {
                        return Ok(Err(refusal));
                    }
                }
                Some(search) => previous = Some(search.key()?),
            }
        }
        Ok(self.replace_key(origin, previous, Some(recovery), awaits_all).await?.map(drop))
    }

    /// Generates the successor of `previous`, and commits it with all values encrypted again.
    async fn replace_key(
        &self,
        origin: &Origin,
        previous: Option<Key>,
        recovery: Option<&RecoveryKey>,
        awaits_all: bool,
    ) -> Proposed<Key> {
        let (current, revision, secrets) = self.with_state(|state| {
            let secrets: Vec<_> = state.secrets().cloned().collect();
            (state.secret_key().map(|record| record.id), state.secrets_revision(), secrets)
        });
        if current != previous.as_ref().map(Key::id) {
            return outdated();
        }
        self.requests().node.secret_keys.announce(revision);
        let key = Key::generate()?;
        let encrypt_again = |secret: &Arc<StoredSecret>| match &previous {
            Some(previous) if !secret.is_lost() => {
                key.encrypt(&secret.id, &previous.decrypt(secret)?)
            }
            Some(_) | None => Ok(Ciphertext::default()),
        };
        let values = in_place(|| secrets.iter().map(encrypt_again).collect::<Result<_, Error>>())?;
        let wrapped = recovery.map(|recovery| recovery.wrap(&key)).transpose()?;
        let record = SecretKey { id: key.id(), revision, wrapped };
        let command = Command::Secrets(Box::new(SecretsChange::ReplaceKey { key: record, values }));
        // Check first, so that a refused command leaves no key on the disks.
        if let Err(refusal) = self.check_proposal(origin, &command).await? {
            return Ok(Err(refusal));
        }
        secret_keys::spread(self.requests(), revision, &key, awaits_all).await?;
        Ok(self.propose_for(origin, command).await?.map(|_| key))
    }

    /// Looks for a key. Returns `None` if it cannot be found because it has just been replaced.
    async fn find_secret_key(&self, record: &SecretKey) -> Result<Option<Search>, Error> {
        let search = secret_keys::find(self.requests(), record).await?;
        if !matches!(search, Search::Found(_)) {
            self.barrier().await?;
            if self.with_state(|state| state.secret_key() != Some(record)) {
                return Ok(None);
            }
        }
        Ok(Some(search))
    }

    async fn change_secrets(&self, origin: &Origin, change: SecretsChange) -> Proposed<()> {
        Ok(self.propose_for(origin, Command::Secrets(Box::new(change))).await?.map(drop))
    }
}

#[expect(clippy::unnecessary_wraps, reason = "callers return it as their own outcome")]
fn outdated<T>() -> Proposed<T> {
    Ok(Err(SecretRefusal::Changed.into()))
}

/// Returns whether an attempt lost a race with another change, and should start over.
fn is_outdated(outcome: &Proposed<()>) -> bool {
    matches!(outcome, Ok(Err(Refusal::Secrets(SecretRefusal::Changed))))
}
