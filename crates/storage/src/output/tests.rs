//! Tests of output storage, including the databases of earlier releases.

mod chunks;
mod damage;
mod migration;
#[path = "../../tests/store/old_output.rs"]
mod old_output;
mod segments;

use std::path::Path;
use std::sync::Arc;
use std::{fs, thread};

use self::old_output::OldPeriod;
use crate::limits::{BATCH_BYTES_MAX, PERIODS_OPEN_MAX};
use crate::testing::{Rng, TestDir};
use crate::{Append, Batch, Error, Output};

const JOB: [u8; 16] = [7; 16];
const OTHER: [u8; 16] = [8; 16];
const DAY: u32 = 20_000;

fn fresh() -> (TestDir, Output) {
    let temp = TestDir::new();
    Output::create(temp.dir.path()).unwrap();
    let output = open(&temp);
    (temp, output)
}

fn open(temp: &TestDir) -> Output {
    Output::open(temp.dir.path(), Arc::clone(&temp.lock)).unwrap()
}

/// Returns a directory whose period `DAY` is a database of an earlier release.
fn old(fill: impl FnOnce(&mut OldPeriod)) -> TestDir {
    let (temp, mut period) = (fresh().0, OldPeriod::default());
    fill(&mut period);
    period.write(temp.dir.path(), DAY);
    temp
}

fn add(period: &mut OldPeriod, job: &[u8; 16], first_line: u64, line_count: u32) {
    period.add(job, first_line, line_count, &lines(first_line, line_count));
}

fn new_batch(job: [u8; 16], batch: Batch) -> Append {
    Append { period: DAY, job, batch, is_new: false }
}

/// Returns a copy of an open store, as a kill would leave it.
fn copy_of(temp: &TestDir) -> TestDir {
    fn copy(from: &Path, to: &Path) {
        fs::create_dir_all(to).unwrap();
        for name in crate::directory::names(from).unwrap() {
            let (from, to) = (from.join(&name), to.join(&name));
            if from.is_dir() {
                copy(&from, &to);
            } else {
                fs::copy(from, to).unwrap();
            }
        }
    }
    let killed = TestDir::new();
    for dir in ["output", "periods"] {
        copy(&temp.file(dir), &killed.file(dir));
    }
    killed
}

fn lines(first_line: u64, line_count: u32) -> Vec<u8> {
    let count = usize::try_from(line_count).unwrap();
    Rng::xorshift(first_line).bytes(count * 50)
}

fn append(output: &Output, job: &[u8; 16], first_line: u64, line_count: u32) {
    output.append(DAY, job, first_line, line_count, &lines(first_line, line_count)).unwrap();
}

fn batch(first_line: u64, line_count: u32) -> Batch {
    Batch { first_line, line_count, bytes: lines(first_line, line_count) }
}

#[test]
fn a_read_starts_at_the_batch_that_contains_the_line() {
    let temp = old(|period| {
        (0..100).step_by(10).for_each(|first| add(period, &JOB, first, 10));
        add(period, &OTHER, 3, 1);
    });
    let mut output = open(&temp);
    for _ in 0..2 {
        let all: Vec<Batch> = (0..100).step_by(10).map(|first| batch(first, 10)).collect();
        for (from, skipped) in [(0, 0), (9, 0), (10, 1), (55, 5), (99, 9)] {
            assert_eq!(output.read(DAY, &JOB, from, usize::MAX).unwrap(), all[skipped..], "{from}");
        }
        assert_eq!(output.read(DAY, &JOB, 100, 1).unwrap(), []);
        assert_eq!(output.read(DAY, &OTHER, 3, 1).unwrap(), [batch(3, 1)]);
        assert_eq!(output.read(DAY, &OTHER, 2, 1).unwrap(), []);
        assert_eq!(output.read(DAY, &[9; 16], 0, 1).unwrap(), []);
        assert_eq!(output.read(DAY + 1, &JOB, 0, 1).unwrap(), []);
        drop(output);
        output = open(&temp);
    }
    assert_eq!(output.periods(), [DAY], "reading creates no period");
    assert_eq!(output.losses(), []);
}

#[test]
fn a_read_respects_the_byte_limit_but_returns_one_batch() {
    let temp = old(|period| (0..50).step_by(10).for_each(|first| add(period, &JOB, first, 10)));
    let output = open(&temp);
    for (bytes_max, count) in [(0, 1), (500, 1), (999, 1), (1000, 2), (10_000, 5)] {
        assert_eq!(output.read(DAY, &JOB, 0, bytes_max).unwrap().len(), count, "{bytes_max}");
    }
}

#[test]
fn a_read_stops_at_a_gap() {
    let temp = old(|period| {
        for first in [0, 10, 30, 40] {
            add(period, &JOB, first, 10);
        }
    });
    let output = open(&temp);
    assert_eq!(output.read(DAY, &JOB, 5, 9999).unwrap(), [batch(0, 10), batch(10, 10)]);
    assert_eq!(output.read(DAY, &JOB, 25, 9999).unwrap(), []);
    assert_eq!(output.read(DAY, &JOB, 30, 9999).unwrap(), [batch(30, 10), batch(40, 10)]);
}

/// A backup or a migration may meet the error first, and only the task that writes the queue stops the replica.
#[test]
fn every_caller_learns_that_the_queue_has_failed() {
    let (temp, output) = fresh();
    let (dir, away) = (temp.dir.path(), temp.dir.path().with_extension("away"));
    output.enqueue(new_batch(JOB, batch(0, 1)));

    fs::rename(dir, &away).unwrap();
    let first = output.write_queued();
    fs::rename(&away, dir).unwrap();

    let first = first.unwrap_err();
    assert_eq!(output.write_queued().unwrap_err().to_string(), first.to_string());
}

#[test]
fn batches_up_to_the_size_limit_round_trip() {
    let (temp, output) = fresh();
    let sizes = [0, 1, 32 * 1024, 32 * 1024 + 1, 200_000, BATCH_BYTES_MAX];
    let batches: Vec<Vec<u8>> = sizes.iter().map(|size| Rng::xorshift(5).bytes(*size)).collect();
    for (line, batch) in (0..).zip(&batches) {
        output.append(DAY, &JOB, line, 1, batch).unwrap();
    }
    let refused = output.append(DAY, &JOB, 9, 1, &vec![0; BATCH_BYTES_MAX + 1]).unwrap_err();
    assert!(matches!(refused, Error::TooLarge { .. }), "{refused}");
    output.sync().unwrap();
    drop(output);
    let read = open(&temp).read(DAY, &JOB, 0, usize::MAX).unwrap();
    assert!(
        read.into_iter().map(|batch| batch.bytes).collect::<Vec<_>>() == batches,
        "the batches differ"
    );
}

#[test]
fn a_deleted_job_stays_hidden_from_one_with_its_id() {
    let temp = old(|period| {
        add(period, &JOB, 0, 10);
        add(period, &JOB, 10, 10);
        add(period, &OTHER, 0, 10);
    });
    let output = open(&temp);
    output.delete(DAY, &JOB).unwrap();
    output.delete(DAY + 1, &JOB).unwrap();
    output.append(DAY, &JOB, 0, 10, b"new").unwrap();
    output.sync().unwrap();

    let killed = copy_of(&temp);
    let output = open(&killed);
    for _ in 0..2 {
        let new = Batch { bytes: b"new".to_vec(), ..batch(0, 10) };
        assert_eq!(output.read(DAY, &JOB, 0, usize::MAX).unwrap(), [new]);
        assert_eq!(output.next_line(DAY, &JOB, 10).unwrap(), None);
        assert_eq!(output.read(DAY, &OTHER, 0, 1).unwrap(), [batch(0, 10)]);
        assert!(output.migrate(DAY, |jobs| Ok(Some(vec![true; jobs.len()]))).unwrap());
    }
}

#[test]
fn threads_share_a_bounded_number_of_open_periods() {
    let (temp, days) = (fresh().0, 0..u32::try_from(PERIODS_OPEN_MAX).unwrap() * 2);
    for day in days.clone() {
        let mut period = OldPeriod::default();
        period.add(&JOB, 0, 1, &day.to_le_bytes());
        period.write(temp.dir.path(), day);
    }
    let output = open(&temp);
    let read_all = || {
        for day in days.clone().chain(days.clone()) {
            assert_eq!(output.read(day, &JOB, 0, 1).unwrap()[0].bytes, day.to_le_bytes());
        }
    };
    read_all();
    assert_eq!(output.inner.periods.open_count(), PERIODS_OPEN_MAX);
    thread::scope(|scope| drop([(); 4].map(|()| scope.spawn(read_all))));
    assert_eq!(output.losses(), []);
}
