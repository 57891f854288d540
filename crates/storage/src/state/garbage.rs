//! Tracks what removed records leave behind: output to sweep, and free space inside the state file.

use std::collections::BTreeMap;

use crate::database::{
    Fault, ReadTransaction, ReadableTable as _, TableDefinition, WriteTransaction, open_if_exists,
};

use super::record::Record;

/// Maps an output period to the number of its removed jobs that are not yet swept, and to a number that is unused.
const REMOVED_OUTPUT: TableDefinition<'_, u32, (u64, u64)> =
    TableDefinition::new("gone with output");

/// One row with the number of removed records whose space has not been reused.
const SLACK: TableDefinition<'_, (), u64> = TableDefinition::new("room of removed records");

/// An output period that contains removed jobs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Removed {
    /// The period.
    pub period: u32,
    /// The jobs removed since the last call to [`StateStore::swept`](crate::StateStore::swept).
    pub unswept: u64,
}

/// The space accounting of one transaction.
#[derive(Debug, Default)]
pub(super) struct Garbage {
    added: u64,
    removed: u64,
    removed_output: BTreeMap<u32, u64>,
}

impl Garbage {
    pub(super) fn put(&mut self, old: Option<&Record>, new: &Record) {
        self.added += u64::from(old.is_none());
        if let Some(period) = old.and_then(|old| old.output)
            && new.output.is_none()
        {
            *self.removed_output.entry(period).or_default() += 1;
        }
    }

    pub(super) fn remove(&mut self, old: &Record) {
        self.removed += 1;
        if let Some(period) = old.output {
            *self.removed_output.entry(period).or_default() += 1;
        }
    }

    pub(super) fn commit(self, txn: &WriteTransaction) -> Result<(), Fault> {
        if self.added != self.removed {
            let mut table = txn.open_table(SLACK)?;
            let before = table.get(())?.map_or(0, |slack| slack.value());
            let slack = (before + self.removed).saturating_sub(self.added);
            if slack != before {
                table.insert((), slack)?;
            }
        }
        if !self.removed_output.is_empty() {
            let mut table = txn.open_table(REMOVED_OUTPUT)?;
            for (period, count) in self.removed_output {
                let (unswept, swept) = table.get(period)?.map_or((0, 0), |removed| removed.value());
                table.insert(period, (unswept + count, swept))?;
            }
        }
        Ok(())
    }
}

/// Returns the periods with unswept jobs.
pub(super) fn removed_by_period(txn: &ReadTransaction) -> Result<Vec<Removed>, Fault> {
    let Some(table) = open_if_exists(txn, REMOVED_OUTPUT)? else { return Ok(Vec::new()) };
    let mut found = Vec::new();
    for entry in table.iter()? {
        let (period, counts) = entry?;
        found.push(Removed { period: period.value(), unswept: counts.value().0 });
    }
    Ok(found)
}

/// Adds one removed job to each period, so that it is swept.
pub(super) fn mark_for_sweep(txn: &WriteTransaction, periods: &[u32]) -> Result<(), Fault> {
    let garbage = Garbage {
        removed_output: periods.iter().map(|period| (*period, 1)).collect(),
        ..Garbage::default()
    };
    garbage.commit(txn)
}

/// Records a sweep of the jobs in `counts`.
pub(super) fn swept(txn: &WriteTransaction, counts: Removed) -> Result<(), Fault> {
    let mut table = txn.open_table(REMOVED_OUTPUT)?;
    let (unswept, _) = table.get(counts.period)?.map_or((0, 0), |removed| removed.value());
    if unswept <= counts.unswept {
        table.remove(counts.period)?;
    } else {
        table.insert(counts.period, (unswept - counts.unswept, 0))?;
    }
    Ok(())
}

/// Copies the sweep counters to a new file, which has no free space to account for.
pub(super) fn carry_over(removed: &[Removed], txn: &WriteTransaction) -> Result<(), Fault> {
    let mut table = txn.open_table(REMOVED_OUTPUT)?;
    for Removed { period, unswept } in removed {
        table.insert(period, (*unswept, 0))?;
    }
    Ok(())
}

/// Returns the number of removed records whose space is free inside the file.
pub(super) fn slack(txn: &ReadTransaction) -> Result<u64, Fault> {
    let Some(table) = open_if_exists(txn, SLACK)? else { return Ok(0) };
    Ok(table.get(())?.map_or(0, |slack| slack.value()))
}
