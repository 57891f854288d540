//! Receives a snapshot next to the current state, and verifies it before it is installed.

use futures_util::{Stream, StreamExt as _};
use parking_lot::Mutex;
use stint_failpoint::failpoint;
use stint_proto::peer::v1 as pb;
use stint_storage::{CheckpointHeader, Received, SnapshotWriter, StateStore};
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, timeout};
use tonic::Status;

use crate::blocking::discard;
use crate::limits::{SNAPSHOT_LOCK_TIMEOUT, SNAPSHOT_RESUME_TIMEOUT};

/// The receiver of snapshots, which allows one transfer at a time.
pub(crate) struct Incoming {
    /// Held by the active transfer.
    lock: Semaphore,
    /// Signals the active transfer to abort, because its connection is dead or a new transfer has arrived.
    interrupts: watch::Sender<u64>,
    partial: Mutex<Option<Partial>>,
}

/// The received part of an interrupted transfer.
struct Partial {
    transfer: u64,
    writer: SnapshotWriter,
    since: Instant,
}

impl Incoming {
    pub(crate) fn new() -> Self {
        let interrupts = watch::Sender::new(0);
        Self { lock: Semaphore::new(1), interrupts, partial: Mutex::new(None) }
    }

    async fn lock(&self) -> Result<tokio::sync::SemaphorePermit<'_>, Status> {
        self.interrupts.send_modify(|count| *count += 1);
        let permit = timeout(SNAPSHOT_LOCK_TIMEOUT, self.lock.acquire()).await;
        let permit =
            permit.map_err(|_| Status::unavailable("another snapshot transfer is in progress"))?;
        permit.map_err(|_| Status::unavailable("this replica is shutting down"))
    }

    /// Returns the frame from which `transfer` can resume, or 0 if it must restart.
    pub(crate) async fn next_frame(&self, transfer: u64) -> Result<u32, Status> {
        let _permit = self.lock().await?;
        let partial = self.partial.lock();
        let partial = partial.as_ref().filter(|partial| partial.transfer == transfer);
        Ok(partial.map_or(0, |partial| partial.writer.frames()))
    }

    /// Discards an interrupted transfer that has expired.
    pub(crate) fn expire(&self) {
        let is_old = |partial: &mut Partial| partial.since.elapsed() >= SNAPSHOT_RESUME_TIMEOUT;
        let expired = self.partial.lock().take_if(is_old);
        discard(expired);
    }

    /// Writes a peer's snapshot next to the local state and verifies it. The callback validates the
    /// checkpoint header before any further frame is read.
    pub(crate) async fn receive(
        &self,
        store: &StateStore,
        transfer: u64,
        from: u32,
        frames: impl Stream<Item = Result<pb::SnapshotFrame, Status>>,
        validate: impl Fn(&CheckpointHeader) -> Result<(), Status>,
    ) -> Result<Received, Status> {
        let _permit = self.lock().await?;
        let mut interrupts = self.interrupts.subscribe();
        let previous = self.partial.lock().take();
        let mut writer = match previous {
            Some(previous) if from > 0 => {
                if previous.transfer != transfer || previous.writer.frames() != from {
                    discard(Some(previous));
                    return Err(Status::aborted("cannot resume the snapshot at that frame"));
                }
                previous.writer
            }
            None if from > 0 => return Err(Status::aborted("no partial snapshot to resume")),
            previous => {
                discard(previous);
                let store = store.clone();
                blocking(move || store.receive()).await?
            }
        };
        let mut frames = std::pin::pin!(frames);
        loop {
            let next = tokio::select! {
                next = frames.next() => next,
                _ = interrupts.changed() => Some(Err(Status::aborted("superseded by another transfer"))),
            };
            match next {
                Some(Ok(frame)) => {
                    let is_head = writer.checkpoint().is_none();
                    writer = blocking(move || {
                        failpoint!("consensus::snapshot::receive")?;
                        writer.write_frame(&frame.data)?;
                        Ok::<SnapshotWriter, stint_storage::Error>(writer)
                    })
                    .await?;
                    if is_head && let Some(head) = writer.checkpoint() {
                        validate(head)?;
                    }
                }
                None if writer.is_ended() => return blocking(move || writer.finish()).await,
                end @ (None | Some(Err(_))) => {
                    let since = Instant::now();
                    *self.partial.lock() = Some(Partial { transfer, writer, since });
                    let reason = end.and_then(Result::err);
                    return Err(reason
                        .unwrap_or_else(|| Status::aborted("the snapshot stream ended early")));
                }
            }
        }
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, stint_storage::Error> + Send + 'static,
) -> Result<T, Status> {
    crate::blocking::blocking(work)
        .await
        .map_err(|error| Status::internal(error.to_string()))?
        .map_err(|error| Status::aborted(error.to_string()))
}
