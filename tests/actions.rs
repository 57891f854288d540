//! Actions: what they declare, what their runs are and leave, what a job has that says less, and SIGHUP.

use crate::harness::{Cluster, wait_for};

mod declared;
mod guards;
mod reload;
mod results;
mod runs;
pub(crate) mod scripts;
mod secrets;
mod warm;
mod webhook;

/// Waits until the cluster has all that this version brings: it is founded as one of the first.
pub(crate) fn wait_for_newest_level(cluster: &Cluster) {
    wait_for("the newest feature level", || {
        let status = cluster.get(0, "/api/v0/meta/cluster_status")?.json();
        let is_newest = status["featureLevel"] == status["newestFeatureLevel"];
        if is_newest { Ok(()) } else { Err(status.to_string()) }
    });
}
