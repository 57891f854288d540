//! The audit table: a bounded record of who changed what, keyed by log index.
//!
//! Each kind of record has its own limit. Within a kind, the owner with the most records loses its oldest, so a busy
//! owner cannot evict the records of a quiet one.
//!
//! A kind other than zero is stored as a control character before the owner's name, so to earlier versions it is one
//! more owner. The records that those versions wrote get their kind when they would otherwise be trimmed.

use std::collections::{BTreeMap, BTreeSet};

use crate::checked::{seal, unseal};
use crate::database::{
    AccessGuard, Fault, ReadTransaction, ReadableTable as _, ReadableTableMetadata as _, Table,
    TableDefinition, WriteTransaction, open_if_exists,
};
use crate::limits::{AUDIT_RECORDS_MAX, AUDIT_STEP};

/// Maps a log index to its record, with a checksum that covers the index.
const AUDIT: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("audit");

/// Maps an owner to its [`Share`]. The empty name stands for the records without an owner.
const SHARES: TableDefinition<'_, &[u8], (u64, u64)> = TableDefinition::new("audit shares");

/// Starts a body that has an owner, before the name's length and the name. As part of the body, the owner reaches
/// snapshots and backups. This is the key of the highest protobuf field, so the body's decoder skips the name.
const OWNER_KEY: [u8; 5] = [0xfa, 0xff, 0xff, 0xff, 0x0f];

/// A function that returns the kind of a record from its body. Kinds are below 32, and most records have kind zero.
pub(super) type KindOf = fn(&[u8]) -> u8;

/// One stored audit record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Audited {
    /// The log index of the change.
    pub index: u64,
    /// The user, operation, time and outcome, in the caller's encoding.
    pub body: Vec<u8>,
}

impl Audited {
    /// Creates a record that counts towards the share of `owner`, whose name must be shorter than 128 bytes.
    pub fn new(index: u64, owner: Option<&str>, mut body: Vec<u8>) -> Self {
        if let Some(owner) = owner {
            body = with_owner(owner.as_bytes(), &body);
        }
        Self { index, body }
    }
}

/// The records of one owner.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Share {
    count: u64,
    /// The owner has no record before this index, so trimming passes each record of the others only once.
    start: u64,
}

type Shares = BTreeMap<Vec<u8>, Share>;
type Records<'txn> = Table<'txn, u64, &'static [u8]>;

/// Inserts or replaces records, and trims each kind that is beyond the limit.
pub(super) fn put(
    txn: &WriteTransaction,
    audited: &[Audited],
    kind_of: Option<KindOf>,
) -> Result<(), Fault> {
    if audited.is_empty() {
        return Ok(());
    }
    let kind_of = kind_of.unwrap_or(|_| 0);
    change(txn, |table, shares| {
        for Audited { index, body } in audited {
            insert(table, shares, *index, with_kind(body, kind_of).as_ref().unwrap_or(body))?;
        }
        let kinds: BTreeSet<_> = shares.keys().map(|owner| stored_kind(owner)).collect();
        kinds.into_iter().try_for_each(|kind| trim(table, shares, kind, kind_of))
    })
}

/// Inserts the records of another state file unchanged. That file has already applied the limits.
pub(crate) fn copy(txn: &WriteTransaction, audited: &[Audited]) -> Result<(), Fault> {
    if audited.is_empty() {
        return Ok(());
    }
    change(txn, |table, shares| {
        audited.iter().try_for_each(|it| insert(table, shares, it.index, &it.body))
    })
}

fn insert(
    table: &mut Records<'_>,
    shares: &mut Shares,
    index: u64,
    body: &[u8],
) -> Result<(), Fault> {
    let old = table.insert(index, seal(&index.to_be_bytes(), body).as_slice())?;
    if let Some(share) = old.and_then(|old| shares.get_mut(stored_owner(index, old.value()))) {
        share.count = share.count.saturating_sub(1);
    }
    let share = shares.entry(owner_of(body).to_vec()).or_default();
    share.count += 1;
    share.start = share.start.min(index);
    Ok(())
}

/// Adds the kind to a body's owner. Returns `None` if the kind is zero, or is already there.
fn with_kind(body: &[u8], kind_of: KindOf) -> Option<Vec<u8>> {
    let (owner, rest) = split_owner(body).unwrap_or((&[], body));
    let kind = kind_of(rest);
    (kind != 0 && stored_kind(owner) == 0).then(|| with_owner(&[&[kind], owner].concat(), rest))
}

fn stored_kind(owner: &[u8]) -> u8 {
    owner.first().copied().filter(u8::is_ascii_control).unwrap_or(0)
}

/// Changes the records and their shares together. No share is stored until a record has an owner.
fn change(
    txn: &WriteTransaction,
    work: impl FnOnce(&mut Records<'_>, &mut Shares) -> Result<(), Fault>,
) -> Result<(), Fault> {
    let (mut table, mut stored) = (txn.open_table(AUDIT)?, txn.open_table(SHARES)?);
    let mut before = Shares::new();
    for row in stored.iter()? {
        let (owner, share) = row?;
        let (count, start) = share.value();
        before.insert(owner.value().to_vec(), Share { count, start });
    }
    let mut shares = before.clone();
    let counted = shares.values().map(|share| share.count).fold(0, u64::saturating_add);
    shares.entry(Vec::new()).or_default().count += table.len()?.saturating_sub(counted);
    work(&mut table, &mut shares)?;
    for (owner, share) in &shares {
        if share.count == 0 || shares.len() == 1 {
            stored.remove(owner.as_slice())?;
        } else if before.get(owner) != Some(share) {
            stored.insert(owner.as_slice(), (share.count, share.start))?;
        }
    }
    Ok(())
}

/// Trims one kind in steps, so that most batches remove nothing.
fn trim(
    table: &mut Records<'_>,
    shares: &mut Shares,
    kind: u8,
    kind_of: KindOf,
) -> Result<(), Fault> {
    let of_kind = shares.iter().filter(|(owner, _)| stored_kind(owner) == kind);
    let count = of_kind.map(|(_, share)| share.count).fold(0, u64::saturating_add);
    if count < AUDIT_RECORDS_MAX + AUDIT_STEP {
        return Ok(());
    }
    for _ in AUDIT_RECORDS_MAX..count {
        let of_kind = shares.iter_mut().filter(|(owner, _)| stored_kind(owner) == kind);
        let Some((owner, share)) = of_kind.max_by_key(|(_, share)| share.count) else { break };
        let Some(index) = oldest_of(table, owner, share.start)? else {
            // The count was wrong, for example because of a damaged record.
            share.count = 0;
            break;
        };
        (share.count, share.start) = (share.count.saturating_sub(1), index);
        let kept = table
            .remove(index)?
            .and_then(|old| with_kind(unseal(&index.to_be_bytes(), old.value())?, kind_of));
        if let Some(body) = kept {
            insert(table, shares, index, &body)?;
        }
    }
    Ok(())
}

fn oldest_of(table: &Records<'_>, owner: &[u8], start: u64) -> Result<Option<u64>, Fault> {
    for entry in table.range(start..)? {
        let (index, sealed) = entry?;
        if stored_owner(index.value(), sealed.value()) == owner {
            return Ok(Some(index.value()));
        }
    }
    Ok(None)
}

fn stored_owner(index: u64, sealed: &[u8]) -> &[u8] {
    owner_of(unseal(&index.to_be_bytes(), sealed).unwrap_or_default())
}

fn owner_of(body: &[u8]) -> &[u8] {
    split_owner(body).unwrap_or_default().0
}

/// Prepends an owner to a body. A length above 127 would need a second byte, so the name is cut there.
fn with_owner(owner: &[u8], body: &[u8]) -> Vec<u8> {
    let length = u8::try_from(owner.len()).unwrap_or(u8::MAX).min(127);
    let owner = owner.get(..usize::from(length)).unwrap_or(owner);
    [&OWNER_KEY[..], &[length], owner, body].concat()
}

fn split_owner(body: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = body.strip_prefix(&OWNER_KEY)?.split_first()?;
    rest.split_at_checked(usize::from(*length))
}

pub(super) fn count_of(txn: &ReadTransaction, owner: &str) -> Result<u64, Fault> {
    let Some(shares) = open_if_exists(txn, SHARES)? else { return Ok(0) };
    Ok(shares.get(owner.as_bytes())?.map_or(0, |share| share.value().0))
}

/// Returns up to `limit` records before index `before`, newest first.
pub(super) fn latest(
    txn: &ReadTransaction,
    before: Option<u64>,
    limit: usize,
) -> Result<Vec<Audited>, Fault> {
    let Some(table) = open_if_exists(txn, AUDIT)? else { return Ok(Vec::new()) };
    let range = table.range(..before.unwrap_or(u64::MAX))?;
    range.rev().take(limit).map(|entry| decode(&entry?)).collect()
}

/// Returns about `bytes_max` of records after index `after`, oldest first.
pub(crate) fn audit_page(
    txn: &ReadTransaction,
    after: Option<u64>,
    bytes_max: usize,
) -> Result<Vec<Audited>, Fault> {
    use std::ops::Bound::{Excluded, Unbounded};
    let Some(table) = open_if_exists(txn, AUDIT)? else { return Ok(Vec::new()) };
    let mut page = Vec::new();
    let mut bytes = 0;
    for entry in table.range((after.map_or(Unbounded, Excluded), Unbounded))? {
        let audited = decode(&entry?)?;
        bytes += audited.body.len();
        page.push(audited);
        if bytes >= bytes_max {
            break;
        }
    }
    Ok(page)
}

/// Removes the records that are older than all in `others`, which has trimmed them since they were copied.
pub(super) fn trim_as(txn: &WriteTransaction, others: &ReadTransaction) -> Result<(), Fault> {
    let Some(others) = open_if_exists(others, AUDIT)? else { return Ok(()) };
    let Some(first) = others.first()?.map(|(index, _)| index.value()) else { return Ok(()) };
    change(txn, |table, shares| {
        Ok(table.retain_in(..first, |index, sealed| {
            if let Some(share) = shares.get_mut(stored_owner(index, sealed)) {
                share.count = share.count.saturating_sub(1);
            }
            false
        })?)
    })
}

fn decode(
    (index, sealed): &(AccessGuard<'_, u64>, AccessGuard<'_, &'static [u8]>),
) -> Result<Audited, Fault> {
    let index = index.value();
    let body = unseal(&index.to_be_bytes(), sealed.value());
    let body = body.map(<[u8]>::to_vec).ok_or_else(|| {
        Fault::damaged(format!("the audit record of entry {index} does not match its checksum"))
    })?;
    Ok(Audited { index, body })
}

#[cfg(test)]
mod tests {
    use super::super::tests::fresh;
    use super::*;
    use crate::StateStore;

    fn audited(index: u64) -> Audited {
        Audited { index, body: index.to_le_bytes().to_vec() }
    }

    #[test]
    fn records_are_idempotent_and_read_newest_first() {
        let (_temp, state) = fresh();
        assert_eq!(state.audit(None, 5).unwrap(), []);
        let all = [audited(3), audited(7), audited(8)];
        state.put_batch(&[], &all).unwrap();
        state.put_batch(&[], &all[1..]).unwrap();
        assert_eq!(state.audit(None, 2).unwrap(), [audited(8), audited(7)]);
        assert_eq!(state.audit(Some(7), 5).unwrap(), [audited(3)]);
    }

    #[test]
    fn the_oldest_records_are_trimmed_in_steps() {
        let (_temp, state) = fresh();
        let end = AUDIT_RECORDS_MAX + AUDIT_STEP;
        let all: Vec<_> = (0..end - 1).map(audited).collect();
        state.put_batch(&[], &all).unwrap();
        let count = |state: &StateStore| state.audit(None, usize::MAX).unwrap().len();
        assert_eq!(u64::try_from(count(&state)), Ok(end - 1));
        state.put_batch(&[], &[audited(end)]).unwrap();
        assert_eq!(u64::try_from(count(&state)), Ok(AUDIT_RECORDS_MAX));
        assert_eq!(state.audit(Some(AUDIT_STEP + 1), 5).unwrap(), [audited(AUDIT_STEP)]);
    }

    #[test]
    fn a_busy_owner_evicts_only_its_own_records() {
        let (_temp, state) = fresh();
        let quiet = [Audited::new(1, Some("quiet"), vec![1]), audited(0)];
        state.put_batch(&[], &quiet).unwrap();
        let end = AUDIT_RECORDS_MAX + AUDIT_STEP;
        for indexes in [2..end, end..end + AUDIT_STEP] {
            let busy: Vec<_> =
                indexes.map(|index| Audited::new(index, Some("busy"), vec![2])).collect();
            state.put_batch(&[], &busy).unwrap();
        }
        let oldest = state.audit(Some(2 * AUDIT_STEP + 3), 5).unwrap();
        assert_eq!(oldest[1..], quiet);
    }

    /// Returns a record whose last byte is its kind.
    fn of_kind(index: u64, owner: Option<&str>, kind: u8) -> Audited {
        Audited::new(index, owner, vec![kind])
    }

    fn by_last_byte(body: &[u8]) -> u8 {
        body[body.len() - 1]
    }

    /// Writes enough records of one kind and owner to be trimmed.
    fn flood(state: &StateStore, first: u64, owner: Option<&str>, kind: u8) {
        let indexes = first..first + AUDIT_RECORDS_MAX + AUDIT_STEP;
        let all: Vec<_> = indexes.map(|index| of_kind(index, owner, kind)).collect();
        state.put_batch(&[], &all).unwrap();
    }

    fn indexes(state: &StateStore, before: Option<u64>) -> Vec<u64> {
        state.audit(before, usize::MAX).unwrap().iter().map(|it| it.index).collect()
    }

    #[test]
    fn a_flood_evicts_only_its_own_kind_and_owner() {
        let (_temp, state) = fresh();
        state.classify_audit_by(by_last_byte);
        let quiet = [of_kind(1, None, 3), of_kind(2, Some("busy"), 3), of_kind(3, None, 2)];
        state.put_batch(&[], &quiet).unwrap();
        flood(&state, 1_000_000, None, 0);
        flood(&state, 2_000_000, Some("busy"), 2);
        assert_eq!(indexes(&state, Some(1_000_000)), [3, 2, 1]);
        assert_eq!(u64::try_from(indexes(&state, None).len()), Ok(2 * AUDIT_RECORDS_MAX + 2));
    }

    #[test]
    fn records_without_a_stored_kind_are_protected() {
        let (_temp, state) = fresh();
        let old = [of_kind(1, None, 3), of_kind(2, None, 0), of_kind(3, None, 3)];
        state.put_batch(&[], &old).unwrap();
        state.classify_audit_by(by_last_byte);
        // A restart applies the last entries again.
        state.put_batch(&[], &old[2..]).unwrap();
        flood(&state, 10, None, 0);
        assert_eq!(indexes(&state, Some(10)), [3, 1]);
        assert_eq!(state.audit_count("\u{3}").unwrap(), 2);
    }

    #[test]
    fn a_full_log_survives_a_snapshot_and_a_rewrite() {
        let ((_temp, state), (_other_temp, other)) = (fresh(), fresh());
        state.put_batch(&[], &[of_kind(1, None, 3)]).unwrap();
        state.classify_audit_by(by_last_byte);
        flood(&state, 10, None, 0);
        let more = (0..2 * AUDIT_STEP).map(|n| of_kind(1_000_000 + n, None, 2));
        state.put_batch(&[], &more.collect::<Vec<_>>()).unwrap();
        state.write_checkpoint(1, b"header", std::iter::empty()).unwrap();
        let (mut reader, mut writer) =
            (state.snapshot().unwrap().unwrap(), other.receive().unwrap());
        while let Some(frame) = reader.next_frame().unwrap() {
            writer.write_frame(&frame).unwrap();
        }
        other.install(writer.finish().unwrap()).unwrap();
        assert!(other.shrink(|| true).unwrap());
        assert!(indexes(&other, None) == indexes(&state, None), "the copy has other records");
        assert_eq!(indexes(&other, Some(10)), [1]);
    }
}
