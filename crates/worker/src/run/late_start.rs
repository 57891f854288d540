//! Asks whether a job under a rate may still begin, after it has waited for its process.
//!
//! A rate counts claims, so the jobs that are claimed during a load would begin together. Only the cluster can decide,
//! because other workers use the same rate meanwhile.

use std::sync::Arc;

use stint_core::{Command, Epoch, Exit, ExitCause, Reply};
use tokio::time::{Instant, sleep};

use super::Context;
use crate::host::proc::RunId;
use crate::limits::{APPEND_RETRY_PAUSE, RATED_START_DELAY_MAX};

/// The exit of a job that may not begin.
pub(crate) const GIVEN_BACK: Exit = Exit { cause: ExitCause::Unstarted, code: 0, signal: None };

/// Returns whether a job may begin. The future must first be polled when the job's process is ready.
pub(crate) fn may_begin(
    context: &Context,
    epoch: Epoch,
    RunId { job, lease }: RunId,
    rated_since: Instant,
) -> impl Future<Output = bool> + use<> {
    let (cluster, own_lease) = (Arc::clone(&context.cluster), Arc::clone(&context.lease));
    async move {
        if rated_since.elapsed() <= RATED_START_DELAY_MAX {
            return true;
        }
        while own_lease.is_valid() {
            let command = Command::ReportLateStart { worker: cluster.me(), epoch, job, lease };
            match cluster.propose(command).await {
                Err(error) if error.is_transient() => sleep(APPEND_RETRY_PAUSE).await,
                answer => return answer == Ok(Ok(Reply::Ok)),
            }
        }
        false
    }
}
