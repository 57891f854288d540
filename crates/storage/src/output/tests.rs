//! Tests of output storage, including the quarantine and replacement of a corrupt database.

mod chunks;
mod damage;
mod migration;
mod segments;
mod sweep;

use std::path::Path;
use std::sync::Arc;
use std::{fs, thread};

use crate::limits::{BATCH_BYTES_MAX, PERIODS_OPEN_MAX};
use crate::testing::{Rng, TestDir};
use crate::{Append, Batch, Error, Layout, Output};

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

impl Output {
    /// Stores a batch as the first release did.
    fn append_pieces(
        &self,
        period: u32,
        job: &[u8; 16],
        first_line: u64,
        line_count: u32,
        bytes: &[u8],
    ) -> Result<(), Error> {
        let batch = Batch { first_line, line_count, bytes: bytes.to_vec() };
        self.write(&[Append { period, layout: Layout::Pieces, ..whole(*job, batch) }])
    }
}

fn whole(job: [u8; 16], batch: Batch) -> Append {
    Append { period: DAY, job, batch, layout: Layout::Whole, is_new: false }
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
    output.append_pieces(DAY, job, first_line, line_count, &lines(first_line, line_count)).unwrap();
}

fn batch(first_line: u64, line_count: u32) -> Batch {
    Batch { first_line, line_count, bytes: lines(first_line, line_count) }
}

#[test]
fn a_read_starts_at_the_batch_that_contains_the_line() {
    let (temp, mut output) = fresh();
    for first in (0..100).step_by(10) {
        append(&output, &JOB, first, 10);
        append(&output, &JOB, first, 10);
    }
    append(&output, &OTHER, 3, 1);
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
    assert_eq!(output.periods().unwrap(), [DAY], "reading creates no period");
    assert_eq!(output.losses(), []);
}

#[test]
fn a_read_respects_the_byte_limit_but_returns_one_batch() {
    let (_temp, output) = fresh();
    for first in (0..50).step_by(10) {
        append(&output, &JOB, first, 10);
    }
    for (bytes_max, count) in [(0, 1), (500, 1), (999, 1), (1000, 2), (10_000, 5)] {
        assert_eq!(output.read(DAY, &JOB, 0, bytes_max).unwrap().len(), count, "{bytes_max}");
    }
}

#[test]
fn a_read_stops_at_a_gap() {
    let (_temp, output) = fresh();
    for first in [0, 10, 30, 40] {
        append(&output, &JOB, first, 10);
    }
    assert_eq!(output.read(DAY, &JOB, 5, 9999).unwrap(), [batch(0, 10), batch(10, 10)]);
    assert_eq!(output.read(DAY, &JOB, 25, 9999).unwrap(), []);
    assert_eq!(output.read(DAY, &JOB, 30, 9999).unwrap(), [batch(30, 10), batch(40, 10)]);
}

/// A backup or a migration may meet the error first, and only the task that writes the queue stops the replica.
#[test]
fn every_caller_learns_that_the_queue_has_failed() {
    let (temp, output) = fresh();
    let (dir, away) = (temp.dir.path(), temp.dir.path().with_extension("away"));
    output.enqueue(Append { layout: Layout::Pieces, ..whole(JOB, batch(0, 1)) });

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
        output.append_pieces(DAY, &JOB, line, 1, batch).unwrap();
    }
    let refused = output.append_pieces(DAY, &JOB, 9, 1, &vec![0; BATCH_BYTES_MAX + 1]).unwrap_err();
    assert!(matches!(refused, Error::TooLarge { .. }), "{refused}");
    output.sync().unwrap();
    drop(output);
    let read = open(&temp).read(DAY, &JOB, 0, usize::MAX).unwrap();
    assert!(read.into_iter().map(|batch| batch.bytes).collect::<Vec<_>>() == batches);
}

#[test]
fn deleting_a_job_keeps_other_jobs_output() {
    let (temp, output) = fresh();
    for line in 0..1200 {
        output.append_pieces(DAY, &JOB, line, 1, b"line").unwrap();
    }
    append(&output, &OTHER, 0, 10);
    for _ in 0..2 {
        output.delete(DAY, &JOB).unwrap();
        assert_eq!(output.read(DAY, &JOB, 0, 1).unwrap(), []);
    }
    output.delete(DAY + 1, &JOB).unwrap();
    drop(output);
    let output = open(&temp);
    assert_eq!(output.read(DAY, &JOB, 700, 1).unwrap(), []);
    assert_eq!(output.read(DAY, &OTHER, 0, 1).unwrap(), [batch(0, 10)]);
}

#[test]
fn the_number_of_open_periods_is_bounded() {
    let (temp, output) = fresh();
    let days = 0..u32::try_from(PERIODS_OPEN_MAX).unwrap() * 2;
    for day in days.clone().chain(days.clone()) {
        output.append_pieces(day, &JOB, 0, 1, &day.to_le_bytes()).unwrap();
    }
    assert!(output.inner.periods.open_count() <= PERIODS_OPEN_MAX);
    drop(output);
    let output = open(&temp);
    for day in days {
        assert_eq!(output.read(day, &JOB, 0, 1).unwrap()[0].bytes, day.to_le_bytes());
    }
    assert_eq!(output.losses(), []);
}

#[test]
fn concurrent_threads_can_share_periods() {
    let (_temp, output) = fresh();
    thread::scope(|scope| {
        for number in 0..4_u8 {
            let output = &output;
            scope.spawn(move || {
                let job = [number; 16];
                for line in 0..30 {
                    for day in 0..6 {
                        output.append_pieces(day, &job, line, 1, &[number; 100]).unwrap();
                        let read = output.read(day, &job, line, 1).unwrap();
                        assert_eq!(read[0].bytes, [number; 100]);
                    }
                    if line % 10 == 0 {
                        output.sync().unwrap();
                    }
                }
            });
        }
    });
    for job in 0..4 {
        assert_eq!(output.read(5, &[job; 16], 0, usize::MAX).unwrap().len(), 30);
    }
}
