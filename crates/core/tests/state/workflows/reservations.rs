//! Capacity and limits that are kept free for the job that is first in line.

use std::num::NonZeroU32;

use stint_core::{
    ActionLimits, ActionOffer, Command, DeclaredChange, Epoch, Event, Incarnation, JobId, JobSpec,
    Level, Limit, NewJob, Previous, Registration, Rule, Span, WaitReason, WorkerId,
};

use super::cluster::{Cluster, put_script, worker};

pub(super) fn with_four_cores(level: Level) -> Cluster {
    let mut cluster = Cluster::at_level(level);
    cluster.declare(["small", "large", "other"].map(|name| put_script(name, name)).into());
    let capacity = [("cores".to_owned(), 4), ("scan".to_owned(), 1)].into_iter().collect();
    cluster.ok(Command::SetCapacity { worker: worker(), capacity });
    cluster
}

impl Cluster {
    pub(super) fn needing(&mut self, action: &str, name: &str, amount: u64) -> JobId {
        let capacity_map = Some([(name.to_owned(), amount)].into_iter().collect());
        let new = self.new_job(action);
        self.submit(NewJob { spec: JobSpec { capacity_map, ..JobSpec::of(action) }, ..new })
    }

    pub(super) fn claimed_ids(&mut self) -> Vec<JobId> {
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
fn each_capacity_of_a_worker_has_its_own_reservation() {
    let mut cluster = with_four_cores(Level::NEWEST);
    let capacity = [("cores".to_owned(), 4), ("scan".to_owned(), 2)].into_iter().collect();
    cluster.ok(Command::SetCapacity { worker: worker(), capacity });
    cluster.needing("other", "scan", 1);
    cluster.claim();
    cluster.needing("other", "scan", 2);
    cluster.small_large_small();
    assert_eq!(cluster.claimed_ids(), []);
    assert_eq!(cluster.state.reservations().count(), 2);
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
fn a_timer_ends_a_reservation() {
    let mut cluster = with_four_cores(Level::NEWEST);
    let [_, _, later] = cluster.small_large_small();
    let lapse = cluster.state.now().plus(Span::from_ms(3_600_000));
    cluster.wait(1_234);
    assert_eq!(cluster.claimed_ids(), []);
    assert_eq!(cluster.state.next_deadline(), Some(lapse));
    cluster.wait(lapse.since(cluster.state.now()).as_ms() - 1);
    assert_eq!(cluster.state.would_get(worker(), 1), []);
    cluster.events.clear();
    cluster.wait(1);
    assert_eq!(cluster.events, [Event::LimitFreed]);
    assert_eq!(cluster.claimed_ids(), [later]);
}

#[test]
fn a_job_reserves_only_the_worker_with_the_most_room() {
    let mut cluster = with_four_cores(Level::NEWEST);
    let (other, epoch) = (WorkerId::new(2).expect("a small number"), Epoch(1));
    cluster.ok(Command::Register(Registration {
        worker: other,
        incarnation: Incarnation(1),
        capacity: [("cores".to_owned(), 4)].into_iter().collect(),
        actions: ["small", "large"].map(|name| (name.into(), ActionOffer::default())).into(),
        ttl: Span::from_ms(10_000),
        previous: Previous::default(),
        profile: None,
    }));
    cluster.ok(Command::Confirm { worker: other, epoch });
    cluster.needing("small", "cores", 1);
    cluster.ok(Command::claim(other, epoch, 1));
    cluster.needing("small", "cores", 2);
    cluster.claim();
    cluster.needing("large", "cores", 4);
    let [first, second, _] = [(); 3].map(|()| cluster.needing("small", "cores", 1));
    assert_eq!(cluster.claimed_ids(), []);
    cluster.ok(Command::claim(other, epoch, 9));
    assert_eq!(cluster.claimed_ids(), [first, second]);
    let idle = |it: &stint_core::Reservation| {
        (
            it.worker,
            it.idle_capacity(cluster.state.worker(it.worker).expect("a worker")).amount("cores"),
        )
    };
    assert_eq!(cluster.state.reservations().map(idle).collect::<Vec<_>>(), [(other, 3)]);
}

#[test]
fn a_job_reserves_only_what_it_has_lacked() {
    let mut cluster = with_four_cores(Level::NEWEST);
    let scan = cluster.needing("other", "scan", 1);
    cluster.claim();
    let capacity_map =
        Some([("cores".to_owned(), 4), ("scan".to_owned(), 1)].into_iter().collect());
    let new = cluster.new_job("large");
    let large =
        cluster.submit(NewJob { spec: JobSpec { capacity_map, ..JobSpec::of("large") }, ..new });
    let small = cluster.needing("small", "cores", 1);
    assert_eq!(cluster.claimed_ids(), [small]);
    cluster.needing("small", "cores", 1);
    cluster.exit(scan, 0, "");
    cluster.needing("other", "scan", 1);
    assert_eq!(cluster.claimed_ids(), []);
    cluster.exit(small, 0, "");
    assert_eq!(cluster.claimed_ids(), [large]);
}

#[test]
fn a_higher_priority_passes_a_reservation_for_ten_minutes() {
    let mut cluster = with_four_cores(Level::NEWEST);
    let [first, large, _] = cluster.small_large_small();
    let urgent = |cluster: &mut Cluster| {
        let capacity_map = Some([("cores".to_owned(), 1)].into_iter().collect());
        let mut new = cluster.new_job("other");
        (new.spec.capacity_map, new.policy.priority) = (capacity_map, stint_core::Priority::MAX);
        cluster.submit(new)
    };
    let early = urgent(&mut cluster);
    assert_eq!(cluster.claimed_ids(), [early]);
    cluster.exit(early, 0, "");
    cluster.wait(600_000);
    urgent(&mut cluster);
    assert_eq!(cluster.claimed_ids(), []);
    cluster.exit(first, 0, "");
    assert_eq!(cluster.claimed_ids(), [large]);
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
    let pools = ["a", "b"].map(|name| Rule::Pool(name.to_owned(), limit, None));
    let actions = [uses("small", &["a"]), uses("other", &["b"]), uses("large", &["a", "b"])];
    cluster.declare(
        pools.into_iter().chain(actions).map(|it| DeclaredChange::PutRule(Box::new(it))).collect(),
    );
    let first = cluster.start("small");
    cluster.claim();
    let [both, other, ..] =
        ["large", "other", "other", "small"].map(|action| cluster.start(action));
    assert_eq!(cluster.claimed_ids(), [other], "it could not use the free slot yet");
    cluster.exit(first, 0, "");
    assert_eq!(cluster.claimed_ids(), []);
    cluster.exit(other, 0, "");
    assert_eq!(cluster.claimed_ids(), [both]);
}
