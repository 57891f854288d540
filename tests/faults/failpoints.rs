//! Makes a replica pause, fail and crash at every failpoint, and checks that accepted jobs are kept and run.
//!
//! `tests/faults/failpoints/build` builds the program with failpoints. `catalog.rs` lists them.
//!
//! Run these tests with `--test-threads=4`; they take minutes. `STINT_FAILPOINT=checkpoint` selects the
//! failpoints whose name contains that word.

#![cfg(all_tests)]

mod catalog;
mod driver;
mod half_done;
mod level;
mod load;
mod newcomer;
mod offline;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use crate::support::program::{STINT, failpoints_program, run_program};
use crate::support::{Cluster, Options};

use catalog::{FAILPOINTS, Failpoint, Group, JOIN_FAILPOINT, LEVEL_FAILPOINTS, RESTORE_FAILPOINTS};
use driver::Driver;

/// Returns the name of every failpoint in the source code, once per occurrence.
fn names_in_code() -> Vec<String> {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates");
    let mut names = Vec::new();
    let mut unvisited = vec![crates];
    while let Some(dir) = unvisited.pop() {
        for entry in fs::read_dir(&dir).expect("I/O error") {
            let path = entry.expect("I/O error").path();
            if path.is_dir() && !path.ends_with("failpoint") {
                unvisited.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let text = fs::read_to_string(&path).expect("I/O error");
                let calls = text.split("failpoint!(\"").skip(1);
                names.extend(calls.filter_map(|rest| Some(rest.split_once('"')?.0.to_owned())));
            }
        }
    }
    names
}

/// Returns the names of all listed failpoints.
fn names_in_list() -> Vec<&'static str> {
    let names = FAILPOINTS.iter().map(|failpoint| failpoint.name);
    names
        .chain(RESTORE_FAILPOINTS.iter().copied())
        .chain(LEVEL_FAILPOINTS)
        .chain([JOIN_FAILPOINT])
        .collect()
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
        let crate_name = name.split("::").next().unwrap_or_default();
        let is_crate = ["storage", "consensus", "worker", "gateway", "stint"].contains(&crate_name);
        assert!(is_crate && name.split("::").count() == 3, "{name} is not crate::step::moment");
    }
}

/// Returns the failpoint names, and the name of their environment variable, that occur in an executable.
/// Matches prefixed with `stint_` are function symbols that only look like failpoints.
fn names_in(program: &Path) -> BTreeSet<String> {
    // Every build contains this text, so finding it shows that the search works.
    const CONTROL: &str = "STINT_LEASE";
    let names = format!("(stint_)?({}|STINT_FAILPOINTS_FILE|{CONTROL})", names_in_list().join("|"));
    let grep =
        Command::new("grep").env("LC_ALL", "C").args(["-aohE", &names]).arg(program).output();
    let grep = grep.expect("grep failed");
    assert!(grep.stderr.is_empty(), "{grep:?}");
    let matches = String::from_utf8_lossy(&grep.stdout);
    assert!(matches.contains(CONTROL), "{CONTROL} is not in {}", program.display());
    let names = matches.lines().filter(|name| !name.starts_with("stint_") && *name != CONTROL);
    names.map(str::to_owned).collect()
}

#[test]
fn normal_build_has_no_failpoints() {
    assert_eq!(names_in(Path::new(STINT)), BTreeSet::new());
}

#[test]
#[ignore = "needs the program from tests/faults/failpoints/build"]
fn failpoint_build_has_all_failpoints() {
    let names = names_in(&failpoints_program());
    for name in names_in_list() {
        assert!(names.contains(name), "{name} is not in the program with failpoints");
    }
}

/// Actions in addition to the built-in ones. `say` pauses so that its first line is sent before its result.
const ACTIONS: &str = "\
    [actions.say]\ncommand = [\"sh\", \"-c\", \"echo one; sleep 0.3; echo two\"]\n\
    [actions.tick]\ncommand = [\"true\"]\n";

fn options() -> Options {
    Options { actions: ACTIONS, lease_ttl: "2s", ..Options::default() }
}

/// Triggers every action at every failpoint of this group, on one cluster under load.
fn exercise_all(group: Group) {
    let mut driver = Driver::start(options());
    let load = load::start(&driver.cluster);
    for failpoint in failpoints_of(group) {
        driver.exercise(failpoint);
        driver.assert_runs_jobs();
    }
    load::stop_and_check(load, &driver.cluster);
}

fn failpoints_of(group: Group) -> impl Iterator<Item = &'static Failpoint> {
    // For debugging a single failpoint. CI does not set this variable.
    let only = std::env::var("STINT_FAILPOINT").unwrap_or_default();
    FAILPOINTS
        .iter()
        .filter(move |failpoint| failpoint.group == group && failpoint.name.contains(&only))
}

#[test]
#[ignore = "needs the program from tests/faults/failpoints/build"]
fn storage_log_failures_lose_nothing() {
    exercise_all(Group::Log);
}

#[test]
#[ignore = "needs the program from tests/faults/failpoints/build"]
fn storage_state_and_output_failures_lose_nothing() {
    exercise_all(Group::State);
}

#[test]
#[ignore = "needs the program from tests/faults/failpoints/build"]
fn consensus_failures_lose_nothing() {
    exercise_all(Group::Consensus);
}

#[test]
#[ignore = "needs the program from tests/faults/failpoints/build"]
fn worker_and_gateway_failures_lose_nothing() {
    exercise_all(Group::WorkerAndGateway);
}

#[test]
#[ignore = "needs the program from tests/faults/failpoints/build"]
fn snapshot_failures_lose_nothing() {
    exercise_all(Group::Snapshot);
}

#[test]
#[ignore = "needs the program from tests/faults/failpoints/build"]
fn membership_change_failures_lose_nothing() {
    exercise_all(Group::Members);
}

#[test]
#[ignore = "needs the program from tests/faults/failpoints/build"]
fn failed_restore_or_join_leaves_no_partial_replica() {
    let mut cluster = Cluster::start(&options());
    for _ in 0..5 {
        cluster.run_job(0, r#"{"action":"say"}"#);
    }
    let file = cluster.dir().join("stint.backup");
    let name = file.to_str().expect("invalid path");
    run_program(
        &failpoints_program(),
        &["backup", name, "--address", &cluster.replicas[0].address],
    )
    .assert_code(0);
    for failpoint in RESTORE_FAILPOINTS {
        offline::restore(&cluster, &file, failpoint);
    }
    for replica in &mut cluster.replicas {
        replica.program = failpoints_program();
    }
    offline::join(&mut cluster, &options());
}

#[test]
#[ignore = "needs the program from tests/faults/failpoints/build"]
fn compaction_failures_stop_no_replica() {
    let mut driver = Driver::start(options());
    for failpoint in failpoints_of(Group::Compaction) {
        driver.exercise(failpoint);
        driver.assert_runs_jobs();
    }
}

#[test]
#[ignore = "needs the program from tests/faults/failpoints/build"]
fn failed_feature_level_rise_is_retried() {
    Driver::prepare(options()).exercise_level_rise(LEVEL_FAILPOINTS);
}
