//! Tests the choice of the worker for a run with a workspace.

use std::collections::BTreeMap;
use std::sync::Arc;

use stint_core::{
    ActionOffer, CapacityMap, Command, DeclaredOffer, Epoch, Incarnation, Level, Offer, Previous,
    Profile, Registration, Reply, Span, Step, WorkerId, Workflow,
};

use super::cluster::{Cluster, FLOW, calling, fan_out, put, step};

fn declare(cluster: &mut Cluster, steps: Vec<Step>) {
    let workflow =
        Some(Arc::new(Workflow::new(steps).expect("a valid graph").with_workspace(true)));
    cluster.declare(vec![
        put("other", ActionOffer::default()),
        put(FLOW, ActionOffer { workflow, ..ActionOffer::default() }),
    ]);
}

/// Starts a worker of this release that runs all actions but one.
fn add_worker(cluster: &mut Cluster, number: u64, refused: &str) -> (WorkerId, Epoch) {
    let worker = WorkerId::new(number).expect("a small number");
    let profile =
        Some(Arc::new(Profile { keeps_runs: true, level: Level::NEWEST, ..Profile::default() }));
    cluster.ok(Command::Register(Registration {
        worker,
        incarnation: Incarnation(number),
        capacity: CapacityMap::default(),
        actions: BTreeMap::new(),
        ttl: Span::from_ms(10_000),
        previous: Previous::default(),
        profile: profile.clone(),
    }));
    let epoch = cluster.state.worker(worker).expect("a registered worker").epoch;
    cluster.ok(Command::Confirm { worker, epoch });
    let refused = Arc::new([(refused.to_owned(), "no".to_owned())].into());
    let declared = Some(DeclaredOffer { number: u64::MAX, refused, ..DeclaredOffer::default() });
    let (capacity, actions) = Default::default();
    cluster.ok(Command::Offer(Box::new(Offer {
        worker,
        epoch,
        number: 1,
        capacity,
        actions,
        declared,
        profile,
    })));
    (worker, epoch)
}

#[test]
fn the_first_claim_takes_the_whole_run() {
    let mut cluster = Cluster::new();
    declare(&mut cluster, vec![step("a", &[]), fan_out("b", "[1,2]", 2)]);
    let [first, second] = [2, 3].map(|number| add_worker(&mut cluster, number, "other"));
    cluster.start(FLOW);
    for ((worker, epoch), max, count) in [(first, 1, 1), (second, 9, 0), (first, 9, 2)] {
        assert_eq!(cluster.ok(Command::claim(worker, epoch, max)), Reply::Claimed { count });
    }
}

#[test]
fn a_draining_worker_takes_only_steps_in_its_workspaces() {
    for (level, waited_ms, count) in
        [(Level::NEWEST, 0, 1), (Level::NEWEST, 1_000, 0), (Level::new(7), 0, 0)]
    {
        let mut cluster = Cluster::at_level(level);
        declare(&mut cluster, vec![step("a", &[]), step("b", &[])]);
        let (worker, epoch) = add_worker(&mut cluster, 2, "unused");
        let run = cluster.start(FLOW);
        cluster.ok(Command::claim(worker, epoch, 1));
        cluster.start(FLOW);
        cluster.start("other");

        cluster.ok(Command::Drain { worker, limit: Some(Span::from_ms(1_000)) });
        cluster.wait(waited_ms);

        assert_eq!(cluster.ok(Command::claim(worker, epoch, 9)), Reply::Claimed { count });
        let in_use: Vec<_> =
            cluster.state.workspaces_in_use().map(|(on, run)| (on, run.id)).collect();
        assert_eq!(in_use, [(worker, run)]);
    }
}

#[test]
fn only_a_worker_for_all_steps_can_take_a_run() {
    let mut cluster = Cluster::new();
    declare(&mut cluster, vec![step("a", &[]), calling("other", "b", &["a"])]);
    cluster.start(FLOW);
    cluster.ok(Command::Leave { worker: super::cluster::worker(), epoch: cluster.epoch });
    let (partial, _) = add_worker(&mut cluster, 0, "other");
    assert!(cluster.state.stuck(9)[0].reason.to_string().ends_with("cannot run \"b\""));
    let (whole, _) = add_worker(&mut cluster, 3, "unused");
    assert_eq!([partial, whole].map(|worker| cluster.state.has_work_for(worker)), [false, true]);
    assert!(cluster.state.stuck(9).is_empty());
}

#[test]
fn steps_from_before_the_workspace_are_not_adopted() {
    let steps = || vec![step("a", &[]), step("b", &["a"])];
    let mut cluster = Cluster::with(steps());
    let run = cluster.start(FLOW);
    cluster.run(run, "a", 0, "");
    cluster.run(run, "b", 1, "");
    declare(&mut cluster, steps());
    let resumed = cluster.resume(run, None);
    assert_eq!(cluster.describe(resumed), "running: a=waiting b=blocked");
}
