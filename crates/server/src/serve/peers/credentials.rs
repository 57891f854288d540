//! Gives the cluster the admin token and the recovery key from this replica's files.
//!
//! A replica acts when its own file changes, and not whenever the cluster differs from it. So hosts whose files differ
//! during a rollout do not undo each other's changes. A file that has a revoked token or a replaced key changes nothing,
//! and causes a warning.

use std::convert::Infallible;
use std::path::Path;

use anyhow::{bail, ensure};
use serde::{Deserialize, Serialize};
use stint_consensus::{Origin, Replica, blocking};
use stint_core::{Command, Refusal, TokenId};
use tokio::sync::watch;

use crate::config::{PeersConfig, recovery_key};
use crate::limits::PEERS_POLL_INTERVAL;
use crate::serve::shared_secrets::host;
use crate::setup::{first_token, reset_admin};

/// The file in the data directory that holds [`AppliedCredentials`].
const FILE: &str = "credentials.json";

/// The IDs of the token and the key that the files last had. They are not secret.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct AppliedCredentials {
    admin_token: Option<[u8; 16]>,
    recovery_key: Option<[u8; 16]>,
    /// The last revoked token that the file had, which saves searching the audit log at each poll.
    revoked_token: Option<[u8; 16]>,
}

pub(super) async fn follow(
    replica: &Replica,
    data_dir: &Path,
    config: watch::Receiver<PeersConfig>,
) -> Infallible {
    let bytes = tokio::fs::read(data_dir.join(FILE)).await.unwrap_or_default();
    let mut saved: AppliedCredentials = serde_json::from_slice(&bytes).unwrap_or_default();
    let mut applied = saved;
    loop {
        let peers = config.borrow().clone();
        let token = applied.apply_token(replica, peers.clone()).await;
        let key = applied.apply_key(replica, peers).await;
        let written = if applied == saved { Ok(()) } else { applied.save(data_dir).await };
        if written.is_ok() {
            saved = applied;
        }
        let errors = [token, key, written].into_iter().filter_map(Result::err);
        // The status already reports a cluster that cannot commit.
        let (transient, lasting): (Vec<_>, Vec<_>) = errors.partition(is_transient);
        replica.notice("credentials", lasting.iter().map(|error| format!("{error:#}")).collect());
        tokio::time::sleep(PEERS_POLL_INTERVAL / if transient.is_empty() { 1 } else { 10 }).await;
    }
}

fn is_transient(error: &anyhow::Error) -> bool {
    use stint_consensus::Error::{LevelTooLow, NoLeader, Unavailable, Unknown};
    matches!(
        error.downcast_ref(),
        Some(NoLeader(_) | Unknown(_) | Unavailable(_) | LevelTooLow { .. })
    )
}

impl AppliedCredentials {
    /// Activates a new token, and revokes the one that it replaces in the file.
    async fn apply_token(&mut self, replica: &Replica, peers: PeersConfig) -> anyhow::Result<()> {
        let Some(hash) = blocking(move || peers.read_admin_token()).await?? else { return Ok(()) };
        let id = TokenId::of(hash);
        let previous = self.admin_token.map(TokenId::from_bytes);
        let current = || replica.with_state(|state| state.token(id).cloned());
        if previous == Some(id) && current().is_some() {
            return Ok(());
        }
        replica.barrier().await?;
        let origin = Origin::of_replica(replica.id(), "cluster.admin_token_file");
        let refused = |refusal: Refusal| anyhow::anyhow!("cluster.admin_token_file: {refusal}");
        if let Some(token) = current() {
            ensure!(
                token.role == Some(stint_core::Role::Admin) && token.expires_at.is_none(),
                "cluster.admin_token_file: token {id} is not a permanent admin token"
            );
        } else if [self.admin_token, self.revoked_token].contains(&Some(id.to_bytes()))
            || reset_admin::was_revoked(replica, id).await?
        {
            self.revoked_token = Some(id.to_bytes());
            bail!(
                "cluster.admin_token_file on {} has the revoked token {id}, which stays revoked; put the \
                 current token or a new one in it",
                host(replica)
            );
        }
        if previous == Some(id) {
            return Ok(());
        }
        if current().is_none() {
            first_token::activate(replica, hash, &origin).await?.map_err(refused)?;
        }
        if let Some(id) =
            previous.filter(|id| replica.with_state(|state| state.token(*id).is_some()))
        {
            replica.propose_for(&origin, Command::RevokeToken { id }).await?.map_err(refused)?;
        }
        self.admin_token = Some(id.to_bytes());
        Ok(())
    }

    /// Makes the file's key the recovery key, if the cluster has none or the file has changed.
    async fn apply_key(&mut self, replica: &Replica, peers: PeersConfig) -> anyhow::Result<()> {
        let Some(file) = peers.recovery_key_file else { return Ok(()) };
        let key = blocking(move || recovery_key::read(&file)).await??;
        let id = Some(key.id());
        let current =
            || replica.with_state(|state| Some(state.secret_key()?.wrapped.as_ref()?.recovery_id));
        if current() != id {
            replica.barrier().await?;
        }
        let has_changed = *self.recovery_key.get_or_insert(key.id()) != key.id();
        let is_due = has_changed || (current().is_none() && replica.is_leader());
        let is_retired = || replica.with_state(|state| state.is_retired(key.id()));
        if current() != id && is_due && !is_retired() {
            let origin = Origin::of_replica(replica.id(), "cluster.recovery_key_file");
            replica.use_recovery_key(&origin, &key, false).await??;
        }
        self.recovery_key = id;
        ensure!(
            current() == id || (current().is_none() && !is_retired()),
            "cluster.recovery_key_file on {} cannot unlock new backups; put the cluster's recovery key or a new \
             one in it",
            host(replica)
        );
        Ok(())
    }

    async fn save(self, data_dir: &Path) -> anyhow::Result<()> {
        let file = data_dir.join(FILE);
        let bytes = serde_json::to_vec(&self)?;
        Ok(blocking(move || stint_tls::replace_file(&file, &bytes, 0o600)).await??)
    }
}
