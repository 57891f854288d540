//! The in-memory index built from segment records. The same code applies them on commit and during replay.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
};

use crate::limits::STRETCH_BYTES_MAX;

use super::{record::Record, sector::PAYLOAD_BYTES, window::Bounds};

/// Everything stored in the log except the entry payloads.
#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) bounds: Bounds,
    pub(super) values: BTreeMap<String, Vec<u8>>,
    /// The size of each segment, by segment number.
    pub(super) segments: BTreeMap<u64, u64>,
    /// Whether the last segment is sealed, which means that a next one exists.
    pub(super) is_sealed: bool,
    stretches: VecDeque<Stretch>,
    /// Whether the last extent may be extended. After a truncation it may not, or it would hold an index
    /// twice.
    may_grow: bool,
}

/// A run of adjacent entries in one segment, which is read as a unit.
#[derive(Debug, Clone)]
pub(super) struct Stretch {
    first: u64,
    pub(super) last: u64,
    pub(super) segment: u64,
    /// The byte range within the segment's payload.
    pub(super) place: Range<usize>,
}

impl Contents {
    /// Applies the records that start at sector `at`. Fails with a reason if they are inconsistent.
    pub(super) fn follow(&mut self, segment: u64, at: usize, records: &[u8]) -> Result<(), String> {
        let records = Record::all(records, at * PAYLOAD_BYTES).ok_or("cannot decode a record")?;
        for (record, place) in records {
            match record {
                Record::Begin { bytes, span } => self.begin(segment, bytes, span)?,
                Record::Entry(index, _) => self.push(index, segment, place)?,
                Record::Truncate(index) => self.truncate_from(index),
                Record::Purge(index, marker) => {
                    self.bounds.purge_to(index, marker);
                    while self.stretches.pop_front_if(|stretch| stretch.last <= index).is_some() {}
                }
                Record::Put(key, value) => drop(self.values.insert(key.to_owned(), value.to_vec())),
                Record::Seal => self.is_sealed = true,
            }
        }
        if self.bounds.span.is_none() {
            self.stretches.clear();
        }
        Ok(())
    }

    /// Encodes the first records of a new segment. They repeat all metadata, so older segments are needed
    /// only for their entries.
    pub(super) fn head(&self, bytes: u64) -> Vec<u8> {
        let mut records = Vec::new();
        Record::Begin { bytes, span: self.bounds.span }.put(&mut records);
        if let Some((index, marker)) = &self.bounds.purged {
            Record::Purge(*index, marker).put(&mut records);
        }
        for (key, value) in &self.values {
            Record::Put(key, value).put(&mut records);
        }
        records
    }

    pub(super) fn stretch_of(&self, index: u64) -> Option<Stretch> {
        let at = self.stretches.partition_point(|stretch| stretch.last < index);
        self.stretches.get(at).filter(|stretch| stretch.first <= index).cloned()
    }

    /// Returns the oldest segment if it is no longer needed.
    pub(super) fn spent(&self) -> Option<u64> {
        let (oldest, newest) = (self.segments.keys().next()?, self.segments.keys().next_back()?);
        let needed = self.stretches.front().map_or(*newest, |stretch| stretch.segment);
        (*oldest < needed).then_some(*oldest)
    }

    fn begin(&mut self, segment: u64, bytes: u64, span: Option<(u64, u64)>) -> Result<(), String> {
        if !self.segments.is_empty() && span != self.bounds.span {
            return Err("the segment does not continue the previous one".into());
        }
        self.bounds.span = span;
        self.segments.insert(segment, bytes);
        self.is_sealed = false;
        Ok(())
    }

    fn push(&mut self, index: u64, segment: u64, place: Range<usize>) -> Result<(), String> {
        if let Some(next) = self.bounds.next().filter(|next| *next != index) {
            return Err(format!("found entry {index}, expected {next}"));
        }
        self.bounds.push(index);
        match self.stretches.back_mut().filter(|last| self.may_grow && last.segment == segment) {
            Some(stretch) if place.end - stretch.place.start <= STRETCH_BYTES_MAX => {
                (stretch.last, stretch.place.end) = (index, place.end);
            }
            _ => self.stretches.push_back(Stretch { first: index, last: index, segment, place }),
        }
        self.may_grow = true;
        Ok(())
    }

    fn truncate_from(&mut self, index: u64) {
        self.bounds.truncate_from(index);
        while self.stretches.pop_back_if(|stretch| stretch.first >= index).is_some() {}
        if let Some(stretch) = self.stretches.back_mut() {
            stretch.last = stretch.last.min(index - 1);
        }
        self.may_grow = false;
    }
}
