//! Lets a follower briefly leave jobs to the workers of other replicas.
//!
//! Every replica offers a due job to one of its workers, and the leader's worker gets its offer first. The
//! other claims get nothing, but they are still log entries, and the winner waits for their syncs. A replica
//! that lost the race for an action's job therefore skips the next races, until a job goes unclaimed.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::JobId;
use tokio::time::Instant;

use crate::limits::{CEDE_TIME, CEDED_MAX, LOST_ACTIONS_MAX};

#[derive(Default)]
pub(super) struct Races {
    /// The actions for which a job offered here went to another replica's worker.
    lost: BTreeSet<String>,
    /// The jobs left to other replicas, each with its deadline and action.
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

    pub(super) fn expire(&mut self, now: Instant) {
        for (_, (_, action)) in self.ceded.extract_if(.., |_, (until, _)| *until <= now) {
            self.lost.remove(&action);
        }
    }

    pub(super) fn expires_at(&self) -> Option<Instant> {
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
    fn a_loser_cedes_jobs_until_one_goes_unclaimed() {
        let (mut races, now) = (Races::default(), Instant::now());
        races.lose("scan");
        races.due(job(1), "scan", now);
        races.claimed(job(1));
        let now = now + CEDE_TIME;
        races.expire(now);
        races.due(job(2), "scan", now);
        races.due(job(3), "gc", now);
        assert_eq!(races.ceded().collect::<Vec<_>>(), [&job(2)]);

        let now = races.expires_at().unwrap();
        races.expire(now);
        races.due(job(4), "scan", now);
        assert_eq!(races.ceded().count(), 0);
    }

    #[test]
    fn only_a_few_jobs_of_a_burst_are_ceded() {
        let mut races = Races::default();
        races.lose("scan");
        (0..100).for_each(|number| races.due(job(number), "scan", Instant::now()));
        assert_eq!(races.ceded().count(), CEDED_MAX);
    }
}
