//! Actions: their declarations, defaults, runs and results, and reloading them with SIGHUP.

use crate::support::{Cluster, wait_for};

mod declared;
mod guards;
mod reload;
mod results;
mod runs;
pub(crate) mod scripts;
mod secrets;
mod warm;
mod webhook;

/// Waits until the cluster reaches the newest feature level. A new cluster starts at the lowest.
pub(crate) fn wait_for_newest_level(cluster: &Cluster) {
    wait_for("the newest feature level", || {
        let status = cluster.get(0, "/api/v0/meta/cluster_status")?.json();
        let is_newest = status["featureLevel"] == status["newestFeatureLevel"];
        if is_newest { Ok(()) } else { Err(status.to_string()) }
    });
}
