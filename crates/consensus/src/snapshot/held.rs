//! What stays in the log for those who are sent a snapshot: all that is written behind it meanwhile. Who has
//! taken a snapshot and finds that purged needs another one, and so on for ever.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::{HELD_BYTES_MAX, HELD_PATIENCE};

/// The peers that entries are held for.
#[derive(Default)]
pub(crate) struct Held(Mutex<BTreeMap<u64, Hold>>);

/// What one peer needs.
struct Hold {
    /// The last entry that it has, or that is in what it is being sent.
    has: u64,
    /// When it was last seen to go on, or a snapshot on its way to it.
    seen: Instant,
    /// When the snapshot transfer began, while it is under way.
    sent_since: Option<Instant>,
    /// The bytes of entries that had been applied when the hold began; unknown until the first look.
    from_bytes: Option<u64>,
}

/// How the log and the followers are now.
pub(crate) struct Now<'a> {
    /// The last entry that each follower is known to have.
    pub(crate) matched: &'a BTreeMap<u64, u64>,
    /// A follower that lacks no entry behind this one needs nothing held.
    pub(crate) near: u64,
    /// Bytes of all entries that were applied.
    pub(crate) bytes: u64,
    /// What is free on the disk.
    pub(crate) free_bytes: u64,
}

/// A snapshot is on its way for as long as this is there.
pub(crate) struct Sent<'a>(&'a Held, u64);

impl Drop for Sent<'_> {
    fn drop(&mut self) {
        if let Some(hold) = self.0.0.lock().get_mut(&self.1) {
            (hold.sent_since, hold.seen) = (None, Instant::now());
        }
    }
}

impl Held {
    /// A peer is sent the snapshot that ends with this entry.
    pub(crate) fn begin(&self, peer: u64, index: u64) -> Sent<'_> {
        let now = Instant::now();
        let hold = Hold { has: index, seen: now, sent_since: Some(now), from_bytes: None };
        self.0.lock().insert(peer, hold);
        Sent(self, peer)
    }

    /// Records that the peer has accepted another frame of its snapshot.
    pub(crate) fn note_progress(&self, peer: u64) {
        if let Some(hold) = self.0.lock().get_mut(&peer) {
            hold.seen = Instant::now();
        }
    }

    /// The entry behind which the log has to stay whole. Lets go of what is held for a peer that has caught
    /// up or does not go on, and of what takes too much room.
    pub(crate) fn look(&self, now: &Now<'_>) -> Option<u64> {
        let mut holds = self.0.lock();
        holds.retain(|peer, hold| {
            let matched = now.matched.get(peer).copied().unwrap_or(0);
            if matched > hold.has {
                (hold.has, hold.seen) = (matched, Instant::now());
            }
            let bytes = now.bytes.saturating_sub(*hold.from_bytes.get_or_insert(now.bytes));
            let fits = bytes <= HELD_BYTES_MAX.min(now.free_bytes / 2);
            if !fits {
                let peer = format!("{peer:012x}");
                tracing::warn!(peer, bytes, "the log keeps no more for a replica that catches up");
            }
            // Installing a snapshot shows no progress, and may take as long as its transfer did.
            let install = hold.sent_since.map(|since| hold.seen.duration_since(since));
            let goes_on = hold.seen.elapsed() < HELD_PATIENCE + install.unwrap_or_default();
            fits && goes_on && matched < now.near
        });
        holds.values().map(|hold| hold.has).min()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const FREE: u64 = 1 << 40;

    fn look(held: &Held, matched: u64, near: u64, bytes: u64, free_bytes: u64) -> Option<u64> {
        held.look(&Now { matched: &BTreeMap::from([(7, matched)]), near, bytes, free_bytes })
    }

    #[test]
    fn what_is_written_behind_a_snapshot_stays_until_its_receiver_has_caught_up() {
        let held = Held::default();
        let sent = held.begin(7, 1_000);
        assert_eq!(look(&held, 0, 50_000, 0, FREE), Some(1_000), "while it is sent");
        drop(sent);
        assert_eq!(look(&held, 0, 90_000, 1 << 20, FREE), Some(1_000), "when it has come");
        assert_eq!(look(&held, 40_000, 95_000, 1 << 20, FREE), Some(40_000), "as it goes on");
        assert_eq!(look(&held, 95_000, 95_000, 1 << 20, FREE), None, "when it is there");
    }

    #[test]
    fn a_stalled_snapshot_stops_holding_the_log() {
        let held_after = |transfer: Duration, stall: Duration| {
            let held = Held::default();
            let _sent = held.begin(7, 1_000);
            if let Some(hold) = held.0.lock().get_mut(&7) {
                hold.seen -= stall;
                hold.sent_since = Some(hold.seen - transfer);
            }
            look(&held, 0, 50_000, 0, FREE).is_some()
        };
        assert!(held_after(Duration::ZERO, HELD_PATIENCE / 2));
        assert!(!held_after(Duration::ZERO, HELD_PATIENCE));
        assert!(held_after(HELD_PATIENCE, HELD_PATIENCE), "a large snapshot takes long to install");
        assert!(!held_after(HELD_PATIENCE, HELD_PATIENCE * 2));
    }

    #[test]
    fn what_is_held_is_bounded_by_bytes_and_by_what_is_free() {
        for (bytes, free) in [(HELD_BYTES_MAX + 1, FREE), (1 << 20, 1 << 20)] {
            let held = Held::default();
            let _sent = held.begin(7, 1_000);
            assert_eq!(look(&held, 0, 50_000, 5, free), Some(1_000));
            assert_eq!(look(&held, 0, 50_000, 5 + bytes, free), None, "{bytes} of {free}");
        }
    }
}
