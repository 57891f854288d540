//! Sends a snapshot from disk frame by frame, with a rate limit.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::Stream;
use parking_lot::Mutex;
use stint_failpoint::failpoint;
use stint_proto::peer::v1 as pb;
use stint_storage::{SnapshotReader, StateStore};
use tokio::sync::mpsc::{self, Sender};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

use crate::blocking::discard;
use crate::limits::{
    SNAPSHOT_FRAME_TIMEOUT, SNAPSHOT_LOCK_TIMEOUT, SNAPSHOT_RESUME_TIMEOUT, SNAPSHOT_WINDOW_BYTES,
};

/// An active or interrupted snapshot transfer to a peer.
pub(crate) struct Sending {
    /// The random ID by which the receiver recognizes a resumed transfer.
    pub(crate) transfer: u64,
    reader: SnapshotReader,
    /// The number of the next frame to read.
    next: u32,
    /// The most recent frames, kept for retransmission.
    recent: VecDeque<Bytes>,
    recent_bytes: usize,
}

impl Sending {
    /// Opens the local snapshot for a new transfer with the given ID. Returns `None` if there is no
    /// checkpoint.
    pub(crate) fn begin(
        store: &StateStore,
        transfer: u64,
    ) -> Result<Option<Self>, stint_storage::Error> {
        let reader = store.snapshot()?;
        let recent = VecDeque::new();
        Ok(reader.map(|reader| Self { transfer, reader, next: 0, recent, recent_bytes: 0 }))
    }

    /// Returns the log index of the snapshot's checkpoint.
    pub(crate) fn index(&self) -> u64 {
        self.reader.checkpoint().index
    }

    /// Returns whether the transfer can resume at `frame`.
    pub(crate) fn has(&self, frame: u32) -> bool {
        let kept = u32::try_from(self.recent.len()).unwrap_or(u32::MAX);
        frame <= self.next && frame >= self.next - kept
    }

    /// Returns the buffered frames from number `from` on.
    fn frames_from(&self, from: u32) -> Vec<Bytes> {
        let count = usize::try_from(self.next.saturating_sub(from)).unwrap_or(usize::MAX);
        self.recent.iter().skip(self.recent.len().saturating_sub(count)).cloned().collect()
    }

    /// Reads the next frame, and buffers it for retransmission.
    fn read(&mut self) -> Result<Option<Bytes>, stint_storage::Error> {
        failpoint!("consensus::snapshot::send")?;
        let Some(frame) = self.reader.next_frame()? else { return Ok(None) };
        let frame = Bytes::from(frame);
        self.next += 1;
        self.recent_bytes += frame.len();
        self.recent.push_back(frame.clone());
        while self.recent_bytes > SNAPSHOT_WINDOW_BYTES
            && let Some(oldest) = self.recent.pop_front()
        {
            self.recent_bytes -= oldest.len();
        }
        Ok(Some(frame))
    }
}

/// The rate limit and the interrupted transfers of outgoing snapshots.
pub(crate) struct Outgoing {
    /// The rate limit for each peer.
    bytes_per_second: u64,
    interrupted: Mutex<BTreeMap<u64, (Instant, Sending)>>,
    /// The latest sender task for each peer. A task stores its transfer in `interrupted` when it ends.
    senders: Mutex<BTreeMap<u64, JoinHandle<()>>>,
}

impl Outgoing {
    pub(crate) fn new(bytes_per_second: u64) -> Self {
        Self { bytes_per_second, interrupted: Mutex::default(), senders: Mutex::default() }
    }

    /// Returns a separate instance with the same rate limit, for a transfer that is never resumed.
    pub(crate) fn detached(&self) -> Self {
        Self::new(self.bytes_per_second)
    }

    /// Takes the interrupted transfer to `peer`, if it is for the checkpoint at `index`. First waits for the
    /// previous sender task, which may not have noticed the interruption yet.
    pub(crate) async fn take(&self, peer: u64, index: u64) -> Option<Sending> {
        let sender = self.senders.lock().remove(&peer);
        if let Some(sender) = sender {
            timeout(SNAPSHOT_LOCK_TIMEOUT, sender).await.ok();
        }
        let (_, sending) = self.interrupted.lock().remove(&peer)?;
        if sending.index() == index {
            return Some(sending);
        }
        discard(Some(sending));
        None
    }

    /// Stores a transfer so that it can resume when the peer is reachable again.
    pub(crate) fn keep(&self, peer: u64, sending: Sending) {
        let previous = self.interrupted.lock().insert(peer, (Instant::now(), sending));
        discard(previous);
    }

    /// Discards a completed transfer.
    pub(crate) fn forget(&self, peer: u64) {
        let sent = self.interrupted.lock().remove(&peer);
        discard(sent);
    }

    /// Discards expired transfers, since each one pins disk space.
    pub(crate) fn expire(&self) {
        let is_old = |_: &u64, (since, _): &mut (Instant, Sending)| {
            since.elapsed() >= SNAPSHOT_RESUME_TIMEOUT
        };
        let expired: Vec<_> = self.interrupted.lock().extract_if(.., is_old).collect();
        discard(Some(expired).filter(|expired| !expired.is_empty()));
    }
}

/// Streams a snapshot from frame `from`, with backpressure and a rate limit. An unfinished transfer is stored
/// in `outgoing`.
pub(crate) fn frames(
    mut sending: Sending,
    peer: u64,
    from: u32,
    mut header: pb::SnapshotHeader,
    outgoing: Arc<Outgoing>,
) -> impl Stream<Item = pb::SnapshotFrame> + Send + 'static {
    let (sender, receiver) = mpsc::channel(2);
    let registry = Arc::clone(&outgoing);
    let task = tokio::spawn(async move {
        header.transfer = sending.transfer;
        header.from_frame = from;
        let first = pb::SnapshotFrame { header: Some(header), data: Bytes::new() };
        let mut limiter = RateLimiter::new(outgoing.bytes_per_second);
        let mut is_open = send(&sender, first).await;
        for data in sending.frames_from(from) {
            is_open = is_open && send(&sender, pb::SnapshotFrame { header: None, data }).await;
        }
        while is_open {
            // After a read error the stream lacks its final frame, so the receiver rejects it.
            let reading = crate::blocking::blocking(move || {
                let read = sending.read();
                (sending, read)
            });
            let read;
            (sending, read) = match reading.await {
                Ok(done) => done,
                Err(error) => return tracing::error!(%error, "cannot read the snapshot"),
            };
            match read {
                Ok(Some(data)) => {
                    tokio::select! {
                        () = tokio::time::sleep(limiter.pause(data.len())) => {}
                        () = sender.closed() => {}
                    }
                    is_open = send(&sender, pb::SnapshotFrame { header: None, data }).await;
                }
                Ok(None) => break,
                Err(error) => return tracing::error!(%error, "cannot read the snapshot"),
            }
        }
        // Store the transfer before closing the stream, because the caller discards it after the stream ends.
        outgoing.keep(peer, sending);
        drop(sender);
    });
    registry.senders.lock().insert(peer, task);
    tokio_stream::wrappers::ReceiverStream::new(receiver)
}

/// Sends a frame, and returns whether it was accepted in time.
async fn send(sender: &Sender<pb::SnapshotFrame>, frame: pb::SnapshotFrame) -> bool {
    sender.send_timeout(frame, SNAPSHOT_FRAME_TIMEOUT).await.is_ok()
}

/// A byte rate limiter.
pub(super) struct RateLimiter {
    began: Instant,
    bytes: u64,
    bytes_per_second: u64,
}

impl RateLimiter {
    pub(super) fn new(bytes_per_second: u64) -> Self {
        Self { began: Instant::now(), bytes: 0, bytes_per_second }
    }

    /// Returns how long to wait before sending `bytes` more.
    pub(super) fn pause(&mut self, bytes: usize) -> Duration {
        let due_ms = self.bytes.saturating_mul(1_000) / self.bytes_per_second.max(1);
        self.bytes += u64::try_from(bytes).unwrap_or(u64::MAX);
        Duration::from_millis(due_ms).saturating_sub(self.began.elapsed())
    }
}
