//! A seeded random number generator, and the settings for randomized tests.

use std::env;

/// A splitmix64 generator.
pub(crate) struct Rng(u64);

/// The variable that overrides the number of random cases, to search for rare failures.
const CASES: &str = "STINT_SCHEDULE_CASES";
/// The variable that overrides the seed. A failing test prints the seed that it used.
const SEED: &str = "STINT_SCHEDULE_SEED";

pub(crate) fn cases(usual: u64) -> u64 {
    env::var(CASES).map_or(usual, |cases| cases.parse().expect("a number of cases"))
}

pub(crate) fn seed() -> u64 {
    env::var(SEED).map_or(1, |seed| seed.parse().expect("a seed"))
}

impl Rng {
    /// Creates the generator for one case, independent of all other cases.
    pub(crate) fn new(seed: u64, case: u64) -> Self {
        let mut rng = Self(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ case.rotate_left(32));
        rng.next();
        rng
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// Returns a number from `min` to `max`, inclusive.
    pub(crate) fn from(&mut self, min: u64, max: u64) -> u64 {
        min + self.next() % (max - min + 1)
    }

    /// Returns true with probability `times / of`.
    pub(crate) fn chance(&mut self, times: u64, of: u64) -> bool {
        self.next() % of < times
    }

    pub(crate) fn one_of<'a, T>(&mut self, all: &'a [T]) -> &'a T {
        let last = u64::try_from(all.len()).expect("a length") - 1;
        let index = usize::try_from(self.from(0, last)).expect("an index");
        all.get(index).expect("the index is in range")
    }
}
