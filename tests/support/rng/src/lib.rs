//! The seeded random number generator of all tests, and the number of seeds that they try.
//!
//! Golden files and reported seeds depend on its sequences, so they must never change. Libraries do not promise
//! that across versions.

use std::time::Duration;

const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;

/// Without `STINT_TESTS=all`, a slow random test tries one in this many of its seeds.
const QUICK_SHARE: u64 = 8;

/// Returns whether `STINT_TESTS=all` asks for every test and seed.
pub fn is_thorough() -> bool {
    let tests = std::env::var("STINT_TESTS").unwrap_or_default();
    assert!(
        ["", "all"].contains(&tests.as_str()),
        "STINT_TESTS must be all or empty, not {tests:?}"
    );
    tests == "all"
}

/// Returns how many of a slow test's seeds or rounds this run tries.
pub fn seeds(all: u64) -> u64 {
    if is_thorough() { all } else { all.div_ceil(QUICK_SHARE) }
}

/// A generator and its state.
#[derive(Debug, Clone)]
pub enum Rng {
    /// Steele, Lea and Flood, "Fast splittable pseudorandom number generators", 2014.
    SplitMix(u64),
    /// The upper 48 bits of xorshift64*.
    Xorshift(u64),
}

impl Rng {
    pub const fn new(seed: u64) -> Self {
        Self::SplitMix(seed)
    }

    /// Creates the generator for one case of a test, independent of all other cases.
    pub fn for_case(seed: u64, case: u64) -> Self {
        Self::new(seed.wrapping_mul(GOLDEN_RATIO) ^ case.rotate_left(32)).skip_one()
    }

    /// Creates the generator that storage's golden files were written with. New tests use [`Self::new`].
    pub const fn xorshift(seed: u64) -> Self {
        Self::Xorshift(seed.wrapping_mul(GOLDEN_RATIO) | 1)
    }

    /// Creates one of the independent streams of a simulation seed.
    pub fn stream(seed: u64, stream: u64) -> Self {
        Self::xorshift(seed ^ stream.rotate_left(32)).skip_one()
    }

    fn skip_one(mut self) -> Self {
        self.next();
        self
    }

    #[expect(clippy::should_implement_trait, reason = "the sequence never ends")]
    pub fn next(&mut self) -> u64 {
        match self {
            Self::SplitMix(state) => {
                *state = state.wrapping_add(GOLDEN_RATIO);
                scramble(*state)
            }
            Self::Xorshift(state) => {
                *state ^= *state >> 12;
                *state ^= *state << 25;
                *state ^= *state >> 27;
                state.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 16
            }
        }
    }

    /// Returns a number below `end`, or zero if `end` is zero.
    pub fn below(&mut self, end: u64) -> u64 {
        self.next() % end.max(1)
    }

    /// Returns a number in `min..=max`.
    pub fn between(&mut self, min: u64, max: u64) -> u64 {
        min + self.below(max - min + 1)
    }

    /// Returns a duration of `min..=max` milliseconds.
    pub fn ms(&mut self, min: u64, max: u64) -> Duration {
        Duration::from_millis(self.between(min, max))
    }

    /// Returns an index below `len`.
    pub fn index(&mut self, len: usize) -> usize {
        let len = u64::try_from(len).expect("a length fits in 64 bits");
        usize::try_from(self.below(len)).expect("the index is below the length")
    }

    /// Returns true with probability `times / out_of`.
    pub fn chance(&mut self, times: u64, out_of: u64) -> bool {
        self.below(out_of) < times
    }

    /// Returns true with probability `1 / times`.
    pub fn one_in(&mut self, times: u64) -> bool {
        self.chance(1, times)
    }

    pub fn one_of<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        items.get(self.index(items.len())).expect("cannot pick from an empty slice")
    }

    /// Picks a value with probability proportional to its weight.
    pub fn weighted<T: Copy>(&mut self, table: &[(u64, T)]) -> T {
        let mut rest = self.below(table.iter().map(|(weight, _)| weight).sum());
        for (weight, value) in table {
            if rest < *weight {
                return *value;
            }
            rest -= weight;
        }
        unreachable!("the number is below the sum of the weights")
    }

    pub fn bytes(&mut self, len: usize) -> Vec<u8> {
        (0..len).map(|_| self.next().to_le_bytes()[0]).collect()
    }
}

/// Mixes all 64 bits of a number. The mapping is one-to-one.
pub const fn scramble(number: u64) -> u64 {
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}
