//! Decides what happens to a job whose container its guardian cannot trace.

use std::convert::Infallible;
use std::sync::Once;

use stint_guardian::ENGINE_QUICK_TIMEOUT;
use stint_guardian::wire::Report;

use crate::run::handle::Process;

const HIDDEN: &str = "this worker cannot see its processes";

/// Waits until the guardian traces a container whose launcher is waiting for the job's command.
pub(super) async fn confirm(guardian: &Process, is_hidden: bool) -> Result<(), String> {
    if is_hidden {
        return Err(failure(HIDDEN));
    }
    match guardian.next_report().await {
        Some(Report::Fenced) => Ok(()),
        Some(Report::Unfenced(error)) => Err(failure(&error)),
        Some(_) | None => Err("the guardian has exited".to_owned()),
    }
}

/// Returns the reason with which the job fails.
pub(super) fn failure(error: &str) -> String {
    format!(
        "the guardian cannot trace the container, which could outlive its lease: {error}; allow ptrace and \
         share the engine's PID namespace, or set worker.containers.require_fencing = false"
    )
}

/// Warns about a container that keeps running although its process was not found. A short one may just have exited.
pub(super) async fn warn_if_hidden(is_hidden: bool) -> Infallible {
    if is_hidden {
        tokio::time::sleep(ENGINE_QUICK_TIMEOUT).await;
        warn_once(HIDDEN);
    }
    std::future::pending().await
}

pub(super) fn warn_once(error: &str) {
    static WARNED: Once = Once::new();
    WARNED.call_once(|| {
        tracing::warn!(
            error,
            "guardians cannot trace containers, so a container outlives a worker that is killed \
             together with its guardians, until `stint worker remove-containers` removes it"
        );
    });
}
