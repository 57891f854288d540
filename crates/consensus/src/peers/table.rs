//! Caches the latest status of each peer, so that any replica, not only the leader, can report on all
//! members.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::{LINK_POLL_INTERVAL, PEER_POLL_TIMEOUT};
use crate::memory::MemoryUsage;
use crate::peers::build::Build;
use crate::peers::condition::{Condition, REPORT_AGE_MAX};

/// Everything that this replica knows about its peers.
#[derive(Default)]
pub(crate) struct PeerTable {
    /// The initial members from the configuration, possibly including this replica.
    pub(crate) initial_members: Vec<u64>,
    /// The newest membership that a peer has reported, with its log index. The local log may not have it yet.
    newest_members: Mutex<(u64, Vec<u64>)>,
    reports: Mutex<BTreeMap<u64, Report>>,
    /// When each member last polled this replica.
    calls: Mutex<BTreeMap<u64, Instant>>,
    /// The outcome of this replica's last round of polls.
    pub(crate) links: Mutex<Option<stint_proto::peer::v1::Links>>,
    /// Whether this replica keeps the cluster at its feature level.
    pub(crate) holds_level: Mutex<bool>,
}

/// A peer's last reported status, and when it arrived.
#[derive(Debug, Clone)]
pub(crate) struct Report {
    pub(crate) build: Build,
    /// `None` while the peer's log is empty.
    pub(crate) condition: Option<Condition>,
    /// The running voters that it cannot reach.
    pub(crate) broken: Vec<u64>,
    pub(crate) round_trip: std::time::Duration,
    pub(crate) at: Instant,
}

impl PeerTable {
    pub(crate) fn new(initial_members: Vec<u64>) -> Self {
        Self { initial_members, ..Self::default() }
    }

    /// Records a peer's status, and its view of the membership as of log index `index`.
    pub(crate) fn record(&self, peer: u64, report: Report, index: u64, members: &[u64]) {
        self.reports.lock().insert(peer, report);
        let mut newest_members = self.newest_members.lock();
        if index > newest_members.0 {
            *newest_members = (index, members.to_vec());
        }
    }

    /// Returns whether a peer has reported `id` as a member in a membership newer than index `after`.
    pub(crate) fn is_reported_member(&self, id: u64, after: u64) -> bool {
        let newest_members = self.newest_members.lock();
        newest_members.0 > after && newest_members.1.contains(&id)
    }

    /// Drops the reports of replicas that are no longer members.
    pub(crate) fn retain(&self, members: &[u64]) {
        self.reports.lock().retain(|peer, _| members.contains(peer));
        self.calls.lock().retain(|peer, _| members.contains(peer));
    }

    /// Returns whether this replica or, by its last report, a peer keeps the cluster at its feature level.
    pub(crate) fn is_level_held(&self) -> bool {
        *self.holds_level.lock() || self.reports.lock().values().any(|it| it.build.holds_level)
    }

    pub(crate) fn record_call(&self, peer: u64) {
        self.calls.lock().insert(peer, Instant::now());
    }

    /// Returns whether the peer has polled this replica within its last round, which shows that it is running.
    pub(crate) fn has_called(&self, peer: u64) -> bool {
        self.calls
            .lock()
            .get(&peer)
            .is_some_and(|at| at.elapsed() < PEER_POLL_TIMEOUT + 2 * LINK_POLL_INTERVAL)
    }

    pub(crate) fn report(&self, peer: u64) -> Option<Report> {
        self.reports.lock().get(&peer).cloned()
    }

    /// Returns a peer whose recently reported memory usage is too high.
    pub(crate) fn find_by_memory(
        &self,
        is_too_high: impl Fn(MemoryUsage) -> bool,
    ) -> Option<(u64, MemoryUsage)> {
        self.reports.lock().iter().find_map(|(peer, report)| {
            let usage = report.condition.as_ref()?.memory;
            let usage = usage.filter(|usage| is_too_high(*usage))?;
            (report.at.elapsed() < REPORT_AGE_MAX).then_some((*peer, usage))
        })
    }
}
