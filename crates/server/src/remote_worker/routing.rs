//! Chooses the addresses that a remote worker connects to, and whether it uses TLS.

use std::collections::BTreeSet;
use std::convert::Infallible;

use stint_dispatch::{Route, Tls};
use stint_program::cluster::is_loopback;
use stint_worker_api::Cluster;

use super::data_dir::{DataDir, SavedState};
use crate::config::RemoteWorker;
use crate::limits::ADDRESSES_POLL_INTERVAL;

/// Builds a route from the configured and the `known` addresses. Plain text is limited to loopback unless it
/// is explicitly allowed.
pub(super) fn route(config: &RemoteWorker, known: &[String]) -> Route {
    let first = if config.addresses.is_empty() { known } else { &config.addresses };
    let pinned =
        config.pinned_ca().map(|ca| Tls { ca: Some(ca), ..config.tls.clone().unwrap_or_default() });
    let tls = pinned.or_else(|| config.tls.clone());
    let is_tls_unset = tls.is_none() && !config.is_plain_allowed;
    let is_loopback_only = is_tls_unset && first.iter().all(|address| is_loopback(address));
    let others = known.iter().filter(|address| !first.contains(address));
    let addresses =
        first.iter().chain(others).filter(|address| !is_loopback_only || is_loopback(address));
    Route {
        addresses: addresses.cloned().collect(),
        discovered: known.iter().filter(|it| !config.addresses.contains(it)).cloned().collect(),
        tls: tls.or_else(|| (is_tls_unset && !is_loopback_only).then(Tls::default)),
        may_learn: if is_loopback_only { Some(is_loopback) } else { None },
        ..Route::default()
    }
}

/// Returns the default base URL for links in notifications.
pub(super) fn page_url(route: &Route) -> String {
    let scheme = if route.tls.is_some() { "https" } else { "http" };
    format!("{scheme}://{}", route.addresses.first().map_or("", String::as_str))
}

/// Saves the replicas' current addresses, because those in the invitation may all be gone by the next start.
pub(super) async fn save_new_addresses(
    cluster: &Cluster,
    dir: &DataDir,
    saved: &mut SavedState,
) -> Infallible {
    let mut seen: BTreeSet<_> = saved.addresses.iter().cloned().collect();
    loop {
        tokio::time::sleep(ADDRESSES_POLL_INTERVAL).await;
        let current = cluster.addresses();
        if std::mem::replace(&mut seen, current.iter().cloned().collect()) == seen {
            continue;
        }
        saved.addresses.clear();
        saved.add_addresses(&current);
        // Blocking on the disk is acceptable here, because the worker runs on other threads.
        if let Err(error) = dir.save(saved) {
            tracing::warn!(error = format!("{error:#}"), "failed to save replica addresses");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Layers;

    #[test]
    fn plain_text_beyond_loopback_needs_opt_in() {
        let (loopback, remote) = ("[::1]:7400", "replica.example:7400");
        for (set, known, is_encrypted, tried) in [
            (None, vec![loopback], false, vec![loopback]),
            (None, vec![loopback, remote], true, vec![loopback, remote]),
            (Some(("tls.ca", "ca.pem")), vec![loopback], true, vec![loopback]),
            (Some(("machine.insecure_plain_text", "true")), vec![remote], false, vec![remote]),
            (Some(("machine.addresses", "['[::1]:7400']")), vec![remote], false, vec![loopback]),
        ] {
            let set = set.map(|(key, value)| (key.to_owned(), value.to_owned()));
            let config =
                RemoteWorker::load(&Layers::without_file(set.as_slice()).unwrap()).unwrap();
            let route = route(&config, &known.into_iter().map(str::to_owned).collect::<Vec<_>>());
            assert_eq!(route.addresses, tried, "{set:?}");
            assert_eq!(route.tls.is_some(), is_encrypted, "{set:?}");
            let may_use_remote_address = route.may_learn.is_none_or(|may| may(remote));
            assert_eq!(may_use_remote_address, is_encrypted || config.is_plain_allowed, "{set:?}");
        }
    }
}
