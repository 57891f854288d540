//! A Bloom filter over the index of hashed IDs, which saves nearly every new job its lookups in that index.
//!
//! It is a cache of bounded size: a very long history only makes it exclude fewer IDs. Each write builds a part of it,
//! after a start and again when removed or additional IDs have filled it. The scan of the index misses no entry,
//! because entries move only to later rows.

use std::ops::RangeInclusive;
use std::sync::Mutex;

use crate::database::{Fault, ReadableTable};
use crate::directory::lock_mutex;
use crate::limits::{ID_FILTER_IDS_MIN, ID_FILTER_SCAN_FACTOR, ID_FILTER_WORDS_MAX};

use super::id_index::{self, Entry, prefix};

/// The filter for one state file. It must see every write to that file.
#[derive(Default)]
pub(crate) struct IdFilter(Mutex<Generations>);

#[derive(Default)]
struct Generations {
    complete: Option<Bits>,
    /// The successor, and the first row of the index that it lacks.
    building: Option<(Bits, u64)>,
    /// A range with the IDs of all records that are not in the index.
    unindexed: Option<RangeInclusive<[u8; 16]>>,
}

impl IdFilter {
    /// Returns whether the ID certainly has no record, in the index or outside it.
    pub(super) fn excludes(&self, id: &[u8; 16]) -> bool {
        let generations = lock_mutex(&self.0);
        generations.unindexed.as_ref().is_some_and(|span| !span.contains(id))
            && generations.complete.as_ref().is_some_and(|bits| !bits.may_contain(prefix(id)))
    }

    /// Sets the range of the IDs outside the index. Call this before each commit that adds one.
    pub(super) fn set_unindexed(&self, span: RangeInclusive<[u8; 16]>) {
        lock_mutex(&self.0).unindexed = Some(span);
    }

    /// Removes IDs that are certainly not in the index.
    pub(super) fn retain_possible(&self, ids: &mut Vec<[u8; 16]>) {
        if let Some(bits) = &lock_mutex(&self.0).complete {
            ids.retain(|id| bits.may_contain(prefix(id)));
        }
    }

    /// Adds entries that are about to be inserted into `index`. `count` is the number of all entries.
    pub(super) fn add(
        &self,
        index: &impl ReadableTable<u64, &'static [u8]>,
        count: u64,
        entries: &[Entry],
    ) -> Result<(), Fault> {
        let mut generations = lock_mutex(&self.0);
        if let Some(bits) = &mut generations.complete {
            bits.add(entries);
            if bits.additions_left > 0 {
                return Ok(());
            }
        }
        let (mut bits, from) = generations.building.take().unwrap_or_else(|| (Bits::new(count), 0));
        // Readers must not wait for the scan. There is only one writer.
        drop(generations);
        bits.add(entries);
        let entries_min = entries.len() * ID_FILTER_SCAN_FACTOR;
        let next = id_index::scan(index, from, entries_min, |entries| bits.add(entries))?;
        let mut generations = lock_mutex(&self.0);
        match next {
            Some(next) => generations.building = Some((bits, next)),
            None => generations.complete = Some(bits),
        }
        Ok(())
    }

    /// Forgets everything, before another file replaces this one.
    pub(super) fn clear(&self) {
        *lock_mutex(&self.0) = Generations::default();
    }
}

/// An ID sets four bits of one word, so it costs one cache miss.
struct Bits {
    words: Vec<u64>,
    additions_left: usize,
}

impl Bits {
    fn new(count: u64) -> Self {
        let count = usize::try_from(count).unwrap_or(usize::MAX).max(ID_FILTER_IDS_MIN);
        let words = vec![0; (count / 2).min(ID_FILTER_WORDS_MAX)];
        Self { words, additions_left: count.saturating_mul(2) }
    }

    fn add(&mut self, entries: &[Entry]) {
        self.additions_left = self.additions_left.saturating_sub(entries.len());
        for entry in entries {
            let (at, mask) = self.position(prefix(entry));
            *self.words.get_mut(at).expect("the position is below the length") |= mask;
        }
    }

    fn may_contain(&self, prefix: u64) -> bool {
        let (at, mask) = self.position(prefix);
        self.words.get(at).is_none_or(|word| word & mask == mask)
    }

    fn position(&self, prefix: u64) -> (usize, u64) {
        // Fibonacci hashing spreads the consecutive IDs of a batch.
        let hash = prefix.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let word = usize::try_from(hash >> 32).expect("usize has at least 32 bits");
        // The low bits of the product alone would be the same for the same position in every batch.
        let mixed = hash ^ hash >> 32;
        let mask = [8, 14, 20, 26].iter().fold(0, |mask, shift| mask | 1 << (mixed >> shift & 63));
        (word % self.words.len(), mask)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Rng;

    #[test]
    fn few_new_ids_pass_a_filter_of_ten_million() {
        let mut rng = Rng::xorshift(1);
        let mut bits = Bits::new(10_000_000);
        for _ in 0..10_000_000 {
            let (at, mask) = bits.position(rng.next() >> 16);
            bits.words[at] |= mask;
        }
        let passed = (0..100_000).filter(|_| bits.may_contain(rng.next() >> 16)).count();
        assert!(passed < 2_000, "{passed} of 100,000 new IDs passed");
    }
}
