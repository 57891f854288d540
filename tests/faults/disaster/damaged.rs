//! `stint restore` validates the whole backup before it writes anything, and rejects unusable input.

#![cfg(all_tests)]

use std::fs;
use std::path::{Path, PathBuf};

use super::{back_up, options};
use crate::support::cluster::{CLUSTER_ID, RESTORED_CLUSTER_ID, path};
use crate::support::program::stint;
use crate::support::{Cluster, Options};

/// Returns a cluster, a backup of it, and a configuration for restoring that backup.
fn backup() -> (Cluster, PathBuf, PathBuf) {
    let cluster = Cluster::start(&Options { replicas: 1, ..options() });
    cluster.run_job(0, r#"{"action":"say","parameters":{"LINES":"5000"}}"#);
    let file = cluster.dir().join("stint.backup");
    back_up(&cluster, &file);
    let config = cluster.restore_config(&cluster.dir().join("new"));
    (cluster, file, config)
}

/// Asserts that a restore fails without creating a data directory, and returns its stderr.
fn assert_restore_fails(config: &Path, file: &Path) -> String {
    let run = stint(&["restore", "--config", path(config), path(file)]).assert_code(1);
    assert!(!config.with_file_name("new").join("format.toml").exists(), "{run:?}");
    run.err
}

#[test]
fn damaged_or_newer_backup_is_rejected_before_writing() {
    let (cluster, file, config) = backup();
    let intact = fs::read(&file).expect("I/O error");
    let damaged_file = cluster.dir().join("other");
    let mut flipped = intact.clone();
    let middle = intact.len() / 2;
    flipped[middle] ^= 1;
    let mut newer = b"STINTBAK\x63\0\0\0".to_vec();
    // Give the header for format 99 a valid checksum, so that only the format is wrong.
    newer.extend_from_slice(&crc32fast::hash(&newer).to_le_bytes());
    newer.extend_from_slice(&intact[16..]);
    for (bytes, expected) in [
        (flipped, "does not match its checksum"),
        (intact[..intact.len() - 1].to_vec(), "truncated"),
        (intact[..middle].to_vec(), "truncated"),
        (newer, "format 99, newer than 1"),
        (b"no backup at all".to_vec(), "is not a stint backup"),
    ] {
        fs::write(&damaged_file, bytes).expect("I/O error");
        let stderr = assert_restore_fails(&config, &damaged_file);
        assert!(stderr.contains(expected), "{stderr}");
        assert!(!config.with_file_name("new").exists(), "no directory should be created");
    }
    let stderr = assert_restore_fails(&config, &cluster.dir().join("nowhere"));
    assert!(stderr.contains("No such file"), "{stderr}");
}

#[test]
fn restore_rejects_a_used_directory_or_the_old_id() {
    let (cluster, file, config) = backup();
    let dir = config.with_file_name("new");
    fs::create_dir(&dir).expect("I/O error");
    fs::write(dir.join("notes.txt"), "mine").expect("I/O error");
    let stderr = assert_restore_fails(&config, &file);
    assert!(stderr.contains("not empty") && stderr.contains("notes.txt"), "{stderr}");
    fs::remove_file(dir.join("notes.txt")).expect("I/O error");

    let old_id = fs::read_to_string(&config).expect("I/O error");
    let old_id = old_id.replace(RESTORED_CLUSTER_ID, CLUSTER_ID);
    let old_id_config = cluster.dir().join("same.toml");
    fs::write(&old_id_config, old_id).expect("I/O error");
    let stderr = assert_restore_fails(&old_id_config, &file);
    assert!(stderr.contains("put a new id"), "{stderr}");

    // An empty directory is accepted, because it may be a mount point.
    stint(&["restore", "--config", path(&config), path(&file)]).assert_code(0);
    let stderr = stint(&["restore", "--config", path(&config), path(&file)]).err;
    assert!(stderr.contains("not empty"), "{stderr}");
}

#[test]
fn backup_never_overwrites_a_file() {
    let (cluster, file, _) = backup();
    let before = fs::read(&file).expect("I/O error");
    let run = cluster.stint(&["backup", path(&file)]).assert_code(1);
    assert!(run.err.contains("file already exists"), "{run:?}");
    assert_eq!(fs::read(&file).expect("I/O error"), before);
}
