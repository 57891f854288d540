//! Tests of records with hashed IDs, in numbers that give their index several levels.

use std::collections::BTreeMap;

use super::{Rng, fresh, key, open, opened};
use crate::database::ReadableTableMetadata as _;
use crate::state::id_index::ID_INDEX;
use crate::state::records::RECORDS;
use crate::{Record, StateStore};

type Expected = BTreeMap<[u8; 16], Record>;

/// Returns records with random IDs, whose first `shared_bytes` are equal as in a batch.
fn records(rng: &mut Rng, at: u64, count: usize, shared_bytes: usize) -> Vec<Record> {
    let shared = rng.bytes(shared_bytes);
    let record = |_| {
        let mut id: [u8; 16] = rng.bytes(16).try_into().unwrap();
        id[..shared_bytes].copy_from_slice(&shared);
        id[6] = 0x80;
        Record {
            id,
            scheduled_at: at,
            action: "scan".into(),
            worker: None,
            ended_at: at,
            output: None,
            listed: true,
            body: rng.bytes(100),
        }
    };
    (0..count).map(record).collect()
}

fn put(state: &StateStore, expected: &mut Expected, records: Vec<Record>) {
    state.put_records(&records).unwrap();
    expected.extend(records.into_iter().map(|record| (record.id, record)));
}

fn assert_holds(state: &StateStore, expected: &Expected) {
    let ids: Vec<_> = expected.keys().copied().collect();
    assert_eq!(state.slack().unwrap().0, u64::try_from(ids.len()).unwrap());
    assert!(!state.has(&ids).unwrap().contains(&false));
    assert_eq!(ids.iter().find(|id| state.excludes(id)), None);
    for near in ids.windows(4).step_by(397) {
        let record = &expected[&near[0]];
        assert_eq!(state.get(&record.id).unwrap().as_ref(), Some(&record.body));
        assert_eq!(
            state.view().unwrap().listed_record(key(record)).unwrap().as_ref(),
            Some(record)
        );
        let absent = (u128::from_be_bytes(record.id) + 1).to_be_bytes();
        assert_eq!(state.has(&[absent]).unwrap(), [false]);
        assert_eq!(state.ids(absent..=[u8::MAX; 16], 3).unwrap(), near[1..]);
        assert_eq!(state.ids(near[0]..=near[1], 3).unwrap(), near[..2]);
    }
}

/// Counts the records that older versions can read.
fn count_by_id(state: &StateStore) -> u64 {
    state.database().read(|txn| Ok(txn.open_table(RECORDS)?.len()?)).unwrap()
}

#[test]
fn hashed_ids_are_found_after_any_change() {
    let mut rng = Rng::xorshift(1);
    let mut expected = Expected::new();
    let (temp, mut state) = fresh();
    for step in 0..12 {
        let shared_bytes =
            if step == 9 { 6 } else { [0, 0, 1, 4][usize::try_from(step % 4).unwrap()] };
        put(&state, &mut expected, records(&mut rng, step, 700, shared_bytes));
        let moved =
            expected.values().step_by(41).map(|old| Record { scheduled_at: step, ..old.clone() });
        let moved = moved.collect();
        put(&state, &mut expected, moved);
        let removed: Vec<_> = expected.keys().copied().step_by(97).collect();
        state.remove_records(&removed).unwrap();
        expected.retain(|id, _| !removed.contains(id));
        assert!(!state.has(&removed).unwrap().contains(&true));
        if step % 5 == 4 {
            drop(state);
            state = open(&temp);
            // Small writes build the filter in many steps.
            for _ in 0..30 {
                put(&state, &mut expected, records(&mut rng, step, 5, 0));
            }
        }
        assert_holds(&state, &expected);
    }
    state.remove_records(&expected.into_keys().collect::<Vec<_>>()).unwrap();
    assert!(state.database().read(|txn| Ok(txn.open_table(ID_INDEX)?.is_empty()?)).unwrap());
}

#[test]
fn most_new_ids_are_excluded_without_a_read() {
    let mut rng = Rng::xorshift(5);
    let (_temp, state) = fresh();
    for at in 0..10 {
        state.put_records(&records(&mut rng, at, 500, 0)).unwrap();
    }
    let new = records(&mut rng, 10, 1_000, 0);
    let excluded = new.iter().filter(|record| state.excludes(&record.id)).count();
    assert!(excluded > 980, "{excluded} of 1,000 new IDs were excluded");
}

#[test]
fn earlier_records_move_only_in_a_rewrite() {
    let mut rng = Rng::xorshift(2);
    let mut expected = Expected::new();
    let temp = fresh().0;
    let state = opened(&temp);
    let earlier = records(&mut rng, 1, 500, 0);
    put(&state, &mut expected, earlier.clone());
    assert!(state.shrink(|| true).unwrap());
    state.order_by_time();
    put(&state, &mut expected, [earlier, records(&mut rng, 2, 500, 0)].concat());
    assert_eq!(count_by_id(&state), 500);
    assert_holds(&state, &expected);
    assert!(state.shrink(|| true).unwrap());
    assert_eq!(count_by_id(&state), 0);
    assert_holds(&state, &expected);
}

#[test]
fn a_snapshot_keeps_the_layout_of_its_sender() {
    let mut rng = Rng::xorshift(3);
    let mut expected = Expected::new();
    let temp = fresh().0;
    let sender = opened(&temp);
    sender.write_checkpoint(1, b"", std::iter::empty()).unwrap();
    let (_temp, receiver) = fresh();
    for is_by_time in [false, true] {
        put(&sender, &mut expected, records(&mut rng, 1, 3_000, 0));
        receiver.put_records(&records(&mut rng, 1, 10, 0)).unwrap();
        let mut reader = sender.snapshot().unwrap().unwrap();
        let mut writer = receiver.receive().unwrap();
        while let Some(frame) = reader.next_frame().unwrap() {
            writer.write_frame(&frame).unwrap();
        }
        let snapshot = writer.finish().unwrap();
        receiver.install(snapshot).unwrap();
        assert_holds(&receiver, &expected);
        assert_eq!(count_by_id(&receiver) == receiver.count().unwrap(), !is_by_time);
        sender.order_by_time();
    }
}

#[test]
fn random_ids_write_few_pages() {
    let mut rng = Rng::xorshift(4);
    let (temp, state) = fresh();
    for at in 0..10 {
        state.put_records(&records(&mut rng, at, 1_000, 0)).unwrap();
    }
    state.make_durable().unwrap();
    let path = temp.file("state.redb");
    let before = std::fs::read(&path).unwrap();
    state.put_records(&records(&mut rng, 10, 500, 0)).unwrap();
    state.make_durable().unwrap();
    let after = std::fs::read(&path).unwrap();
    let old_pages = before.chunks(4_096).chain(std::iter::repeat([0; 4_096].as_slice()));
    let changed = after.chunks(4_096).zip(old_pages).filter(|(new, old)| new != old).count();
    assert!(changed < 200, "500 records changed {changed} pages");
}
