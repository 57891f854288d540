//! Recovers from the permanent loss of a majority by making one surviving replica the only member.
//!
//! That replica's whole log becomes authoritative. Any later entries that the lost replicas had committed are
//! gone, and there is no way to tell whether any existed. This is why repair is a manual operation, and why
//! the lost replicas are rejected if they return.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::vote::RaftLeaderId as _;
use prost::Message as _;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use stint_codec::{decode_audited, decode_header};
use stint_core::{Command, Timestamp, WorkerId};
use stint_proto::log::v1 as pb;
use stint_storage::{Durable, Identity, Lineage, Log, Store};

use crate::config::Member;
use crate::error::Error;
use crate::limits::EXAMINE_BYTES;
use crate::members::level::check_level;
use crate::members::vote_floor::clear_vote_floor;
use crate::raft::log_store::{COMMITTED, VOTE};
use crate::raft::skipped::Skipped;
use crate::raft_types::{
    Entry, LeaderId, LogId, Membership, StoredMembership, decode_entry, log_id_of,
    stored_membership_of, vote_of,
};
use crate::recovery::restore::{
    NO_REPLICA, append, invalid, put_vote, reset_entries, truncate_hash,
};

/// A summary of a stopped replica's data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SurvivorInfo {
    /// The replica and cluster that own the directory.
    pub identity: Identity,
    pub(crate) lineage: Lineage,
    pub(crate) takeover: Option<Takeover>,
    /// The highest term that it has seen.
    pub term: u64,
    /// The term and index of its last entry. The replica with the highest pair is the most up to date.
    pub last: (u64, u64),
    /// The timestamp of the last entry that has one.
    pub last_at: Option<Timestamp>,
    /// The highest index that it knows to be committed. Later entries may be committed too.
    pub committed: u64,
    /// The last known members, each with whether it is a voter.
    pub members: Vec<(u64, Member, bool)>,
}

impl SurvivorInfo {
    /// Returns the number of voters.
    pub fn voters(&self) -> usize {
        self.members.iter().filter(|(_, _, is_voter)| *is_voter).count()
    }

    /// Returns the number of entries that are not known to be committed.
    pub fn uncertain(&self) -> u64 {
        self.last.1.saturating_sub(self.committed)
    }
}

/// The repair with which a lineage began. It tells returning replicas whether they have done anything since.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Takeover {
    pub(crate) previous_lineage: Lineage,
    /// The time of the repair, by the survivor's clock.
    pub(crate) at_ms: u64,
    /// The time of the survivor's last entry.
    pub(crate) data_until_ms: u64,
}

impl Takeover {
    /// The key in the log's metadata.
    const KEY: &str = "takeover";

    pub(crate) fn read(log: &Log) -> Option<Self> {
        serde_json::from_slice(&log.get(Self::KEY).ok()??).ok()
    }

    pub(crate) fn save(self, log: &Log) -> Result<(), Error> {
        let bytes = serde_json::to_vec(&self).expect("numbers can be encoded");
        Ok(log.put(Self::KEY, &bytes, Durable::Now)?)
    }
}

/// Summarizes the data directory of a stopped replica. Reads every log entry.
///
/// # Errors
/// [`Error::Invalid`] if the directory has no identity or a corrupt log; [`Error::Storage`] if it is in use or
/// otherwise corrupt.
pub fn examine(dir: &Path) -> Result<SurvivorInfo, Error> {
    inspect(&open(dir)?).map(|(survivor, _)| survivor)
}

/// Makes a replica the only member of its cluster, which commits its whole log. `now` is the local time.
///
/// # Errors
/// The errors of [`examine`], in which case nothing is changed.
pub fn repair(
    dir: &Path,
    id: WorkerId,
    member: &Member,
    now: Timestamp,
) -> Result<SurvivorInfo, Error> {
    let store = open(dir)?;
    let (survivor, last) = inspect(&store)?;
    if survivor.identity.replica != id.get() {
        return Err(invalid(format!(
            "{}: it belongs to replica {:012x}, not to {id}",
            dir.display(),
            survivor.identity.replica
        )));
    }
    let leader_id = LeaderId::new(survivor.term.max(survivor.last.0) + 1, NO_REPLICA);
    let at = |number| LogId::new(leader_id, last.index + number);
    let nodes = BTreeMap::from([(id.get(), member.clone())]);
    let membership = Membership::new(vec![[id.get()].into()], nodes)
        .map_err(|error| invalid(format!("invalid membership: {error}")))?;
    // Use log time, because the local clock has not been checked against any other.
    let stamp = survivor.last_at.unwrap_or(Timestamp::from_ms(0));
    // Change the lineage first. If the repair is interrupted after that, the old peers already reject this
    // replica, and the repair can be run again.
    store.begin_lineage(lineage(&survivor, now))?;
    Takeover {
        previous_lineage: survivor.lineage,
        at_ms: now.as_ms(),
        data_until_ms: stamp.as_ms(),
    }
    .save(&store.log)?;
    put_vote(&store, leader_id)?;
    clear_vote_floor(&store.log)?;
    let membership = Entry { log_id: at(1), payload: EntryPayload::Membership(membership) };
    let [reset, hold] = reset_entries(at(2), stamp, "repair");
    append(&store, &[membership, reset, hold])?;
    Ok(survivor)
}

fn lineage(survivor: &SurvivorInfo, now: Timestamp) -> [u8; 16] {
    let Identity { replica, cluster } = survivor.identity;
    let (term, index) = survivor.last;
    let mut hash = Sha256::new();
    hash.update(cluster);
    hash.update(format!("repaired by {replica} behind {index} of {term} at {}", now.as_ms()));
    truncate_hash(hash)
}

pub(super) fn open(dir: &Path) -> Result<Store, Error> {
    let identity = Store::identity_of(dir)?;
    check_level(dir)?;
    let no_identity = || invalid(format!("{}: not a replica's data directory", dir.display()));
    Store::open(dir, identity.ok_or_else(no_identity)?).map_err(|error| {
        if error.is_damage() && !error.is_in_state_file() { damaged(&error) } else { error.into() }
    })
}

/// Scans the store, and returns its summary and last log ID.
fn inspect(store: &Store) -> Result<(SurvivorInfo, LogId), Error> {
    let identity = Store::identity_of(store.dir())?;
    let identity = identity.ok_or_else(|| invalid("the identity file is missing"))?;
    let checkpoint = store.state.checkpoint()?;
    let (mut last, mut membership, mut last_at) = match &checkpoint {
        Some(header) => {
            let (restored, applied, membership) = decode_header(&header.header)?;
            let membership = stored_membership_of(membership)?;
            (applied.as_ref().map(log_id_of), membership, Some(restored.now()))
        }
        None => (None, StoredMembership::default(), None),
    };
    let applied = last.as_ref().map_or(0, |id| id.index);
    let skipped = Skipped::read(store)?;
    let mut next = store.log.first_index().unwrap_or(u64::MAX);
    let end = store.log.last_index().map_or(0, |last| last + 1);
    while next < end {
        let entries = store.log.read(next, end, EXAMINE_BYTES).map_err(|error| damaged(&error))?;
        for (index, bytes) in entries {
            next = index + 1;
            let entry = skipped.void(decode_entry(Bytes::from(bytes))?);
            match entry.payload {
                EntryPayload::Membership(found) => {
                    membership = StoredMembership::new(Some(entry.log_id), found);
                }
                EntryPayload::Normal(payload) => {
                    let (at, command, _) = decode_audited(&payload.0)?;
                    // The time of an entry before a reset would make log time jump again.
                    let is_reset = matches!(command, Command::ResetTime(_));
                    last_at = last_at.filter(|_| !is_reset).max(Some(at));
                }
                EntryPayload::Blank => {}
            }
            last = Some(entry.log_id);
        }
    }
    let last =
        last.ok_or_else(|| invalid("its log is empty: it has never been part of a cluster"))?;
    let committed = stored_id(store, COMMITTED)?.map_or(0, |id| id.index);
    let survivor = SurvivorInfo {
        identity,
        lineage: store.lineage()?.unwrap_or(identity.cluster),
        takeover: Takeover::read(&store.log),
        term: term(store)?.max(last.leader_id.term),
        last: (last.leader_id.term, last.index),
        last_at,
        committed: committed.max(applied).min(last.index),
        members: members(&membership),
    };
    Ok((survivor, last))
}

fn damaged(error: &stint_storage::Error) -> Error {
    invalid(format!(
        "{error}. A repair cannot use this replica's log: repair from another surviving replica, \
         or restore a backup"
    ))
}

pub(super) fn stored_id(store: &Store, key: &str) -> Result<Option<LogId>, Error> {
    let bytes = store.log.get(key)?.filter(|bytes| !bytes.is_empty());
    let id = bytes.map(|bytes| pb::LogId::decode(bytes.as_slice())).transpose();
    let id = id.map_err(|error| invalid(format!("the saved log id is corrupt: {error}")))?;
    Ok(id.as_ref().map(log_id_of))
}

fn term(store: &Store) -> Result<u64, Error> {
    let bytes = store.log.get(VOTE)?;
    let vote = bytes.map(|bytes| pb::Vote::decode(bytes.as_slice())).transpose();
    let vote = vote.map_err(|error| invalid(format!("the saved vote is corrupt: {error}")))?;
    Ok(vote.map_or(0, |vote| vote_of(&vote).leader_id.term))
}

fn members(stored: &StoredMembership) -> Vec<(u64, Member, bool)> {
    let membership = stored.membership();
    let is_voter = |id: &u64| membership.voter_ids().any(|voter| voter == *id);
    membership.nodes().map(|(id, node)| (*id, node.clone(), is_voter(id))).collect()
}
