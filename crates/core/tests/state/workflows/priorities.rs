//! The order of starts: by priority, with a share for the oldest jobs.

use std::num::NonZeroU32;

use stint_core::{
    ActionLimits, Command, DeclaredChange, JobId, KeyPart, Level, NewJob, PerKey, Policy, Priority,
    Rule,
};

use super::cluster::{Cluster, WORK, max_running, put_script, worker};

impl Cluster {
    pub(super) fn with_priority(&mut self, action: &str, level: u64) -> JobId {
        let policy =
            Policy { priority: Priority::new(level).expect("a level"), ..Policy::default() };
        let new = self.new_job(action);
        self.submit(NewJob { policy, ..new })
    }

    /// Claims and finishes one job, and returns its priority.
    fn run_next(&mut self) -> u8 {
        self.ok(Command::claim(worker(), self.epoch, 1));
        let job =
            self.state.jobs().find(|job| job.lease().is_some()).cloned().expect("a claimed job");
        self.exit(job.id, 0, "");
        job.policy.priority.level()
    }
}

#[test]
fn a_higher_priority_overtakes_a_backlog_of_any_age() {
    let mut cluster = Cluster::at_level(Level::new(9));
    for _ in 0..3 {
        cluster.start(WORK);
    }
    cluster.wait(86_400_000);
    cluster.with_priority(WORK, 51);
    assert_eq!(cluster.run_next(), 50);
    cluster.ok(Command::RaiseLevel { to: Level::NEWEST });
    assert_eq!(cluster.run_next(), 51);
}

#[test]
fn the_oldest_jobs_get_one_start_in_ten() {
    let per_key = Some(PerKey::new(vec![KeyPart::Text("one".to_owned())], NonZeroU32::MIN));
    let keyed = Rule::Limits(WORK.into(), ActionLimits { per_key, ..ActionLimits::default() });
    let rules = [max_running(WORK, 1), DeclaredChange::PutRule(Box::new(keyed))];
    for (urgent, rule) in
        [WORK, "other"].into_iter().flat_map(|it| rules.clone().map(|rule| (it, rule)))
    {
        let mut cluster = Cluster::new();
        cluster.declare(vec![put_script("other", ""), put_script("third", ""), rule]);
        for _ in 0..12 {
            cluster.with_priority(WORK, 0);
        }
        cluster.with_priority("third", 0);
        cluster.is_checked = false;
        let is_old = |_: &u32| {
            cluster.with_priority(urgent, 100);
            cluster.run_next() == 0
        };
        let turns: Vec<_> = (1..=100).filter(is_old).collect();
        assert_eq!((turns.len(), turns[0]), (10, 8), "behind {urgent}: {turns:?}");
    }
}
