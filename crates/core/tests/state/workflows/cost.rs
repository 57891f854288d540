//! The cost of each command and read, which must not grow with what it leaves untouched.
//!
//! The cost is the memory that an operation allocates. With `STINT_COST_DUMPS`, which `tests/external/formats/cost` sets, it
//! is the number of instructions that Callgrind counts, so that a scan shows too.

use std::collections::BTreeMap;
use std::fs;
use std::hint::black_box;
use std::num::NonZeroU32;

use stint_core::{
    ActionLimits, ActionName, Command, DeclaredChange, Filter, Incarnation, JobId, JobSpec,
    KeyPart, Level, Limit, NewJob, PerKey, Policy, Previous, Priority, Rate, Registration, Rule,
    Span, State, Waits, WorkerId,
};

use super::cluster::{Cluster, WORK, put_script, worker};

/// Fills a cluster with a number of one thing.
type Fill = fn(&mut Cluster, u64);

const SIZES: [(&str, Fill); 8] = [
    ("jobs", |cluster, count| (0..count).for_each(|n| cluster.queue(WORK, n))),
    ("actions", |cluster, count| drop(cluster.queue_actions(count))),
    ("keys", keys),
    ("workers", workers),
    ("held jobs", held),
    ("paused actions", paused),
    ("actions at their limit", limited),
    ("actions behind a reservation", |cluster, count| {
        cluster.needing("large", "cores", 4);
        cluster.queue_actions(count);
    }),
];

#[test]
fn ten_times_the_size_costs_about_the_same() {
    let mut faults = Vec::new();
    for (what, fill) in SIZES {
        let [few, many] = [40, 400].map(|count| costs(Level::NEWEST, fill, count));
        for (operation, few) in few {
            let many = many[operation];
            if many > 2 * few + 1_024 {
                faults.push(format!("{operation}: {few}, and {many} with more {what}"));
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn a_claim_of_level_9_costs_more_with_more_actions() {
    let [few, many] = [40, 400].map(|count| costs(Level::new(9), SIZES[1].1, count)["search"]);
    assert!(many > 4 * few, "{few} and {many}");
}

/// Returns the least cost of each operation in a few rounds, which leaves out the growth of collections.
fn costs(level: Level, fill: Fill, count: u64) -> BTreeMap<&'static str, u64> {
    let mut cluster = super::reservations::with_four_cores(level);
    cluster.is_checked = false;
    cluster.needing("small", "cores", 1);
    cluster.claim();
    fill(&mut cluster, count);
    cluster.claim();
    let mut least = BTreeMap::new();
    let mut measure = |name: &'static str, operation: &mut dyn FnMut()| {
        let cost = cost_of(operation);
        least.entry(name).and_modify(|it| *it = cost.min(*it)).or_insert(cost);
    };
    for _ in 0..4 {
        let (new, priority) = (cluster.new_job("other"), Priority::MAX);
        let new = NewJob { policy: Policy { priority, ..Policy::default() }, ..new };
        measure("submit", &mut || _ = cluster.submit(new.clone()));
        read(&cluster.state, new.id, &mut measure);
        measure("claim", &mut || assert_eq!(cluster.claim().len(), 1));
        measure("finish", &mut || cluster.exit(new.id, 0, ""));
        let (job, other) = (cluster.needing("other", "cores", 4), cluster.start("other"));
        let (action, epoch) = (ActionName::from("other"), cluster.epoch);
        let (by, reason) = Default::default();
        for (name, command) in [
            ("pause", Command::PauseQueue { action: action.clone(), by, reason }),
            ("resume", Command::ResumeQueue { action }),
            ("correct", Command::Correct { job, parameters: [].into() }),
            ("cancel", Command::Cancel { job }),
            ("delete", Command::Delete { job: other }),
            ("renew", Command::Heartbeat { worker: worker(), epoch }),
            ("tick", Command::Tick),
        ] {
            measure(name, &mut || _ = cluster.ok(command.clone()));
        }
    }
    least
}

/// Measures each read that returns a job or a page.
fn read(state: &State, job: JobId, measure: &mut impl FnMut(&'static str, &mut dyn FnMut())) {
    measure("search", &mut || assert!(state.would_get(worker(), 256).contains(&job)));
    measure("reason", &mut || assert!(state.why_waiting(state.job(job).expect("a job")).is_some()));
    measure("deadline", &mut || _ = black_box(state.next_deadline()));
    measure("queues", &mut || {
        let mut waits = Waits::new(state);
        for queue in state.queues("", 10) {
            black_box(waits.of_queue(&queue.action));
        }
    });
    let of_action = Filter { action: Some("other".into()), ..Filter::default() };
    for (name, filter) in [("list", Filter::default()), ("list of an action", of_action)] {
        measure(name, &mut || assert!(!state.list(&filter, None, 10).is_empty()));
    }
}

#[expect(clippy::disallowed_methods, reason = "Callgrind reports in files")]
fn cost_of(operation: &mut dyn FnMut()) -> u64 {
    let Some(dumps) = std::env::var_os("STINT_COST_DUMPS") else {
        return allocation_counter::measure(operation).bytes_total;
    };
    counted_by_callgrind(operation);
    let mut files = fs::read_dir(dumps).expect("a directory").flatten().map(|entry| entry.path());
    let dump = files.find(|path| path.extension().is_some()).expect("a dump");
    let text = fs::read_to_string(&dump).expect("a readable dump");
    fs::remove_file(dump).expect("a removable dump");
    text.lines().find_map(|line| line.strip_prefix("totals: ")?.parse().ok()).expect("a total")
}

#[inline(never)]
fn counted_by_callgrind(operation: &mut dyn FnMut()) {
    operation();
    black_box(());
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
    let per_key = Some(PerKey::new(key, NonZeroU32::MIN));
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

fn held(cluster: &mut Cluster, count: u64) {
    (0..count).for_each(|n| cluster.queue(WORK, n));
    cluster.restore();
    let capacity = [("cores".to_owned(), 4)].into_iter().collect();
    cluster.ok(Command::SetCapacity { worker: worker(), capacity });
    let filter = Filter { is_held: true, ..Filter::default() };
    assert!(cluster.state.list(&filter, None, usize::MAX).len() >= 40);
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
