//! Fetches the stored secrets of a run from the cluster. They stay in memory, and are fetched again for each run.

use std::collections::BTreeMap;

use stint_core::{JobId, LeaseId};
use stint_pause::RetryPause;
use stint_worker_api::{Cluster, Error};

use crate::config::secrets::Secrets;
use crate::host::wait::blocking;
use crate::limits::{BACKOFF_MAX, BACKOFF_MIN};

/// Adds the values of those `names` that the worker has no file for. One that the cluster lacks too is left
/// out, and fails when it is used. Cancel safe.
pub(crate) async fn complete(
    secrets: &mut Secrets,
    cluster: &Cluster,
    job: JobId,
    lease: LeaseId,
    mut names: Vec<String>,
) -> Result<(), String> {
    if names.is_empty() {
        return Ok(());
    }
    let own = secrets.clone();
    let missing = blocking(move || {
        names.retain(|name| !own.has_file(name));
        names
    });
    let missing = missing.await;
    if !missing.is_empty() {
        secrets.fetched = fetch(cluster, job, lease, missing).await?;
    }
    Ok(())
}

/// Asks the cluster for values, and retries while it is unavailable. Cancel safe.
pub(crate) async fn fetch(
    cluster: &Cluster,
    job: JobId,
    lease: LeaseId,
    names: Vec<String>,
) -> Result<BTreeMap<String, String>, String> {
    let mut backoff = RetryPause::new(BACKOFF_MIN, BACKOFF_MAX);
    loop {
        match cluster.secrets(job, lease, names.clone()).await {
            Ok(values) => return Ok(values),
            Err(Error::Refused(reason)) => {
                return Err(format!(
                    "cannot fetch the secret \"{}\": {reason}",
                    names.join("\", \"")
                ));
            }
            // If the worker has lost its cluster for good, the run gets an order to stop.
            Err(error) => tracing::debug!(%job, %error, "cannot fetch secrets; retrying"),
        }
        tokio::time::sleep(backoff.take()).await;
    }
}
