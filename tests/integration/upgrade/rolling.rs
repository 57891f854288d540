//! Restarts all replicas one at a time under load.

#![cfg(all_tests)]

use std::fs;
use std::path::Path;
use std::time::Duration;

use stint_core::Level;

use crate::support::program::{STINT, run_program};
use crate::support::{Cluster, Options, cluster, print, wait_for};

use super::installation::{Installation, upgrade};
use super::load::Load;
use super::{
    ACTIONS, last_release, leader_last, mixed_cluster, released_programs, restart_as,
    wait_until_ready,
};

/// Far longer than a leadership transfer takes on a busy machine. A client would report an outage of this
/// length.
const GAP_MAX: Duration = Duration::from_secs(10);

#[test]
fn rolling_restarts_are_invisible_to_clients() {
    let options = Options { actions: ACTIONS, lease_ttl: "5s", ..Options::default() };
    let mut cluster = Cluster::start(&options);
    let load = Load::start(&cluster);
    for _ in 0..2 {
        for i in leader_last(&cluster) {
            restart_as(&mut cluster, i, Path::new(STINT));
            load.wait_for_more(20);
        }
    }
    let figures = load.stop();
    assert!(figures.longest_gap < GAP_MAX, "{figures:?}");
    print(&format!("two rolling restarts, leader last: {figures:?}"));
    for i in 0..3 {
        let status = cluster.status(i);
        assert!(!status["clusterWarnings"].to_string().contains("version"), "{status}");
        assert_eq!(status["featureLevel"], Level::NEWEST.get(), "{status}");
    }
}

#[test]
#[ignore = "needs the released programs that STINT_RELEASED names"]
fn the_last_release_upgrades_under_load() {
    let released = last_release();
    let mut cluster = mixed_cluster(&released, 3);
    cluster.spawn_all();
    let load = Load::start(&cluster);
    load.wait_for_more(100);
    for i in leader_last(&cluster) {
        restart_as(&mut cluster, i, Path::new(STINT));
        load.wait_for_more(100);
    }
    wait_for("the newest feature level", || {
        let levels = [0, 1, 2].map(|i| cluster.status(i)["featureLevel"].clone());
        levels.iter().all(|level| *level == Level::NEWEST.get()).then_some(()).ok_or(levels)
    });
    load.wait_for_more(100);
    let figures = load.stop();
    assert!(figures.longest_gap < GAP_MAX, "{figures:?}");
    print(&format!("upgrade from {}: {figures:?}", released.display()));
}

#[test]
#[ignore = "needs the released programs that STINT_RELEASED names"]
fn the_last_release_creates_a_cluster_with_this_one() {
    let released = last_release();
    for count in [1, 2] {
        let mut cluster = mixed_cluster(&released, count);
        (0..3).for_each(|i| cluster.spawn(i));
        wait_until_ready(&cluster, 2);
        let level = cluster.status(2)["featureLevel"].clone();
        cluster.wait_until_healthy();
        assert_eq!(level, cluster.status(0)["newestFeatureLevel"], "{}", released.display());
        for i in 0..3 {
            cluster.wait_for_status(i, &cluster.submit(i, r#"{"action":"tick"}"#), "done");
        }
    }
}

#[test]
#[ignore = "needs the released programs that STINT_RELEASED names"]
fn the_last_release_backs_up_a_newer_cluster() {
    let cluster = Cluster::start(&Options::one_replica());
    cluster.wait_for_newest_level();
    let done = cluster.run_job(0, r#"{"action":"noop"}"#);
    let released = &last_release();
    let file = cluster.dir().join("stint.backup");
    let (address, name) = (cluster.addresses(), cluster::path(&file));
    let run = run_program(released, &["--address", &address, "backup", name]);
    let warning = run.assert_code(0).err;
    assert!(warning.contains(&format!("feature level {}", Level::NEWEST)), "{warning}");
    let config = cluster.restore_config(&cluster.dir().join("refused"));
    let refused = run_program(released, &["restore", "--config", cluster::path(&config), name]);
    assert!(refused.err.contains("feature level"), "{refused:?}");
    let restored = Cluster::start(&Options { backup: Some(file), ..Options::one_replica() });
    assert_eq!(restored.job(0, &done)["status"], "done");
}

#[test]
#[ignore = "needs the released programs that STINT_RELEASED names"]
fn the_last_release_upgrades_in_place_with_any_log() {
    for first in [released_programs().remove(0), last_release()] {
        let installation = Installation::new();
        let ledger = installation.file("ledger");
        let mut cluster = mixed_cluster(&first, 3);
        let count = format!("echo $STINT_JOB_ID >> {}; sleep 2", ledger.display());
        for replica in &cluster.replicas {
            let config = fs::read_to_string(&replica.config).expect("I/O error");
            let action = format!("[actions.count]\ncommand = ['sh', '-c', '{count}']\n");
            fs::write(&replica.config, format!("{config}\n{action}")).expect("I/O error");
        }
        cluster.spawn_all();
        wait_until_ready(&cluster, 0);
        let mut jobs = vec![cluster.run_job(0, r#"{"action":"count"}"#)];
        installation.link_to(&last_release());
        (0..3).for_each(|i| restart_as(&mut cluster, i, &installation.program()));
        cluster.wait_for_newest_level();

        let load = Load::start(&cluster);
        installation.link_to(Path::new(STINT));
        for i in leader_last(&cluster) {
            jobs.extend((0..12).map(|n| cluster.submit(n % 3, r#"{"action":"count"}"#)));
            load.wait_for_more(20);
            upgrade(cluster.pid(i)).assert_code(0);
        }
        cluster.wait_for_newest_level();
        print(&format!("in place, with a log of {}: {:?}", first.display(), load.stop()));

        assert_eq!(cluster.status(0)["featureLevel"], Level::NEWEST.get());
        for (job, i) in jobs.iter().flat_map(|job| [0, 1, 2].map(|i| (job, i))) {
            cluster.wait_for_status(i, job, "done");
        }
        let ledger = fs::read_to_string(ledger).expect("I/O error");
        let mut started: Vec<_> = ledger.lines().collect();
        started.sort_unstable();
        jobs.sort();
        assert_eq!(started, jobs);
    }
}
