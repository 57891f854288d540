//! Tests of the write queue and the chunk file.

use std::fs::File;
use std::os::unix::fs::FileExt as _;

use super::{DAY, JOB, OTHER, add, batch, fresh, lines, new_batch, old, open};
use crate::limits::{BATCH_BYTES_MAX, OUTPUT_QUEUE_BYTES_MAX, OUTPUT_QUEUE_CHANGES_MAX};
use crate::testing::TestDir;
use crate::{Append, Batch, Output};

fn all(output: &Output, job: &[u8; 16]) -> Vec<Batch> {
    output.read(DAY, job, 0, usize::MAX).unwrap()
}

fn chunk_file(temp: &TestDir) -> File {
    File::options().write(true).open(temp.file(&format!("output/{DAY}/chunks"))).unwrap()
}

/// Returns a store with two chunks of 500 bytes, as after a crash before the manifest covered the second.
fn crashed() -> TestDir {
    old(|period| {
        period.add_chunk(&JOB, 0, 10, &lines(0, 10));
        period.is_killed = true;
        period.add_chunk(&JOB, 10, 10, &lines(10, 10));
    })
}

#[test]
fn reads_join_pieces_chunks_and_the_queue() {
    let temp = old(|period| {
        add(period, &JOB, 0, 10);
        period.add_chunk(&JOB, 10, 10, &lines(10, 10));
    });
    let mut output = open(&temp);
    for first in [10, 20, 30, 50] {
        output.enqueue(new_batch(JOB, batch(first, 10)));
    }
    for _ in 0..2 {
        assert_eq!(all(&output, &JOB), [0, 10, 20, 30].map(|first| batch(first, 10)));
        assert_eq!(output.read(DAY, &JOB, 25, 1).unwrap(), [batch(20, 10)]);
        assert_eq!(output.next_line(DAY, &JOB, 40).unwrap(), Some(50));
        assert_eq!(all(&output, &OTHER), []);
        output.sync().unwrap();
        drop(output);
        output = open(&temp);
    }
}

#[test]
fn the_queue_is_full_at_either_limit() {
    let (_temp, output) = fresh();
    for (size, count) in
        [(1, OUTPUT_QUEUE_CHANGES_MAX), (BATCH_BYTES_MAX, OUTPUT_QUEUE_BYTES_MAX / BATCH_BYTES_MAX)]
    {
        for first_line in (0..).take(count) {
            assert!(output.queue_percent() < 100);
            let batch = Batch { first_line, line_count: 1, bytes: vec![0; size] };
            output.enqueue(Append { is_new: true, ..new_batch(JOB, batch) });
        }
        assert_eq!(output.queue_percent(), 100);
        output.delete(DAY, &JOB).unwrap();
    }
}

#[test]
fn a_torn_chunk_is_a_loss_only_if_it_was_synced() {
    for (len, kept, losses) in [(1_000, 2, 0), (700, 1, 0), (300, 0, 1)] {
        let temp = crashed();
        chunk_file(&temp).set_len(len).unwrap();
        let output = open(&temp);
        assert_eq!((all(&output, &JOB).len(), output.losses().len()), (kept, losses), "{len}");
        let replayed = [batch(0, 10), batch(10, 10)];
        for batch in &replayed {
            output.write(&[new_batch(JOB, batch.clone())]).unwrap();
        }
        assert_eq!(all(&output, &JOB), replayed);
    }
}

#[test]
fn a_damaged_chunk_loses_only_its_own_lines() {
    let temp = crashed();
    chunk_file(&temp).write_all_at(b"damage", 100).unwrap();
    let output = open(&temp);
    assert_eq!((all(&output, &JOB), output.losses().len()), (vec![], 1));
    assert_eq!(output.read(DAY, &JOB, 10, 1).unwrap(), [batch(10, 10)]);
}
