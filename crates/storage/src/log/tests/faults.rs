//! Tests of the log on a full or failing disk.

use std::sync::{Arc, Mutex};

use crate::{
    Durable, Error, Log, Pace, Turn,
    directory::held,
    limits::GROUP_BYTES_MAX,
    testing::{Recorder, Scratch},
};

use super::{append, entry, files, indexes, open, place_with};

fn on_recorder() -> (Scratch, Arc<Recorder<()>>, Log) {
    let place = Scratch::new();
    let path = place.file("log");
    Log::create(&path).unwrap();
    let recorder = Recorder::new(&path.join("0000000001.seg"));
    let log = Log::open(&path, Arc::clone(&place.lock), Some(recorder.tap())).unwrap();
    (place, recorder, log)
}

#[test]
fn appends_resume_after_a_full_disk() {
    let (place, recorder, log) = on_recorder();
    append(&log, 0..100).unwrap();
    log.put("vote", b"1", Durable::Now).unwrap();

    recorder.set_full(true);
    for _ in 0..3 {
        let refused = append(&log, 100..200).unwrap_err();
        assert!(matches!(refused, Error::DiskFull { .. }), "{refused}");
        assert_eq!(log.last_index(), Some(99), "rejected entries are not visible");
    }
    assert!(matches!(log.put("vote", b"2", Durable::Now), Err(Error::DiskFull { .. })));

    recorder.set_full(false);
    assert_eq!(indexes(&log, 0, 200), (0..100).collect::<Vec<_>>());
    assert_eq!(log.get("vote").unwrap().unwrap(), b"1");
    append(&log, 100..150).unwrap();
    log.put("vote", b"3", Durable::Now).unwrap();
    drop(log);

    let log = open(&place);
    assert_eq!(indexes(&log, 0, 200), (0..150).collect::<Vec<_>>());
    assert_eq!(log.get("vote").unwrap().unwrap(), b"3");
}

#[test]
fn appends_queued_after_a_failed_one_fail_too() {
    let (_place, recorder, log) = on_recorder();
    append(&log, 0..10).unwrap();
    recorder.set_full(true);
    let (sender, receiver) = std::sync::mpsc::channel();
    for index in 10..60 {
        let sender = sender.clone();
        log.append(vec![(index, entry(index))], move |result| sender.send(result).unwrap());
    }
    drop(sender);
    // After the first group fails, the next index is 10 again. Appends made after that are not contiguous,
    // and all earlier ones get the disk error.
    for result in receiver {
        assert!(
            matches!(result, Err(Error::DiskFull { .. } | Error::NotContiguous { .. })),
            "{result:?}"
        );
    }
    recorder.set_full(false);
    append(&log, 10..20).unwrap();
    assert_eq!(indexes(&log, 0, 100), (0..20).collect::<Vec<_>>());
}

#[test]
fn a_failed_sync_is_permanent() {
    let (place, recorder, log) = on_recorder();
    append(&log, 0..10).unwrap();
    recorder.set_sync_fails(true);
    assert!(append(&log, 10..20).unwrap_err().is_final());
    recorder.set_sync_fails(false);

    assert!(append(&log, 10..20).unwrap_err().is_final());
    assert!(log.put("vote", b"1", Durable::Now).unwrap_err().is_final());
    assert!(log.put("committed", b"1", Durable::Later).unwrap_err().is_final());
    assert!(log.get("vote").unwrap_err().is_final());
    assert!(log.truncate_from(5).unwrap_err().is_final());
    assert!(log.purge_to(5, b"").unwrap_err().is_final());
    assert!(log.read(0, 5, 100).unwrap_err().is_final());
    drop(log);

    assert_eq!(indexes(&open(&place), 0, 10), (0..10).collect::<Vec<_>>());
}

#[test]
fn a_deferred_value_costs_no_sync() {
    let (_place, recorder, log) = on_recorder();
    append(&log, 0..10).unwrap();
    let syncs = recorder.syncs();
    for number in 0_u64..100 {
        log.put("committed", &number.to_le_bytes(), Durable::Later).unwrap();
    }
    assert_eq!(recorder.syncs(), syncs);
    append(&log, 10..11).unwrap();
    assert_eq!(recorder.syncs(), syncs + 1, "an append syncs once");
}

/// Collects write requests until the test runs them.
#[derive(Debug, Default)]
struct Turns(Mutex<Vec<Turn>>);

impl Pace for Turns {
    fn queued(&self, turn: Turn) {
        held(&self.0).push(turn);
    }
}

/// Returns a copy of the log as a kill would leave it now.
fn after_a_kill(place: &Scratch) -> (Scratch, Log) {
    let copy = place_with(&files(&place.file("log")));
    let log = open(&copy);
    (copy, log)
}

/// The commit index is written this way and refers to an earlier queued entry. Raft cannot start from a log
/// that ends before its commit index.
#[test]
fn a_deferred_value_is_never_durable_before_its_entries() {
    let (place, turns) = (Scratch::new(), Arc::new(Turns::default()));
    let path = place.file("log");
    Log::create(&path).unwrap();
    let held_up: Arc<dyn Pace> = Arc::<Turns>::clone(&turns);
    let log = Log::open_paced(&path, Arc::clone(&place.lock), None, held_up).unwrap();
    for index in 0..3_u64 {
        let entry = vec![7; GROUP_BYTES_MAX / 2 + 1];
        log.append(vec![(index, entry)], |result| result.unwrap());
    }
    log.put("committed", b"2", Durable::Later).unwrap();

    for last in 0..3 {
        let turn = held(&turns.0).pop().expect("there is more to write");
        turn.write();
        let (_copy, left) = after_a_kill(&place);
        assert_eq!(left.last_index(), Some(last), "a commit takes one such entry");
        let committed = (last == 2).then(|| b"2".to_vec());
        assert_eq!(left.get("committed").unwrap(), committed, "with the log up to {last}");
    }
}

#[test]
fn a_deferred_value_is_dropped_after_a_failed_commit() {
    let (place, turns) = (Scratch::new(), Arc::new(Turns::default()));
    let path = place.file("log");
    Log::create(&path).unwrap();
    let recorder = Recorder::<()>::new(&path.join("0000000001.seg"));
    let held_up: Arc<dyn Pace> = Arc::<Turns>::clone(&turns);
    let log =
        Log::open_paced(&path, Arc::clone(&place.lock), Some(recorder.tap()), held_up).unwrap();
    let queued = |index| {
        let (sender, receiver) = std::sync::mpsc::channel();
        log.append(vec![(index, entry(index))], move |result| sender.send(result).unwrap());
        receiver
    };
    let write = || held(&turns.0).pop().expect("there is something to write").write();
    let first = queued(0);
    log.put("committed", b"0", Durable::Later).unwrap();
    write();
    first.recv().unwrap().unwrap();

    let lost = queued(1);
    log.put("committed", b"1", Durable::Later).unwrap();
    recorder.set_full(true);
    write();
    let refused = lost.recv().unwrap().unwrap_err();
    assert!(matches!(refused, Error::DiskFull { .. }), "{refused}");
    let late = log.put("committed", b"1", Durable::Later).unwrap_err();
    assert!(matches!(late, Error::DiskFull { .. }), "a put after the failure is rejected: {late}");
    recorder.set_full(false);
    assert_eq!(log.get("committed").unwrap().unwrap(), b"0");
    drop(log);

    let log = open(&place);
    assert_eq!(log.last_index(), Some(0));
    assert_eq!(log.get("committed").unwrap().unwrap(), b"0");
}
