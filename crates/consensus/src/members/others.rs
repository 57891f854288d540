//! Caches the latest status of each peer, so that any replica, not only the leader, can report on all
//! members.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::members::ask::Answer;
use crate::members::condition::{Condition, SILENT_AFTER};
use crate::members::disks::Disks;
use crate::requests::memory::Filling;
use crate::version::Build;

/// Everything that this replica knows about its peers.
pub(crate) struct Others {
    /// The initial members from the configuration, possibly including this replica.
    pub(crate) founders: Vec<u64>,
    /// The disk IDs of this replica and its peers.
    pub(crate) disks: Disks,
    /// When this leader first saw each learner.
    pub(crate) learners: Mutex<BTreeMap<u64, Instant>>,
    /// The newest membership that a peer has reported, with its log index. The local log may not have it yet.
    told: Mutex<(u64, Vec<u64>)>,
    reports: Mutex<BTreeMap<u64, Report>>,
}

/// A peer's last reported status, and when it arrived.
#[derive(Debug, Clone)]
pub(crate) struct Report {
    pub(crate) build: Build,
    /// `None` if the peer's version reports no condition.
    pub(crate) condition: Option<Condition>,
    pub(crate) at: Instant,
}

impl Others {
    pub(crate) fn new(founders: Vec<u64>, disks: Disks) -> Self {
        let (learners, told, reports) = (Mutex::default(), Mutex::default(), Mutex::default());
        Self { founders, disks, learners, told, reports }
    }

    /// Records a peer's status and its view of the membership.
    pub(crate) fn hear(&self, answer: &Answer) {
        let (build, condition) = (answer.build.clone(), answer.condition.clone());
        self.reports.lock().insert(answer.peer, Report { build, condition, at: Instant::now() });
        let mut told = self.told.lock();
        if answer.membership_index > told.0 {
            *told = (answer.membership_index, answer.members.clone());
        }
    }

    /// Returns whether a peer has reported `id` as a member in a membership newer than index `after`.
    pub(crate) fn have_named(&self, id: u64, after: u64) -> bool {
        let told = self.told.lock();
        told.0 > after && told.1.contains(&id)
    }

    /// Drops the reports of replicas that are no longer members.
    pub(crate) fn retain(&self, members: &[u64]) {
        self.reports.lock().retain(|peer, _| members.contains(peer));
    }

    pub(crate) fn report(&self, peer: u64) -> Option<Report> {
        self.reports.lock().get(&peer).cloned()
    }

    /// Returns a peer that recently reported using at least `percent` of its memory limit.
    pub(crate) fn with_memory_at(&self, percent: u64) -> Option<(u64, Filling)> {
        self.reports.lock().iter().find_map(|(peer, report)| {
            let filling = report.condition.as_ref()?.memory;
            let filling = filling.filter(|filling| filling.is_at(percent))?;
            (report.at.elapsed() < SILENT_AFTER).then_some((*peer, filling))
        })
    }
}
