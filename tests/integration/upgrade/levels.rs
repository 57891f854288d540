//! The feature level in a cluster that is upgraded from a released program: when it rises, and what the released
//! program can no longer do afterwards.

#![cfg(all_tests)]

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;
use stint_core::Level;

use crate::support::cluster::path;
use crate::support::program::{STINT, run_program, stint};
use crate::support::{Cluster, Options, print, wait_for};

use super::floor::older_releases;
use super::load::Load;
use super::{ACTIONS, last_release, leader_last, mixed_cluster, restart_as, wait_until_ready};

const NEWEST: u32 = Level::NEWEST.get();

/// Long enough for the leader to check the versions several times. Used to show that something does not
/// happen.
const VERSION_CHECK_WAIT: Duration = Duration::from_secs(3);

/// A released program, and the newest level that it supports.
struct Release {
    program: PathBuf,
    level: u32,
}

#[test]
#[ignore = "needs the released programs that STINT_RELEASED names"]
fn feature_level_rises_once_all_replicas_support_it() {
    let mut cluster = mixed_cluster(&last_release(), 3);
    cluster.spawn_all();
    cluster.wait_for_newest_level();
    let level = serde_json::from_value(status(&cluster, 0)["featureLevel"].clone());
    let old = Release { program: last_release(), level: level.expect("invalid level") };
    assert!(old.level < NEWEST, "the last release has the newest level");
    let load = Load::start(&cluster);
    upgrade(&mut cluster, &old);
    print(&format!("upgrade from level {}: {:?}", old.level, load.stop()));
    let jobs = [0, 1, 2].map(|i| cluster.run_job(i, r#"{"action":"talk"}"#));

    assert_downgrade_rejected(&mut cluster, 2, &old);
    assert_old_replica_cannot_join(&mut cluster, 0, &old);
    assert_old_version_cannot_restore(&cluster, &old);
    assert_upgraded(&cluster, &jobs);
    cluster.restart_all();
    assert_upgraded(&cluster, &jobs);
}

#[test]
#[ignore = "needs the released programs that STINT_RELEASED names"]
fn a_release_below_the_floor_cannot_enter_a_cluster() {
    let program = older_releases().pop().expect("there is one");
    let old = Release { program, level: Level::FLOOR.get() - 1 };
    let mut cluster = Cluster::start(&Options { actions: ACTIONS, ..Options::default() });
    cluster.wait_for_newest_level();
    assert_downgrade_rejected(&mut cluster, 2, &old);
    assert_old_replica_cannot_join(&mut cluster, 0, &old);
    assert_old_version_cannot_restore(&cluster, &old);
}

#[test]
#[ignore = "needs the released programs that STINT_RELEASED names"]
fn a_held_level_keeps_the_way_back_open() {
    let mut cluster = mixed_cluster(&last_release(), 3);
    cluster.spawn_all();
    cluster.wait_for_newest_level();
    let clean = cluster.stint_ok(&["upgrade", "--check"]).out;
    assert!(clean.starts_with("nothing to do before"), "{clean}");
    cluster.apply(
        "[actions.export]\ndescription = 'no tar'\nshell = 'echo $STINT_SCHEDULED_DATE'\nschedules = [{ schedule = '0 0 1 1 *' }]\n\
         [actions.archive]\nsteps.pack.shell = 'tar cf a.tar /srv'\nschedules = [{ schedule = '0 0 2 1 *', overlap = 'skip' }]",
    );
    cluster.run_job(0, r#"{"action":"tick","priority":90}"#);
    let found = cluster.stint(&["upgrade", "--check"]).assert_code(1).out;
    let named: Vec<_> = found.lines().filter_map(|line| line.strip_prefix("  ")).collect();
    assert_eq!(named, ["action tick", "action archive.pack"], "{found}");
    let (before, load) = (policies(&cluster), Load::start(&cluster));

    for (program, is_held) in [(STINT.into(), true), (last_release(), false), (STINT.into(), true)]
    {
        for i in leader_last(&cluster) {
            hold_level(&cluster, i, is_held);
            restart_as(&mut cluster, i, &program);
        }
        load.wait_for_more(20);
        std::thread::sleep(VERSION_CHECK_WAIT);
        wait_for_level(&cluster, 0, NEWEST - 1);
    }
    let [first, second, leader] = leader_last(&cluster)[..] else { panic!("three replicas") };
    for i in [leader, first] {
        hold_level(&cluster, i, false);
        cluster.send_sighup(i);
    }
    let holder = format!(": replica {} has cluster.hold_level; until", cluster.replicas[second].id);
    wait_for_warning(&cluster, leader, &holder);
    let debounced = r#"{"action":"tick","uniqueKey":"a","uniqueReplace":true}"#;
    let refusal = cluster.assert_post(leader, "/api/v0/jobs", debounced, 409).body;
    assert!(refusal.contains("cluster.hold_level"), "{refusal}");
    std::thread::sleep(VERSION_CHECK_WAIT);
    wait_for_level(&cluster, leader, NEWEST - 1);
    hold_level(&cluster, second, false);
    cluster.send_sighup(second);

    wait_for_level(&cluster, leader, NEWEST);
    load.stop();
    assert_eq!(policies(&cluster), before);
}

#[test]
fn a_new_cluster_ignores_the_hold_and_needs_no_upgrade() {
    let mut cluster = Cluster::prepare(&Options::one_replica());
    hold_level(&cluster, 0, true);
    cluster.spawn_all();

    wait_for_level(&cluster, 0, NEWEST);

    assert!(cluster.stint_ok(&["upgrade", "--check"]).out.contains("already has feature level"));
}

fn hold_level(cluster: &Cluster, i: usize, is_held: bool) {
    let (file, held) = (&cluster.replicas[i].config, "[cluster]\nhold_level = true\n");
    let text = fs::read_to_string(file).expect("I/O error").replace(held, "[cluster]\n");
    fs::write(file, if is_held { text.replace("[cluster]\n", held) } else { text })
        .expect("I/O error");
}

/// Returns what decides when and how often the declared schedules run.
fn policies(cluster: &Cluster) -> Vec<Value> {
    let crons = ["export", "archive"].map(|it| cluster.get_json(0, &format!("/api/v0/crons/{it}")));
    assert_eq!(crons[0]["needsEveryPeriod"], true);
    let keys = ["schedule", "missed", "isMissedAuto", "overlap", "needsEveryPeriod", "nextRun"];
    crons.iter().flat_map(|cron| keys.map(|key| cron[key].clone())).collect()
}

/// Upgrades one replica at a time, and asserts that the level rises only after the last.
fn upgrade(cluster: &mut Cluster, old: &Release) {
    let [first, second, last] = leader_last(cluster)[..] else { panic!("three replicas") };
    restart_as(cluster, first, Path::new(STINT));
    let blocker = format!("replica {} runs version", cluster.replicas[last].id);
    let report = wait_for_warning(cluster, first, &blocker);
    let stays = format!("the feature level stays at {} although {NEWEST} is available", old.level);
    assert!(warnings(&report).contains(&stays), "{report}");
    assert_eq!(report["newestFeatureLevel"], NEWEST);
    wait_for_level(cluster, first, old.level);

    // The newer version leads while an older replica remains, so the level must not rise.
    restart_as(cluster, second, Path::new(STINT));
    let transfer = format!("/api/v0/meta/members/{}/lead", cluster.replicas[first].id);
    cluster.assert_post(last, &transfer, "", 204);
    std::thread::sleep(VERSION_CHECK_WAIT);
    wait_for_level(cluster, last, old.level);
    wait_for_level(cluster, first, old.level);
    wait_for_level(cluster, second, old.level);

    // A stopped replica is still a member, and still holds the level back.
    assert_eq!(cluster.stop(last), Some(0));
    std::thread::sleep(VERSION_CHECK_WAIT);
    wait_for_warning(cluster, first, "is available: replica");
    wait_for_level(cluster, first, old.level);

    start_upgraded(cluster, last);
    for i in [first, second, last] {
        wait_for_level(cluster, i, NEWEST);
        wait_for("the version warnings to clear", || {
            let output = warnings(&status(cluster, i));
            if output.contains("version") { Err(output) } else { Ok(()) }
        });
    }
}

/// Asserts that the older version refuses a data directory of the newer one.
fn assert_downgrade_rejected(cluster: &mut Cluster, i: usize, old: &Release) {
    assert_eq!(cluster.stop(i), Some(0));
    let dir = cluster.replicas[i].data_dir.clone();
    let before = files(&dir);
    cluster.replicas[i].program.clone_from(&old.program);
    cluster.spawn(i);
    let code = cluster.wait_for_exit(i);
    let log = cluster.log_tail(i);
    assert_ne!(code, Some(0), "{log}");
    assert_too_new(&log, old);
    assert_eq!(files(&dir), before, "the data directory was modified");
    start_upgraded(cluster, i);
}

fn assert_old_replica_cannot_join(cluster: &mut Cluster, via: usize, old: &Release) {
    let newcomer = cluster.new_replica(4, &Options { actions: ACTIONS, ..Options::default() });
    cluster.replicas[newcomer].program.clone_from(&old.program);
    let invitation = cluster.invite(via, "5m");
    let run = cluster.join(newcomer, &invitation);
    assert_ne!(run.code, Some(0), "{run:?}");
    assert!(run.err.contains(&format!("the cluster has feature level {NEWEST}")), "{run:?}");
    assert!(run.err.contains(&format!("supports levels up to {}", old.level)), "{run:?}");
    let is_logged = (0..3).any(|i| cluster.log(i).contains("the new replica's version is too old"));
    assert!(is_logged, "the rejecting member should log the reason");
    assert_eq!(cluster.members(via).expect("no members").len(), 3);

    // The same invitation works with the newer version.
    cluster.replicas[newcomer].program = STINT.into();
    cluster.join(newcomer, &invitation).assert_code(0);
    start_upgraded(cluster, newcomer);
}

fn assert_old_version_cannot_restore(cluster: &Cluster, old: &Release) {
    let file = cluster.dir().join("stint.backup");
    stint(&["backup", path(&file), "--address", &cluster.replicas[0].address]).assert_code(0);
    let dir = cluster.dir().join("restored");
    let config = cluster.restore_config(&dir);
    let args = ["restore", "--config", path(&config), path(&file)];
    let run = run_program(&old.program, &args);
    assert_ne!(run.code, Some(0), "{run:?}");
    assert_too_new(&run.err, old);
    assert!(!dir.join("format.toml").exists(), "no data directory should be created");
    stint(&args).assert_code(0);
    let format = fs::read_to_string(dir.join("format.toml")).expect("I/O error");
    assert!(format.contains(&format!("level = {NEWEST}")), "{format}");
}

/// Asserts that an error of the older version names both levels.
fn assert_too_new(error: &str, old: &Release) {
    assert!(error.contains(&format!("feature level {NEWEST} is needed")), "{error}");
    assert!(error.contains(&format!("levels up to {}", old.level)), "{error}");
}

/// Asserts that every replica has the newest level, and the jobs that ran after the upgrade.
fn assert_upgraded(cluster: &Cluster, jobs: &[String]) {
    for i in 0..cluster.replicas.len() {
        wait_until_ready(cluster, i);
        wait_for_level(cluster, i, NEWEST);
        for job in jobs {
            assert_eq!(cluster.job(i, job)["status"], "done");
        }
    }
}

fn start_upgraded(cluster: &mut Cluster, i: usize) {
    cluster.replicas[i].program = STINT.into();
    cluster.spawn(i);
    wait_until_ready(cluster, i);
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

fn wait_for_level(cluster: &Cluster, i: usize, level: u32) {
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
