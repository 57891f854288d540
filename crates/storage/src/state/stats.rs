//! The statistics table: opaque rows by key, which outlive the history records that they summarize.
//!
//! Statistics are only for display, so a row that does not match its checksum is treated as absent.

use std::ops::Bound::{Excluded, Unbounded};

use super::{StateStore, fits};
use crate::Error;
use crate::checked::{seal, unseal};
use crate::database::{
    Fault, ReadTransaction, ReadableTable as _, TableDefinition, WriteTransaction, open_if_exists,
};
use crate::directory::check_free_space;
use crate::limits::RECORD_BYTES_MAX;

/// Maps a key to its row, with a checksum that covers the key.
const STATS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("statistics");

/// One row of statistics, in the caller's encoding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatsRow {
    pub key: Vec<u8>,
    /// Empty for a row that does not exist, or is to be removed.
    pub body: Vec<u8>,
}

impl StateStore {
    /// Inserts, replaces or removes rows in one transaction.
    pub fn put_stats(&self, rows: &[StatsRow]) -> Result<(), Error> {
        for row in rows {
            fits("a row of statistics", &row.body, RECORD_BYTES_MAX)?;
        }
        check_free_space(&self.inner.path)?;
        let mut writer = self.writer();
        let bytes = rows.iter().map(|row| row.key.len() + row.body.len()).sum();
        self.commit(&mut writer, bytes, |txn| put(txn, rows))?;
        if let Some(touched) = &mut writer.touched_stats {
            touched.extend(rows.iter().map(|row| row.key.clone()));
        }
        Ok(())
    }

    /// Returns one row for each key, all from the same transaction.
    pub fn stats(&self, keys: Vec<Vec<u8>>) -> Result<Vec<StatsRow>, Error> {
        self.database().read(|txn| get(txn, keys))
    }

    /// Returns about `bytes_max` of rows after the key `after`, in key order. The result is empty at the end.
    pub fn stats_page(
        &self,
        after: Option<&[u8]>,
        bytes_max: usize,
    ) -> Result<Vec<StatsRow>, Error> {
        self.database().read(|txn| page(txn, after, bytes_max))
    }
}

pub(crate) fn put(txn: &WriteTransaction, rows: &[StatsRow]) -> Result<(), Fault> {
    if rows.is_empty() {
        return Ok(());
    }
    let mut table = txn.open_table(STATS)?;
    for StatsRow { key, body } in rows {
        if body.is_empty() {
            table.remove(key.as_slice())?;
        } else {
            table.insert(key.as_slice(), seal(key, body).as_slice())?;
        }
    }
    Ok(())
}

pub(super) fn get(txn: &ReadTransaction, keys: Vec<Vec<u8>>) -> Result<Vec<StatsRow>, Fault> {
    let table = open_if_exists(txn, STATS)?;
    let mut rows = Vec::with_capacity(keys.len());
    for key in keys {
        let sealed = table.as_ref().map(|table| table.get(key.as_slice())).transpose()?.flatten();
        let body = sealed.map_or_default(|sealed| body_of(&key, sealed.value()));
        rows.push(StatsRow { key, body });
    }
    Ok(rows)
}

pub(crate) fn page(
    txn: &ReadTransaction,
    after: Option<&[u8]>,
    bytes_max: usize,
) -> Result<Vec<StatsRow>, Fault> {
    let Some(table) = open_if_exists(txn, STATS)? else { return Ok(Vec::new()) };
    let (mut rows, mut bytes) = (Vec::new(), 0);
    for entry in table.range((after.map_or(Unbounded, Excluded), Unbounded))? {
        let (key, sealed) = entry?;
        bytes += sealed.value().len();
        rows.push(StatsRow {
            key: key.value().to_vec(),
            body: body_of(key.value(), sealed.value()),
        });
        if bytes >= bytes_max {
            break;
        }
    }
    Ok(rows)
}

fn body_of(key: &[u8], sealed: &[u8]) -> Vec<u8> {
    let body = unseal(key, sealed);
    if body.is_none() {
        let key = String::from_utf8_lossy(key);
        tracing::warn!(?key, "ignoring a row of statistics that does not match its checksum");
    }
    body.unwrap_or_default().to_vec()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::super::tests::fresh;
    use super::*;

    fn row(number: u16, body: &[u8]) -> StatsRow {
        StatsRow { key: number.to_be_bytes().to_vec(), body: body.to_vec() }
    }

    fn all(state: &StateStore) -> Vec<StatsRow> {
        state.stats_page(None, usize::MAX).unwrap()
    }

    #[test]
    fn an_empty_body_removes_the_row() {
        let (_temp, state) = fresh();
        assert_eq!(state.stats(vec![row(1, b"").key]).unwrap(), [row(1, b"")]);
        state.put_stats(&[row(1, b"a"), row(2, b"b")]).unwrap();
        state.put_stats(&[row(1, b"")]).unwrap();
        assert_eq!(all(&state), [row(2, b"b")]);
    }

    #[test]
    fn a_snapshot_carries_all_rows() {
        let ((_temp, state), (_other_temp, other)) = (fresh(), fresh());
        let rows: Vec<_> = (0..1_000).map(|number| row(number, &[7; 5_000])).collect();
        state.put_stats(&rows).unwrap();
        other.put_stats(&[row(9_999, b"stale")]).unwrap();
        state.write_checkpoint(1, b"one", std::iter::empty()).unwrap();
        let (mut reader, mut writer) =
            (state.snapshot().unwrap().unwrap(), other.receive().unwrap());
        while let Some(frame) = reader.next_frame().unwrap() {
            writer.write_frame(&frame).unwrap();
        }
        other.install(writer.finish().unwrap()).unwrap();
        assert!(all(&other) == rows, "the rows differ");
    }

    #[test]
    fn a_rewrite_keeps_rows_that_change_meanwhile() {
        let (_temp, state) = fresh();
        let rows: Vec<_> = (0..400).map(|number| row(number, &[7; 5_000])).collect();
        state.put_stats(&rows).unwrap();
        let step = Cell::new(0_u8);
        let change = || {
            step.set(step.get() + 1);
            state.put_stats(&[row(0, &[step.get()]), row(step.get().into(), b"")]).is_ok()
        };
        assert!(state.shrink(change).unwrap());
        assert!(step.get() > 2, "the copy took {} steps", step.get());
        let expected =
            [[row(0, &[step.get()])].as_slice(), &rows[usize::from(step.get()) + 1..]].concat();
        assert!(all(&state) == expected, "the rows differ");
    }
}
