//! Tests a real file system that fills up and is then freed.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::sync::mpsc;

use stint_storage::{Batch, Durable, Error, Store};
use tempfile::TempDir;

use crate::child::{JOB, record};
use crate::disk::Disk;
use crate::old_output::OldPeriod;
use crate::run::{IDENTITY, content};

/// Enough for a store plus the free space that it requires.
const DISK_BYTES: u64 = 192 << 20;

/// Fills the disk until no more than `left` bytes are free.
fn fill(path: &Path, left: u64) {
    let mut ballast = File::options().create(true).append(true).open(path).unwrap();
    let free = || {
        let stat = rustix::fs::statvfs(path).unwrap();
        stat.f_bavail * stat.f_frsize
    };
    while free() > left {
        // The final write is short or fails, which is the goal.
        if ballast.write(&vec![7; 1 << 16]).and_then(|_| ballast.sync_all()).is_err() {
            return;
        }
    }
}

fn append(store: &Store) -> Result<u64, Error> {
    let next = store.log.last_index().map_or(0, |last| last + 1);
    let (sender, receiver) = mpsc::channel();
    let entry = (next, content(next, 2000));
    store.log.append(vec![entry], move |result| sender.send(result).unwrap());
    receiver.recv().unwrap().map(|()| next)
}

/// Writes to every component, and returns each result.
fn write_all(store: &Store, number: u64) -> [Result<(), Error>; 4] {
    [
        append(store).map(drop),
        store.state.put_records(&[record(number)]),
        store.state.write_checkpoint(number, b"", [vec![1; 50_000]].into_iter()),
        store.output.append(1, &JOB, number, 1, &content(number, 3000)),
    ]
}

#[test]
#[ignore = "needs root and loop devices; run with --ignored"]
fn writes_resume_after_a_full_disk() {
    let dir = TempDir::new().unwrap();
    let mut disk = Disk::new(dir.path(), DISK_BYTES);
    let (data, ballast) = (disk.mount.join("data"), disk.mount.join("ballast"));
    let store = Store::open(&data, IDENTITY).unwrap();
    let mut number = 0;
    // Leave only the reserve at first, then nothing at all.
    for left in [12 << 20, 0] {
        assert!(store.has_free_space().unwrap());
        for _ in 0..20 {
            for result in write_all(&store, number) {
                result.unwrap();
            }
            number += 1;
        }
        store.output.sync().unwrap();

        fill(&ballast, left);
        // The log keeps accepting entries until its last segment is full.
        assert!((0..10_000).any(|_| append(&store).is_err()));
        let last = store.log.last_index();
        assert!(!store.has_free_space().unwrap());
        for _ in 0..3 {
            for result in write_all(&store, number) {
                assert!(matches!(result, Err(Error::DiskFull { .. })), "{left} left: {result:?}");
            }
        }
        // A vote and a purge may use the reserve. Without one they may be rejected.
        let vote = store.log.put("vote", &left.to_le_bytes(), Durable::Now);
        let purge = store.log.purge_to(number / 2, b"marker");
        for result in [vote, purge] {
            match result {
                Ok(()) => {}
                Err(Error::DiskFull { .. }) => assert_eq!(left, 0),
                Err(error) => panic!("{left} left: {error}"),
            }
        }
        fs::remove_file(&ballast).unwrap();
        assert_eq!(store.log.last_index(), last, "rejected entries were not stored");
        assert_eq!(store.state.count().unwrap(), number);
        assert_eq!(store.state.checkpoint().unwrap().unwrap().index, number - 1);
    }
    for result in write_all(&store, number) {
        result.unwrap();
    }
    store.output.sync().unwrap();
    store.state.make_durable().unwrap();
    let last = store.log.last_index();
    drop(store);
    disk.unmount();
    disk.mount();

    let store = Store::open(&data, IDENTITY).unwrap();
    assert_eq!(store.log.last_index(), last);
    assert_eq!(store.state.count().unwrap(), number + 1);
    assert_eq!(store.output.losses(), []);
    for line in 0..=number {
        assert!(store.output.read(1, &JOB, line, 1).unwrap()[0].bytes == content(line, 3000));
    }
    let first = store.log.first_index().unwrap();
    for (index, entry) in store.log.read(first, u64::MAX, usize::MAX).unwrap() {
        assert!(entry == content(index, 2000), "entry {index}");
    }
    drop(store);
    disk.unmount();
}

#[test]
#[ignore = "needs root and loop devices; run with --ignored"]
fn a_migration_waits_for_space() {
    let dir = TempDir::new().unwrap();
    let mut disk = Disk::new(dir.path(), 2 * DISK_BYTES);
    let ballast = disk.mount.join("ballast");
    let data = disk.mount.join("data");
    drop(Store::open(&data, IDENTITY).unwrap());
    let batch = |line| Batch { first_line: line, line_count: 1, bytes: vec![7; 1 << 20] };
    let mut old = OldPeriod::default();
    (0..20).for_each(|line| old.add_chunk(&JOB, line, 1, &batch(line).bytes));
    old.write(&data, 1);
    old.write(&data, 2);
    let store = Store::open(&data, IDENTITY).unwrap();
    let migrate = || store.output.migrate(1, |jobs| Ok(Some(vec![true; jobs.len()])));
    let read = || store.output.read(1, &JOB, 0, usize::MAX).unwrap().into_iter();

    let bytes = store.free_bytes().unwrap() - (75 << 20);
    let flags = rustix::fs::FallocateFlags::empty();
    rustix::fs::fallocate(File::create(&ballast).unwrap(), flags, 0, bytes).unwrap();
    assert!(matches!(migrate(), Err(Error::DiskFull { .. })));
    assert!(store.has_free_space().unwrap());
    assert!(read().eq((0..20).map(batch)));

    let free = store.free_bytes().unwrap();
    assert!(store.output.sweep(2, |jobs| Ok(Some(vec![false; jobs.len()]))).unwrap());
    assert!(store.free_bytes().unwrap() > free + (19 << 20), "retention must free a full disk");

    fs::remove_file(&ballast).unwrap();
    assert!(migrate().unwrap());
    assert!(read().eq((0..20).map(batch)));
    drop(store);
    disk.unmount();
}
