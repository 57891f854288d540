//! The entries that `stint repair --skip-entry` has voided.
//!
//! The log cannot rewrite an entry in place, so a skipped entry stays on disk and is read as a blank one. It is also
//! replicated as a blank one, so a replica that joins later needs no list. Two replicas must never hold different
//! contents under one log ID. Each skip therefore changes the lineage, and only replicas with the same skips
//! communicate.

use openraft::EntryPayload;
use openraft::vote::RaftLeaderId as _;
use sha2::{Digest as _, Sha256};
use stint_storage::{Durable, Lineage, Store};

use crate::error::Error;
use crate::raft_types::{Entry, LeaderId, LogId};

/// The log metadata key of the list.
const KEY: &str = "skipped";

/// The size of one stored skip: an index, a term, a replica ID and a lineage.
const SKIP_BYTES: usize = 3 * 8 + 16;

/// The skips of one replica.
#[derive(Debug, Default)]
pub(crate) struct Skipped(Vec<Skip>);

#[derive(Debug)]
struct Skip {
    /// The voided entry. Its term is 0 if this replica had no entry at the index.
    id: LogId,
    /// The lineage before the skip. While the directory still has it, the skip was interrupted and has no effect.
    previous: Lineage,
}

impl Skipped {
    pub(crate) fn read(store: &Store) -> Result<Self, Error> {
        let Some(stored) = store.log.get(KEY)? else { return Ok(Self::default()) };
        let current = lineage(store)?;
        let skips = stored.chunks(SKIP_BYTES).filter_map(Skip::decode);
        Ok(Self(skips.filter(|skip| skip.previous != current).collect()))
    }

    pub(crate) fn contains(&self, index: u64) -> bool {
        self.0.iter().any(|skip| skip.id.index == index)
    }

    /// Removes the command of an entry that is skipped.
    pub(crate) fn void(&self, mut entry: Entry) -> Entry {
        let has_command = matches!(entry.payload, EntryPayload::Normal(_));
        if has_command && self.0.iter().any(|skip| skip.id == entry.log_id) {
            entry.payload = EntryPayload::Blank;
        }
        entry
    }

    /// Durably adds a skip. `leader` wrote the local entry at `index`, if there is one.
    pub(crate) fn add(
        mut self,
        store: &Store,
        index: u64,
        leader: Option<LeaderId>,
    ) -> Result<(), Error> {
        let previous = lineage(store)?;
        let id = LogId::new(leader.unwrap_or_else(|| LeaderId::new(0, 0)), index);
        self.0.push(Skip { id, previous });
        let stored: Vec<u8> = self.0.iter().flat_map(Skip::encode).collect();
        store.log.put(KEY, &stored, Durable::Now)?;
        Ok(store.begin_lineage(lineage_after(previous, index))?)
    }
}

impl Skip {
    fn encode(&self) -> Vec<u8> {
        let numbers = [self.id.index, self.id.leader_id.term, self.id.leader_id.node_id];
        numbers.into_iter().flat_map(u64::to_le_bytes).chain(self.previous).collect()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (numbers, previous) = bytes.split_last_chunk()?;
        let numbers = <[[u8; 8]; 3]>::try_from(numbers.as_chunks::<8>().0).ok()?;
        let [index, term, replica] = numbers.map(u64::from_le_bytes);
        Some(Self { id: LogId::new(LeaderId::new(term, replica), index), previous: *previous })
    }
}

/// Returns the ID that the replica presents to its peers.
fn lineage(store: &Store) -> Result<Lineage, Error> {
    let cluster = Store::identity_of(store.dir())?.map(|identity| identity.cluster);
    Ok(store.lineage()?.or(cluster).unwrap_or_default())
}

/// Returns the lineage after a skip. It is a sum, so the order of several skips does not matter.
fn lineage_after(previous: Lineage, index: u64) -> Lineage {
    let hash: [u8; 32] = Sha256::digest(format!("skipped entry {index}")).into();
    let (step, _) = hash.split_first_chunk().expect("a 32-byte hash has 16 bytes");
    u128::from_le_bytes(previous).wrapping_add(u128::from_le_bytes(*step)).to_le_bytes()
}

#[cfg(test)]
mod tests {
    use stint_storage::Identity;

    use super::*;
    use crate::raft_types::Payload;

    const CLUSTER: [u8; 16] = [1; 16];

    fn with_skips(indexes: &[u64]) -> (tempfile::TempDir, Store) {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path(), Identity { replica: 7, cluster: CLUSTER }).unwrap();
        for index in indexes {
            Skipped::read(&store).unwrap().add(&store, *index, Some(LeaderId::new(3, 7))).unwrap();
        }
        (dir, store)
    }

    #[test]
    fn only_the_same_skips_give_the_same_lineage() {
        let of = |indexes: &[u64]| lineage(&with_skips(indexes).1).unwrap();
        assert_eq!(of(&[5, 9]), of(&[9, 5]));
        let different =
            std::collections::BTreeSet::from([of(&[]), of(&[5]), of(&[9]), of(&[5, 9])]);
        assert_eq!(different.len(), 4);
    }

    #[test]
    fn an_entry_of_another_term_is_not_voided() {
        let skipped = Skipped::read(&with_skips(&[5]).1).unwrap();
        let is_voided = |(term, index)| {
            let log_id = LogId::new(LeaderId::new(term, 7), index);
            let payload = EntryPayload::Normal(Payload("command".into()));
            matches!(skipped.void(Entry { log_id, payload }).payload, EntryPayload::Blank)
        };
        assert_eq!([(3, 5), (4, 5), (3, 6)].map(is_voided), [true, false, false]);
    }

    #[test]
    fn an_interrupted_skip_has_no_effect() {
        let (_dir, store) = with_skips(&[5]);
        store.begin_lineage(CLUSTER).unwrap();
        assert!(!Skipped::read(&store).unwrap().contains(5));
    }
}
