//! What has happened lately, in memory: what all who listen read from.

use std::collections::{VecDeque, vec_deque};
use std::sync::Arc;

use stint_core::{Event, Timestamp};

use crate::apply::event_size;
use crate::limits::{EVENTS_BATCH_BYTES_MAX, EVENTS_BYTES, EVENTS_BYTES_MAX, EVENTS_LATEST};

/// What one entry of the log made happen. Events are a function of the log, so every replica has the same
/// ones at the same place.
#[derive(Debug, Clone)]
pub struct Happening {
    /// The index of the entry.
    pub index: u64,
    /// Its time.
    pub at: Timestamp,
    /// What happened, in order; never empty. Of output there is all but the lines, which are read from the
    /// replica.
    pub events: Arc<[Event]>,
}

/// The place of an entry in the log, and its time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Mark {
    pub(crate) index: u64,
    pub(crate) at: Timestamp,
}

/// The range that was asked for begins before the oldest entry that is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TooOld {
    /// From this index on nothing is missing.
    pub(crate) oldest: u64,
}

/// What the latest entries made happen.
#[derive(Debug)]
pub(crate) struct Recent {
    changes: Ring,
    /// Output is kept apart: a job that says much would push out all else.
    output: Ring,
    /// The entry that is next to be applied.
    next: u64,
    /// The time of the one before it.
    at: Timestamp,
}

impl Recent {
    /// Nothing yet, of the entries after this one, or of all.
    pub(crate) fn after(mark: Option<Mark>) -> Self {
        let (next, at) = mark.map_or((0, Timestamp::default()), |mark| (mark.index + 1, mark.at));
        Self { changes: Ring::from(next), output: Ring::from(next), next, at }
    }

    /// The index of the entry that is next to be applied.
    pub(crate) fn next(&self) -> u64 {
        self.next
    }

    /// The time of the last entry.
    pub(crate) fn at(&self) -> Timestamp {
        self.at
    }

    /// The index after the last entry that has changed something, and after the last that has brought output.
    pub(crate) fn ends(&self) -> (u64, u64) {
        (self.changes.end(), self.output.end())
    }

    /// Keeps what the next entry made happen.
    pub(crate) fn add(&mut self, Mark { index, at }: Mark, mut events: Vec<Event>) {
        assert!(index >= self.next, "entry {index} comes where {} is next", self.next);
        (self.next, self.at) = (index + 1, at);
        let mut is_output = true;
        for event in &mut events {
            if let Event::LinesAppended { lines, .. } = event {
                *lines = Vec::new();
            } else {
                is_output = false;
            }
        }
        if !events.is_empty() {
            let ring = if is_output { &mut self.output } else { &mut self.changes };
            ring.push(Happening { index, at, events: events.into() });
        }
    }

    /// What there is from `from` on: as many entries as a batch holds and at least one, and the index from
    /// which to go on.
    pub(crate) fn from(
        &self,
        from: u64,
        has_output: bool,
    ) -> Result<(Vec<Happening>, u64), TooOld> {
        let mut changes = self.changes.since(from)?.peekable();
        let output = if has_output { self.output.since(from)? } else { vec_deque::Iter::default() };
        let mut output = output.peekable();
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while bytes < EVENTS_BATCH_BYTES_MAX {
            let is_output_next = match (changes.peek(), output.peek()) {
                (Some((change, _)), Some((output, _))) => output.index < change.index,
                (change, _) => change.is_none(),
            };
            let next = if is_output_next { output.next() } else { changes.next() };
            let Some((happening, size)) = next else { return Ok((batch, from.max(self.next))) };
            bytes += size;
            batch.push(happening.clone());
        }
        let next = batch.last().map_or(from, |last| last.index + 1);
        Ok((batch, next))
    }
}

/// Some of it, the oldest first, each with its bytes.
#[derive(Debug)]
struct Ring {
    kept: VecDeque<(Happening, usize)>,
    bytes: usize,
    /// From this index on nothing is missing.
    oldest: u64,
}

impl Ring {
    fn from(oldest: u64) -> Self {
        Self { kept: VecDeque::new(), bytes: 0, oldest }
    }

    fn end(&self) -> u64 {
        self.kept.back().map_or(self.oldest, |(last, _)| last.index + 1)
    }

    fn push(&mut self, happening: Happening) {
        let own = size_of::<(Happening, usize)>();
        let bytes = own + event_size::of_all(&happening.events);
        self.bytes += bytes;
        self.kept.push_back((happening, bytes));
        // The latest stays however large it is, or nobody could hear of a large batch.
        while (self.bytes > EVENTS_BYTES_MAX && self.kept.len() > 1)
            || (self.bytes > EVENTS_BYTES && self.kept.len() > EVENTS_LATEST)
        {
            let Some((first, bytes)) = self.kept.pop_front() else { return };
            self.bytes -= bytes;
            self.oldest = first.index + 1;
        }
    }

    fn since(&self, from: u64) -> Result<vec_deque::Iter<'_, (Happening, usize)>, TooOld> {
        if from < self.oldest {
            return Err(TooOld { oldest: self.oldest });
        }
        Ok(self.kept.range(self.kept.partition_point(|(kept, _)| kept.index < from)..))
    }
}

#[cfg(test)]
mod tests;
