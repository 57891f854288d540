//! Random sequences of routine operations, on clusters that manage their own certificates.
//!
//! A seed determines a sequence (`plan`), which an operator performs with the command line (`operator`, `steps`).
//! Afterwards the cluster must be healthy and have every accepted job (`checks`). Between the steps, an action
//! is renamed and replaced, and must keep its files to itself (`homes`). Apart from that, the
//! operator does only what the cluster's messages suggest (`advice`). `soak` and `loaded_upgrade` use the same
//! operator on a busy cluster. Every fifth seed has a cluster with `cluster.peers` instead (`peers`,
//! `takeover`).
//!
//! To add an operation, give it a variant and a move in `plan`, and perform it in `steps`. That changes the
//! sequence of every seed, so choose new [`FIXED_SEEDS`] if `the_fixed_seeds_use_every_operation` fails.
//!
//! The test `chosen_seeds` takes two minutes with the fixed seeds. `STINT_OPERATIONS_SEEDS=17,18` selects
//! others, as a failure prints them. `new_seeds` runs for half an hour, or for `STINT_OPERATIONS_SECONDS`.
//! `STINT_OPERATIONS_TIMEOUT` shortens the 180 s that a step may take. With `STINT_RELEASED`, some clusters
//! start on a released program.

#![cfg(all_tests)]

mod addresses;
mod advice;
mod checks;
mod homes;
mod loaded_upgrade;
mod operator;
mod peers;
mod plan;
mod soak;
mod steps;
mod takeover;
mod usage;
mod workflows;

use std::collections::HashSet;
use std::mem::discriminant;
use std::panic::catch_unwind;
use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime};

use crate::support::{lock, number, print};
use homes::Homes;
use operator::Operator;
use plan::Plan;

/// Short sequences that together have every operation, and the combinations that have broken a cluster before.
const FIXED_SEEDS: &[u64] = &[1_430, 1_552, 7_647, 8_530];

/// The fixed seed with `cluster.peers`. All seeds with the same remainder of five use that key.
const PEERS_SEED: u64 = 3;

/// The number of sequences that run at once. They mostly wait for elections and leases.
const AT_ONCE: usize = 5;

#[test]
#[ignore = "needs libfaketime and openssl"]
fn chosen_seeds_end_with_a_healthy_cluster() {
    let seeds = std::env::var("STINT_OPERATIONS_SEEDS").map_or_else(
        |_| [&[PEERS_SEED], FIXED_SEEDS].concat(),
        |list| list.split(',').map(|seed| seed.parse().expect("a seed is a number")).collect(),
    );
    run_all(seeds.into_iter());
}

#[test]
#[ignore = "needs libfaketime and openssl, and takes half an hour"]
fn new_seeds_end_with_a_healthy_cluster() {
    let end = Instant::now() + Duration::from_secs(number("STINT_OPERATIONS_SECONDS", 1_800));
    let first = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    run_all((first..).take_while(|_| Instant::now() < end));
}

#[test]
fn the_fixed_seeds_use_every_operation() {
    let operations = |seed| Plan::new(seed).steps.into_iter().map(|step| step.operation);
    let used: HashSet<_> =
        FIXED_SEEDS.iter().copied().flat_map(operations).map(|one| discriminant(&one)).collect();
    let unused = (0..1_000).flat_map(operations).find(|one| !used.contains(&discriminant(one)));
    assert!(unused.is_none(), "no fixed seed has an operation like {unused:?}");
}

/// Runs every seed, also after one has failed.
fn run_all(seeds: impl Iterator<Item = u64> + Send) {
    let (seeds, outcomes) = (Mutex::new(seeds), Mutex::new(Vec::new()));
    let next = || lock(&seeds).next();
    let run_in_turn = || {
        while let Some(seed) = next() {
            let has_passed = catch_unwind(|| run(seed)).is_ok();
            lock(&outcomes).push((seed, has_passed));
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..AT_ONCE {
            scope.spawn(run_in_turn);
        }
    });
    let outcomes = lock(&outcomes);
    let failed: Vec<_> = outcomes.iter().filter(|(_, ok)| !ok).map(|(seed, _)| seed).collect();
    assert!(failed.is_empty(), "of {} seeds, these failed: {failed:?}", outcomes.len());
    print(&format!("{} seeds passed", outcomes.len()));
}

fn run(seed: u64) {
    if seed % 5 == PEERS_SEED {
        return peers::run(seed);
    }
    let (plan, began) = (Plan::new(seed), Instant::now());
    let mut operator = Operator::new(seed, &plan.released);
    homes::CONFIG.clone_into(&mut operator.config);
    operator.create_cluster(plan.has_retention());
    let mut homes = Homes::new(seed, &operator);
    for step in &plan.steps {
        Homes::precede(&operator, step.operation);
        operator.perform(*step);
        operator.submit_job();
        homes.follow(&mut operator, step.operation);
    }
    operator.check_everything();
    operator.check_audit();
    Homes::check(&mut operator);
    print(&format!("seed {seed}: {} steps passed in {:.0?}", plan.steps.len(), began.elapsed()));
}
