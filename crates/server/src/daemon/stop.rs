//! The start of a planned stop, which is the same for replicas and remote workers.

use anyhow::bail;
use stint_program::shutdown::StopRequests;
use stint_worker::Worker;

use super::supervisor;
use crate::limits::STOP_MARGIN;

/// Announces the stop, and gives the worker's jobs their `finish_limit`. Fails at a second signal.
pub(crate) async fn let_jobs_finish(
    worker: Option<&Worker>,
    why: &str,
    stop_requests: &mut StopRequests,
) -> anyhow::Result<()> {
    supervisor::stopping();
    tracing::info!(why, "stopping; a second signal exits immediately");
    let Some(worker) = worker else { return Ok(()) };
    let Some(limit) = worker.stop_limit() else { return Ok(()) };
    supervisor::extend_timeout(limit.saturating_add(STOP_MARGIN));
    tokio::select! {
        () = worker.finish() => Ok(()),
        signal = stop_requests.second_signal() => bail!("{signal} while stopping: exiting immediately"),
    }
}
