//! Keeps blocking disk work off the async runtime's worker threads.

use std::any::Any;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::{JoinError, JoinHandle, block_in_place, spawn_blocking};

/// Returns whether blocking work can move to another thread. On a single-threaded runtime the work runs
/// inline instead, which keeps the order of operations deterministic. The simulation relies on this.
pub(crate) fn has_threads() -> bool {
    let runtime = Handle::try_current().map(|runtime| runtime.runtime_flavor());
    // A caller outside any runtime is on its own thread and may block.
    !matches!(runtime, Ok(RuntimeFlavor::CurrentThread))
}

/// Runs blocking or long-running `work` on the blocking thread pool.
///
/// # Errors
/// If `work` panics, or the runtime shuts down before it starts.
pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    if !has_threads() {
        return Ok(work());
    }
    let output = spawn_erased(Box::new(|| Box::new(work()))).await?;
    Ok(*output.downcast().expect("the work returns this type"))
}

/// Takes trait objects, so that tokio's task code is compiled once and not for each caller.
fn spawn_erased(work: Box<dyn FnOnce() -> AnyOutput + Send>) -> JoinHandle<AnyOutput> {
    spawn_blocking(work)
}

type AnyOutput = Box<dyn Any + Send>;

/// Runs blocking `work` in the current task, and moves the thread's other tasks to another thread.
pub fn in_place<T>(work: impl FnOnce() -> T) -> T {
    if has_threads() { block_in_place(work) } else { work() }
}

/// Drops a value whose destructor may wait for the disk, such as one that closes or removes a file.
pub(crate) fn discard<T>(value: Option<T>) {
    if let Some(value) = value {
        in_place(|| drop(value));
    }
}
