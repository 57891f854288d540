//! Restarts all replicas one at a time under load.

use std::path::Path;
use std::time::Duration;

use stint_core::Level;

use crate::support::program::{STINT, run_program};
use crate::support::{Cluster, Options, cluster, print, wait_for};

use super::load::Load;
use super::{ACTIONS, leader_last, mixed_cluster, released_programs, restart_as, wait_until_ready};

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
fn released_versions_upgrade_under_load() {
    for released in released_programs() {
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
}

#[test]
#[ignore = "needs the released programs that STINT_RELEASED names"]
fn released_versions_create_a_cluster_with_this_one() {
    for released in released_programs() {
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
}

#[test]
#[ignore = "needs the released programs that STINT_RELEASED names"]
fn released_versions_back_up_a_newer_cluster() {
    let cluster = Cluster::start(&Options::one_replica());
    cluster.wait_for_newest_level();
    let done = cluster.run_job(0, r#"{"action":"noop"}"#);
    for (number, released) in released_programs().iter().enumerate() {
        let file = cluster.dir().join(format!("{number}.backup"));
        let (address, name) = (cluster.addresses(), cluster::path(&file));
        let run = run_program(released, &["--address", &address, "backup", name]);
        // The first two releases refuse a backup of a newer feature level. The first prints no commit.
        let version = run_program(released, &["--version"]).out;
        if !version.contains('(') || version.contains("(1b047b37") {
            continue;
        }
        let warning = run.assert_code(0).err;
        assert!(warning.contains(&format!("feature level {}", Level::NEWEST)), "{warning}");
        let config = cluster.restore_config(&cluster.dir().join("refused"));
        let refused = run_program(released, &["restore", "--config", cluster::path(&config), name]);
        assert!(refused.err.contains("feature level"), "{refused:?}");
        let restored = Cluster::start(&Options { backup: Some(file), ..Options::one_replica() });
        assert_eq!(restored.job(0, &done)["status"], "done");
    }
}
