//! Capacity and limits that are kept free for the job that is first in line.

use std::num::NonZeroU32;

use stint_core::{
    ActionLimits, Command, DeclaredChange, JobId, JobSpec, Level, Limit, NewJob, Rule, WaitReason,
    Waits,
};

use super::cluster::{Cluster, put_script, worker};

fn with_four_cores(level: Level) -> Cluster {
    let mut cluster = Cluster::at_level(level);
    cluster.declare(["small", "large", "other"].map(|name| put_script(name, name)).into());
    let capacity = [("cores".to_owned(), 4), ("scan".to_owned(), 1)].into_iter().collect();
    cluster.ok(Command::SetCapacity { worker: worker(), capacity });
    cluster
}

impl Cluster {
    fn needing(&mut self, action: &str, name: &str, amount: u64) -> JobId {
        let capacity_map = Some([(name.to_owned(), amount)].into_iter().collect());
        let new = self.new_job(action);
        self.submit(NewJob { spec: JobSpec { capacity_map, ..JobSpec::of(action) }, ..new })
    }

    fn claimed_ids(&mut self) -> Vec<JobId> {
        self.claim().iter().map(|job| job.id).collect()
    }

    /// Starts a small job, and queues a large and a small one behind it.
    fn small_large_small(&mut self) -> [JobId; 3] {
        let first = self.needing("small", "cores", 1);
        self.claim();
        [first, self.needing("large", "cores", 4), self.needing("small", "cores", 1)]
    }
}

#[test]
fn small_jobs_do_not_overtake_a_large_one() {
    let mut cluster = with_four_cores(Level::NEWEST);
    let [first, large, later] = cluster.small_large_small();
    let unrelated = cluster.needing("other", "scan", 1);
    assert_eq!(cluster.claimed_ids(), [unrelated]);
    cluster.wait(1);
    assert_eq!(
        cluster.state.why_waiting(&cluster.job(later)),
        Some(WaitReason::Reserved { by: vec![large] })
    );
    cluster.exit(first, 0, "");
    assert_eq!(cluster.claimed_ids(), [large]);
}

#[test]
fn an_entry_of_level_8_reserves_nothing() {
    let mut cluster = with_four_cores(Level::new(8));
    let [_, _, later] = cluster.small_large_small();
    assert_eq!(cluster.claimed_ids(), [later]);
}

#[test]
fn a_lasting_job_ends_a_reservation() {
    let mut cluster = with_four_cores(Level::NEWEST);
    let [_, _, later] = cluster.small_large_small();
    cluster.wait(3_600_000);
    assert_eq!(cluster.claimed_ids(), [later]);
}

#[test]
fn the_next_lapse_is_the_moment_at_which_a_reservation_ends() {
    let mut cluster = with_four_cores(Level::NEWEST);
    let [_, _, later] = cluster.small_large_small();
    cluster.wait(1_234);
    let lapse = cluster.state.next_lapse();
    cluster.wait(lapse.since(cluster.state.now()).as_ms() - 1);
    assert_eq!(cluster.state.would_get(worker(), 1), []);
    cluster.wait(1);
    assert_eq!(cluster.state.would_get(worker(), 1), [later]);
    assert!(cluster.state.next_lapse() > lapse);
}

#[test]
fn explaining_all_queues_costs_the_same_for_each() {
    let bytes_per_queue = |count: u64| {
        let mut cluster = with_four_cores(Level::NEWEST);
        cluster.is_checked = false;
        let [_, large, _] = cluster.small_large_small();
        let actions: Vec<_> = (0..count).map(|n| format!("small-{n}")).collect();
        cluster.declare(actions.iter().map(|name| put_script(name, name)).collect());
        for action in &actions {
            cluster.needing(action, "cores", 1);
        }
        cluster.wait(1);
        let mut waits = Waits::new(&cluster.state);
        let explain = || {
            for action in &actions {
                assert_eq!(waits.of_queue(action), Some(WaitReason::Reserved { by: vec![large] }));
            }
        };
        allocation_counter::measure(explain).bytes_total / count
    };
    let (few, many) = (bytes_per_queue(30), bytes_per_queue(300));
    assert!(
        many <= 2 * few,
        "{few} bytes for each of a few queues, {many} among ten times as many"
    );
}

#[test]
fn a_backlog_of_one_action_leaves_the_rest_to_others() {
    let mut cluster = with_four_cores(Level::NEWEST);
    cluster.needing("large", "cores", 3);
    cluster.claim();
    cluster.needing("large", "cores", 3);
    let small = cluster.needing("small", "cores", 1);
    assert_eq!(cluster.claimed_ids(), [small]);
}

#[test]
fn a_job_with_two_limits_gets_both() {
    let mut cluster = with_four_cores(Level::NEWEST);
    let limit = Limit { max_running: NonZeroU32::new(1), ..Limit::default() };
    let uses = |action: &str, names: &[&str]| {
        let uses = names.iter().map(|name| (*name).to_owned()).collect();
        Rule::Limits(action.into(), ActionLimits { uses, ..ActionLimits::default() })
    };
    let pools = ["a", "b"].map(|name| Rule::Pool(name.to_owned(), limit));
    let actions = [uses("small", &["a"]), uses("other", &["b"]), uses("large", &["a", "b"])];
    cluster.declare(
        pools.into_iter().chain(actions).map(|it| DeclaredChange::PutRule(Box::new(it))).collect(),
    );
    let first = cluster.start("small");
    cluster.claim();
    let [both, _] = ["large", "other"].map(|action| cluster.start(action));
    assert_eq!(cluster.claimed_ids(), []);
    cluster.exit(first, 0, "");
    assert_eq!(cluster.claimed_ids(), [both]);
}
