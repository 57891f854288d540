//! Runs random histories on the state and on a naive model written from the design alone. Replies, events,
//! jobs, workers and lists are compared after every entry. The test also checks the promises directly, and
//! runs a replica restored from a checkpoint alongside.
//!
//! A failure prints its seed and the shortest history that still fails. To run more seeds, or a single one:
//!
//! ```text
//! STINT_SIMULATION_SEEDS=10000 STINT_SIMULATION_STEPS=500 cargo test -p stint-core --test simulation
//! STINT_SIMULATION_FIRST_SEED=4711 STINT_SIMULATION_SEEDS=1 cargo test -p stint-core --test simulation
//! ```

#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the test reads its size from the environment"
)]
#![expect(
    clippy::indexing_slicing,
    clippy::print_stdout,
    clippy::wildcard_enum_match_arm,
    reason = "the test should panic on anything unexpected"
)]

mod simulation {
    pub(crate) mod coverage;
    mod model;
    pub(crate) mod play;
    mod promises;
    mod resolve;
    pub(crate) mod script;
    pub(crate) mod shrink;
}

use std::panic::resume_unwind;
use std::thread;
use std::time::{Duration, Instant};

use simulation::coverage::Coverage;
use simulation::play::{Start, play};
use simulation::script::history;
use simulation::shrink::shrink;
use stint_checkers::transitions;
use stint_core::Status;

/// Enough seeds to cover every path in a few seconds.
const SEEDS: u64 = 600;

/// How many seeds also run from an aged state, which is slower.
const AGED_SEEDS: u64 = 4;
const STEPS: u64 = 200;

#[test]
fn status_transitions_match_the_design() {
    for from in Status::ALL {
        for to in Status::ALL {
            let (code, design) = (from.may_become(to), transitions::is_allowed(from, to));
            assert_eq!(code, design, "{from} to {to}");
        }
    }
}

fn from_env(name: &str, default: u64) -> u64 {
    let Ok(text) = std::env::var(name) else { return default };
    text.parse().unwrap_or_else(|_| panic!("{name}: {text} is not a number"))
}

/// Runs a history. On failure, shrinks it and panics with the result.
fn play_or_explain(start: Start, seed: u64, steps: u64) -> Coverage {
    let steps = history(seed, usize::try_from(steps).expect("a number of steps"));
    play(start, &steps).unwrap_or_else(|failure| {
        let (steps, failure) = shrink(start, steps, failure);
        let step = steps.last();
        panic!(
            "seed {seed} from {start:?} fails; shrunk to {} steps:\n\n{}\n\n{}\n\n\
             its last step is {step:?}\n",
            steps.len(),
            failure.commands.join("\n"),
            failure.what
        )
    })
}

#[test]
fn the_state_matches_the_model_and_keeps_its_promises() {
    let first = from_env("STINT_SIMULATION_FIRST_SEED", 0);
    let seeds = from_env("STINT_SIMULATION_SEEDS", SEEDS);
    let steps = from_env("STINT_SIMULATION_STEPS", STEPS);
    let (began, mut coverage) = (Instant::now(), Coverage::default());
    let play_half = |half: u64| {
        let mut coverage = Coverage::default();
        let seeds_from = |count| (first..first.saturating_add(count)).filter(|n| n % 2 == half);
        for seed in seeds_from(seeds) {
            coverage.add(&play_or_explain(Start::Empty, seed, steps));
        }
        for seed in seeds_from(seeds.min(AGED_SEEDS)) {
            coverage.add(&play_or_explain(Start::Aged, seed, steps));
        }
        coverage
    };
    thread::scope(|scope| {
        let halves = [0, 1].map(|half| scope.spawn(move || play_half(half)));
        for half in halves {
            match half.join() {
                Ok(found) => coverage.add(&found),
                Err(failure) => resume_unwind(failure),
            }
        }
    });
    let (log, real) = (Duration::from_millis(coverage.log_ms), began.elapsed());
    let times = log.as_millis() / real.as_millis().max(1);
    println!("simulated {log:.0?} in {real:.1?}, {times} times as fast");
    assert!(coverage.surprises().is_empty(), "now reached: {:?}", coverage.surprises());
    if seeds >= SEEDS && steps >= STEPS {
        let missing = coverage.missing();
        assert!(missing.is_empty(), "{seeds} histories never reached {missing:#?}");
    }
}
