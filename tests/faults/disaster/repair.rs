//! After two of three replicas are lost for good, the survivor continues once an operator confirms the
//! repair.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use super::options;
use crate::support::cluster::path;
use crate::support::program::{stint, stint_with_stdin};
use crate::support::{Cluster, wait_for};

/// Returns a stopped cluster and a finished job. Replica 0 is up to date, replica 1 has older data and
/// replica 2 has none.
fn broken_cluster() -> (Cluster, String) {
    let mut cluster = Cluster::start(&options());
    cluster.kill(1);
    let done = cluster.run_job(0, r#"{"action":"say"}"#);
    cluster.kill(0);
    cluster.kill(2);
    fs::remove_dir_all(&cluster.replicas[2].data_dir).expect("I/O error");
    (cluster, done)
}

/// Extracts the last log index from the output of `stint repair --look`.
fn last_entry(output: &str) -> String {
    let (_, rest) = output.split_once("its last entry is ").expect("no last entry");
    rest.split(' ').next().expect("no index").to_owned()
}

#[test]
fn lone_survivor_continues_only_after_a_repair() {
    let (mut cluster, done) = broken_cluster();
    let config = cluster.replicas[0].config.clone();
    let older = cluster.replicas[1].data_dir.clone();

    let inspected = stint(&["repair", "--look", "--config", path(&config), "--also", path(&older)])
        .assert_code(0);
    assert!(inspected.out.contains("the newest is the first one listed"), "{inspected:?}");
    let last = last_entry(&inspected.out);

    // Without the right confirmation, nothing changes.
    for input in ["", "yes\n", "0\n"] {
        let run = stint_with_stdin(&["repair", "--config", path(&config)], input).assert_code(1);
        assert!(run.out.contains("What may be lost"), "{run:?}");
        assert!(run.err.contains("nothing was changed"), "{run:?}");
    }
    let inspected_again = stint(&["repair", "--look", "--config", path(&config)]);
    assert_eq!(last_entry(&inspected_again.out), last, "{inspected_again:?}");

    // The other surviving replica is behind.
    let other = cluster.replicas[1].config.clone();
    let newest = cluster.replicas[0].data_dir.clone();
    let run =
        stint(&["repair", "--config", path(&other), "--also", path(&newest), "--confirm", "1"])
            .assert_code(1);
    assert!(run.err.contains("has newer entries: repair that one"), "{run:?}");

    stint_with_stdin(&["repair", "--config", path(&config)], &format!("{last}\n")).assert_code(0);
    let copies = fs::read_dir(cluster.dir()).expect("I/O error").filter_map(Result::ok);
    let copies: Vec<_> = copies
        .filter(|entry| entry.file_name().to_string_lossy().contains("before-repair"))
        .collect();
    assert_eq!(copies.len(), 1, "{copies:?}");
    for name in ["log/0000000001.seg", "state.redb", "format.toml"] {
        assert!(copies[0].path().join(name).is_file(), "{name} in {copies:?}");
    }
    let mode = copies[0].metadata().expect("I/O error").permissions().mode();
    assert_eq!(mode & 0o777, 0o700, "the copy must be private");

    cluster.spawn(0);
    cluster.wait_until_healthy();
    assert_eq!(cluster.job(0, &done)["status"], "done");
    cluster.run_job(0, r#"{"action":"say"}"#);
    let status = cluster.status(0);
    assert_eq!(status["members"].as_array().map(Vec::len), Some(1), "{status}");

    // A lost replica that returns with its old data is rejected.
    cluster.spawn(1);
    cluster.wait_for_log(1, "another cluster");
    let job = cluster.run_job(0, r#"{"action":"say"}"#);
    let status = cluster.status(0);
    assert_eq!(status["leaderID"], cluster.replicas[0].id.as_str(), "{status}");

    cluster.kill(0);
    cluster.spawn(0);
    cluster.job(0, &job);

    // New replicas join with the original cluster ID. After that, the cluster can lose the survivor.
    let joined = cluster.add_replica(0, 4, &options());
    let other = cluster.add_replica(joined, 5, &options());
    cluster.kill(0);
    cluster.wait_for_status(other, &done, "done");
    let job = cluster.submit(joined, r#"{"action":"say"}"#);
    cluster.wait_for_status(other, &job, "done");
}

#[cfg(all_tests)]
#[test]
fn running_replica_cannot_be_repaired() {
    let cluster = Cluster::start(&options());
    let run =
        stint(&["repair", "--look", "--config", path(&cluster.replicas[0].config)]).assert_code(1);
    assert!(run.err.contains("in use by another process"), "{run:?}");
}

#[cfg(all_tests)]
#[test]
fn repair_restarts_runs_under_fresh_leases() {
    let mut cluster = Cluster::start(&options());
    let id = cluster.submit(0, r#"{"action":"long","capacityMap":{"slot":1}}"#);
    let job = cluster.wait_for_status(0, &id, "running");
    let lease = job["attempts"][0]["lease"].as_u64().expect("no lease");
    for i in 0..3 {
        cluster.kill(i);
    }
    // Every replica has the job, because it was reported as running.
    let config = cluster.replicas[0].config.clone();
    let inspected = stint(&["repair", "--look", "--config", path(&config)]);
    let last = last_entry(&inspected.out);
    let repair = ["repair", "--config", path(&config), "--confirm", &last, "--copy-to"];
    // The copy's destination must exist and be outside the data directory.
    let inside = cluster.replicas[0].data_dir.join("output");
    for (destination, expected) in
        [(inside, "inside the data directory"), (PathBuf::from("/not/there"), "No such")]
    {
        let run = stint(&[&repair[..], &[path(&destination)]].concat()).assert_code(1);
        assert!(run.err.contains(expected) && run.err.contains("nothing was changed"), "{run:?}");
    }
    let destination = tempfile::tempdir().expect("no temp dir");
    stint(&[&repair[..], &[path(destination.path())]].concat()).assert_code(0);
    let copies: Vec<_> =
        fs::read_dir(destination.path()).expect("I/O error").filter_map(Result::ok).collect();
    assert!(copies.len() == 1 && copies[0].path().join("log").is_dir(), "{copies:?}");
    cluster.spawn(0);
    cluster.wait_until_healthy();
    cluster.stint_with_retry(&["maintenance", "end", "restore"]);
    let job = wait_for("the job to run again", || {
        let job = cluster.job(0, &id);
        if job["status"] == "running" && job["attempt"] == 2 { Ok(job) } else { Err(job) }
    });
    assert_eq!(job["attempts"][0]["end"], "worker_dead", "{job}");
    let new_lease = job["attempts"][1]["lease"].as_u64().expect("no lease");
    assert!(new_lease > lease + (1 << 40), "lease {new_lease} after {lease}");
}
