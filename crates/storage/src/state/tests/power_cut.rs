//! Simulates power cuts between any two writes to the state file, with unsynced writes lost or torn.

use std::fs;
use std::sync::Arc;

use crate::limits::UNSYNCED_BYTES_MAX;
use crate::state::history;
use crate::testing::{Recorder, Rng, TestDir};
use crate::{Record, StateStore};

use super::{Checkpoint, IDS, Model, any_record, id, kind, opened, read};

/// A marker recorded before or after each change.
#[derive(Debug, Clone, Copy)]
enum Note {
    /// This change is about to start.
    Asked(usize),
    /// All changes up to and including this one are durable.
    Durable(usize),
}

/// The expected history and checkpoint.
type Expected = (Model, Option<Checkpoint>);

fn run_changes(rng: &mut Rng, changes: usize) -> (Arc<Recorder<Note>>, Vec<Expected>) {
    let temp = TestDir::new();
    let path = temp.file("state.redb");
    StateStore::create(&path).unwrap();
    let recorder = Recorder::new(&path);
    let state = StateStore::open(&path, Arc::clone(&temp.lock), Some(recorder.hook())).unwrap();
    state.count_by(kind).unwrap();
    state.index_by(super::facets::facets_of);
    state.order_by_time();
    let mut expected = vec![Expected::default()];
    for change in 1..=changes {
        let (mut model, mut checkpoint) = expected.last().unwrap().clone();
        recorder.note(Note::Asked(change));
        match rng.below(10) {
            0 => {
                let count = rng.index(20);
                let chunks: Vec<Vec<u8>> = (0..count).map(|_| rng.bytes(2000)).collect();
                let index = u64::try_from(change).unwrap();
                state.write_checkpoint(index, b"header", chunks.clone().into_iter()).unwrap();
                recorder.note(Note::Durable(change));
                checkpoint = Some((index, b"header".to_vec(), chunks));
            }
            1 => {
                state.make_durable().unwrap();
                recorder.note(Note::Durable(change));
            }
            2 => {
                let ids: Vec<[u8; 16]> = (0..9).map(|_| id(rng.below(IDS))).collect();
                state.remove_records(&ids).unwrap();
                model.remove(&ids);
            }
            _ => {
                let count = rng.index(10);
                let records: Vec<Record> = (0..count).map(|_| any_record(rng)).collect();
                state.put_records(&records).unwrap();
                model.put(&records);
            }
        }
        expected.push((model, checkpoint));
    }
    drop(state);
    (recorder, expected)
}

#[test]
fn a_power_cut_keeps_every_durable_change() {
    const SEEDS: u64 = 4;
    const CUTS: usize = 50;
    for seed in 1..=stint_test_rng::seeds(SEEDS) {
        let mut rng = Rng::xorshift(seed);
        let (recorder, expected) = run_changes(&mut rng, 60);
        for _ in 0..CUTS {
            let at = rng.index(recorder.len() + 1);
            let (image, notes) = recorder.cut(at, &mut rng);
            let (mut asked, mut durable) = (0, 0);
            for note in notes {
                match note {
                    Note::Asked(change) => asked = change,
                    Note::Durable(change) => durable = change,
                }
            }
            let temp = TestDir::new();
            fs::write(temp.file("state.redb"), image).unwrap();
            let state = opened(&temp);
            let counted = state.database().read(history::counted).unwrap();
            assert!(counted.is_some(), "seed {seed}, cut at {at}: the counts are stale");
            state.count_by(kind).unwrap();
            assert!(state.view().unwrap().is_indexed().unwrap(), "seed {seed}, cut at {at}");
            let found = read(&state);
            let fits = expected[durable..=asked]
                .iter()
                .any(|(model, checkpoint)| *checkpoint == found && model.is_in(&state));
            assert!(
                fits,
                "seed {seed}, cut at {at}: changes {durable} to {asked} expected, found \
                 checkpoint {:?} and {} records",
                found.map(|(index, ..)| index),
                state.count().unwrap()
            );
        }
    }
}

#[test]
fn no_power_cut_makes_the_next_open_scan_the_file() {
    let mut rng = Rng::xorshift(1);
    let temp = TestDir::new();
    let path = temp.file("state.redb");
    StateStore::create(&path).unwrap();
    // The second round starts from a crash.
    for round in 0..2 {
        let recorder = Recorder::<()>::new(&path);
        let state = StateStore::open(&path, Arc::clone(&temp.lock), Some(recorder.hook())).unwrap();
        state.put_records(&[any_record(&mut rng)]).unwrap();
        state.count_by(kind).unwrap();
        state.write_checkpoint(round, b"", [vec![1]].into_iter()).unwrap();
        state.change(UNSYNCED_BYTES_MAX + 1, [], |_| Ok(())).unwrap();
        state.make_durable().unwrap();
        let end = recorder.len();
        drop(state);
        for at in (0..=end).step_by(4) {
            fs::write(&path, recorder.cut(at, &mut rng).0).unwrap();
            let opened =
                redb::Builder::new().set_repair_callback(redb::RepairSession::abort).open(&path);
            assert!(opened.is_ok(), "round {round}, cut at {at} of {end}: {opened:?}");
        }
        fs::write(&path, recorder.cut(end, &mut rng).0).unwrap();
    }
}
