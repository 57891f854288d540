//! Makes a replica pause, fail and crash at every failpoint, and checks that accepted jobs are kept and run.
//!
//! `tests/upgrade/build` builds the program with failpoints. `places.rs` lists them.

mod drive;
mod load;
mod newcomer;
mod offline;
mod places;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::harness::program::{STINT, stint_of};
use crate::harness::{Cluster, Options};

use drive::Drive;
use places::{OF_JOIN, OF_LEVEL, OF_RESTORE, PLACES, Part, Place};

/// Returns the program with failpoints. If it is missing, the test fails instead of being skipped.
fn failing() -> PathBuf {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/next-level/stint");
    assert!(path.is_file(), "{}: run tests/upgrade/build first", path.display());
    path.canonicalize().expect("invalid path")
}

/// Returns the name of every failpoint in the source code, once per occurrence.
fn names_in_code() -> Vec<String> {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates");
    let mut names = Vec::new();
    let mut left = vec![crates];
    while let Some(dir) = left.pop() {
        for entry in fs::read_dir(&dir).expect("I/O error") {
            let path = entry.expect("I/O error").path();
            if path.is_dir() && !path.ends_with("failpoint") {
                left.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let text = fs::read_to_string(&path).expect("I/O error");
                let found = text.split("failpoint!(\"").skip(1);
                names.extend(found.filter_map(|rest| Some(rest.split_once('"')?.0.to_owned())));
            }
        }
    }
    names
}

/// Returns the names of all listed failpoints.
fn names_in_list() -> Vec<&'static str> {
    let names = PLACES.iter().map(|place| place.name);
    names.chain(OF_RESTORE.iter().copied()).chain(OF_LEVEL).chain([OF_JOIN]).collect()
}

#[test]
fn list_matches_the_failpoints_in_the_code() {
    let in_code = names_in_code();
    let in_list = names_in_list();
    let code: BTreeSet<&str> = in_code.iter().map(String::as_str).collect();
    let list: BTreeSet<&str> = in_list.iter().copied().collect();
    assert_eq!(code, list);
    assert_eq!(
        (in_code.len(), in_list.len()),
        (code.len(), list.len()),
        "duplicate failpoint name"
    );
    assert!(list.len() >= 45, "only {} failpoints", list.len());
    for name in list {
        let owner = name.split("::").next().unwrap_or_default();
        let is_crate = ["storage", "consensus", "worker", "gateway", "stint"].contains(&owner);
        assert!(is_crate && name.split("::").count() == 3, "{name} is not crate::step::moment");
    }
}

/// Returns the failpoint names, and the name of their environment variable, that occur in an executable.
/// Matches prefixed with `stint_` are function symbols that only look like failpoints.
fn names_in(program: &Path) -> BTreeSet<String> {
    let names = format!("(stint_)?({}|STINT_FAILPOINTS_FILE)", names_in_list().join("|"));
    let grep =
        Command::new("grep").env("LC_ALL", "C").args(["-aohE", &names]).arg(program).output();
    let grep = grep.expect("grep failed");
    assert!(grep.stderr.is_empty(), "{grep:?}");
    let found = String::from_utf8_lossy(&grep.stdout);
    assert!(!found.is_empty(), "the search found no symbols at all in {}", program.display());
    found.lines().filter(|name| !name.starts_with("stint_")).map(str::to_owned).collect()
}

#[test]
fn normal_build_has_no_failpoints() {
    assert_eq!(names_in(Path::new(STINT)), BTreeSet::new());
}

#[test]
#[ignore = "needs the program from tests/upgrade/build"]
fn failpoint_build_has_all_failpoints() {
    let found = names_in(&failing());
    for name in names_in_list() {
        assert!(found.contains(name), "{name} is not in the program with failpoints");
    }
}

/// Actions in addition to the built-in ones.
const ACTIONS: &str = "\
    [actions.say]\ncommand = [\"sh\", \"-c\", \"echo one; echo two\"]\n\
    [actions.tick]\ncommand = [\"true\"]\n";

fn options() -> Options {
    Options { actions: ACTIONS, lease_ttl: "2s", ..Options::default() }
}

/// Triggers every action at every failpoint of this group, on one cluster under load.
fn reach_all(part: Part) {
    let mut drive = Drive::start(options());
    let load = load::start(&drive.cluster);
    for place in of(part) {
        drive.reach(place);
        drive.works();
    }
    load::end(load, &drive.cluster);
}

fn of(part: Part) -> impl Iterator<Item = &'static Place> {
    // For debugging a single failpoint. CI does not set this variable.
    let only = std::env::var("STINT_FAILPOINT").unwrap_or_default();
    PLACES.iter().filter(move |place| place.part == part && place.name.contains(&only))
}

#[test]
#[ignore = "needs the program from tests/upgrade/build"]
fn storage_log_failures_lose_nothing() {
    reach_all(Part::Log);
}

#[test]
#[ignore = "needs the program from tests/upgrade/build"]
fn storage_state_and_output_failures_lose_nothing() {
    reach_all(Part::State);
}

#[test]
#[ignore = "needs the program from tests/upgrade/build"]
fn consensus_failures_lose_nothing() {
    reach_all(Part::Consensus);
}

#[test]
#[ignore = "needs the program from tests/upgrade/build"]
fn worker_and_gateway_failures_lose_nothing() {
    reach_all(Part::Edge);
}

#[test]
#[ignore = "needs the program from tests/upgrade/build"]
fn snapshot_failures_lose_nothing() {
    reach_all(Part::Snapshot);
}

#[test]
#[ignore = "needs the program from tests/upgrade/build"]
fn membership_change_failures_lose_nothing() {
    reach_all(Part::Members);
}

#[test]
#[ignore = "needs the program from tests/upgrade/build"]
fn failed_restore_or_join_leaves_no_partial_replica() {
    let mut cluster = Cluster::start(&options());
    for _ in 0..5 {
        let id = cluster.submit(0, r#"{"action":"say"}"#);
        cluster.wait_for_status(0, &id, "done");
    }
    let file = cluster.dir().join("stint.backup");
    let name = file.to_str().expect("invalid name");
    let run = stint_of(&failing(), &["backup", name, "--address", &cluster.replicas[0].address]);
    assert_eq!(run.code, Some(0), "{run:?}");
    for place in OF_RESTORE {
        offline::restore(&cluster, &file, place);
    }
    for replica in &mut cluster.replicas {
        replica.program = failing();
    }
    offline::join(&mut cluster, &options());
}

#[test]
#[ignore = "needs the program from tests/upgrade/build"]
fn compaction_failures_stop_no_replica() {
    let mut drive = Drive::start(options());
    for place in of(Part::Sweep) {
        drive.reach(place);
        drive.works();
    }
}

#[test]
#[ignore = "needs the program from tests/upgrade/build"]
fn failed_feature_level_rise_is_retried() {
    Drive::prepare(options()).rise(OF_LEVEL);
}
