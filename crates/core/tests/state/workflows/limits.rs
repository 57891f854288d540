//! Runs that wait for limits.

use std::num::NonZeroU32;
use std::time::Duration;

use stint_core::{ActionLimits, Command, DeclaredChange, Limit, Rule};

use super::cluster::{Cluster, calling, put_script, put_workflow, step};

pub(super) fn pool(name: &str, count: u32) -> DeclaredChange {
    let limit = Limit { max_running: NonZeroU32::new(count), rate: None };
    DeclaredChange::PutRule(Box::new(Rule::Pool(name.to_owned(), limit, None)))
}

pub(super) fn uses(action: &str, pool: &str) -> DeclaredChange {
    let limits = ActionLimits { uses: [pool.to_owned()].into(), ..ActionLimits::default() };
    DeclaredChange::PutRule(Box::new(Rule::Limits(action.into(), limits)))
}

#[test]
fn a_deadlock_needs_all_holders_of_a_limit() {
    let mut cluster = Cluster::new();
    cluster.declare(vec![pool("db", 2), pool("api", 1)]);
    for (name, held, needed) in [("a", "db", "api"), ("b", "api", "db")] {
        let steps = vec![step("first", &[]), calling(needed, "second", &["first"])];
        cluster.declare(vec![
            put_script(needed, ""),
            uses(needed, needed),
            put_workflow(name, steps),
            uses(name, held),
        ]);
    }
    let runs = ["a", "b", "a"].map(|name| cluster.start(name));
    let counts = runs.map(|run| {
        cluster.run(run, "first", 0, "");
        cluster.state.deadlocked_runs().len()
    });
    assert_eq!(counts, [0, 0, 3]);
    cluster.ok(Command::Cancel { job: runs[0] });
    assert_eq!(cluster.state.deadlocked_runs(), []);
}

/// Returns the shortest time of a claim and of the leader's timer after it, while this many workflows have a run.
#[expect(clippy::disallowed_types, reason = "the test measures time")]
fn entry_time(workflows: usize) -> Duration {
    let mut cluster = Cluster::new();
    cluster.is_checked = false;
    let names: Vec<_> = (0..workflows).map(|n| format!("flow{n}")).collect();
    let all =
        names.iter().flat_map(|name| [put_workflow(name, vec![step("a", &[])]), uses(name, "one")]);
    cluster.declare(all.chain([pool("one", 1)]).collect());
    for name in &names {
        cluster.start(name);
    }
    let times = (0..200).map(|_| {
        let start = std::time::Instant::now();
        cluster.claim();
        assert_eq!(cluster.state.next_deadline(), None);
        start.elapsed()
    });
    times.min().expect("there are measurements")
}

#[test]
fn waiting_workflows_do_not_slow_other_entries() {
    let (few, many) = (entry_time(2), entry_time(4_000));
    assert!(many < 20 * few, "{few:?} with 2 workflows, and {many:?} with 4,000");
}
