//! Reads the worker secret, and verifies the cluster's authority with it.

use std::convert::Infallible;

use anyhow::bail;
use stint_credentials::Error;
use stint_program::usage::Usage;
use stint_tls::{SharedSecret, replace_file};
use tokio::sync::watch;

use super::data_dir::{SavedState, Stage};
use crate::config::RemoteWorker;
use crate::limits::{AUTHORITY_SEARCH_INTERVAL, JOIN_RETRY_DELAY};

/// Reads `machine.secret_file`. A worker that has a ticket can do without it.
pub(super) fn configured(
    config: &RemoteWorker,
    saved: Option<&SavedState>,
) -> Result<Option<SharedSecret>, Usage> {
    let has_ticket = saved.is_some_and(|it| it.stage != Stage::Joining && !it.ticket.is_empty());
    match config.secret_file.as_deref().map(SharedSecret::read).transpose() {
        Ok(secret) => Ok(secret),
        Err(_) if has_ticket => Ok(None),
        Err(error) => Err(Usage(format!("machine.secret_file: {error}"))),
    }
}

/// Stores the authorities that the cluster proves with the secret. Waits indefinitely for the cluster.
pub(super) async fn pin_authority(
    config: &RemoteWorker,
    secret: &SharedSecret,
) -> anyhow::Result<()> {
    if config.has_ca() || config.is_plain_allowed {
        return Ok(());
    }
    let file = config.pinned_ca_file();
    loop {
        match stint_credentials::discover_by_secret(&config.addresses, secret).await {
            Ok(found) => return Ok(replace_file(&file, found.authorities.as_bytes(), 0o644)?),
            Err(Error::Unavailable(why)) => {
                tracing::warn!(why, "still trying to reach the cluster");
            }
            Err(error) => bail!(Usage(format!("this worker cannot join: {error}"))),
        }
        tokio::time::sleep(JOIN_RETRY_DELAY).await;
    }
}

/// Fetches the authorities again while the worker has no lease, because a rebuilt cluster has new ones.
pub(super) async fn follow_authority(
    config: &RemoteWorker,
    readiness: watch::Receiver<bool>,
) -> Infallible {
    loop {
        tokio::time::sleep(AUTHORITY_SEARCH_INTERVAL).await;
        let is_ready = *readiness.borrow();
        if !is_ready
            && let Ok(Some(secret)) = configured(config, None)
            && let Err(error) = pin_authority(config, &secret).await
        {
            tracing::warn!(error = format!("{error:#}"), "cannot verify the cluster");
        }
    }
}
