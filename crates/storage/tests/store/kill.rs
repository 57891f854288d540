//! Tests `kill -9` at random moments.

use std::fs;
use std::time::Duration;

use stint_storage::{Durable, Store};
use tempfile::TempDir;

use crate::child::JOB;
use crate::old_output::OldPeriod;
use crate::run::{ChildProcess, IDENTITY, Rng, content, rounds, wanted};
use crate::verify::Acknowledged;

#[test]
fn acknowledged_writes_survive_a_kill() {
    let dir = TempDir::new().unwrap();
    let mut acknowledged = Acknowledged::default();
    let mut rng = Rng::xorshift(1);
    for round in 1..=rounds(stint_test_rng::seeds(25).max(5)) {
        let mut child = ChildProcess::start("write", dir.path(), round);
        let mut lines = child.acknowledged_until(wanted(round), 1 + rng.below(80));
        lines.extend(child.kill_after(Duration::from_micros(rng.below(10_000))));
        acknowledged.add(&lines);
        acknowledged.verify(dir.path(), &format!("round {round}"));
    }
    assert_eq!(acknowledged.losses, [""; 0], "a kill alone loses no output");
    assert!(acknowledged.sweeps > 0 && acknowledged.shrinks > 0, "{acknowledged:?}");
}

#[test]
fn a_killed_migration_loses_no_output() {
    let (mut rng, lines) = (Rng::xorshift(3), 0..600);
    for round in 1..=rounds(8) {
        let dir = TempDir::new().unwrap();
        drop(Store::open(dir.path(), IDENTITY).unwrap());
        let mut old = OldPeriod::default();
        for line in lines.clone() {
            let add = if line % 2 == 0 { OldPeriod::add } else { OldPeriod::add_chunk };
            add(&mut old, &JOB, line, 1, &content(line, 5_000));
        }
        old.write(dir.path(), 1);
        for _ in 0..3 {
            let mut child = ChildProcess::start("migrate", dir.path(), round);
            child.acknowledged(1);
            child.kill_after(Duration::from_micros(rng.below(round * 20_000)));
        }
        let output = Store::open(dir.path(), IDENTITY).unwrap().output;
        for _ in 0..2 {
            let read = output.read(1, &JOB, 0, usize::MAX).unwrap().into_iter().map(|it| it.bytes);
            assert!(read.eq(lines.clone().map(|line| content(line, 5_000))), "round {round}");
            assert!(output.migrate(1, |jobs| Ok(Some(vec![true; jobs.len()]))).unwrap());
        }
        assert_eq!(output.losses(), [], "round {round}");
    }
}

#[test]
fn a_killed_creation_leaves_a_new_or_complete_store() {
    let mut rng = Rng::xorshift(2);
    for round in 1..=rounds(12) {
        let dir = TempDir::new().unwrap();
        let mut child = ChildProcess::start("create", dir.path(), round);
        let mut lines = child.acknowledged(1 + rng.below(10));
        lines.extend(child.kill_after(Duration::from_micros(rng.below(30_000))));
        for entry in fs::read_dir(dir.path()).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_str().unwrap().to_owned();
            let is_complete = Store::identity_of(&path).unwrap().is_some();
            assert!(
                is_complete || !lines.contains(&format!("end {name}")),
                "round {round}: {name}"
            );
            let store = Store::open(&path, IDENTITY).unwrap();
            assert_eq!(store.is_new(), !is_complete, "round {round}: {name}");
            store.log.put("vote", b"1", Durable::Now).unwrap();
            drop(store);
            let store = Store::open(&path, IDENTITY).unwrap();
            assert!(!store.is_new());
            assert_eq!(store.log.get("vote").unwrap().unwrap(), b"1");
        }
    }
}
