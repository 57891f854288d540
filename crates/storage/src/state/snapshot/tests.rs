//! Tests that a snapshot is transferred between stores completely or not at all.

use std::fs;
use std::sync::Arc;

use crate::testing::{Rng, TestDir};
use crate::{
    Audited, Counts, Error, FRAME_BYTES_MAX, Filter, Received, Record, SnapshotWriter, StateStore,
};

fn fresh() -> (TestDir, StateStore) {
    let temp = TestDir::new();
    StateStore::create(&temp.file("state.redb")).unwrap();
    let state = open(&temp);
    (temp, state)
}

fn open(temp: &TestDir) -> StateStore {
    let state = StateStore::open(&temp.file("state.redb"), Arc::clone(&temp.lock), None).unwrap();
    state.count_by(|body| (body.first().map_or(0, |first| first % 5), 0)).unwrap();
    state
}

fn counts(state: &StateStore) -> Option<Counts> {
    state.counted().unwrap()?.without(&[]).unwrap()
}

fn record(number: u64, body: Vec<u8>) -> Record {
    Record {
        id: u128::from(number).to_be_bytes(),
        scheduled_at: number / 3,
        action: format!("action {}", number % 7),
        worker: (!number.is_multiple_of(4)).then_some(number % 5),
        ended_at: number + 5,
        output: number.is_multiple_of(3).then_some(20_000),
        listed: !number.is_multiple_of(11),
        body,
    }
}

fn fill(state: &StateStore, records: u64) {
    let numbers: Vec<u64> = (0..records).collect();
    for numbers in numbers.chunks(1000) {
        let batch: Vec<Record> = numbers
            .iter()
            .map(|number| record(*number, vec![number.to_le_bytes()[0]; 100]))
            .collect();
        state.put_records(&batch).unwrap();
    }
}

fn frames(state: &StateStore) -> Vec<Vec<u8>> {
    let mut reader = state.snapshot().unwrap().unwrap();
    std::iter::from_fn(|| reader.next_frame().unwrap()).collect()
}

fn receive(state: &StateStore, frames: &[Vec<u8>]) -> Result<Received, Error> {
    let mut writer = state.receive()?;
    for frame in frames {
        writer.write_frame(frame)?;
    }
    writer.finish()
}

fn chunks(state: &StateStore) -> Vec<Vec<u8>> {
    let mut chunks = Vec::new();
    state
        .read_checkpoint(|chunk| {
            chunks.push(chunk);
            Ok::<(), Error>(())
        })
        .unwrap();
    chunks
}

fn names(temp: &TestDir) -> Vec<String> {
    let names = crate::directory::names(temp.dir.path()).unwrap();
    names.into_iter().filter(|name| name != "LOCK").collect()
}

/// Returns a store with a small snapshot of several frames, and those frames.
fn small() -> (TestDir, StateStore, Vec<Vec<u8>>) {
    let (temp, state) = fresh();
    state.put_records(&[record(1, vec![1; 300_000]), record(2, vec![2; 300_000])]).unwrap();
    state.write_checkpoint(9, b"header", [vec![3; 100_000], vec![]].into_iter()).unwrap();
    let frames = frames(&state);
    (temp, state, frames)
}

#[test]
fn an_oversized_checkpoint_of_an_old_backup_is_received() {
    let ((_temp, sender), (_other_temp, receiver)) = (fresh(), fresh());
    let header = crate::CheckpointHeader { index: 9, header: vec![1; 2 * crate::HEADER_BYTES_MAX] };
    let parts = vec![vec![2; 2 * crate::CHUNK_BYTES_MAX]];
    let mut reader = sender.snapshot_with(header.clone(), parts.clone().into_iter()).unwrap();
    let frames: Vec<_> = std::iter::from_fn(|| reader.next_frame().unwrap()).collect();
    receiver.install(receive(&receiver, &frames).unwrap()).unwrap();
    assert!(receiver.checkpoint().unwrap() == Some(header) && chunks(&receiver) == parts);
}

#[test]
fn the_audit_log_round_trips() {
    let (_temp, sender) = fresh();
    let audited = |index: u64| Audited { index, body: vec![index.to_le_bytes()[0]; 300] };
    let all: Vec<_> = (1..5_000).map(|n| audited(n * 3)).collect();
    sender.put_batch(&[record(1, vec![1; 10])], &all).unwrap();
    sender.write_checkpoint(9, b"header", [vec![3; 100]].into_iter()).unwrap();

    let (_temp, receiver) = fresh();
    receiver.put_batch(&[], &[audited(1)]).unwrap();
    receiver.install(receive(&receiver, &frames(&sender)).unwrap()).unwrap();

    let mut arrived = receiver.audit(None, usize::MAX).unwrap();
    arrived.reverse();
    assert_eq!(arrived, all);
    assert_eq!(receiver.count().unwrap(), sender.count().unwrap());
}

#[test]
fn thousands_of_records_round_trip() {
    const RECORDS: u64 = 20_000;
    let (_temp, sender) = fresh();
    fill(&sender, RECORDS);
    let parts: Vec<Vec<u8>> = (0..20).map(|number| vec![number; 70_000]).collect();
    sender.write_checkpoint(77, b"header", parts.clone().into_iter()).unwrap();

    let (temp, receiver) = fresh();
    receiver.put_records(&[record(RECORDS + 5, b"replaced".to_vec())]).unwrap();
    let mut reader = sender.snapshot().unwrap().unwrap();
    let mut writer = receiver.receive().unwrap();
    // Later writes are not part of the snapshot.
    sender.put_records(&[record(RECORDS + 9, b"later".to_vec())]).unwrap();
    let mut frames = 0;
    while let Some(frame) = reader.next_frame().unwrap() {
        assert!(frame.len() <= FRAME_BYTES_MAX);
        writer.write_frame(&frame).unwrap();
        frames += 1;
    }
    assert!(frames > 10, "{frames} frames");
    let arrived = writer.finish().unwrap();
    assert_eq!((arrived.checkpoint().index, &*arrived.checkpoint().header), (77, &b"header"[..]));
    assert!(receiver.checkpoint().unwrap().is_none(), "nothing changes before the installation");
    receiver.install(arrived).unwrap();
    assert_eq!(names(&temp), ["state.redb"]);

    sender.remove_records(&[record(RECORDS + 9, vec![]).id]).unwrap();
    let arrived_counts = counts(&receiver);
    drop(receiver);
    let receiver = open(&temp);
    assert_eq!(chunks(&receiver), parts);
    assert_eq!(receiver.count().unwrap(), sender.count().unwrap());
    assert_eq!(arrived_counts, counts(&sender));
    let total = arrived_counts.map(|counts| counts.values().sum::<u64>());
    assert_eq!(total, Some(receiver.count().unwrap()));
    for filter in [(None, None), (Some("action 3"), None), (None, Some(2)), (Some(""), Some(1))] {
        let filter = Filter { action: filter.0.map(str::to_owned), worker: filter.1 };
        assert!(
            receiver.list(&filter, None, usize::MAX).unwrap()
                == sender.list(&filter, None, usize::MAX).unwrap(),
            "{filter:?}"
        );
    }
    for number in 0..RECORDS + 10 {
        let id = record(number, vec![]).id;
        assert_eq!(receiver.get(&id).unwrap(), sender.get(&id).unwrap(), "record {number}");
    }
}

#[test]
fn without_a_checkpoint_there_is_no_snapshot() {
    let (_temp, state) = fresh();
    state.put_records(&[record(1, vec![])]).unwrap();
    assert!(state.snapshot().unwrap().is_none());
}

#[test]
fn a_received_snapshot_can_be_sent_again() {
    let (_temp, _state, first) = small();
    let (_other, receiver) = fresh();
    receiver.install(receive(&receiver, &first).unwrap()).unwrap();
    assert_eq!(frames(&receiver), first);
    receiver.install(receive(&receiver, &first).unwrap()).unwrap();
    assert_eq!(frames(&receiver), first, "installing is idempotent");
}

#[test]
fn an_install_does_not_affect_open_readers() {
    let (_temp, _state, other) = small();
    let (_receiver_place, receiver) = fresh();
    fill(&receiver, 20_000);
    receiver.write_checkpoint(1, b"old", std::iter::empty()).unwrap();
    let expected = frames(&receiver);

    let mut reader = receiver.snapshot().unwrap().unwrap();
    let first = reader.next_frame().unwrap();
    receiver.install(receive(&receiver, &other).unwrap()).unwrap();
    assert_eq!(receiver.checkpoint().unwrap().unwrap().header, b"header");
    let rest = std::iter::from_fn(|| reader.next_frame().unwrap());
    assert!(first.into_iter().chain(rest).collect::<Vec<_>>() == expected, "the records differ");
}

#[test]
fn a_corrupt_or_incomplete_stream_changes_nothing() {
    let (_sender, _state, frames) = small();
    let (temp, receiver) = fresh();
    receiver.write_checkpoint(1, b"old", [vec![1]].into_iter()).unwrap();
    let refuse = |frames: &[Vec<u8>], what: &str| {
        let error = receive(&receiver, frames).map(drop).unwrap_err();
        assert!(matches!(error, Error::BadSnapshot { .. }), "{what}: {error}");
        assert_eq!(receiver.checkpoint().unwrap().unwrap().header, b"old", "{what}");
        assert_eq!(names(&temp), ["state.redb"], "{what}");
    };
    let mut rng = Rng::xorshift(1);
    for _ in 0..30 {
        let mut damaged = frames.clone();
        let frame = rng.index(damaged.len());
        let at = rng.index(damaged[frame].len());
        damaged[frame][at] ^= 1 << rng.below(8);
        // The frame checksum must catch this before any of it is decoded, not only the final checksum.
        let mut writer = receiver.receive().unwrap();
        let taken = damaged.iter().take_while(|frame| writer.write_frame(frame).is_ok()).count();
        assert_eq!(taken, frame, "byte {at} of frame {frame} flipped");
        drop(writer);
        refuse(&damaged, &format!("byte {at} of frame {frame} flipped"));
    }
    for len in 0..frames.len() {
        refuse(&frames[..len], &format!("only {len} frames"));
    }
    let mut swapped = frames.clone();
    swapped.swap(0, 1);
    refuse(&swapped, "two frames swapped");
    refuse(&[frames.clone(), vec![frames[0].clone()]].concat(), "a frame after the end");
    refuse(&[vec![0; FRAME_BYTES_MAX + 1]], "a frame that is too long");
    refuse(&[vec![]], "an empty frame");
}

#[test]
fn invalid_items_with_valid_checksums_are_rejected() {
    let (_temp, receiver) = fresh();
    let item = |kind: u8, content: &[u8]| {
        let mut item = vec![kind];
        crate::checked::put_bytes(&mut item, content);
        item
    };
    let head = item(super::HEAD, &[1, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0]);
    let id = |last: u8| [vec![0; 15], vec![last]].concat();
    let a_record = |last: u8| {
        let body = record(1, vec![]).encode();
        item(super::RECORD, &[id(last), body].concat())
    };
    let cases = [
        ("a newer version", item(super::HEAD, &[2, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0])),
        ("no header", item(super::CHUNK, b"chunk")),
        ("two headers", [head.clone(), head.clone()].concat()),
        ("an unknown kind", [head.clone(), item(9, b"")].concat()),
        ("a chunk after a record", [head.clone(), a_record(1), item(super::CHUNK, b"")].concat()),
        ("records out of order", [head.clone(), a_record(2), a_record(1)].concat()),
        ("a record twice", [head.clone(), a_record(1), a_record(1)].concat()),
        ("half a record", [head.clone(), item(super::RECORD, &[0; 20])].concat()),
        ("a wrong end", [head.clone(), item(super::END, &[0; 24])].concat()),
        ("an enormous item", [head, vec![super::CHUNK, 255, 255, 255, 255]].concat()),
    ];
    for (what, payload) in cases {
        let mut writer: SnapshotWriter = receiver.receive().unwrap();
        let frame = crate::checked::seal(&[], &[vec![0; 4], payload].concat());
        let error = writer.write_frame(&frame).unwrap_err();
        assert!(matches!(error, Error::BadSnapshot { .. }), "{what}: {error}");
        let error = writer.finish().map(drop).unwrap_err();
        assert!(matches!(error, Error::BadSnapshot { .. }), "{what}: {error}");
    }
}

#[test]
fn uninstalled_snapshots_are_removed() {
    let (_sender, _state, frames) = small();
    let (temp, receiver) = fresh();
    let arrived = receive(&receiver, &frames).unwrap();
    assert_eq!(names(&temp).len(), 2);
    drop(arrived);
    assert_eq!(names(&temp), ["state.redb"]);
    drop(receiver);
    fs::write(temp.file("incoming-3.redb"), b"left by a kill").unwrap();
    let state = open(&temp);
    assert_eq!(names(&temp), ["state.redb"]);
    assert!(state.checkpoint().unwrap().is_none());
}

#[test]
fn the_stream_matches_the_golden_file() {
    let (_temp, state) = fresh();
    state.put_records(&[record(1, b"body".to_vec())]).unwrap();
    state.write_checkpoint(9, b"head", [b"chunk".to_vec()].into_iter()).unwrap();
    let frames = frames(&state);
    let hex: Vec<_> = frames.concat().chunks(1).map(hex::encode).collect();
    assert_eq!(
        hex.concat(),
        include_str!("tests/stream.hex").trim(),
        "the stream format has changed"
    );
}
