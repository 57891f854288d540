//! The in-memory index built from segment records. The same code applies them on commit and during replay.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use crate::limits::EXTENT_BYTES_MAX;

use super::record::Record;
use super::sector::PAYLOAD_BYTES;
use super::window::Bounds;

/// Everything stored in the log except the entry payloads.
#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) bounds: Bounds,
    pub(super) values: BTreeMap<String, Vec<u8>>,
    /// The size of each segment, by segment number.
    pub(super) segments: BTreeMap<u64, u64>,
    /// Whether the last segment is sealed, which means that a next one exists.
    pub(super) is_sealed: bool,
    extents: VecDeque<Extent>,
    /// Whether the last extent may be extended. After a truncation it may not, or it would hold an index
    /// twice.
    may_grow: bool,
}

/// A run of adjacent entries in one segment, which is read as a unit.
#[derive(Debug, Clone)]
pub(super) struct Extent {
    first: u64,
    pub(super) last: u64,
    pub(super) segment: u64,
    /// The byte range within the segment's payload.
    pub(super) range: Range<usize>,
}

impl Contents {
    /// Applies the records that start at sector `at`. Fails with a reason if they are inconsistent.
    pub(super) fn apply_records(
        &mut self,
        segment: u64,
        at: usize,
        records: &[u8],
    ) -> Result<(), String> {
        let records = Record::all(records, at * PAYLOAD_BYTES).ok_or("cannot decode a record")?;
        for (record, range) in records {
            match record {
                Record::Begin { bytes, span } => self.begin(segment, bytes, span)?,
                Record::Entry(index, _) => self.push(index, segment, range)?,
                Record::Truncate(index) => self.truncate_from(index),
                Record::Purge(index, marker) => {
                    self.bounds.purge_to(index, marker);
                    while self.extents.pop_front_if(|extent| extent.last <= index).is_some() {}
                }
                Record::Put(key, value) => drop(self.values.insert(key.to_owned(), value.to_vec())),
                Record::Seal => self.is_sealed = true,
            }
        }
        if self.bounds.span.is_none() {
            self.extents.clear();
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

    pub(super) fn extent_of(&self, index: u64) -> Option<Extent> {
        let at = self.extents.partition_point(|extent| extent.last < index);
        self.extents.get(at).filter(|extent| extent.first <= index).cloned()
    }

    /// Returns the oldest segment if it is no longer needed.
    pub(super) fn obsolete_segment(&self) -> Option<u64> {
        let (oldest, newest) = (self.segments.keys().next()?, self.segments.keys().next_back()?);
        let needed = self.extents.front().map_or(*newest, |extent| extent.segment);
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

    fn push(&mut self, index: u64, segment: u64, range: Range<usize>) -> Result<(), String> {
        if let Some(next) = self.bounds.next().filter(|next| *next != index) {
            return Err(format!("found entry {index}, expected {next}"));
        }
        self.bounds.push(index);
        match self.extents.back_mut().filter(|last| self.may_grow && last.segment == segment) {
            Some(extent) if range.end - extent.range.start <= EXTENT_BYTES_MAX => {
                (extent.last, extent.range.end) = (index, range.end);
            }
            _ => self.extents.push_back(Extent { first: index, last: index, segment, range }),
        }
        self.may_grow = true;
        Ok(())
    }

    fn truncate_from(&mut self, index: u64) {
        self.bounds.truncate_from(index);
        while self.extents.pop_back_if(|extent| extent.first >= index).is_some() {}
        if let Some(extent) = self.extents.back_mut() {
            extent.last = extent.last.min(index - 1);
        }
        self.may_grow = false;
    }
}
