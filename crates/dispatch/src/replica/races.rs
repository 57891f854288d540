//! Jobs that a follower leaves to the workers of other replicas, for a moment.
//!
//! Each replica offers a job to a worker of its own, and the leader's hears of it first. The other claims get
//! nothing, but are entries all the same, and the one that wins waits for their syncs. So a replica that has lost the
//! race for an action's job sits out the next ones, until one of them is left lying.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::JobId;
use tokio::time::Instant;

use crate::limits::{CEDE_TIME, CEDED_MAX, LOST_ACTIONS_MAX};

#[derive(Default)]
pub(super) struct Races {
    /// Actions of which a job on offer here went to a worker elsewhere.
    lost: BTreeSet<String>,
    /// Until when each is left to others, and its action.
    ceded: BTreeMap<JobId, (Instant, String)>,
}

impl Races {
    pub(super) fn lose(&mut self, action: &str) {
        if self.lost.len() >= LOST_ACTIONS_MAX {
            self.lost.pop_first();
        }
        self.lost.insert(action.to_owned());
    }

    pub(super) fn due(&mut self, job: JobId, action: &str, now: Instant) {
        if self.ceded.len() < CEDED_MAX && self.lost.contains(action) {
            self.ceded.insert(job, (now + CEDE_TIME, action.to_owned()));
        }
    }

    pub(super) fn claimed(&mut self, job: JobId) {
        self.ceded.remove(&job);
    }

    pub(super) fn lapse(&mut self, now: Instant) {
        for (_, (_, action)) in self.ceded.extract_if(.., |_, (until, _)| *until <= now) {
            self.lost.remove(&action);
        }
    }

    pub(super) fn lapse_at(&self) -> Option<Instant> {
        self.ceded.values().map(|(until, _)| *until).min()
    }

    pub(super) fn ceded(&self) -> impl Iterator<Item = &JobId> {
        self.ceded.keys()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job(number: u8) -> JobId {
        JobId::from_bytes([number; 16])
    }

    #[test]
    fn who_has_lost_a_job_cedes_those_of_its_action_until_one_is_left_lying() {
        let (mut races, now) = (Races::default(), Instant::now());
        races.lose("scan");
        races.due(job(1), "scan", now);
        races.claimed(job(1));
        let now = now + CEDE_TIME;
        races.lapse(now);
        races.due(job(2), "scan", now);
        races.due(job(3), "gc", now);
        assert_eq!(races.ceded().collect::<Vec<_>>(), [&job(2)]);

        let now = races.lapse_at().unwrap();
        races.lapse(now);
        races.due(job(4), "scan", now);
        assert_eq!(races.ceded().count(), 0);
    }

    #[test]
    fn a_burst_is_for_the_workers_of_all_replicas() {
        let mut races = Races::default();
        races.lose("scan");
        (0..100).for_each(|number| races.due(job(number), "scan", Instant::now()));
        assert_eq!(races.ceded().count(), CEDED_MAX);
    }
}
