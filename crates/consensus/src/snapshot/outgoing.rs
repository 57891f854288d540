//! Snapshots that leave: read from disk frame by frame, as fast as they may go.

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
    SNAPSHOT_FRAME_TIMEOUT, SNAPSHOT_KEPT, SNAPSHOT_TURN_TIMEOUT, SNAPSHOT_WINDOW_BYTES,
};

/// A snapshot that is being sent to a peer, or was when the connection was cut.
pub(crate) struct Sending {
    /// Drawn for it: by this the receiver knows it again.
    pub(crate) transfer: u64,
    reader: SnapshotReader,
    /// The number of the next frame that is read.
    next: u32,
    /// The frames before it that may not have arrived.
    recent: VecDeque<Bytes>,
    recent_bytes: usize,
}

impl Sending {
    /// The snapshot of this replica, from its beginning, under a number drawn for it; `None` if there
    /// is none.
    pub(crate) fn begin(
        store: &StateStore,
        transfer: u64,
    ) -> Result<Option<Self>, stint_storage::Error> {
        let reader = store.snapshot()?;
        let recent = VecDeque::new();
        Ok(reader.map(|reader| Self { transfer, reader, next: 0, recent, recent_bytes: 0 }))
    }

    /// The checkpoint that it holds.
    pub(crate) fn index(&self) -> u64 {
        self.reader.checkpoint().index
    }

    /// Whether it can go on with this frame.
    pub(crate) fn has(&self, frame: u32) -> bool {
        let kept = u32::try_from(self.recent.len()).unwrap_or(u32::MAX);
        frame <= self.next && frame >= self.next - kept
    }

    /// The frames that are kept, from this number on.
    fn again(&self, from: u32) -> Vec<Bytes> {
        let count = usize::try_from(self.next.saturating_sub(from)).unwrap_or(usize::MAX);
        self.recent.iter().skip(self.recent.len().saturating_sub(count)).cloned().collect()
    }

    /// The next frame, which is kept for a while.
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

/// How snapshots leave: how fast, and those whose sending was cut off, by peer.
pub(crate) struct Outgoing {
    /// To one peer, at most.
    bytes_per_second: u64,
    kept: Mutex<BTreeMap<u64, (Instant, Sending)>>,
    /// Those who send or have sent, by peer: what they were sending is kept when they have ended.
    senders: Mutex<BTreeMap<u64, JoinHandle<()>>>,
}

impl Outgoing {
    pub(crate) fn new(bytes_per_second: u64) -> Self {
        Self { bytes_per_second, kept: Mutex::default(), senders: Mutex::default() }
    }

    /// As fast, for one that nobody goes on with.
    pub(crate) fn apart(&self) -> Self {
        Self::new(self.bytes_per_second)
    }

    /// What was being sent to this peer, if it is this checkpoint. Whoever was sending it may not have
    /// heard yet that nobody takes it any more.
    pub(crate) async fn take(&self, peer: u64, index: u64) -> Option<Sending> {
        let sender = self.senders.lock().remove(&peer);
        if let Some(sender) = sender {
            timeout(SNAPSHOT_TURN_TIMEOUT, sender).await.ok();
        }
        let (_, sending) = self.kept.lock().remove(&peer)?;
        if sending.index() == index {
            return Some(sending);
        }
        discard(Some(sending));
        None
    }

    /// Keeps what goes on when the peer is reached again.
    pub(crate) fn keep(&self, peer: u64, sending: Sending) {
        let previous = self.kept.lock().insert(peer, (Instant::now(), sending));
        discard(previous);
    }

    /// It has arrived.
    pub(crate) fn forget(&self, peer: u64) {
        let sent = self.kept.lock().remove(&peer);
        discard(sent);
    }

    /// Forgets what was kept for too long: each holds room on the disk.
    pub(crate) fn expire(&self) {
        let is_old =
            |_: &u64, (since, _): &mut (Instant, Sending)| since.elapsed() >= SNAPSHOT_KEPT;
        let expired: Vec<_> = self.kept.lock().extract_if(.., is_old).collect();
        discard(Some(expired).filter(|expired| !expired.is_empty()));
    }
}

/// The frames of a snapshot from this number on, each read when the peer has room for it, and not
/// faster than the bound. What was not sent to the end is kept in `outgoing`.
pub(crate) fn frames(
    mut sending: Sending,
    (peer, from): (u64, u32),
    mut header: pb::SnapshotHeader,
    outgoing: Arc<Outgoing>,
) -> impl Stream<Item = pb::SnapshotFrame> + Send + 'static {
    let (sender, receiver) = mpsc::channel(2);
    let kept_by = Arc::clone(&outgoing);
    let task = tokio::spawn(async move {
        header.transfer = sending.transfer;
        header.from_frame = from;
        let first = pb::SnapshotFrame { header: Some(header), data: Bytes::new() };
        let mut pace = Pace::new(outgoing.bytes_per_second);
        let mut is_going = send(&sender, first).await;
        for data in sending.again(from) {
            is_going = is_going && send(&sender, pb::SnapshotFrame { header: None, data }).await;
        }
        while is_going {
            // A stream that ends early lacks its last frame, and the receiver refuses it.
            let reading = crate::blocking::blocking(move || {
                let read = sending.read();
                (sending, read)
            });
            let read;
            (sending, read) = match reading.await {
                Ok(done) => done,
                Err(error) => return tracing::error!(%error, "the snapshot cannot be read"),
            };
            match read {
                Ok(Some(data)) => {
                    tokio::select! {
                        () = tokio::time::sleep(pace.pause(data.len())) => {}
                        () = sender.closed() => {}
                    }
                    is_going = send(&sender, pb::SnapshotFrame { header: None, data }).await;
                }
                Ok(None) => break,
                Err(error) => return tracing::error!(%error, "the snapshot cannot be read"),
            }
        }
        // Before the stream ends: whoever hears of its end forgets this again.
        outgoing.keep(peer, sending);
        drop(sender);
    });
    kept_by.senders.lock().insert(peer, task);
    tokio_stream::wrappers::ReceiverStream::new(receiver)
}

/// Whether somebody takes it, in time.
async fn send(sender: &Sender<pb::SnapshotFrame>, frame: pb::SnapshotFrame) -> bool {
    sender.send_timeout(frame, SNAPSHOT_FRAME_TIMEOUT).await.is_ok()
}

/// A bound on bytes by time.
pub(super) struct Pace {
    began: Instant,
    bytes: u64,
    bytes_per_second: u64,
}

impl Pace {
    pub(super) fn new(bytes_per_second: u64) -> Self {
        Self { began: Instant::now(), bytes: 0, bytes_per_second }
    }

    /// How long to wait before so many more bytes.
    pub(super) fn pause(&mut self, bytes: usize) -> Duration {
        let due_ms = self.bytes.saturating_mul(1_000) / self.bytes_per_second.max(1);
        self.bytes += u64::try_from(bytes).unwrap_or(u64::MAX);
        Duration::from_millis(due_ms).saturating_sub(self.began.elapsed())
    }
}
