//! Tests of the state file: history against a simple model, checkpoints, failures and power cuts.

mod facets;
mod faults;
mod hashed;
mod power_cut;
mod shrink;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::testing::{Rng, TestDir};
use crate::{Counts, Ended, Filter, Key, Oldest, Record, StateStore};

pub(super) fn fresh() -> (TestDir, StateStore) {
    let temp = TestDir::new();
    StateStore::create(&temp.file("state.redb")).unwrap();
    let state = open(&temp);
    (temp, state)
}

pub(super) fn open(temp: &TestDir) -> StateStore {
    let state = opened(temp);
    state.count_by(kind).unwrap();
    state.index_by(facets::facets_of);
    state.order_by_time();
    state
}

/// Opens the store without counting, like an older version.
pub(super) fn opened(temp: &TestDir) -> StateStore {
    StateStore::open(&temp.file("state.redb"), Arc::clone(&temp.lock), None).unwrap()
}

/// Returns the counts without the given records, or `None` if counting is not enabled.
pub(super) fn counts(state: &StateStore, without: &[[u8; 16]]) -> Option<Counts> {
    state.counted().unwrap()?.without(without).unwrap()
}

/// The classifier that the tests count by.
pub(super) fn kind(body: &[u8]) -> (u8, u64) {
    (body.first().map_or(9, |first| first % 4), 0)
}

/// The expected history.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Model(BTreeMap<[u8; 16], Record>);

impl Model {
    pub(super) fn put(&mut self, records: &[Record]) {
        self.0.extend(records.iter().map(|record| (record.id, record.clone())));
    }

    pub(super) fn remove(&mut self, ids: &[[u8; 16]]) {
        self.0.retain(|id, _| !ids.contains(id));
    }

    fn list(&self, filter: &Filter) -> Vec<Key> {
        let matches = |record: &&Record| {
            record.listed
                && filter.action.as_ref().is_none_or(|action| *action == record.action)
                && filter.worker.is_none_or(|worker| record.worker == Some(worker))
        };
        let listed = self.0.values().filter(matches);
        let mut keys = listed.map(key).collect::<Vec<_>>();
        keys.sort_by(|a, b| b.cmp(a));
        keys
    }

    fn oldest(&self, listed: bool) -> Oldest {
        let ended = self.0.values().filter(|record| record.listed == listed);
        let mut first: Vec<_> =
            ended.map(|record| Ended { at: record.ended_at, id: record.id }).collect();
        first.sort();
        Oldest { count: u64::try_from(first.len()).unwrap(), first }
    }

    pub(super) fn counts(&self, without: &[[u8; 16]]) -> Counts {
        let mut counts = Counts::new();
        for record in self.0.values().filter(|it| it.listed && !without.contains(&it.id)) {
            *counts.entry(kind(&record.body).0).or_default() += 1;
        }
        counts
    }

    /// Returns whether every query on the store matches the model. Counts are compared only if enabled.
    pub(super) fn is_in(&self, state: &StateStore) -> bool {
        let all = (0..IDS).all(|number| {
            let id = id(number);
            state.get(&id).unwrap() == self.0.get(&id).map(|record| record.body.clone())
        });
        let listed = filters().iter().all(|filter| {
            let mut keys = self.list(filter);
            let newest_first = state.list(filter, None, usize::MAX).unwrap() == keys;
            keys.reverse();
            newest_first && state.list_oldest_first(filter, None, usize::MAX).unwrap() == keys
        });
        let count = u64::try_from(self.list(&Filter::default()).len()).unwrap();
        let ends = state.oldest(usize::MAX).unwrap() == self.oldest(true)
            && state.oldest_tombstones(usize::MAX).unwrap() == self.oldest(false);
        let ids: Vec<_> = (0..IDS).map(id).collect();
        let are_listed = ids.iter().map(|id| self.0.get(id).is_some_and(|record| record.listed));
        let are_listed = are_listed.eq(state.are_listed(&ids).unwrap());
        let some: Vec<_> = (0..IDS).step_by(7).map(id).collect();
        let counted = [&[][..], &some].into_iter().all(|without| {
            let counts = counts(state, without);
            counts.is_none_or(|counts| counts == self.counts(without))
        });
        let by_action = ACTIONS.chunks(2).all(|actions| self.is_in_by_action(state, actions));
        let are_counted = counted && state.count().unwrap() == count;
        all && listed && ends && are_listed && are_counted && by_action && self.is_in_index(state)
    }

    /// Returns whether the counts and the latest records of some actions match the model.
    fn is_in_by_action(&self, state: &StateStore, actions: &[&str]) -> bool {
        let mut part = self.clone();
        part.0.retain(|_, record| record.listed && actions.contains(&record.action.as_str()));
        let counts = state.counted().unwrap().and_then(|all| all.of_actions(actions, &[]).unwrap());
        let (since, before) = (2, Ended { at: 7, id: id(IDS / 2) });
        let mut ends = part.oldest(true).first;
        ends.retain(|ended| ended.at >= since && *ended < before);
        let latest = [1, 3, usize::MAX].into_iter().all(|limit| {
            let actions = Some(actions.iter().map(|action| (*action).to_owned()).collect());
            let query = super::Latest {
                actions,
                since,
                before: Some(before),
                limit,
                bytes_max: usize::MAX,
            };
            let expected = ends.iter().rev().take(limit).map(|ended| &part.0[&ended.id].body);
            state.latest(&query).unwrap().iter().eq(expected)
        });
        latest && counts.is_none_or(|counts| counts == part.counts(&[]))
    }
}

/// The number of distinct IDs in random histories.
pub(super) const IDS: u64 = 60;

/// Returns an ID. In random histories, the upper half of them count as hashed.
pub(super) fn id(number: u64) -> [u8; 16] {
    let version = if (IDS / 2..IDS).contains(&number) { 8 } else { 0 };
    (version << 76 | u128::from(number)).to_be_bytes()
}

fn key(record: &Record) -> Key {
    Key { scheduled_at: record.scheduled_at, id: record.id }
}

/// Action names that include prefixes of each other and the empty name.
const ACTIONS: [&str; 5] = ["", "a", "ab", "b\0", "b"];
const WORKERS: [u64; 3] = [0, 7, u64::MAX];

pub(super) fn any_record(rng: &mut Rng) -> Record {
    let worker = WORKERS.get(rng.index(4)).copied();
    let len = rng.index(500);
    Record {
        id: id(rng.below(IDS)),
        scheduled_at: [rng.below(5), 1_700_000_000_000, u64::MAX][rng.index(3)],
        action: ACTIONS[rng.index(5)].into(),
        worker,
        ended_at: rng.below(9),
        output: [None, Some(20_000), Some(20_001)][rng.index(3)],
        listed: rng.below(5) > 0,
        body: rng.bytes(len),
    }
}

fn filters() -> Vec<Filter> {
    let actions = [None].into_iter().chain(ACTIONS.map(|action| Some(action.to_owned())));
    let workers = [None].into_iter().chain(WORKERS.map(Some));
    let pair = |action: Option<String>| {
        workers.clone().map(move |worker| Filter { action: action.clone(), worker })
    };
    actions.flat_map(pair).collect()
}

#[test]
fn history_matches_a_simple_model() {
    for seed in 1..=stint_test_rng::seeds(5) {
        let mut rng = Rng::xorshift(seed);
        let (temp, mut state) = fresh();
        let mut model = Model::default();
        for step in 0..60 {
            if rng.below(4) == 0 {
                let ids: Vec<[u8; 16]> = (0..3).map(|_| id(rng.below(IDS))).collect();
                state.remove_records(&ids).unwrap();
                model.remove(&ids);
            } else {
                let count = rng.index(6);
                let records: Vec<Record> = (0..count).map(|_| any_record(&mut rng)).collect();
                // Writes are idempotent.
                state.put_records(&records).unwrap();
                state.put_records(&records).unwrap();
                model.put(&records);
            }
            if rng.below(10) == 0 {
                assert!(state.shrink(|| true).unwrap());
            }
            assert!(model.is_in(&state), "seed {seed}, step {step}");
            assert_eq!(counts(&state, &[]), Some(model.counts(&[])));
        }
        drop(state);
        // The counts are persisted with the records.
        state = opened(&temp);
        let counted = state.database().read(super::history::counted).unwrap();
        assert_eq!(counted, Some(model.counts(&[])), "seed {seed}, after a clean close");
        assert!(model.is_in(&state), "seed {seed}, after a clean close");
    }
}

#[test]
fn latest_skips_most_records_of_other_actions() {
    let (_temp, state) = fresh();
    let record = |number: u64| Record {
        id: id(number),
        action: if number == 0 { "quiet" } else { "busy" }.into(),
        ended_at: number,
        listed: true,
        ..any_record(&mut Rng::xorshift(1))
    };
    state.put_records(&(0..10).map(record).collect::<Vec<_>>()).unwrap();
    // Reading this record would fail.
    super::records::flip(&state.database(), id(5)).unwrap();
    let all = super::Latest { limit: 10, bytes_max: usize::MAX, ..super::Latest::default() };
    assert!(state.latest(&all).is_err());
    let quiet = super::Latest { actions: Some(["quiet".to_owned()].into()), ..all };
    assert_eq!(state.latest(&quiet).unwrap(), [record(0).body]);
}

#[test]
fn stale_counts_are_recounted() {
    let (temp, state) = fresh();
    let mut rng = Rng::xorshift(4);
    let mut model = Model::default();
    let mut some = |count: usize| (0..count).map(|_| any_record(&mut rng)).collect::<Vec<_>>();
    let records = some(40);
    state.put_records(&records).unwrap();
    model.put(&records);
    drop(state);

    let state = opened(&temp);
    let records = some(20);
    state.put_records(&records).unwrap();
    model.put(&records);
    assert_eq!(counts(&state, &[]), None, "counting is disabled");
    drop(state);

    let state = open(&temp);
    assert_eq!(counts(&state, &[]), Some(model.counts(&[])));
    let records = some(20);
    state.put_records(&records).unwrap();
    model.put(&records);
    assert!(model.is_in(&state));

    // Simulate an older version, which leaves stale counts behind.
    let previous = state.database().read(super::counts::counted).unwrap();
    let (stamp, then) = previous.expect("stored counts");
    let last = Record { ended_at: 99, listed: true, ..any_record(&mut Rng::xorshift(5)) };
    state.put_records(std::slice::from_ref(&last)).unwrap();
    model.put(&[last]);
    let forge = |txn: &_| super::counts::begin(txn, stamp, &then);
    state.database().write(crate::database::Commit::Durable, forge).unwrap();
    drop(state);
    let state = open(&temp);
    assert_eq!(counts(&state, &[]), Some(model.counts(&[])));
}

#[test]
fn pages_follow_each_other_without_gap_or_overlap() {
    let (_temp, state) = fresh();
    let mut rng = Rng::xorshift(1);
    let mut model = Model::default();
    let records: Vec<Record> = (0..200).map(|_| any_record(&mut rng)).collect();
    state.put_records(&records).unwrap();
    model.put(&records);
    for filter in filters() {
        for is_oldest_first in [false, true] {
            let mut pages = Vec::new();
            let mut after = None;
            loop {
                let page = if is_oldest_first {
                    state.list_oldest_first(&filter, after, 3).unwrap()
                } else {
                    state.list(&filter, after, 3).unwrap()
                };
                assert!(page.len() <= 3);
                let Some(last) = page.last() else { break };
                after = Some(*last);
                pages.extend(page);
            }
            if is_oldest_first {
                pages.reverse();
            }
            assert_eq!(pages, model.list(&filter), "{filter:?}");
        }
    }
}

#[test]
fn a_tombstone_is_found_only_by_id() {
    let (_temp, state) = fresh();
    let mut record = any_record(&mut Rng::xorshift(3));
    record.listed = true;
    state.put_records(std::slice::from_ref(&record)).unwrap();
    assert_eq!(state.list(&Filter::default(), None, 9).unwrap(), [key(&record)]);

    record.listed = false;
    record.body = b"deleted".to_vec();
    state.put_records(std::slice::from_ref(&record)).unwrap();
    for filter in filters() {
        assert_eq!(state.list(&filter, None, 9).unwrap(), [], "{filter:?}");
    }
    assert_eq!(state.count().unwrap(), 0);
    assert_eq!(state.get(&record.id).unwrap().unwrap(), b"deleted");
    assert_eq!(state.get(&id(999)).unwrap(), None);
}

#[test]
fn the_last_checkpoint_written_is_the_one_read() {
    let (temp, mut state) = fresh();
    assert_eq!(state.checkpoint().unwrap(), None);
    assert_eq!(read(&state), None);
    for (index, count) in [(10, 3), (20, 0), (30, 40), (40, 1)] {
        for _ in 0..2 {
            let chunks: Vec<Vec<u8>> = (0..count).map(|number| vec![number; 1000]).collect();
            state.write_checkpoint(index, b"header", chunks.clone().into_iter()).unwrap();
            assert_eq!(read(&state), Some((index, b"header".to_vec(), chunks)));
        }
        drop(state);
        state = open(&temp);
        assert_eq!(state.checkpoint().unwrap().unwrap().index, index);
    }
}

/// A caller's error type for reading a checkpoint.
#[derive(Debug)]
enum CallbackError {
    Enough,
    Storage,
}
impl From<crate::Error> for CallbackError {
    fn from(_: crate::Error) -> Self {
        Self::Storage
    }
}

#[test]
fn a_callback_error_stops_reading_a_checkpoint() {
    let (_temp, state) = fresh();
    state.write_checkpoint(1, b"", [vec![1], vec![2]].into_iter()).unwrap();
    let stopped = state
        .read_checkpoint(|chunk| if chunk == [2] { Err(CallbackError::Enough) } else { Ok(()) });
    assert!(matches!(stopped, Err(CallbackError::Enough)), "{stopped:?}");
    assert!(state.read_checkpoint(|_| Ok::<(), CallbackError>(())).is_ok());
}

#[test]
fn records_can_be_put_while_a_checkpoint_is_written() {
    let (temp, state) = fresh();
    let record = any_record(&mut Rng::xorshift(1));
    let chunks = (0..3_u8).map(|number| {
        state.put_records(std::slice::from_ref(&record)).unwrap();
        vec![number]
    });
    state.write_checkpoint(5, b"", chunks).unwrap();
    drop(state);
    assert_eq!(open(&temp).get(&record.id).unwrap(), Some(record.body));
}

#[test]
fn a_failed_checkpoint_keeps_the_previous_one() {
    let (temp, state) = fresh();
    state.write_checkpoint(1, b"one", [vec![1]].into_iter()).unwrap();
    let too_large = vec![0; crate::CHUNK_BYTES_MAX + 1];
    let refused = state.write_checkpoint(2, b"two", [vec![2], too_large].into_iter());
    assert!(matches!(refused, Err(crate::Error::TooLarge { .. })), "{refused:?}");
    assert_eq!(read(&state), Some((1, b"one".to_vec(), vec![vec![1]])));
    drop(state);
    let state = open(&temp);
    state.write_checkpoint(3, b"three", [vec![3]].into_iter()).unwrap();
    assert_eq!(read(&state), Some((3, b"three".to_vec(), vec![vec![3]])));
}

/// The index, header and chunks of a checkpoint.
type Checkpoint = (u64, Vec<u8>, Vec<Vec<u8>>);

pub(super) fn read(state: &StateStore) -> Option<Checkpoint> {
    let mut chunks = Vec::new();
    let header = state
        .read_checkpoint(|chunk| {
            chunks.push(chunk);
            Ok::<(), crate::Error>(())
        })
        .unwrap()?;
    Some((header.index, header.header, chunks))
}
