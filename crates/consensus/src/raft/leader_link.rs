//! A follower's verdict on its own calls to the leader. `raft/reach.rs` makes the probes that decide it.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::limits::BLAME_INTERVAL;

/// The state of the direction from this replica to its leader.
#[derive(Default)]
pub(crate) struct LeaderLink {
    verdict: Mutex<Verdict>,
    /// Notified when the link should be probed.
    pub(super) suspected: Notify,
}

#[derive(Default)]
struct Verdict {
    /// Since when no leader has answered a probe in time, although one sent messages.
    broken_since: Option<Instant>,
    /// The last term whose leader was the cause of a broken link, and when that was found.
    blamed: Option<(u64, Instant)>,
    /// When the leader before that one was blamed.
    earlier_blame: Option<Instant>,
    /// When another voter last proposed to replace the leader.
    asked_at: Option<Instant>,
}

impl Verdict {
    fn is_at_fault(&self, term: u64) -> bool {
        self.broken_since.is_some() && self.blamed.is_some_and(|(of, _)| of == term)
    }

    fn was_asked_within(&self, time: Duration) -> bool {
        self.asked_at.is_some_and(|at| at.elapsed() < time)
    }
}

impl LeaderLink {
    /// Asks for a probe, because a request has failed or is overdue.
    pub(super) fn suspect(&self) {
        self.suspected.notify_one();
    }

    /// Records that another voter finds the leader gone.
    pub(crate) fn record_early_pre_vote(&self) {
        self.verdict.lock().asked_at = Some(Instant::now());
        self.suspect();
    }

    pub(super) fn was_asked_within(&self, time: Duration) -> bool {
        self.verdict.lock().was_asked_within(time)
    }

    pub(crate) fn broken_for(&self) -> Option<Duration> {
        self.verdict.lock().broken_since.map(|since| since.elapsed())
    }

    pub(super) fn set_broken(&self, is_broken: bool) {
        let since = &mut self.verdict.lock().broken_since;
        *since = is_broken.then(|| since.unwrap_or_else(Instant::now));
    }

    /// Blames the leader of this term, and returns true, unless it or two others were blamed within [`BLAME_INTERVAL`].
    pub(super) fn blame(&self, term: u64) -> bool {
        let mut verdict = self.verdict.lock();
        let same = verdict.blamed.filter(|(of, _)| *of == term).map(|(_, at)| at);
        let is_due = same.or(verdict.earlier_blame).is_none_or(|at| at.elapsed() >= BLAME_INTERVAL);
        if is_due {
            verdict.earlier_blame = verdict.blamed.map(|(_, at)| at);
            verdict.blamed = Some((term, Instant::now()));
        }
        is_due
    }

    /// Returns whether the link is broken because of the leader of this term.
    pub(crate) fn is_at_fault(&self, term: u64) -> bool {
        self.verdict.lock().is_at_fault(term)
    }

    /// Returns whether this replica has agreed to replace the leader of this term within `time`.
    pub(crate) fn is_replacing(&self, term: u64, time: Duration) -> bool {
        let verdict = self.verdict.lock();
        verdict.is_at_fault(term) && verdict.was_asked_within(time)
    }
}
