//! Lets a job under a rate take another turn if it has waited for its process.
//!
//! A rate counts claims, so the jobs that are claimed during a load would begin together. Only the cluster can space
//! them, because other workers use the same rate meanwhile.

use std::sync::Arc;

use stint_core::{Command, Epoch, Reply};
use tokio::time::{Instant, sleep};

use super::Context;
use crate::host::proc::RunId;
use crate::limits::{APPEND_RETRY_PAUSE, RATED_START_DELAY_MAX};

/// Returns a future that completes when a job may begin. It must first be polled when the job's process is ready.
pub(crate) fn turn(
    context: &Context,
    epoch: Epoch,
    RunId { job, lease }: RunId,
    rated_since: Instant,
) -> impl Future<Output = ()> + use<> {
    let (cluster, own_lease) = (Arc::clone(&context.cluster), Arc::clone(&context.lease));
    async move {
        while rated_since.elapsed() > RATED_START_DELAY_MAX && own_lease.is_valid() {
            let command = Command::ReportLateStart { worker: cluster.me(), epoch, job, lease };
            match cluster.propose(command).await {
                Ok(Ok(Reply::StartAfter(wait))) => return sleep(wait.into()).await,
                Err(error) if error.is_transient() => sleep(APPEND_RETRY_PAUSE).await,
                // The lease has ended, so the run is about to be stopped.
                Ok(_) | Err(_) => return,
            }
        }
    }
}
