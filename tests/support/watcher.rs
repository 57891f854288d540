//! Records all events of a watch from the start of the log, using any replica that responds.

use std::sync::{Arc, LazyLock, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use stint_client::v0::WatchResponse;
use stint_client::{Client, Code, Error, WatchRange};
use tokio::sync::watch;

use super::{lock, runtime};

/// An event and its arrival time. `None` marks a gap where restarts may have lost events.
pub(crate) type WatchRecord = (Duration, Option<WatchResponse>);

pub(crate) struct Watcher {
    events: Arc<Mutex<Vec<WatchRecord>>>,
    stop: watch::Sender<bool>,
    thread: JoinHandle<()>,
}

/// Returns the time on the monotonic clock that all records share.
pub(crate) fn now() -> Duration {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    START.elapsed()
}

impl Watcher {
    /// Starts watching these event kinds, or all kinds if the list is empty.
    pub(crate) fn start(client: Client, kinds: &[&str]) -> Self {
        let events = Arc::new(Mutex::new(Vec::new()));
        let (stop, stopping) = watch::channel(false);
        let kinds: Vec<_> = kinds.iter().map(|kind| (*kind).to_owned()).collect();
        let thread = std::thread::spawn({
            let events = Arc::clone(&events);
            move || {
                runtime().block_on(follow(&client, &kinds, &events, stopping));
            }
        });
        Self { events, stop, thread }
    }

    /// Returns the events received so far.
    pub(crate) fn events(&self) -> MutexGuard<'_, Vec<WatchRecord>> {
        lock(&self.events)
    }

    pub(crate) fn stop(self) {
        self.stop.send_replace(true);
        self.thread.join().expect("thread panicked");
    }
}

async fn follow(
    client: &Client,
    kinds: &[String],
    events: &Mutex<Vec<WatchRecord>>,
    mut stopping: watch::Receiver<bool>,
) {
    let record = |event| lock(events).push((now(), event));
    let mut from = Some(0);
    loop {
        let mut watch = client.watch(WatchRange { from, kinds: kinds.to_vec() });
        let error = loop {
            let event = tokio::select! {
                _ = stopping.wait_for(|stopping| *stopping) => return,
                event = watch.next() => event,
            };
            match event {
                Ok(event) if event.kind == "bookmark" => {}
                Ok(event) => record(Some(event)),
                Err(error) => break error,
            }
        };
        // Replicas keep recent events in memory, and after a restart only those since their last checkpoint.
        // If all replicas restarted, some events may be gone.
        if matches!(error, Error::Refused { code: Code::Compacted, .. }) {
            record(None);
            from = None;
        } else {
            assert!(matches!(error, Error::Unreachable { .. }), "the watch failed: {error}");
            from = watch.next_index();
        }
    }
}
