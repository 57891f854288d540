//! Retains the log entries after a snapshot while a follower receives it. If they were purged, the follower
//! would need another snapshot, and might never catch up.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::{RETAINED_BYTES_MAX, RETENTION_STALL_TIMEOUT};

/// The log retention holds, by peer.
#[derive(Default)]
pub(crate) struct RetainedLogs(Mutex<BTreeMap<u64, Hold>>);

/// The entries that one peer still needs.
struct Hold {
    /// The last index in the peer's log, or in the snapshot that it is receiving.
    index: u64,
    /// When the peer last made progress.
    progressed_at: Instant,
    /// When the snapshot transfer began, or `None` once it has ended.
    sent_since: Option<Instant>,
    /// The applied byte count when the hold began; `None` until the first check.
    from_bytes: Option<u64>,
}

/// The current progress of the log and the followers.
pub(crate) struct Progress<'a> {
    /// The matched index of each follower.
    pub(crate) matched: &'a BTreeMap<u64, u64>,
    /// The index at which a follower counts as caught up and needs no hold.
    pub(crate) near: u64,
    /// The total size of all applied entries.
    pub(crate) bytes: u64,
    /// The free disk space.
    pub(crate) free_bytes: u64,
}

/// A guard that marks a snapshot transfer as in progress.
pub(crate) struct TransferGuard<'a>(&'a RetainedLogs, u64);

impl Drop for TransferGuard<'_> {
    fn drop(&mut self) {
        if let Some(hold) = self.0.0.lock().get_mut(&self.1) {
            (hold.sent_since, hold.progressed_at) = (None, Instant::now());
        }
    }
}

impl RetainedLogs {
    /// Starts a hold for a peer that is sent the snapshot ending at `index`.
    pub(crate) fn begin(&self, peer: u64, index: u64) -> TransferGuard<'_> {
        let now = Instant::now();
        let hold = Hold { index, progressed_at: now, sent_since: Some(now), from_bytes: None };
        self.0.lock().insert(peer, hold);
        TransferGuard(self, peer)
    }

    /// Records that the peer has accepted another frame of its snapshot.
    pub(crate) fn record_progress(&self, peer: u64) {
        if let Some(hold) = self.0.lock().get_mut(&peer) {
            hold.progressed_at = Instant::now();
        }
    }

    /// Returns the index after which nothing may be purged. Releases the holds of peers that have caught up
    /// or stalled, and holds that take too much space.
    pub(crate) fn oldest_needed(&self, now: &Progress<'_>) -> Option<u64> {
        let mut holds = self.0.lock();
        holds.retain(|peer, hold| {
            let matched = now.matched.get(peer).copied().unwrap_or(0);
            if matched > hold.index {
                (hold.index, hold.progressed_at) = (matched, Instant::now());
            }
            let bytes = now.bytes.saturating_sub(*hold.from_bytes.get_or_insert(now.bytes));
            let fits = bytes <= RETAINED_BYTES_MAX.min(now.free_bytes / 2);
            if !fits {
                let peer = format!("{peer:012x}");
                tracing::warn!(
                    peer,
                    bytes,
                    "no longer retaining log entries for a lagging replica"
                );
            }
            // Installing a snapshot shows no progress, and may take as long as its transfer did.
            let install = hold.sent_since.map(|since| hold.progressed_at.duration_since(since));
            let is_progressing = hold.progressed_at.elapsed()
                < RETENTION_STALL_TIMEOUT + install.unwrap_or_default();
            fits && is_progressing && matched < now.near
        });
        holds.values().map(|hold| hold.index).min()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const FREE: u64 = 1 << 40;

    fn oldest_needed(
        retention: &RetainedLogs,
        matched: u64,
        near: u64,
        bytes: u64,
        free_bytes: u64,
    ) -> Option<u64> {
        retention.oldest_needed(&Progress {
            matched: &BTreeMap::from([(7, matched)]),
            near,
            bytes,
            free_bytes,
        })
    }

    #[test]
    fn entries_are_held_until_the_follower_catches_up() {
        let retention = RetainedLogs::default();
        let sent = retention.begin(7, 1_000);
        assert_eq!(
            oldest_needed(&retention, 0, 50_000, 0, FREE),
            Some(1_000),
            "during the transfer"
        );
        drop(sent);
        assert_eq!(
            oldest_needed(&retention, 0, 90_000, 1 << 20, FREE),
            Some(1_000),
            "after the transfer"
        );
        assert_eq!(
            oldest_needed(&retention, 40_000, 95_000, 1 << 20, FREE),
            Some(40_000),
            "while catching up"
        );
        assert_eq!(
            oldest_needed(&retention, 95_000, 95_000, 1 << 20, FREE),
            None,
            "after catching up"
        );
    }

    #[test]
    fn a_stalled_snapshot_stops_holding_the_log() {
        let is_retained_after = |transfer: Duration, stall: Duration| {
            let retention = RetainedLogs::default();
            let _sent = retention.begin(7, 1_000);
            if let Some(hold) = retention.0.lock().get_mut(&7) {
                hold.progressed_at -= stall;
                hold.sent_since = Some(hold.progressed_at - transfer);
            }
            oldest_needed(&retention, 0, 50_000, 0, FREE).is_some()
        };
        assert!(is_retained_after(Duration::ZERO, RETENTION_STALL_TIMEOUT / 2));
        assert!(!is_retained_after(Duration::ZERO, RETENTION_STALL_TIMEOUT));
        assert!(
            is_retained_after(RETENTION_STALL_TIMEOUT, RETENTION_STALL_TIMEOUT),
            "a large snapshot takes long to install"
        );
        assert!(!is_retained_after(RETENTION_STALL_TIMEOUT, RETENTION_STALL_TIMEOUT * 2));
    }

    #[test]
    fn a_hold_is_limited_by_size_and_free_space() {
        for (bytes, free) in [(RETAINED_BYTES_MAX + 1, FREE), (1 << 20, 1 << 20)] {
            let retention = RetainedLogs::default();
            let _sent = retention.begin(7, 1_000);
            assert_eq!(oldest_needed(&retention, 0, 50_000, 5, free), Some(1_000));
            assert_eq!(
                oldest_needed(&retention, 0, 50_000, 5 + bytes, free),
                None,
                "{bytes} of {free}"
            );
        }
    }
}
