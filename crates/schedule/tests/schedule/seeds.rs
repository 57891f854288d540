//! The seed and the number of cases of randomized tests.

use std::env;

/// The variable that overrides the number of random cases, to search for rare failures.
const CASES: &str = "STINT_SCHEDULE_CASES";
/// The variable that overrides the seed. A failing test prints the seed that it used.
const SEED: &str = "STINT_SCHEDULE_SEED";

pub(crate) fn cases(usual: u64) -> u64 {
    env::var(CASES)
        .map_or(stint_test_rng::seeds(usual), |cases| cases.parse().expect("a number of cases"))
}

pub(crate) fn seed() -> u64 {
    env::var(SEED).map_or(1, |seed| seed.parse().expect("a seed"))
}
