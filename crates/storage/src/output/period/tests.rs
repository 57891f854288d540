//! Tests of a kill between a change to sled and the next manifest.

use std::fs;
use std::path::Path;

use tempfile::TempDir;

use super::*;

const FIRST: [u8; 16] = [1; 16];
const SECOND: [u8; 16] = [2; 16];

fn batch() -> Batch {
    Batch { first_line: 0, line_count: 1, bytes: b"a line".to_vec() }
}

/// Creates a period with the synced output of two jobs.
fn synced_period(root: &Path) -> Period {
    let period = Period::create(0, 0, &root.join("0"), &root.join("manifest")).unwrap();
    for job in [FIRST, SECOND] {
        period.append(&job, &batch(), Layout::Pieces).unwrap();
    }
    period.sync().unwrap();
    period
}

/// Opens a copy of the files as a kill leaves them, when sled has written its changes and the manifest has not.
fn after_a_kill(period: &Period, root: &Path) -> (Result<Period, PeriodError>, TempDir) {
    period.catch_panic(|db| Ok(db.flush()?)).unwrap();
    let copy = TempDir::new().unwrap();
    let (dir, manifest) = (copy.path().join("0"), copy.path().join("manifest"));
    fs::create_dir(&dir).unwrap();
    fs::copy(root.join("manifest"), &manifest).unwrap();
    for name in names(&root.join("0")).unwrap().iter().filter(|name| *name != "blobs") {
        fs::copy(root.join("0").join(name), dir.join(name)).unwrap();
    }
    (Period::open(0, &dir, &manifest).unwrap(), copy)
}

fn delete_unsynced(period: &Period, job: &[u8; 16]) {
    period.delete_one(&mut lock_mutex(&period.progress), job).unwrap();
}

#[test]
fn a_kill_during_a_deletion_is_not_a_loss() {
    let root = TempDir::new().unwrap();
    let period = synced_period(root.path());
    delete_unsynced(&period, &FIRST);
    let (period, root) = after_a_kill(&period, root.path());
    let period = period.unwrap();
    assert_eq!(period.read(&FIRST, 0, 1).unwrap(), []);
    assert_eq!(period.read(&SECOND, 0, 1).unwrap(), [batch()]);
    // The manifest still covers both jobs.
    delete_unsynced(&period, &SECOND);
    assert_eq!(after_a_kill(&period, root.path()).0.unwrap().jobs(None, 9).unwrap().len(), 0);
}

#[test]
fn a_kill_after_a_batch_has_changed_its_layout_is_not_a_loss() {
    let root = TempDir::new().unwrap();
    let period = synced_period(root.path());
    period.append(&FIRST, &batch(), Layout::Whole).unwrap();
    let (period, root) = after_a_kill(&period, root.path());
    let period = period.unwrap();
    assert_eq!(period.read(&FIRST, 0, 1).unwrap(), [batch()]);
    // This removes a piece that the manifest does not cover.
    delete_unsynced(&period, &FIRST);
    assert_eq!(after_a_kill(&period, root.path()).0.unwrap().jobs(None, 9).unwrap(), [SECOND]);
}

#[test]
fn a_deletion_does_not_hide_the_loss_of_another_piece() {
    let root = TempDir::new().unwrap();
    let period = synced_period(root.path());
    delete_unsynced(&period, &FIRST);
    period.catch_panic(|db| Ok(db.remove(key(&SECOND, 0, 0))?)).unwrap();
    assert!(matches!(after_a_kill(&period, root.path()).0, Err(PeriodError::Damaged(_))));
}
