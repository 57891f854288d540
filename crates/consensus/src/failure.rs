//! Broadcasts a replica's fatal error or requested shutdown to all of its tasks.

pub(crate) mod damage;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use stint_codec::DecodeError;
use stint_core::WorkerId;
use tokio::sync::watch;

use crate::blocking::has_threads;
use crate::error::Error;

/// The first fatal error and the shutdown flag of a replica. Clones share them.
#[derive(Clone)]
pub(crate) struct Failure(Arc<Shared>);

struct Shared {
    replica: WorkerId,
    error: watch::Sender<Option<Error>>,
    stopping: watch::Sender<bool>,
    /// A copy of `stopping` for blocking threads.
    is_stopping: Mutex<bool>,
    stopped: Condvar,
}

impl Failure {
    pub(crate) fn new(replica: WorkerId) -> Self {
        let (error, stopping) = (watch::Sender::new(None), watch::Sender::new(false));
        let (is_stopping, stopped) = (Mutex::new(false), Condvar::new());
        Self(Arc::new(Shared { replica, error, stopping, is_stopping, stopped }))
    }

    /// Signals shutdown, which interrupts all retry loops.
    pub(crate) fn stop(&self) {
        self.0.stopping.send_replace(true);
        *self.0.is_stopping.lock() = true;
        self.0.stopped.notify_all();
    }

    /// Returns a receiver that becomes true at shutdown.
    pub(crate) fn stopping(&self) -> watch::Receiver<bool> {
        self.0.stopping.subscribe()
    }

    /// Returns a future that completes at shutdown.
    pub(crate) fn stopped(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut stopping = self.stopping();
        async move { drop(stopping.wait_for(|stopping| *stopping).await) }
    }

    pub(crate) fn is_stopping(&self) -> bool {
        *self.0.stopping.borrow()
    }

    /// Blocks the thread for `pause` or until shutdown. Returns immediately on a single-threaded runtime.
    pub(crate) fn pause(&self, pause: Duration) {
        if !has_threads() {
            return;
        }
        let mut is_stopping = self.0.is_stopping.lock();
        // The caller checks `is_stopping` itself.
        self.0.stopped.wait_while_for(&mut is_stopping, |is_stopping| !*is_stopping, pause);
    }

    /// Records a storage error as fatal, and converts it for openraft.
    pub(crate) fn report(&self, what: &str, error: &stint_storage::Error) -> io::Error {
        let message = if let stint_storage::Error::Io { source, .. } = error {
            format!("{error}: {source}; fix the disk, then restart the replica")
        } else {
            damage::describe(error, self.0.replica)
        };
        self.record(Error::Failed(format!("{what}: {message}")));
        io::Error::other(error.clone())
    }

    /// Records a decoding error as fatal, and converts it for openraft.
    pub(crate) fn unreadable(&self, what: &str, error: &DecodeError) -> io::Error {
        let reason = format!("{what}: {error}");
        self.record(Error::Failed(reason.clone()));
        io::Error::other(reason)
    }

    /// Records a fatal error. Only the first is kept, because later ones are its consequences.
    pub(crate) fn record(&self, error: Error) {
        let error = if let Error::Aborted(reason) = error { Error::Failed(reason) } else { error };
        self.0.error.send_if_modified(|current| {
            let is_first = current.is_none();
            if is_first {
                tracing::error!(%error, "this replica has failed");
                *current = Some(error);
            }
            is_first
        });
    }

    /// Returns the reason why this replica no longer serves requests, if any.
    pub(crate) fn current_error(&self) -> Option<Error> {
        let error = self.0.error.borrow().clone();
        error.or_else(|| self.is_stopping().then_some(Error::ShuttingDown))
    }

    pub(crate) async fn wait(&self) -> Error {
        let mut seen = self.0.error.subscribe();
        let found = seen.wait_for(Option::is_some).await.ok().and_then(|current| current.clone());
        found.unwrap_or(Error::ShuttingDown)
    }

    /// Awaits `work`, unless this replica fails first. A client's request must wait for Raft or a peer in this way:
    /// Raft does not notice every failure, and the process exits long before the request times out.
    pub(crate) async fn interrupt<T>(&self, work: impl Future<Output = T>) -> Result<T, Error> {
        tokio::select! {
            biased;
            done = work => Ok(done),
            error = self.wait() => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A simulation has one thread, so blocking it would stop everything.
    #[tokio::test]
    async fn pause_does_not_block_a_single_threaded_runtime() {
        let failure = Failure::new(WorkerId::new(7).unwrap());
        failure.pause(Duration::MAX);
        assert!(!failure.is_stopping());
    }

    #[test]
    fn shutdown_interrupts_a_pause() {
        let failure = Failure::new(WorkerId::new(7).unwrap());
        let other = failure.clone();
        let waiting = std::thread::spawn(move || {
            other.pause(Duration::from_hours(1));
            other.is_stopping()
        });
        failure.stop();
        assert!(waiting.join().unwrap());
    }
}
