//! Tests of moving output from the databases of periods to segments.

use std::cell::Cell;

use super::{DAY, JOB, OTHER, add, batch, copy_of, lines, old, open};
use crate::Output;

fn migrate(output: &Output) {
    let is_kept = |jobs: &[[u8; 16]]| Ok(Some(jobs.iter().map(|job| *job != OTHER).collect()));
    assert!(output.migrate(DAY, is_kept).unwrap());
    assert!(output.periods().is_empty());
}

#[test]
fn a_migration_moves_only_the_kept_jobs() {
    let temp = old(|period| {
        add(period, &JOB, 0, 100);
        add(period, &OTHER, 0, 10);
        period.add_chunk(&JOB, 200, 10, &lines(200, 10));
    });
    let output = open(&temp);
    migrate(&output);
    let killed = copy_of(&temp);
    let output = open(&killed);
    assert_eq!(output.read(DAY, &JOB, 0, usize::MAX).unwrap(), [batch(0, 100)]);
    assert_eq!(output.read(DAY, &JOB, 200, usize::MAX).unwrap(), [batch(200, 10)]);
    assert_eq!(output.next_line(DAY, &OTHER, 0).unwrap(), None);
}

#[test]
fn a_resumed_migration_copies_each_batch_once() {
    let batches: Vec<_> = (0..30).map(|number| batch(number * 2_000, 2_000)).collect();
    let temp = old(|period| {
        for it in &batches {
            period.add_chunk(&JOB, it.first_line, it.line_count, &it.bytes);
        }
    });
    let output = open(&temp);
    let steps = Cell::new(0);
    let filter = |_: &[[u8; 16]]| Ok((steps.replace(steps.get() + 1) < 2).then(|| vec![true]));
    assert!(!output.migrate(DAY, filter).unwrap());
    drop(output);
    let output = open(&temp);
    for batch in &batches {
        assert!(
            output.read(DAY, &JOB, batch.first_line, 1).unwrap().first() == Some(batch),
            "the batch differs"
        );
    }
    migrate(&output);
    assert!(output.read(DAY, &JOB, 0, usize::MAX).unwrap() == batches, "the batches differ");
    output.measure().unwrap();
    assert!(output.bytes() < 3_100_000, "{}", output.bytes());
}

#[test]
fn a_loss_is_still_reported_after_a_migration() {
    let temp = old(|period| add(period, &JOB, 0, 10));
    std::fs::write(temp.file(&format!("periods/{DAY}.synced")), b"").unwrap();
    migrate(&open(&temp));
    let output = open(&temp);
    assert_eq!(output.losses().len(), 1);
    assert_eq!(output.read(DAY, &JOB, 0, 1).unwrap(), [batch(0, 10)]);
}
