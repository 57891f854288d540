//! Two builds that differ by one feature level. The newer one has a feature that needs that level.
//!
//! `tests/integration/upgrade/build` builds the newer one.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::support::program::{STINT, run_program};
use crate::support::{Cluster, Options, wait_for};

use super::load::Load;
use super::{ACTIONS, VERSION_CHECK_WAIT, leader_last, restart_as, wait_until_ready};

/// Returns the newer program. If it is missing, the test fails instead of being skipped.
fn newer() -> PathBuf {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/next-level/stint");
    assert!(path.is_file(), "{}: run tests/integration/upgrade/build first", path.display());
    let path = path.canonicalize().expect("invalid path");
    let version = run_program(&path, &["--version"]);
    assert!(version.out.contains("next-level"), "{version:?}");
    path
}

fn status(cluster: &Cluster, i: usize) -> Value {
    wait_for("the status", || {
        let response = cluster.get(i, "/api/v0/meta/cluster_status")?;
        if response.status == 200 { Ok(response.json()) } else { Err(format!("{response:?}")) }
    })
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
    let mut left = vec![dir.to_owned()];
    while let Some(dir) = left.pop() {
        for entry in fs::read_dir(dir).expect("I/O error") {
            let entry = entry.expect("I/O error");
            let metadata = entry.metadata().expect("I/O error");
            if metadata.is_dir() {
                left.push(entry.path());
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
    let response = cluster.post(i, NOTCHES, "").expect("request failed");
    assert_eq!(response.status, 503, "{response:?}");
    assert!(response.body.contains("needs feature level 7, but the cluster has 6"), "{response:?}");
}

#[test]
#[ignore = "needs the program from tests/integration/upgrade/build"]
fn feature_level_rises_once_all_replicas_support_it() {
    let (old, new) = (PathBuf::from(STINT), newer());
    let options = Options { actions: ACTIONS, lease_ttl: "5s", ..Options::default() };
    let mut cluster = Cluster::start(&options);
    let load = Load::start(&cluster);
    let [first, second, leader] = leader_last(&cluster)[..] else { panic!("three replicas") };
    wait_for_level(&cluster, first, 6);
    assert_eq!(cluster.post(first, NOTCHES, "").expect("request failed").status, 404);

    restart_as(&mut cluster, first, &new);
    let id = cluster.replicas[leader].id.clone();
    let seen =
        wait_for_warning(&cluster, first, "the feature level stays at 6 although 7 is available");
    assert!(warnings(&seen).contains(&format!("replica {id} runs version")), "{seen}");
    assert!(warnings(&seen).contains("replicas run different versions"), "{seen}");
    assert_eq!((&seen["featureLevel"], &seen["newestFeatureLevel"]), (&6.into(), &7.into()));
    wait_for_warning(&cluster, leader, "replicas run different versions");
    assert_feature_rejected(&cluster, first);

    // The newer version leads while an older replica remains, so the level must not rise.
    restart_as(&mut cluster, second, &new);
    let first_id = cluster.replicas[first].id.clone();
    let transfer = format!("/api/v0/meta/members/{first_id}/lead");
    let response = cluster.post(leader, &transfer, "").expect("request failed");
    assert_eq!(response.status, 204, "{response:?}");
    std::thread::sleep(VERSION_CHECK_WAIT);
    for i in [first, second, leader] {
        wait_for_level(&cluster, i, 6);
    }
    assert_feature_rejected(&cluster, first);
    assert_feature_rejected(&cluster, second);

    // A stopped replica is still a member, and still holds the level back.
    assert_eq!(cluster.stop(leader), Some(0));
    std::thread::sleep(VERSION_CHECK_WAIT);
    wait_for_warning(&cluster, first, "is available: replica");
    wait_for_level(&cluster, first, 6);

    cluster.replicas[leader].program.clone_from(&new);
    cluster.spawn(leader);
    wait_until_ready(&cluster, leader);
    for i in [first, second, leader] {
        wait_for_level(&cluster, i, 7);
        let response = cluster.post(i, NOTCHES, "").expect("request failed");
        assert_eq!(response.status, 200, "{response:?}");
    }
    for i in [first, second, leader] {
        assert_eq!(notches(&cluster, i), 3);
        wait_for("the version warnings to clear", || {
            let output = warnings(&status(&cluster, i));
            if output.contains("version") { Err(output) } else { Ok(()) }
        });
    }
    let figures = load.end();
    #[expect(clippy::print_stderr, reason = "prints the measurements")]
    {
        eprintln!("upgrade by one level: {figures:?}");
    }
    assert_downgrade_rejected(&mut cluster, leader, &old, &new);
    assert_old_replica_cannot_join(&mut cluster, first, &options, &old, &new);
    assert_old_version_cannot_restore(&cluster, first, &old, &new);
    assert_survives_restart(&mut cluster);
}

/// Asserts that the older version refuses a data directory of the newer one.
fn assert_downgrade_rejected(cluster: &mut Cluster, i: usize, old: &Path, new: &Path) {
    assert_eq!(cluster.stop(i), Some(0));
    let dir = cluster.replicas[i].data_dir.clone();
    let left = files(&dir);
    old.clone_into(&mut cluster.replicas[i].program);
    cluster.spawn(i);
    let code = cluster.wait_for_exit(i);
    let log = cluster.log_tail(i);
    assert!(code != Some(0) && log.contains("feature level 7 is needed"), "{code:?} {log}");
    assert!(log.contains("supports levels up to 6"), "{log}");
    assert_eq!(files(&dir), left, "the data directory was modified");

    new.clone_into(&mut cluster.replicas[i].program);
    cluster.spawn(i);
    wait_until_ready(cluster, i);
    assert_eq!(notches(cluster, i), 3);
}

fn assert_old_replica_cannot_join(
    cluster: &mut Cluster,
    by: usize,
    options: &Options,
    old: &Path,
    new: &Path,
) {
    let newcomer = cluster.new_replica(4, options);
    old.clone_into(&mut cluster.replicas[newcomer].program);
    let invitation = cluster.invite(by, "5m");
    let run = cluster.join(newcomer, &invitation);
    assert!(run.code != Some(0) && run.err.contains("the cluster has feature level 7"), "{run:?}");
    assert!(run.err.contains("supports levels up to 6"), "{run:?}");
    let is_logged = (0..3).any(|i| cluster.log(i).contains("the new replica's version is too old"));
    assert!(is_logged, "the rejecting member should log the reason");
    assert_eq!(cluster.members(by).expect("no members").len(), 3);

    // The same invitation works with the newer version.
    new.clone_into(&mut cluster.replicas[newcomer].program);
    let run = cluster.join(newcomer, &invitation);
    assert_eq!(run.code, Some(0), "{run:?}");
    cluster.spawn(newcomer);
    wait_until_ready(cluster, newcomer);
    assert_eq!(notches(cluster, newcomer), 3);
}

fn assert_old_version_cannot_restore(cluster: &Cluster, i: usize, old: &Path, new: &Path) {
    let file = cluster.dir().join("stint.backup");
    let name = file.to_str().expect("invalid name");
    // The older program can take the backup that it cannot restore.
    let run = run_program(old, &["backup", name, "--address", &cluster.replicas[i].address]);
    assert_eq!(run.code, Some(0), "{run:?}");
    assert!(run.err.contains("feature level 7"), "{run:?}");
    let config = cluster.dir().join("restored.toml");
    let text = fs::read_to_string(&cluster.replicas[0].config).expect("config I/O failed");
    let dir = cluster.dir().join("restored");
    let text = text
        .replace(
            cluster.replicas[0].data_dir.to_str().expect("invalid name"),
            dir.to_str().expect("invalid name"),
        )
        .replace("000102030405060708090a0b0c0d0e0f", "f0e0d0c0b0a090807060504030201000");
    fs::write(&config, text).expect("I/O error");
    let args = ["restore", "--config", config.to_str().expect("invalid name"), name];
    let run = run_program(old, &args);
    assert!(run.code != Some(0) && run.err.contains("feature level 7 is needed"), "{run:?}");
    assert!(!dir.join("format.toml").exists(), "no data directory should be created");
    let run = run_program(new, &args);
    assert_eq!(run.code, Some(0), "{run:?}");
    let format = fs::read_to_string(dir.join("format.toml")).expect("I/O error");
    assert!(format.contains("level = 7"), "{format}");
}

fn assert_survives_restart(cluster: &mut Cluster) {
    let all: Vec<_> = (0..cluster.replicas.len()).collect();
    for i in &all {
        cluster.kill(*i);
    }
    for i in &all {
        cluster.spawn(*i);
    }
    for i in &all {
        wait_until_ready(cluster, *i);
        wait_for_level(cluster, *i, 7);
        assert_eq!(notches(cluster, *i), 3);
    }
}
