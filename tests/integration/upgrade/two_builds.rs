//! Two builds that differ by one feature level. The newer one has a feature that needs that level.
//!
//! `tests/integration/upgrade/build` builds the newer one.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::support::program::{STINT, next_level_program, run_program};
use crate::support::{Cluster, Options, print, wait_for};

use super::load::Load;
use super::{ACTIONS, VERSION_CHECK_WAIT, leader_last, restart_as, wait_until_ready};

/// Returns the newer program. If it is missing, the test fails instead of being skipped.
fn newer() -> PathBuf {
    let path = next_level_program();
    let version = run_program(&path, &["--version"]);
    assert!(version.out.contains("next-level"), "{version:?}");
    path
}

fn status(cluster: &Cluster, i: usize) -> Value {
    cluster.get_with_retry(i, "/api/v0/meta/cluster_status")
}

fn warnings(status: &Value) -> String {
    status["clusterWarnings"].to_string()
}

/// Waits until the warnings of replica `i` contain `text`.
fn wait_for_warning(cluster: &Cluster, i: usize, text: &str) -> Value {
    wait_for(&format!("replica {i} to warn: {text}"), || {
        let status = status(cluster, i);
        if warnings(&status).contains(text) { Ok(status) } else { Err(status) }
    })
}

fn wait_for_level(cluster: &Cluster, i: usize, level: u64) {
    wait_for(&format!("replica {i} to have level {level}"), || {
        let status = status(cluster, i);
        if status["featureLevel"] == level { Ok(()) } else { Err(status) }
    });
}

/// Returns the size and modification time of every file in a data directory.
fn files(dir: &Path) -> BTreeMap<PathBuf, (u64, std::time::SystemTime)> {
    let mut all = BTreeMap::new();
    let mut unvisited = vec![dir.to_owned()];
    while let Some(dir) = unvisited.pop() {
        for entry in fs::read_dir(dir).expect("I/O error") {
            let entry = entry.expect("I/O error");
            let metadata = entry.metadata().expect("I/O error");
            if metadata.is_dir() {
                unvisited.push(entry.path());
            } else {
                let modified = metadata.modified().expect("invalid time");
                all.insert(entry.path(), (metadata.len(), modified));
            }
        }
    }
    all
}

const NOTCHES: &str = "/api/v0/meta/notches";

fn notches(cluster: &Cluster, i: usize) -> u64 {
    let response = cluster.get(i, NOTCHES).expect("request failed");
    response.json()["notches"].as_u64().unwrap_or_else(|| panic!("{response:?}"))
}

/// Asserts that replica `i` rejects the new feature and gives the reason.
fn assert_feature_rejected(cluster: &Cluster, i: usize) {
    let response = cluster.assert_post(i, NOTCHES, "", 503);
    assert!(response.body.contains("needs feature level 8, but the cluster has 7"), "{response:?}");
}

#[test]
#[ignore = "needs the program from tests/integration/upgrade/build"]
fn feature_level_rises_once_all_replicas_support_it() {
    let (old, new) = (PathBuf::from(STINT), newer());
    let options = Options { actions: ACTIONS, lease_ttl: "5s", ..Options::default() };
    let mut cluster = Cluster::start(&options);
    let load = Load::start(&cluster);
    let [first, second, leader] = leader_last(&cluster)[..] else { panic!("three replicas") };
    wait_for_level(&cluster, first, 7);
    cluster.assert_post(first, NOTCHES, "", 404);

    restart_as(&mut cluster, first, &new);
    let id = cluster.replicas[leader].id.clone();
    let report =
        wait_for_warning(&cluster, first, "the feature level stays at 7 although 8 is available");
    assert!(warnings(&report).contains(&format!("replica {id} runs version")), "{report}");
    assert!(warnings(&report).contains("replicas run different versions"), "{report}");
    assert_eq!((&report["featureLevel"], &report["newestFeatureLevel"]), (&7.into(), &8.into()));
    wait_for_warning(&cluster, leader, "replicas run different versions");
    assert_feature_rejected(&cluster, first);

    // The newer version leads while an older replica remains, so the level must not rise.
    restart_as(&mut cluster, second, &new);
    let first_id = cluster.replicas[first].id.clone();
    let transfer = format!("/api/v0/meta/members/{first_id}/lead");
    cluster.assert_post(leader, &transfer, "", 204);
    std::thread::sleep(VERSION_CHECK_WAIT);
    for i in [first, second, leader] {
        wait_for_level(&cluster, i, 7);
    }
    assert_feature_rejected(&cluster, first);
    assert_feature_rejected(&cluster, second);

    // A stopped replica is still a member, and still holds the level back.
    assert_eq!(cluster.stop(leader), Some(0));
    std::thread::sleep(VERSION_CHECK_WAIT);
    wait_for_warning(&cluster, first, "is available: replica");
    wait_for_level(&cluster, first, 7);

    cluster.replicas[leader].program.clone_from(&new);
    cluster.spawn(leader);
    wait_until_ready(&cluster, leader);
    for i in [first, second, leader] {
        wait_for_level(&cluster, i, 8);
        cluster.assert_post(i, NOTCHES, "", 200);
    }
    for i in [first, second, leader] {
        assert_eq!(notches(&cluster, i), 3);
        wait_for("the version warnings to clear", || {
            let output = warnings(&status(&cluster, i));
            if output.contains("version") { Err(output) } else { Ok(()) }
        });
    }
    let figures = load.stop();
    print(&format!("upgrade by one level: {figures:?}"));
    assert_downgrade_rejected(&mut cluster, leader, &old, &new);
    assert_old_replica_cannot_join(&mut cluster, first, &options, &old, &new);
    assert_old_version_cannot_restore(&cluster, first, &old, &new);
    assert_survives_restart(&mut cluster);
}

/// Asserts that the older version refuses a data directory of the newer one.
fn assert_downgrade_rejected(cluster: &mut Cluster, i: usize, old: &Path, new: &Path) {
    assert_eq!(cluster.stop(i), Some(0));
    let dir = cluster.replicas[i].data_dir.clone();
    let before = files(&dir);
    old.clone_into(&mut cluster.replicas[i].program);
    cluster.spawn(i);
    let code = cluster.wait_for_exit(i);
    let log = cluster.log_tail(i);
    assert!(code != Some(0) && log.contains("feature level 8 is needed"), "{code:?} {log}");
    assert!(log.contains("supports levels up to 7"), "{log}");
    assert_eq!(files(&dir), before, "the data directory was modified");

    new.clone_into(&mut cluster.replicas[i].program);
    cluster.spawn(i);
    wait_until_ready(cluster, i);
    assert_eq!(notches(cluster, i), 3);
}

fn assert_old_replica_cannot_join(
    cluster: &mut Cluster,
    via: usize,
    options: &Options,
    old: &Path,
    new: &Path,
) {
    let newcomer = cluster.new_replica(4, options);
    old.clone_into(&mut cluster.replicas[newcomer].program);
    let invitation = cluster.invite(via, "5m");
    let run = cluster.join(newcomer, &invitation);
    assert!(run.code != Some(0) && run.err.contains("the cluster has feature level 8"), "{run:?}");
    assert!(run.err.contains("supports levels up to 7"), "{run:?}");
    let is_logged = (0..3).any(|i| cluster.log(i).contains("the new replica's version is too old"));
    assert!(is_logged, "the rejecting member should log the reason");
    assert_eq!(cluster.members(via).expect("no members").len(), 3);

    // The same invitation works with the newer version.
    new.clone_into(&mut cluster.replicas[newcomer].program);
    cluster.join(newcomer, &invitation).assert_code(0);
    cluster.spawn(newcomer);
    wait_until_ready(cluster, newcomer);
    assert_eq!(notches(cluster, newcomer), 3);
}

fn assert_old_version_cannot_restore(cluster: &Cluster, i: usize, old: &Path, new: &Path) {
    let file = cluster.dir().join("stint.backup");
    let name = file.to_str().expect("invalid path");
    // The older program can take the backup that it cannot restore.
    let run = run_program(old, &["backup", name, "--address", &cluster.replicas[i].address])
        .assert_code(0);
    assert!(run.err.contains("feature level 8"), "{run:?}");
    let dir = cluster.dir().join("restored");
    let config = cluster.restore_config(&dir);
    let args = ["restore", "--config", config.to_str().expect("invalid path"), name];
    let run = run_program(old, &args);
    assert!(run.code != Some(0) && run.err.contains("feature level 8 is needed"), "{run:?}");
    assert!(!dir.join("format.toml").exists(), "no data directory should be created");
    run_program(new, &args).assert_code(0);
    let format = fs::read_to_string(dir.join("format.toml")).expect("I/O error");
    assert!(format.contains("level = 8"), "{format}");
}

fn assert_survives_restart(cluster: &mut Cluster) {
    cluster.restart_all();
    for i in 0..cluster.replicas.len() {
        wait_until_ready(cluster, i);
        wait_for_level(cluster, i, 8);
        assert_eq!(notches(cluster, i), 3);
    }
}
