//! Data from a later version is rejected with instructions, before anything is modified.

#![cfg(all_tests)]

use std::fs;

use crate::support::cluster::path;
use crate::support::program::stint;
use crate::support::{Cluster, Options};

/// Replaces `from` with `to` in `format.toml`, and asserts that the replica refuses to start with these
/// messages.
fn assert_rejected(from: &str, to: &str, expected: &[&str]) {
    let mut cluster = Cluster::prepare(&Options::one_replica());
    let dir = cluster.replicas[0].data_dir.clone();
    let file = dir.join("format.toml");
    let text = fs::read_to_string(&file).expect("I/O error");
    assert!(text.contains(from), "{text}");
    fs::write(&file, text.replace(from, to)).expect("I/O error");
    let log = fs::read(dir.join("log/0000000001.seg")).expect("I/O error");
    cluster.spawn(0);
    let code = cluster.wait_for_exit(0);
    let output = cluster.log(0);
    assert!(code != Some(0) && code.is_some(), "{code:?} {output}");
    for expected in expected {
        assert!(output.contains(expected), "{expected}: {output}");
    }
    assert_eq!(
        fs::read(dir.join("log/0000000001.seg")).expect("I/O error"),
        log,
        "the log was modified"
    );
    let check = stint(&["config", "check", "--config", path(&cluster.replicas[0].config)]);
    assert!(check.code != Some(0) && check.err.contains(expected[0]), "{check:?}");
}

#[test]
fn newer_format_is_rejected() {
    assert_rejected("format = 2", "format = 3", &["format 3 is newer than 2", "run the version"]);
}

#[test]
fn newer_feature_level_is_rejected() {
    let level = "format = 2\nlevel = 99";
    let known = format!("supports levels up to {}", stint_core::Level::NEWEST.get());
    assert_rejected("format = 2", level, &["feature level 99 is needed", &known, "run"]);
}
