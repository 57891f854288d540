//! Cluster time: the median of the replicas' wall clocks.
//!
//! The leader's clock alone is not safe. If it were a day ahead, log time would jump a day too. Log time
//! goes back only when an administrator resets it, so under the next leader every timer would fire a day late.
//! Each replica therefore polls its peers' wall clocks and takes the median, and advances it with the monotonic
//! clock between polls. It uses its own wall clock whenever that is close to the median, which is nearly always.
//! A jump of the local clock is detected immediately, and accepted once a majority agrees.
//!
//! This is the only module that reads a wall clock.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use stint_core::Timestamp;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::limits::{CLOCK_TOLERANCE, STANDSTILL_REPORT_MIN};

/// A wall clock's reading at monotonic time zero, in milliseconds since the Unix epoch.
pub(crate) type Offset = i64;

/// The local wall clock, which may be wrong.
#[derive(Clone, derive_more::Debug)]
#[debug("WallClock({:?})", self.now())]
pub struct WallClock(Arc<dyn Fn() -> SystemTime + Send + Sync>);

impl WallClock {
    /// Creates a clock that reads its time from a closure, so that a simulation can skew it.
    pub fn simulated(now: impl Fn() -> SystemTime + Send + Sync + 'static) -> Self {
        Self(Arc::new(now))
    }

    fn now(&self) -> Timestamp {
        let since = (self.0)().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
        Timestamp::from_ms(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
    }
}

impl Default for WallClock {
    fn default() -> Self {
        Self(Arc::new(SystemTime::now))
    }
}

pub(crate) fn offset_of(wall: Timestamp, monotonic: Duration) -> Offset {
    let ms = |number| i64::try_from(number).unwrap_or(i64::MAX);
    ms(u128::from(wall.as_ms())).saturating_sub(ms(monotonic.as_millis()))
}

fn time_of(offset: Offset, monotonic: Duration) -> Timestamp {
    let monotonic = i64::try_from(monotonic.as_millis()).unwrap_or(i64::MAX);
    Timestamp::from_ms(u64::try_from(offset.saturating_add(monotonic)).unwrap_or(0))
}

fn tolerance() -> u64 {
    u64::try_from(CLOCK_TOLERANCE.as_millis()).unwrap_or(u64::MAX)
}

/// One replica's estimate of cluster time.
#[derive(Debug)]
pub(crate) struct Clock {
    wall: WallClock,
    pub(crate) started: Instant,
    state: Mutex<Offsets>,
    /// Becomes true once a majority of clocks is known, and stays true.
    is_set: watch::Sender<bool>,
}

#[derive(Debug, Default)]
struct Offsets {
    /// The last known offset of each peer's wall clock. An unreachable peer's offset stays valid, because its
    /// clock keeps running.
    peers: BTreeMap<u64, Offset>,
    agreed: Option<Offset>,
    is_own_skewed: bool,
}

impl Clock {
    pub(crate) fn new(wall: WallClock) -> Self {
        Self {
            wall,
            started: Instant::now(),
            state: Mutex::default(),
            is_set: watch::Sender::new(false),
        }
    }

    /// Returns the uncorrected local wall clock time.
    pub(crate) fn wall(&self) -> Timestamp {
        self.wall.now()
    }

    /// Returns cluster time, or `None` until a majority of clocks is known.
    pub(crate) fn now(&self) -> Option<Timestamp> {
        let agreed = self.state.lock().agreed?;
        let (wall, monotonic) = (self.wall(), self.started.elapsed());
        let is_near = offset_of(wall, monotonic).abs_diff(agreed) <= tolerance();
        Some(if is_near { wall } else { time_of(agreed, monotonic) })
    }

    /// Returns how far `log_time` is ahead of cluster time, if significantly.
    pub(crate) fn standstill(&self, log_time: Timestamp) -> Option<Duration> {
        Some(Duration::from(log_time.since(self.now()?))).filter(|it| *it >= STANDSTILL_REPORT_MIN)
    }

    /// Waits up to `timeout` for cluster time to be known, and returns it.
    pub(crate) async fn wait(&self, timeout: Duration) -> Option<Timestamp> {
        if let Some(now) = self.now() {
            return Some(now);
        }
        let mut is_set = self.is_set.subscribe();
        drop(tokio::time::timeout(timeout, is_set.wait_for(|is_set| *is_set)).await);
        self.now()
    }

    /// Returns the replicas, including `own`, whose last known clock skew exceeds the tolerance. Each value
    /// is the number of milliseconds that the clock is ahead of cluster time.
    pub(crate) fn skewed(&self, own: u64) -> BTreeMap<u64, i64> {
        let own_offset = offset_of(self.wall(), self.started.elapsed());
        let state = self.state.lock();
        let Some(agreed) = state.agreed else { return BTreeMap::new() };
        let all = state.peers.iter().map(|(id, offset)| (*id, *offset)).chain([(own, own_offset)]);
        all.map(|(id, offset)| (id, offset.saturating_sub(agreed)))
            .filter(|(_, ahead)| ahead.unsigned_abs() > tolerance())
            .collect()
    }

    /// Updates the estimate from polled peer offsets. `members` excludes this replica; `floor` is the log
    /// time.
    pub(crate) fn update(&self, members: &[u64], offsets: &[(u64, Offset)], floor: Timestamp) {
        let (wall, monotonic) = (self.wall(), self.started.elapsed());
        let own = offset_of(wall, monotonic);
        let mut state = self.state.lock();
        state.peers.extend(offsets.iter().copied());
        state.peers.retain(|peer, _| members.contains(peer));
        let count = state.peers.len() + 1;
        if 2 * count <= members.len() + 1 {
            return;
        }
        let all: Vec<_> = state.peers.values().copied().chain([own]).collect();
        let median = median(all, offset_of(floor, monotonic));
        let is_skewed = own.abs_diff(median) > tolerance();
        if is_skewed != state.is_own_skewed {
            state.is_own_skewed = is_skewed;
            let off_ms = own.saturating_sub(median);
            if is_skewed {
                tracing::warn!(off_ms, "the local clock differs from cluster time");
            } else {
                tracing::info!(off_ms, "the local clock matches cluster time again");
            }
        }
        state.agreed = Some(if is_skewed { median } else { own });
        drop(state);
        self.is_set.send_if_modified(|is_set| !std::mem::replace(is_set, true));
    }
}

/// Returns the median offset. With an even count it picks the earlier of the middle two, unless that clock is
/// behind log time (`floor`). In that case the earlier clock went backwards or the later one is correct, so
/// it picks the later one.
fn median(mut all: Vec<Offset>, floor: Offset) -> Offset {
    all.sort_unstable();
    let half = all.len() / 2;
    let later = all.get(half).copied().unwrap_or(floor);
    let earlier = half.checked_sub(1).and_then(|before| all.get(before)).copied();
    match earlier {
        Some(earlier) if all.len().is_multiple_of(2) => {
            let tolerated = earlier.saturating_add(i64::try_from(tolerance()).unwrap_or(0));
            if tolerated >= floor { earlier } else { later }
        }
        Some(_) | None => later,
    }
}

#[cfg(test)]
mod tests;
