//! A consistent view of history and its indexes, from which one page of a list is selected.

use std::ops::RangeInclusive;

use crate::checked::Fields;
use crate::database::{Fault, Pinned, ReadableTable as _};
use crate::limits::ZONE_BITS;
use crate::{Error, StateStore};

use super::facets::{self, BY_FACET, Progress};
use super::history::{self, BY_END};
use super::record::{Ended, Filter, Key, Record};
use super::records;
use super::zones::{self, ZoneFilter};

/// History at one moment. It pins disk space until it is dropped.
pub struct HistoryView(Pinned);

/// A set of records whose keys one index has in list order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeySet {
    /// The records that match a filter.
    Matching(Filter),
    /// The records with a facet and an action. This needs [`HistoryView::is_indexed`].
    Facet(Vec<u8>, String),
}

impl StateStore {
    /// Opens a view of the current history.
    pub fn view(&self) -> Result<HistoryView, Error> {
        self.database().pin().map(HistoryView)
    }

    /// Like [`Self::get`], but quicker if the record still has this key from a list.
    pub fn get_listed(&self, key: Key) -> Result<Option<Vec<u8>>, Error> {
        self.database().read(|txn| match records::get_listed(txn, key)? {
            Some(record) => Ok(Some(record.body)),
            None => history::body(txn, &key.id),
        })
    }
}

impl HistoryView {
    /// Returns whether facets and zones cover all records. Until then, their answers must not be used.
    pub fn is_indexed(&self) -> Result<bool, Error> {
        Ok(self.0.read(Progress::read)? == Progress::Complete)
    }

    /// Returns a record or tombstone.
    pub fn record(&self, id: &[u8; 16]) -> Result<Option<Record>, Error> {
        self.0.read(|txn| records::get(txn, id))
    }

    /// Returns the record with a key from this view, which is quicker than by its ID.
    pub fn listed_record(&self, key: Key) -> Result<Option<Record>, Error> {
        self.0.read(|txn| records::get_listed(txn, key))
    }

    /// Returns up to `limit` keys after `after`.
    pub fn keys(
        &self,
        set: &KeySet,
        after: Option<Key>,
        limit: usize,
        is_oldest_first: bool,
    ) -> Result<Vec<Key>, Error> {
        self.0.read(|txn| match set {
            KeySet::Matching(filter) => history::list(txn, filter, after, limit, is_oldest_first),
            KeySet::Facet(facet, action) => {
                let prefix = facets::prefix(facet, Some(action));
                history::keys(&txn.open_table(BY_FACET)?, &prefix, after, limit, is_oldest_first)
            }
        })
    }

    /// Returns the actions that have records with a facet, at the cost of one lookup each.
    pub fn actions_with(&self, facet: &[u8]) -> Result<Vec<String>, Error> {
        self.0.read(|txn| {
            let (table, prefix) = (txn.open_table(BY_FACET)?, facets::prefix(facet, None));
            let (mut actions, mut from) = (Vec::new(), prefix.clone());
            loop {
                let row = table.range(from.as_slice()..)?.next().transpose()?;
                let rest = row.as_ref().and_then(|(key, _)| key.value().strip_prefix(&*prefix));
                let Some(rest) = rest else { return Ok(actions) };
                let action = Fields(rest).bytes().and_then(|name| str::from_utf8(name).ok());
                let action = action.ok_or_else(invalid_key)?;
                from = facets::prefix(facet, Some(action));
                from.extend([u8::MAX; Key::BYTES + 1]);
                actions.push(action.to_owned());
            }
        })
    }

    /// Returns the IDs of up to `limit` records that ended within a range of milliseconds.
    pub fn ended_within(
        &self,
        ended: &RangeInclusive<u64>,
        limit: usize,
    ) -> Result<Vec<[u8; 16]>, Error> {
        if ended.is_empty() {
            return Ok(Vec::new());
        }
        let first = Ended { at: *ended.start(), id: [0; 16] }.encode();
        let last = Ended { at: *ended.end(), id: [u8::MAX; 16] }.encode();
        self.0.read(|txn| {
            let table = txn.open_table(BY_END)?;
            let rows = table.range(first.as_slice()..=last.as_slice())?.take(limit);
            rows.map(|row| Ok(Ended::decode(row?.0.value()).ok_or_else(invalid_key)?.id)).collect()
        })
    }

    /// Returns the first span of scheduled times, from `from` on in list order, that may have a matching record.
    pub fn next_zone(
        &self,
        filter: &ZoneFilter,
        from: u64,
        is_oldest_first: bool,
    ) -> Result<Option<RangeInclusive<u64>>, Error> {
        let within = if is_oldest_first { from..=u64::MAX } else { 0..=from };
        self.0.read(|txn| zones::find(txn, filter, &ZONE_BITS, within, is_oldest_first))
    }
}

fn invalid_key() -> Fault {
    Fault::damaged("an index key is invalid")
}
