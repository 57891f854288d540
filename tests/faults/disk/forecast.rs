//! `stint status` announces a disk that fills steadily.

use std::fs;

use super::DiskCluster;
use crate::support::{faketime, wait_for};

const DAY_SECONDS: i64 = 86_400;
const DAILY_BYTES: usize = 12 << 20;

#[test]
#[ignore = "needs root, loop devices and libfaketime"]
fn a_filling_disk_is_announced_across_restarts() {
    let mut setup = DiskCluster::prepare(1, "10s");
    let DiskCluster { cluster, disks } = &mut setup;
    let clock = faketime::install(cluster);

    for day in 0..4 {
        faketime::set(&clock, day * DAY_SECONDS);
        fs::write(disks[0].mount.join(format!("day-{day}")), vec![1; DAILY_BYTES])
            .expect("I/O error");
        cluster.spawn_all();
        cluster.run_job(0, r#"{"action":"say"}"#);
        if day < 3 {
            assert_eq!(cluster.get_json(0, "/api/v0/attention").get("forecasts"), None);
            (0..3).for_each(|i| cluster.kill(i));
        }
    }

    let expected = format!("forecast  the disk of replica {} will be full", cluster.replicas[0].id);
    wait_for("another replica to show the forecast", || {
        let run =
            crate::support::program::stint(&["status", "--address", &cluster.replicas[1].address]);
        if run.out.contains(&expected) && run.code == Some(0) {
            Ok(())
        } else {
            Err(format!("{run:?}"))
        }
    });
}
