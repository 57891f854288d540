//! A zone map: summarizes the records of each span of scheduled time, so that a list can skip spans without a match.
//!
//! Lists are ordered by scheduled time, so the end time index serves only ranges that are small enough to sort. A
//! zone costs one row for all its records. Its summary only widens until the zone is empty, so it may promise a match
//! that has been removed, but never hides one.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use crate::database::{Fault, ReadTransaction, ReadableTable, TableDefinition, WriteTransaction};
use crate::limits::ZONE_BITS;

use super::record::{Key, Record};

/// One of [`ZONE_BITS`], and the scheduled time without that many low bits.
type ZoneId = (u8, u64);

/// The earliest end time, the latest end time, and one bit for each kind.
type Summary = (u64, u64, u64);

pub(super) const ZONES: TableDefinition<'_, ZoneId, Summary> = TableDefinition::new("zones");

/// The conditions by which a list can skip zones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZoneFilter {
    /// The end times, in milliseconds.
    pub ended: RangeInclusive<u64>,
    /// The kinds. An empty list matches all.
    pub kinds: Vec<u8>,
}

impl ZoneFilter {
    fn may_match(&self, (earliest, latest, kinds): Summary) -> bool {
        earliest <= *self.ended.end()
            && latest >= *self.ended.start()
            && (self.kinds.is_empty() || self.kinds.iter().any(|kind| kinds & bit(*kind) != 0))
    }
}

/// The zone changes of one transaction.
#[derive(Default)]
pub(super) struct ZoneChanges {
    added: BTreeMap<ZoneId, Summary>,
    reduced: BTreeSet<ZoneId>,
}

impl ZoneChanges {
    pub(super) fn add(&mut self, record: &Record, kind: u8) {
        let own = (record.ended_at, record.ended_at, bit(kind));
        for zone in zones_of(record) {
            self.added.entry(zone).and_modify(|all| *all = merge(*all, own)).or_insert(own);
        }
    }

    pub(super) fn remove(&mut self, record: &Record) {
        self.reduced.extend(zones_of(record));
    }

    pub(super) fn commit(
        self,
        txn: &WriteTransaction,
        by_time: &impl ReadableTable<&'static [u8], ()>,
    ) -> Result<(), Fault> {
        let mut table = txn.open_table(ZONES)?;
        for (zone, added) in self.added {
            let before = table.get(zone)?.map(|summary| summary.value());
            let after = before.map_or(added, |before| merge(before, added));
            if before != Some(after) {
                table.insert(zone, after)?;
            }
        }
        for zone in self.reduced {
            let (start, end) = span(zone).into_inner();
            let first = Key { scheduled_at: start, id: [0; 16] }.encode();
            let last = Key { scheduled_at: end, id: [u8::MAX; 16] }.encode();
            if by_time.range(first.as_slice()..=last.as_slice())?.next().transpose()?.is_none() {
                table.remove(zone)?;
            }
        }
        Ok(())
    }
}

/// Returns the first part of the scheduled times `within` that may have a match, descending through `levels`.
pub(super) fn find(
    txn: &ReadTransaction,
    filter: &ZoneFilter,
    levels: &[u8],
    within: RangeInclusive<u64>,
    is_oldest_first: bool,
) -> Result<Option<RangeInclusive<u64>>, Fault> {
    let Some((&bits, finer)) = levels.split_first() else { return Ok(Some(within)) };
    let (start, end) = within.into_inner();
    let table = txn.open_table(ZONES)?;
    let mut rows = table.range((bits, start >> bits)..=(bits, end >> bits))?;
    while let Some(row) = if is_oldest_first { rows.next() } else { rows.next_back() } {
        let (zone, summary) = row?;
        let (first, last) = span(zone.value()).into_inner();
        let part = first.max(start)..=last.min(end);
        if filter.may_match(summary.value())
            && let Some(found) = find(txn, filter, finer, part, is_oldest_first)?
        {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

fn zones_of(record: &Record) -> [ZoneId; ZONE_BITS.len()] {
    ZONE_BITS.map(|bits| (bits, record.scheduled_at >> bits))
}

fn span((bits, number): ZoneId) -> RangeInclusive<u64> {
    let start = number << bits;
    start..=start | !(u64::MAX << bits)
}

fn merge(a: Summary, b: Summary) -> Summary {
    (a.0.min(b.0), a.1.max(b.1), a.2 | b.2)
}

/// Returns the bit of a kind. Kinds that share a bit only cause needless reads.
fn bit(kind: u8) -> u64 {
    1_u64.rotate_left(kind.into())
}
