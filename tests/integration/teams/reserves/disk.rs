//! The shares of a small real file system.

use std::os::unix::fs::symlink;

use serde_json::json;

use super::{TEAMS, reported, sharing, worker};
use crate::support::disk::Disk;

#[test]
#[ignore = "needs root and loop devices"]
fn a_team_leaves_a_part_of_a_real_disk() {
    for (name, keys, file, [first, second]) in [
        ("result_bytes", "shell", "$STINT_RESULT", [60, 25]),
        ("workspace_bytes", "workspace = true\nsteps.fill.shell", "$STINT_WORKSPACE/a", [85, 1]),
    ] {
        let disk = Disk::with_size(32 << 20);
        let space = rustix::fs::statvfs(&disk.mount).unwrap();
        let percent = space.f_bavail * space.f_frsize / 100;
        let cluster = sharing(&format!("{keys} = 'head -c $STINT_PARAM_N /dev/zero > {file}'"));
        cluster.apply(TEAMS);
        let worker = worker(&cluster, &format!("results_dir = '{}'", disk.mount.display()));
        if name == "workspace_bytes" {
            symlink(&disk.mount, worker.file("data")).unwrap();
        }
        let _worker = worker.start(&cluster);
        let job = |team: &str, size: u64| {
            json!({"action": team, "parameters": {"n": (size * percent).to_string()}}).to_string()
        };
        // While a team has the worker to itself, none of its jobs is stopped.
        cluster.run_job(0, &job("amber", first));
        cluster.apply(&TEAMS.replace("== cobalt", "== amber"));

        let refused = cluster.submit(0, &job("amber", second));

        let mut failed = vec![cluster.wait_for_status(0, &refused, "error")];
        failed.extend(cluster.list(0, &format!("parent={refused}")).unwrap());
        assert!(format!("{failed:?}").contains(&format!("share of {name}")), "{failed:?}");
        cluster.run_job(0, &job("cobalt", 5));
        assert_eq!(reported(&cluster, name)["used"].as_u64().unwrap() / percent, first);
    }
}

#[test]
#[ignore = "needs root and loop devices"]
fn a_running_job_cannot_keep_a_real_disk_full() {
    let step = "workspace = true\nsteps.fill.shell";
    for (keys, file, size, seconds, expected) in [
        ("shell", "$STINT_RESULT", 80, 600, ["was killed", "result_bytes"]),
        (step, "$STINT_WORKSPACE/a", 80, 600, ["was killed", "workspace_bytes"]),
        (step, "$STINT_WORKSPACE/a", 200, 0, ["was deleted", "workspace_bytes"]),
    ] {
        let disk = Disk::with_size(32 << 20);
        let space = rustix::fs::statvfs(&disk.mount).unwrap();
        let percent = space.f_bavail * space.f_frsize / 100;
        let cluster = sharing(&format!(
            "{keys} = 'trap \"\" TERM; fallocate -l $STINT_PARAM_N {file}; sleep $STINT_PARAM_S'"
        ));
        let worker = worker(&cluster, "results_dir = 'results'");
        symlink(&disk.mount, worker.file("data")).unwrap();
        let _worker = worker.start(&cluster);
        let job = |team: &str, size: u64, seconds: u32| {
            let parameters = json!({"n": (size * percent).to_string(), "s": seconds.to_string()});
            json!({"action": team, "parameters": parameters}).to_string()
        };

        let filling = cluster.submit(0, &job("amber", size, seconds));

        let mut failed = vec![cluster.wait_for_status(0, &filling, "error")];
        failed.extend(cluster.list(0, &format!("parent={filling}")).unwrap());
        assert!(expected.iter().all(|it| format!("{failed:?}").contains(it)), "{failed:?}");
        cluster.run_job(0, &job("cobalt", 10, 1));
    }
}
