//! A replica's part of `stint token reset-admin`, which regains access to a cluster when all admin tokens are lost.
//!
//! The hash of a new token is written to the data directory. On its next start, the replica proposes the hash
//! and deletes the file once it is committed.

use std::convert::Infallible;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use stint_consensus::{AuditFilter, Error, Origin, Replica};
use stint_core::{Command, TokenHash, TokenId};

use crate::setup::first_token::{self, RETRY_INTERVAL};

/// The name of a revocation in the audit log.
const OPERATION: &str = "RevokeToken";

/// Page size for searching the audit log.
const AUDIT_PAGE: usize = 10_000;

/// Stores the hash of a token that the replica commits at its next start.
pub fn save(data_dir: &Path, hash: TokenHash) -> anyhow::Result<()> {
    first_token::write_hash(&path(data_dir), hash)
}

/// Returns the pending token hash in the data directory, if there is one.
pub(crate) fn pending_hash(data_dir: &Path) -> anyhow::Result<Option<TokenHash>> {
    first_token::read_hash(&path(data_dir))
}

fn path(data_dir: &Path) -> PathBuf {
    data_dir.join("admin_token_reset")
}

/// Commits the token as soon as there is a leader, then deletes its hash so that a later start cannot bring
/// it back after a revocation. Only returns on an error.
pub(crate) async fn commit(
    replica: &Replica,
    data_dir: &Path,
    hash: Option<TokenHash>,
) -> anyhow::Result<Infallible> {
    let Some(hash) = hash else { return std::future::pending().await };
    let origin = Origin::of_replica(replica.id(), "reset-admin");
    let id = TokenId::of(hash);
    loop {
        let outcome = match was_revoked(replica, id).await {
            // The replica was killed after the commit but before it deleted the file.
            Ok(true) => break,
            Ok(false) => replica.propose_for(&origin, Command::ResetAdmin { hash }).await,
            Err(error) => Err(error),
        };
        match outcome {
            Ok(Ok(_)) => {
                tracing::warn!(%id, "activated an admin token from `stint token reset-admin`");
                break;
            }
            Ok(Err(refusal)) => {
                tracing::error!(%refusal, "the token from `stint token reset-admin` was refused");
                break;
            }
            Err(error) => {
                tracing::debug!(%error, "the token from `stint token reset-admin` is not committed yet");
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        }
    }
    let file = path(data_dir);
    fs::remove_file(&file)
        .and_then(|()| fs::File::open(data_dir)?.sync_all())
        .with_context(|| format!("cannot remove {}; delete it manually", file.display()))?;
    std::future::pending().await
}

/// Returns whether the token was revoked. Only the audit log has the revocations of releases that retired no credentials.
pub(crate) async fn was_revoked(replica: &Replica, id: TokenId) -> Result<bool, Error> {
    if replica.with_state(|state| state.is_retired(id.to_bytes())) {
        return Ok(true);
    }
    let id = id.to_string();
    let mut filter = AuditFilter::default();
    loop {
        let page = replica.audit(&filter, 0, AUDIT_PAGE).await?;
        let mut records = page.records.iter();
        if records.any(|record| {
            record.operation == OPERATION && record.object == id && record.refusal.is_none()
        }) {
            return Ok(true);
        }
        if page.rest.is_none() {
            return Ok(false);
        }
        filter.before = page.rest;
    }
}
