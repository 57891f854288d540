//! The cost of each command and read, which must not grow with what it leaves untouched.
//!
//! The cost is the memory that an operation allocates. A claim allocates for each subqueue that it opens.

use std::num::NonZeroU32;

use stint_core::{
    ActionLimits, Command, DeclaredChange, Incarnation, JobSpec, KeyPart, Level, Limit, NewJob,
    PerKey, Policy, Previous, Priority, Rate, Registration, Rule, Span, Waits, WorkerId,
};

use super::cluster::{Cluster, WORK, put_script, worker};

/// Fills a cluster with a number of one thing.
type Fill = fn(&mut Cluster, u64);

const SIZES: [(&str, Fill); 7] = [
    ("jobs", |cluster, count| (0..count).for_each(|n| cluster.queue(WORK, n))),
    ("actions", |cluster, count| drop(cluster.queue_actions(count))),
    ("keys", keys),
    ("workers", workers),
    ("paused actions", paused),
    ("actions at their limit", limited),
    ("actions behind a reservation", |cluster, count| {
        cluster.needing("large", "cores", 4);
        cluster.queue_actions(count);
    }),
];

#[test]
fn ten_times_the_size_costs_about_the_same() {
    for (what, fill) in SIZES {
        let [few, many] = [40, 400].map(|count| costs(Level::NEWEST, fill, count));
        for ((operation, few), (_, many)) in few.into_iter().zip(many) {
            assert!(
                many <= 2 * few + 1_024,
                "{operation}: {few} bytes, and {many} with more {what}"
            );
        }
    }
}

#[test]
fn a_claim_of_level_9_costs_more_with_more_actions() {
    let [few, many] = [40, 400].map(|count| costs(Level::new(9), SIZES[1].1, count)[1].1);
    assert!(many > 4 * few, "{few} and {many} bytes");
}

/// Returns the least cost of each operation in a few rounds, which leaves out the growth of collections.
fn costs(level: Level, fill: Fill, count: u64) -> [(&'static str, u64); 5] {
    let mut cluster = super::reservations::with_four_cores(level);
    cluster.is_checked = false;
    cluster.needing("small", "cores", 1);
    cluster.claim();
    fill(&mut cluster, count);
    cluster.claim();
    let mut least = ["submit", "search", "explain", "claim", "finish"].map(|it| (it, u64::MAX));
    for _ in 0..4 {
        let mut costs = least.iter_mut();
        let mut measure = |operation: &mut dyn FnMut()| {
            let (_, cost) = costs.next().expect("a listed operation");
            *cost = allocation_counter::measure(operation).bytes_total.min(*cost);
        };
        let (new, priority) = (cluster.new_job("other"), Priority::MAX);
        let new = NewJob { policy: Policy { priority, ..Policy::default() }, ..new };
        measure(&mut || _ = cluster.submit(new.clone()));
        measure(&mut || assert!(cluster.state.would_get(worker(), 256).contains(&new.id)));
        measure(&mut || {
            let mut waits = Waits::new(&cluster.state);
            let queues = cluster.state.queues("", 10);
            for queue in &queues {
                drop(waits.of_queue(&queue.action));
            }
        });
        measure(&mut || assert_eq!(cluster.claim().len(), 1));
        measure(&mut || cluster.exit(new.id, 0, ""));
    }
    least
}

impl Cluster {
    fn queue(&mut self, action: &str, key: u64) {
        let capacity_map = Some([("cores".to_owned(), 1)].into_iter().collect());
        let parameters = Some([("key".to_owned(), key.to_string())].into());
        let spec = JobSpec { capacity_map, parameters, ..JobSpec::of(action) };
        let new = self.new_job(action);
        self.submit(NewJob { spec, ..new });
    }

    fn queue_actions(&mut self, count: u64) -> Vec<String> {
        let actions: Vec<_> = (0..count).map(|n| format!("action-{n}")).collect();
        self.declare(actions.iter().map(|name| put_script(name, name)).collect());
        for action in &actions {
            self.queue(action, 0);
        }
        actions
    }
}

fn keys(cluster: &mut Cluster, count: u64) {
    let key = vec![KeyPart::Parameter("key".to_owned())];
    let per_key = Some(PerKey { key, max_running: NonZeroU32::MIN });
    let rule = Rule::Limits(WORK.into(), ActionLimits { per_key, ..ActionLimits::default() });
    cluster.declare(vec![DeclaredChange::PutRule(Box::new(rule))]);
    (0..2 * count).for_each(|n| cluster.queue(WORK, n / 2));
}

fn workers(cluster: &mut Cluster, count: u64) {
    for number in 2..count {
        cluster.ok(Command::Register(Registration {
            worker: WorkerId::new(number).expect("a small number"),
            incarnation: Incarnation(1),
            capacity: [].into_iter().collect(),
            actions: [].into(),
            ttl: Span::from_ms(10_000),
            previous: Previous::default(),
            profile: None,
        }));
    }
}

fn paused(cluster: &mut Cluster, count: u64) {
    for action in cluster.queue_actions(count) {
        cluster.ok(Command::PauseQueue {
            action: action.into(),
            by: String::new(),
            reason: String::new(),
        });
    }
}

/// Each action has a job that waits for a rate, which an earlier job has used up.
fn limited(cluster: &mut Cluster, count: u64) {
    let actions: Vec<_> = (0..count).map(|n| format!("action-{n}")).collect();
    cluster.declare(actions.iter().flat_map(|it| [put_script(it, it), hourly(it)]).collect());
    for action in &actions {
        let [first, _] = [(); 2].map(|()| cluster.start(action));
        cluster.claim();
        cluster.exit(first, 0, "");
    }
}

fn hourly(action: &str) -> DeclaredChange {
    let rate = Some(Rate { count: NonZeroU32::MIN, per: Span::from_ms(3_600_000), burst: None });
    let limits = ActionLimits { own: Limit { max_running: None, rate }, ..ActionLimits::default() };
    DeclaredChange::PutRule(Box::new(Rule::Limits(action.into(), limits)))
}
