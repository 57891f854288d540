//! Tests of sled databases after a power cut, a kill or disk corruption.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use crate::checked::seal;
use crate::output::sled_file;
use crate::testing::{Rng, TestDir};
use crate::{Error, Output};

use super::old_output::digest;
use super::{DAY, JOB, add, append, batch, fresh, old, open};

const BATCHES: u64 = 200;

/// Returns a cleanly closed store with synced batches.
fn closed() -> TestDir {
    old(|period| (0..BATCHES).for_each(|number| add(period, &JOB, number * 10, 10)))
}

/// Counts the stored batches, and asserts that each is intact.
fn count(output: &Output) -> usize {
    let there = |first: &u64| {
        let read = output.read(DAY, &JOB, *first, 1).unwrap();
        assert!(
            read.is_empty() || read == [batch(*first, 10)],
            "batch {first} has the wrong contents"
        );
        !read.is_empty()
    };
    (0..BATCHES * 10).step_by(10).filter(there).count()
}

/// Asserts that the store opens and works, and that any loss is reported. Returns whether there was a loss.
fn opens_and_works(temp: &TestDir, what: &str) -> bool {
    let output = open(temp);
    let readable = count(&output);
    assert!(output.migrate(DAY, |jobs| Ok(Some(vec![true; jobs.len()]))).unwrap());
    let count = count(&output);
    assert!(count >= readable.min(1), "{what}: the migration has saved nothing");
    let losses = output.losses();
    let is_lost = !losses.is_empty();
    assert!(
        is_lost || count == usize::try_from(BATCHES).unwrap(),
        "{what}: {count} batches are there, and nothing was reported"
    );
    let far = BATCHES * 100;
    append(&output, &JOB, far, 10);
    output.sync().unwrap();
    drop(output);

    let output = open(temp);
    assert_eq!(output.read(DAY, &JOB, far, 1).unwrap(), [batch(far, 10)], "{what}");
    assert_eq!(output.losses(), losses, "{what}: a loss is remembered");
    if let Some(loss) = losses.first() {
        assert_eq!(loss.period, DAY, "{what}");
        output.recovered(DAY).unwrap();
        assert_eq!(output.losses(), []);
        assert!(
            loss.quarantine_dir.as_ref().is_none_or(|quarantine_dir| !quarantine_dir.exists()),
            "{what}"
        );
        drop(output);
        assert_eq!(open(temp).losses(), [], "{what}");
    }
    is_lost
}

fn lost(temp: &TestDir, what: &str) {
    assert!(opens_and_works(temp, what), "{what}: not reported");
}

#[test]
fn a_newer_manifest_is_rejected_and_left_unchanged() {
    let temp = closed();
    let path = temp.file("periods").join(format!("{DAY}.synced"));
    let sealed = fs::read(&path).unwrap();
    let body = [&sealed[4..], &[0; 4], b"more"].concat();
    let newer = seal(b"period", &body);
    fs::write(&path, &newer).unwrap();
    let error = Output::open(temp.dir.path(), Arc::clone(&temp.lock)).err().expect("opening fails");
    assert!(matches!(error, Error::NewerFormat { .. }), "{error}");
    assert!(error.to_string().contains("run the version that wrote it"), "{error}");
    assert_eq!(fs::read(&path).unwrap(), newer);
    fs::write(&path, sealed).unwrap();
    assert!(!opens_and_works(&temp, "a current manifest"));
}

fn db(temp: &TestDir) -> std::path::PathBuf {
    temp.file("output").join(DAY.to_string()).join("db")
}

fn flip(path: &Path, rng: &mut Rng, count: usize) {
    let mut bytes = fs::read(path).unwrap();
    // The tail of the file is unused, so corruption there would have no effect.
    let used = bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    for _ in 0..count {
        let at = rng.index(used);
        bytes[at] ^= 1 << rng.below(8);
    }
    fs::write(path, bytes).unwrap();
}

#[test]
fn flipped_bytes_are_never_read_as_lines() {
    let mut losses = 0;
    for seed in 1..=12 {
        let temp = closed();
        let mut rng = Rng::xorshift(seed);
        let count = [1, 10, 100][rng.index(3)];
        flip(&db(&temp), &mut rng, count);
        losses += usize::from(opens_and_works(&temp, &format!("seed {seed}, {count} flips")));
    }
    assert!(losses > 0, "no flip caused a loss");
}

#[test]
fn a_truncated_database_is_reported() {
    for part in [1, 2, 3] {
        let temp = closed();
        let file = fs::File::options().write(true).open(db(&temp)).unwrap();
        file.set_len(file.metadata().unwrap().len() * part / 4).unwrap();
        drop(file);
        // sled also keeps data in its startup snapshot, so the truncation may lose nothing.
        opens_and_works(&temp, &format!("{part} of 4 parts left"));
    }
    let temp = closed();
    fs::File::options().write(true).open(db(&temp)).unwrap().set_len(0).unwrap();
    lost(&temp, "an empty file");
}

#[test]
fn a_missing_or_empty_directory_is_reported() {
    let temp = closed();
    let dir = temp.file("output").join(DAY.to_string());
    fs::remove_dir_all(&dir).unwrap();
    lost(&temp, "no directory");
    let temp = closed();
    let dir = temp.file("output").join(DAY.to_string());
    fs::remove_dir_all(&dir).unwrap();
    fs::create_dir(&dir).unwrap();
    lost(&temp, "an empty directory");
    let temp = closed();
    fs::remove_dir_all(temp.file("output")).unwrap();
    lost(&temp, "no output at all");
}

#[test]
fn an_older_copy_of_a_database_is_reported() {
    let (temp, older) = (closed(), old(|period| add(period, &JOB, 0, 10)));
    let dir = db(&older).with_file_name("");
    sled_file::open(&dir).unwrap().insert("synced", &1_u64.to_le_bytes()).unwrap();
    fs::remove_dir_all(db(&temp).with_file_name("")).unwrap();
    fs::rename(dir, db(&temp).with_file_name("")).unwrap();
    lost(&temp, "an older copy");
}

/// Returns a store with synced batches as a kill would leave it, without the closed flag.
fn killed() -> TestDir {
    old(|period| {
        (0..BATCHES).for_each(|number| add(period, &JOB, number * 10, 10));
        period.is_killed = true;
    })
}

/// Removes a piece from the database, and returns its digest.
fn remove_piece(temp: &TestDir) -> u64 {
    let db = sled_file::open(&db(temp).with_file_name("")).unwrap();
    let (key, value) = db.iter().nth(9).unwrap().unwrap();
    db.remove(&key).unwrap();
    db.flush().unwrap();
    digest(&key, &value)
}

#[test]
fn a_synced_batch_missing_after_a_kill_is_reported() {
    assert!(!opens_and_works(&killed(), "a kill"), "nothing is missing");
    let temp = killed();
    remove_piece(&temp);
    lost(&temp, "a missing batch");
}

#[test]
fn a_kill_during_a_deletion_is_not_a_loss() {
    for lost_pieces in [0, 1] {
        let temp = killed();
        let entry = [2, 2, remove_piece(&temp)].map(u64::to_le_bytes).concat();
        fs::write(db(&temp).with_file_name("removals"), entry).unwrap();
        if lost_pieces > 0 {
            remove_piece(&temp);
        }
        let output = open(&temp);
        assert_eq!(count(&output), usize::try_from(BATCHES).unwrap() - 1 - lost_pieces);
        assert_eq!(output.losses().len(), lost_pieces);
    }
}

#[test]
fn a_database_is_verified_after_this_version_has_opened_it() {
    let temp = closed();
    count(&open(&temp));
    remove_piece(&temp);
    lost(&temp, "a missing batch");
}

#[test]
fn a_corrupt_manifest_is_reported_as_a_loss() {
    let temp = closed();
    fs::write(temp.file("periods").join(format!("{DAY}.synced")), b"").unwrap();
    lost(&temp, "an empty manifest");
}

#[test]
fn an_unfinished_startup_snapshot_is_removed() {
    let temp = closed();
    let left = db(&temp).with_file_name("snap.0000000000000042.generating");
    fs::write(&left, b"half").unwrap();
    assert!(!opens_and_works(&temp, "snap.generating"), "no output was lost");
    assert!(!left.exists());
}

#[test]
fn an_interrupted_period_creation_is_discarded() {
    let (temp, output) = fresh();
    drop(output);
    let dir = temp.file("output").join(DAY.to_string());
    fs::create_dir(&dir).unwrap();
    fs::write(dir.join("db"), b"half").unwrap();
    fs::create_dir(temp.file("output/19000.dropped")).unwrap();
    let output = open(&temp);
    assert_eq!(output.losses(), []);
    append(&output, &JOB, 0, 10);
    assert_eq!(output.read(DAY, &JOB, 0, 1).unwrap(), [batch(0, 10)]);
    assert!(!temp.file("output/19000.dropped").exists());
}
