//! Stores the revisions of sets. They are rows in the table of statistics, which snapshots and backups carry.
//!
//! A set has one row that lists its revisions, and one row for the body of each. Writing a revision replaces those with
//! the same or a higher number, so a replay of the log ends with the same rows.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use stint_codec::{Origin, decode_revisions, encode_revisions, shorten};
use stint_core::limits::NAME_BYTES_MAX;
use stint_core::{Command, NewRevision, Revision, State, TeamId, Timestamp};
use stint_storage::{Error, StatsRow};

use crate::apply::applied::{Applied, HistoryBuffer};
use crate::limits::STATS_SWEEP_STEP_BYTES;
use crate::limits::history::{OWNER_REVISIONS_BYTES_MAX, REVISIONS_MAX, SET_REVISIONS_BYTES_MAX};

/// The first byte of a row's key. Statistics use lower values, and the lists sort last.
const BODY: u8 = 2;
const LIST: u8 = 3;

/// A revision that is not on disk yet.
pub(crate) struct PendingRevision {
    revision: Revision,
    body: Vec<u8>,
}

impl PendingRevision {
    /// Returns the revisions that a command adds to `state`, unless it is refused.
    pub(super) fn of(
        state: &State,
        at: Timestamp,
        command: &Command,
        origin: Option<&Origin>,
    ) -> Vec<Self> {
        let Command::Declare(new) = command else { return Vec::new() };
        let mut user = origin.map_or_default(|origin| origin.user.clone());
        shorten(&mut user, NAME_BYTES_MAX);
        let numbered = new.revisions().cloned().zip(state.revision_of_set(&new.set) + 1..);
        let pending = numbered.map(|(NewRevision { note, body }, number)| {
            let user = if note.is_baseline { String::new() } else { user.clone() };
            let body_bytes = size_of_body(&body);
            Self {
                revision: Revision {
                    set: new.set.clone(),
                    number,
                    at,
                    user,
                    note,
                    team_identity: TeamId::default(),
                    body_bytes,
                },
                body,
            }
        });
        pending.collect()
    }

    /// Adds the identity of its team, which the command may have created.
    pub(super) fn with_team(mut self, after: &State) -> Self {
        let identity =
            self.revision.note.team.as_ref().and_then(|team| after.team_identities().remove(team));
        self.revision.team_identity = identity.unwrap_or_default();
        self
    }
}

impl Applied {
    /// Writes the buffered revisions. The caller holds the history buffer, which pauses the applier.
    pub(crate) fn try_flush_revisions(&self, paused: &HistoryBuffer) -> Result<(), Error> {
        let view = self.read();
        if view.revisions.is_empty() {
            return Ok(());
        }
        for PendingRevision { revision, body } in &view.revisions {
            let bytes = revision.body_bytes
                + size_of_body(&encode_revisions(std::slice::from_ref(revision)));
            let spend = |left: u64| left.checked_sub(bytes);
            if self
                .revision_bytes_left
                .try_update(Ordering::Relaxed, Ordering::Relaxed, spend)
                .is_err()
            {
                self.sweep_revisions(paused)?;
                self.revision_bytes_left
                    .store(SET_REVISIONS_BYTES_MAX.saturating_sub(bytes), Ordering::Relaxed);
            }
            let mut all = self.revisions_of(&revision.set)?;
            let mut rows: Vec<_> = add(&mut all, revision.clone()).iter().map(removal).collect();
            rows.push(StatsRow { key: body_key(revision), body: body.clone() });
            rows.push(StatsRow { key: list_key(&revision.set), body: encode_revisions(&all) });
            self.store().state.put_stats(&rows)?;
        }
        drop(view);
        self.write().revisions.clear();
        Ok(())
    }

    /// Returns the stored revisions of a set, oldest first.
    pub(crate) fn revisions_of(&self, set: &str) -> Result<Vec<Revision>, Error> {
        Ok(self.store().state.stats(vec![list_key(set)])?.iter().flat_map(decode).collect())
    }

    /// Returns the encoded body of a revision, which is empty if it is no longer stored.
    pub(crate) fn revision_body(&self, revision: &Revision) -> Result<Vec<u8>, Error> {
        let row = self.store().state.stats(vec![body_key(revision)])?.pop();
        Ok(row.map_or_default(|row| row.body))
    }

    /// Calls `visit` with the stored revisions of each set.
    pub(crate) fn visit_revisions(
        &self,
        mut visit: impl FnMut(Vec<Revision>),
    ) -> Result<(), Error> {
        let mut after = vec![LIST];
        loop {
            let rows = self.store().state.stats_page(Some(&after), STATS_SWEEP_STEP_BYTES)?;
            let Some(last) = rows.last() else { return Ok(()) };
            after.clone_from(&last.key);
            rows.iter().map(decode).for_each(&mut visit);
        }
    }

    /// Removes the revisions of the least recently changed sets of each owner, so that it stays within its limit until
    /// [`SET_REVISIONS_BYTES_MAX`] more are written.
    pub(super) fn sweep_revisions(&self, _paused: &HistoryBuffer) -> Result<(), Error> {
        let mut sets = Vec::new();
        self.visit_revisions(|mut all| {
            let bytes = bytes_of(&all) + size_of_body(&encode_revisions(&all));
            sets.extend(
                all.pop()
                    .map(|last| (last.at, last.set, (last.note.team, last.team_identity), bytes)),
            );
        })?;
        sets.sort();
        let mut used = BTreeMap::new();
        for (_, set, team, bytes) in sets.into_iter().rev() {
            let used = used.entry(team).or_insert(SET_REVISIONS_BYTES_MAX);
            *used += bytes;
            if *used > OWNER_REVISIONS_BYTES_MAX {
                let list = StatsRow { key: list_key(&set), body: Vec::new() };
                let rows: Vec<_> =
                    self.revisions_of(&set)?.iter().map(removal).chain([list]).collect();
                self.store().state.put_stats(&rows)?;
            }
        }
        Ok(())
    }
}

/// Appends a revision, and returns those that it replaces or that no longer fit.
fn add(all: &mut Vec<Revision>, new: Revision) -> Vec<Revision> {
    let mut dropped = all.split_off(all.partition_point(|old| old.number < new.number));
    all.push(new);
    while all.len() > REVISIONS_MAX || bytes_of(all) > SET_REVISIONS_BYTES_MAX {
        dropped.push(all.remove(0));
    }
    dropped
}

fn bytes_of(all: &[Revision]) -> u64 {
    all.iter().map(|revision| revision.body_bytes).sum()
}

fn size_of_body(body: &[u8]) -> u64 {
    u64::try_from(body.len()).expect("a length fits into 64 bits")
}

/// Decodes a list. An absent or invalid one is empty, because revisions must not stop a replica.
fn decode(row: &StatsRow) -> Vec<Revision> {
    let warn = |error: &_| tracing::warn!(%error, "ignoring the revisions of a set");
    decode_revisions(&row.body).inspect_err(warn).unwrap_or_default()
}

fn removal(revision: &Revision) -> StatsRow {
    StatsRow { key: body_key(revision), body: Vec::new() }
}

fn list_key(set: &str) -> Vec<u8> {
    [&[LIST], set.as_bytes()].concat()
}

fn body_key(revision: &Revision) -> Vec<u8> {
    [&[BODY], revision.set.as_bytes(), &revision.number.to_be_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds revisions of one size, and returns the numbers that are kept.
    fn kept(numbers: impl IntoIterator<Item = u64>, body_bytes: u64) -> Vec<u64> {
        let mut all = Vec::new();
        for number in numbers {
            add(&mut all, Revision { number, body_bytes, ..Revision::default() });
        }
        all.iter().map(|revision| revision.number).collect()
    }

    #[test]
    fn a_set_keeps_its_newest_revisions() {
        assert_eq!(kept(1..=150, 1), (51..=150).collect::<Vec<_>>());
        assert_eq!(kept(1..=20, 1 << 20), (5..=20).collect::<Vec<_>>());
    }

    #[test]
    fn replayed_revisions_are_stored_once() {
        assert_eq!(kept([1, 2, 3, 2, 3, 4], 1), [1, 2, 3, 4]);
    }
}
