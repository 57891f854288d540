//! Iterates in list order over the finished jobs that may match a filter.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;

use stint_core::{JobId, ListKey, Order, StoredFilter, Timestamp};
use stint_storage::{Error as StorageError, HistoryView, Key, KeySet, ZoneFilter};

use super::plan::{self, Plan};
use crate::limits::history::{LIST_STEP, LIST_STEP_AFTER_SKIP};

/// Merges several sets of keys, such as those of a team's actions.
pub(super) struct Candidates<'a> {
    view: &'a HistoryView,
    order: Order,
    scheduled: RangeInclusive<u64>,
    /// The reader with the next key. It is kept apart, so that a list with one reader needs no map.
    current: Option<KeyReader>,
    /// The other readers, by their next key.
    waiting: BTreeMap<Key, KeyReader>,
    zone_filter: Option<ZoneFilter>,
    /// The last zone that was found to be worth reading.
    zone: Option<RangeInclusive<u64>>,
}

impl<'a> Candidates<'a> {
    pub(super) fn new(
        view: &'a HistoryView,
        stored: &StoredFilter,
        order: Order,
        after: Option<ListKey>,
    ) -> Result<Self, StorageError> {
        let filter = &stored.conditions;
        // A job never starts before its scheduled time, so `started_until` also bounds the index scan.
        let until = [filter.until, filter.started_until].into_iter().flatten().min();
        let scheduled =
            filter.since.map_or(0, Timestamp::as_ms)..=until.map_or(u64::MAX, Timestamp::as_ms);
        let after =
            after.map(|at| Key { scheduled_at: at.scheduled_at.as_ms(), id: at.id.to_bytes() });
        let (readers, zone_filter) = match plan::choose(view, stored)? {
            Plan::Merge(sets, zone_filter) => {
                let step = LIST_STEP.div_ceil(sets.len().max(1));
                let reader = |set| KeyReader { unread: Some(set), step, ..KeyReader::default() };
                (sets.into_iter().map(reader).collect(), zone_filter)
            }
            Plan::Sort(mut keys) => {
                keys.sort_unstable_by(|a, b| order.compare(&list_key(*a), &list_key(*b)));
                (vec![KeyReader { buffer: keys.into(), ..KeyReader::default() }], None)
            }
        };
        let mut waiting = BTreeMap::new();
        for mut reader in readers {
            reader.skip_past(after, order);
            reader.skip_past(key_before(&scheduled, order), order);
            waiting.extend(reader.peek(view, order)?.map(|key| (key, reader)));
        }
        Ok(Self { view, order, scheduled, current: None, waiting, zone_filter, zone: None })
    }

    pub(super) fn peek(&mut self) -> Result<Option<ListKey>, StorageError> {
        let mut next = match &mut self.current {
            Some(reader) => reader.peek(self.view, self.order)?,
            None => None,
        };
        if !self.waiting.is_empty() {
            self.waiting.extend(next.zip(self.current.take()));
            let first = match self.order {
                Order::NewestFirst => self.waiting.pop_last(),
                Order::OldestFirst => self.waiting.pop_first(),
            };
            (next, self.current) = first.unzip();
        }
        Ok(next.filter(|key| self.scheduled.contains(&key.scheduled_at)).map(list_key))
    }

    /// Moves past the key that `peek` returned. Returns `false` if its zone has no match, and then also skips to the
    /// next zone that may have one.
    pub(super) fn advance(&mut self) -> Result<bool, StorageError> {
        let Some(reader) = &mut self.current else { return Ok(false) };
        let Some(key) = reader.buffer.pop_front() else { return Ok(false) };
        let Some(filter) = &self.zone_filter else { return Ok(true) };
        let (at, is_oldest_first) = (key.scheduled_at, self.order == Order::OldestFirst);
        let is_passed = |zone: &RangeInclusive<u64>| {
            if is_oldest_first { at > *zone.end() } else { at < *zone.start() }
        };
        if self.zone.as_ref().is_none_or(is_passed) {
            self.zone = self.view.next_zone(filter, at, is_oldest_first)?;
        }
        match &self.zone {
            Some(zone) if zone.contains(&at) => return Ok(true),
            Some(zone) => {
                reader.skip_past(key_before(zone, self.order), self.order);
                reader.step = reader.step.min(LIST_STEP_AFTER_SKIP);
            }
            None => (self.current, self.waiting) = (None, BTreeMap::new()),
        }
        Ok(false)
    }
}

/// Reads one set of keys in batches, so that skipped keys are not kept in memory.
#[derive(Default)]
struct KeyReader {
    /// The set, until its last key is in the buffer.
    unread: Option<KeySet>,
    buffer: VecDeque<Key>,
    /// The key after which the next batch starts.
    after: Option<Key>,
    /// The size of the next batch.
    step: usize,
}

impl KeyReader {
    fn peek(&mut self, view: &HistoryView, order: Order) -> Result<Option<Key>, StorageError> {
        if self.buffer.is_empty()
            && let Some(set) = &self.unread
        {
            let more = view.keys(set, self.after, self.step, order == Order::OldestFirst)?;
            if more.len() < self.step {
                self.unread = None;
            }
            self.step = LIST_STEP.min(2 * self.step);
            self.after = more.last().copied();
            self.buffer = more.into();
        }
        Ok(self.buffer.front().copied())
    }

    /// Drops the keys up to and including `last`.
    fn skip_past(&mut self, last: Option<Key>, order: Order) {
        let Some(last) = last else { return };
        let is_skipped = |key: &Key| match order {
            Order::NewestFirst => *key >= last,
            Order::OldestFirst => *key <= last,
        };
        self.buffer.drain(..self.buffer.partition_point(is_skipped));
        if self.after.as_ref().is_none_or(is_skipped) {
            self.after = Some(last);
        }
    }
}

/// Returns the last possible key that a list has before a range of scheduled times.
fn key_before(times: &RangeInclusive<u64>, order: Order) -> Option<Key> {
    Some(match order {
        Order::NewestFirst => Key { scheduled_at: times.end().checked_add(1)?, id: [0; 16] },
        Order::OldestFirst => Key { scheduled_at: times.start().checked_sub(1)?, id: [0xff; 16] },
    })
}

fn list_key(key: Key) -> ListKey {
    ListKey { scheduled_at: Timestamp::from_ms(key.scheduled_at), id: JobId::from_bytes(key.id) }
}
