//! Tests of the facet index and the zones: against the model, after rollbacks, and under power cuts.

use std::collections::BTreeSet;
use std::fs;
use std::sync::Arc;

use crate::database::{Commit, ReadableTableMetadata as _};
use crate::limits::INDEX_STEP_BYTES;
use crate::state::checkpoint;
use crate::state::facets::{BY_FACET, Progress};
use crate::state::zones::ZONES;
use crate::testing::{Recorder, Rng, TestDir};
use crate::{Filter, HistoryView, KeySet, Record, StateStore, ZoneFilter};

use super::{ACTIONS, IDS, Model, any_record, fresh, id, kind, open, opened};

/// Facets of which one is a prefix of the other.
const FACETS: [&[u8]; 2] = [b"a", b"ab"];

pub(super) fn facets_of(body: &[u8]) -> (u8, Vec<Vec<u8>>) {
    let own = FACETS.iter().zip(body).filter(|(_, byte)| **byte > 127);
    (kind(body).0, own.map(|(facet, _)| facet.to_vec()).collect())
}

impl Model {
    /// Returns whether the facets and zones match the model, or do not claim to be complete.
    pub(super) fn is_in_index(&self, state: &StateStore) -> bool {
        let view = state.view().unwrap();
        let is_in_zone = |record: &Record| {
            let kinds = vec![kind(&record.body).0];
            let filter = ZoneFilter { ended: record.ended_at..=record.ended_at, kinds };
            let zone = view.next_zone(&filter, record.scheduled_at, true).unwrap();
            zone.is_some_and(|zone| zone.contains(&record.scheduled_at))
        };
        !view.is_indexed().unwrap()
            || FACETS.iter().all(|facet| self.is_in_facet(&view, facet))
                && self.0.values().filter(|record| record.listed).all(is_in_zone)
    }

    fn is_in_facet(&self, view: &HistoryView, facet: &[u8]) -> bool {
        let actions = view.actions_with(facet).unwrap();
        ACTIONS.map(String::from).into_iter().all(|action| {
            let mut keys = self.list(&Filter { action: Some(action.clone()), worker: None });
            keys.retain(|key| facets_of(&self.0[&key.id].body).1.iter().any(|own| own == facet));
            actions.contains(&action) != keys.is_empty()
                && view.keys(&KeySet::Facet(facet.to_vec(), action), None, 99, false).unwrap()
                    == keys
        })
    }
}

/// Replaces and removes some records, which are so large that a build takes several steps.
fn change(state: &StateStore, model: &mut Model, rng: &mut Rng, count: usize) {
    let mut records: Vec<_> = (0..count).map(|_| any_record(rng)).collect();
    for record in &mut records {
        record.body.resize(INDEX_STEP_BYTES / 8, 0);
    }
    state.put_records(&records).unwrap();
    model.put(&records);
    let removed = [id(rng.below(IDS))];
    state.remove_records(&removed).unwrap();
    model.remove(&removed);
}

fn complete(state: &StateStore) {
    assert!((0..IDS).any(|_| !state.index_more().unwrap()), "the build does not end");
    assert!(state.view().unwrap().is_indexed().unwrap());
}

fn rows(state: &StateStore) -> (u64, u64) {
    let database = state.database();
    database
        .read(|txn| Ok((txn.open_table(BY_FACET)?.len()?, txn.open_table(ZONES)?.len()?)))
        .unwrap()
}

#[test]
fn ordinary_records_share_their_index_rows() {
    let (_temp, state) = fresh();
    let ordinary = Record { listed: true, body: vec![0], ..any_record(&mut Rng::xorshift(1)) };
    let record = |number| Record { id: id(number), scheduled_at: number, ..ordinary.clone() };
    state.put_records(&(0..100).map(record).collect::<Vec<_>>()).unwrap();
    assert_eq!(rows(&state), (0, 2));
    state.remove_records(&(0..100).map(id).collect::<Vec<_>>()).unwrap();
    assert_eq!(rows(&state), (0, 0));
}

#[test]
fn only_an_older_version_invalidates_the_index() {
    let (temp, state) = fresh();
    state.write_checkpoint(1, b"", [vec![1]].into_iter()).unwrap();
    drop(state);
    let state = open(&temp);
    assert!(state.view().unwrap().is_indexed().unwrap());
    // Each released version does this when it opens the file.
    let cleared = state.database().write(Commit::Lazy, |txn| {
        Ok(txn.open_table(checkpoint::CHUNKS)?.retain(|(generation, _), _| generation == 0)?)
    });
    cleared.unwrap();
    assert!(!state.view().unwrap().is_indexed().unwrap());
}

#[test]
fn an_index_build_survives_power_cuts() {
    let (mut rng, mut model) = (Rng::xorshift(7), Model::default());
    let (temp, state) = fresh();
    change(&state, &mut model, &mut rng, 30);
    drop(state);
    // This leaves outdated keys in the index.
    change(&opened(&temp), &mut model, &mut rng, 30);
    let path = temp.file("state.redb");
    let recorder = Recorder::<()>::new(&path);
    let state = StateStore::open(&path, Arc::clone(&temp.lock), Some(recorder.hook())).unwrap();
    state.index_by(facets_of);
    let mut durable = vec![(0, model.clone())];
    while state.index_more().unwrap() {
        change(&state, &mut model, &mut rng, 2);
        assert!(model.is_in_index(&state));
        state.make_durable().unwrap();
        durable.push((recorder.len(), model.clone()));
    }
    let mut resumed_at = BTreeSet::new();
    for pair in durable.windows(2).cycle().take(20) {
        let at = pair[0].0 + rng.index(pair[1].0 - pair[0].0 + 1);
        let temp = TestDir::new();
        fs::write(temp.file("state.redb"), recorder.cut(at, &mut rng).0).unwrap();
        let state = open(&temp);
        if let Progress::UpTo(id) = state.database().read(Progress::read).unwrap() {
            resumed_at.insert(id);
        }
        complete(&state);
        assert!(pair.iter().any(|(_, model)| model.is_in(&state)), "cut at {at}");
    }
    assert!(resumed_at.len() > 2, "the progress was lost: {resumed_at:?}");
}
