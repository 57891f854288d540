//! The CA certificate that a remote worker uses to verify a cluster with managed certificates.
//!
//! The worker downloads it, checks it against the fingerprint in its invitation, and stores it in its data
//! directory. It updates the file when its replica announces a rotation. A configured `tls.ca` takes
//! precedence, and is never changed.

use std::convert::Infallible;
use std::fs;

use anyhow::bail;
use stint_credentials::{Error, Invitation};
use stint_dispatch::Route;
use stint_program::usage::Usage;
use stint_tls::{Outgoing, replace_file};

use crate::config::RemoteWorker;
use crate::limits::JOIN_RETRY_DELAY;

/// Stores the CA certificate that the invitation names, or removes the stored one if it names none. Waits
/// indefinitely for the cluster.
pub(super) async fn pin(config: &RemoteWorker, invitation: &Invitation) -> anyhow::Result<()> {
    let file = config.pinned_ca_file();
    let Some(fingerprint) = invitation.authority.filter(|_| !config.has_ca()) else {
        fs::remove_file(file).ok();
        return Ok(());
    };
    let invited = invitation.peers.iter().map(|(_, address)| address);
    let addresses: Vec<_> = config.addresses.iter().chain(invited).cloned().collect();
    loop {
        match stint_credentials::discover(&addresses, fingerprint).await {
            Ok(found) => return Ok(replace_file(&file, found.authorities.as_bytes(), 0o644)?),
            Err(Error::Unavailable(why)) => {
                tracing::warn!(why, "still trying to reach the cluster");
            }
            Err(error) => bail!(Usage(format!("this worker cannot join: {error}"))),
        }
        tokio::time::sleep(JOIN_RETRY_DELAY).await;
    }
}

/// Keeps the stored CA certificate up to date. It does nothing if the worker has none.
pub(super) async fn refresh(config: &RemoteWorker, route: &Route) -> Infallible {
    let Some(file) = config.pinned_ca() else { std::future::pending().await };
    let mut announced = route.authorities.subscribe();
    announced.mark_changed();
    loop {
        announced.changed().await.expect("the route has a sender");
        let Some(current) = announced.borrow_and_update().clone() else { continue };
        // Blocking on the disk is acceptable here, because the worker runs on other threads.
        if !fs::read_to_string(&file).is_ok_and(|stored| stored == current) {
            let saved = Outgoing::trusting(&current)
                .and_then(|_| replace_file(&file, current.as_bytes(), 0o644));
            match saved {
                Ok(()) => tracing::info!("the cluster's authorities have changed"),
                Err(error) => tracing::warn!(%error, "failed to save the cluster's authorities"),
            }
        }
    }
}
