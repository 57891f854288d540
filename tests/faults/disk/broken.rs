//! Failing disks and damaged or missing files. A replica that cannot guarantee durability stops with an
//! explanation, and never starts from scratch by itself.

use std::collections::BTreeSet;
use std::fs;
use std::io::Read as _;
use std::process::{Command, Stdio};

use super::DiskCluster;
use crate::support::disk::{Disk, corrupt_occurrences, garble};
use crate::support::http::Response;
use crate::support::program::stint;
use crate::support::requests::wait_for_response;
use crate::support::{Cluster, Options, wait_for};

#[test]
#[ignore = "needs root and loop devices"]
fn failed_sync_stops_the_replica_until_a_restart() {
    let mut setup = DiskCluster::start(1);
    setup.cluster.make_leader(0, 0);
    setup.assert_runs_job(0);
    setup.disks[0].fail();
    let log = setup.wait_for_failure(0);
    assert!(log.contains("fix the disk, then restart the replica"), "{log}");
    assert!(!log.contains("has failed: this replica has failed"), "{log}");
    setup.assert_runs_job(1);

    // The disk works again, with the data that reached it.
    setup.disks[0].unmount();
    setup.disks[0].mount();
    setup.cluster.spawn(0);
    setup.assert_runs_job(0);
}

#[test]
#[ignore = "needs root and loop devices"]
fn a_replaced_disk_is_empty_despite_other_namespaces() {
    let disk = Disk::new();
    fs::write(disk.mount.join("old"), "").expect("I/O error");
    let mut unshare = Command::new("unshare");
    unshare.args(["--mount", "sh", "-c", "echo && exec cat"]);
    let mut holder = unshare.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("unshare");
    holder.stdout.as_mut().expect("no pipe").read_exact(&mut [0]).expect("unshare failed");

    disk.unmount();
    disk.replace();
    disk.mount();

    assert!(!disk.mount.join("old").exists());
    fs::write(disk.mount.join("new"), "").expect("I/O error");
    holder.wait().expect("I/O error");
}

/// Number of clients that submit while the disk fails, and jobs per client. No client finishes before the
/// failure.
const CLIENTS: usize = 8;
const JOBS: usize = 100_000;

#[test]
#[ignore = "needs root and loop devices"]
fn answers_during_a_disk_failure_are_true() {
    let mut setup = DiskCluster::start(1);
    setup.cluster.make_leader(0, 0);
    let cluster = &setup.cluster;
    let submit = |marker: String| {
        let response = submit_marked(cluster, &marker);
        (marker, response)
    };
    let responses = std::thread::scope(|scope| {
        let client = |client: usize| {
            scope.spawn(move || {
                let submissions = (0..JOBS).map(|job| submit(format!("{client}-{job}")));
                let mut results = Vec::new();
                for (marker, response) in submissions {
                    // Requests fail once the replica has exited.
                    let has_failed = response.is_err();
                    results.push((marker, response));
                    if has_failed {
                        break;
                    }
                }
                results
            })
        };
        let clients: Vec<_> = (0..CLIENTS).map(client).collect();
        wait_for("some jobs to be accepted", || {
            let listed = cluster.get(1, "/api/v0/jobs?limit=100")?.json();
            let count = listed["jobs"].as_array().map_or(0, Vec::len);
            if count >= 50 { Ok(()) } else { Err(format!("{count} jobs")) }
        });
        setup.disks[0].fail();
        let results = clients.into_iter().flat_map(|client| client.join().expect("client failed"));
        results.collect::<Vec<_>>()
    });
    setup.wait_for_failure(0);
    setup.assert_runs_job(1);
    let jobs = wait_for("all jobs", || setup.cluster.list(1, "action=noop"));
    let listed: BTreeSet<_> =
        jobs.iter().filter_map(|job| job["parameters"]["MARK"].as_str()).collect();
    for (marker, response) in responses {
        let Ok(response) = response else { continue };
        let exists = listed.contains(marker.as_str());
        match response.status {
            202 => assert!(exists, "{marker} was accepted but is missing"),
            _ if response.body.contains(r#""outcome":"unknown""#) => {
                assert_eq!(response.status, 503, "{response:?}");
            }
            _ => assert!(!exists, "{marker} was rejected but exists: {response:?}"),
        }
    }
}

/// The followers can commit a write without the leader's disk, so only their absence keeps one in flight for certain.
#[test]
#[ignore = "needs root and loop devices"]
fn uncertain_writes_are_reported_as_unknown() {
    let mut setup = DiskCluster::prepare(1, "1m");
    // Only the failure may end the request: not a timeout, and not the end of the leader's lease.
    setup.cluster.append_config(0, "[raft]\nelection_max = '1m'\nrequest_timeout = '1m'\n");
    setup.cluster.spawn_all();
    setup.cluster.make_leader(0, 0);
    setup.assert_runs_job(0);
    setup.cluster.kill(1);
    setup.cluster.kill(2);
    let cluster = &setup.cluster;

    let response = std::thread::scope(|scope| {
        // Write the marker twice, because one copy may straddle a sector boundary.
        let client = scope.spawn(|| submit_marked(cluster, "in-flight, in-flight"));
        wait_for("the job to be in the leader's log", || {
            let log = cluster.replicas[0].data_dir.join("log");
            let status = Command::new("grep").args(["-rq", "in-flight"]).arg(log).status();
            status.expect("grep").success().then_some(()).ok_or("no marker")
        });
        setup.disks[0].fail();
        // The replica notices the failure at its next write, which need not be this one.
        submit_marked(cluster, "next").ok();
        client.join().expect("client failed").expect("no response")
    });

    assert_eq!(response.status, 503, "{response:?}");
    assert!(response.body.contains(r#""outcome":"unknown""#), "{response:?}");
    setup.wait_for_failure(0);
}

/// Submits a job that never becomes due to the first replica.
fn submit_marked(cluster: &Cluster, marker: &str) -> Result<Response, String> {
    let later = r#""scheduledAt":"2099-01-01T00:00:00Z""#;
    let body = format!(r#"{{"action":"noop",{later},"parameters":{{"MARK":"{marker}"}}}}"#);
    cluster.post(0, "/api/v0/jobs", &body)
}

#[test]
#[ignore = "needs root and loop devices"]
fn read_only_disk_stops_only_its_replica() {
    let mut setup = DiskCluster::start(1);
    setup.assert_runs_job(0);
    setup.cluster.stop(0);
    setup.disks[0].make_read_only();
    setup.cluster.spawn(0);
    let log = setup.wait_for_failure(0);
    assert!(log.contains("Read-only file system"), "{log}");
    assert!(log.contains(&setup.disks[0].mount.display().to_string()), "{log}");
    setup.assert_runs_job(1);
}

#[test]
#[ignore = "needs root and loop devices"]
fn leader_stops_when_its_disk_turns_read_only() {
    let mut setup = DiskCluster::start(1);
    setup.cluster.make_leader(0, 0);
    setup.assert_runs_job(0);
    setup.disks[0].trigger_fs_error();
    // The worker renews its lease at least every second, which causes a write.
    let log = setup.wait_for_failure(0);
    // ext4 answers new writes with EROFS, but a sync that is waiting for the aborted journal with EIO.
    let errors = ["Read-only file system (os error 30)", "Input/output error (os error 5)"];
    let advice = "fix the disk, then restart the replica";
    assert!(errors.iter().any(|error| log.contains(&format!("{error}; {advice}"))), "{log}");
    setup.assert_runs_job(1);
    // The replica does not start on a read-only disk either.
    setup.cluster.spawn(0);
    let log = setup.wait_for_failure(0);
    assert!(log.contains("Read-only file system"), "{log}");

    setup.disks[0].unmount();
    setup.disks[0].mount();
    setup.cluster.spawn(0);
    setup.assert_runs_job(0);
}

#[test]
#[ignore = "needs root and loop devices"]
fn missing_file_is_reported_and_not_recreated() {
    for name in ["log", "state.redb", "format.toml"] {
        let mut setup = DiskCluster::start(1);
        setup.assert_runs_job(0);
        setup.cluster.stop(0);
        let path = setup.cluster.replicas[0].data_dir.join(name);
        fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)).expect("I/O error");
        setup.cluster.spawn(0);
        let log = setup.wait_for_failure(0);
        let expected = match name {
            "format.toml" => "there is no data of replica",
            _ => "missing; the data directory is damaged",
        };
        assert!(log.contains(expected), "{name}: {log}");
        assert!(!path.exists(), "{name} was recreated");
        setup.assert_runs_job(1);
        if name == "format.toml" {
            let config =
                setup.cluster.replicas[0].config.to_str().expect("invalid UTF-8").to_owned();
            stint(&["init", "--config", &config]).assert_code(1);
        }
    }
}

#[test]
#[ignore = "needs root and loop devices"]
fn damaged_log_is_detected_and_never_used() {
    let mut setup = DiskCluster::start(1);
    for _ in 0..20 {
        setup.assert_runs_job(0);
    }
    setup.cluster.stop(0);
    garble(&setup.cluster.replicas[0].data_dir.join("log/0000000001.seg"));
    setup.cluster.spawn(0);
    let log = setup.wait_for_failure(0);
    assert!(log.contains("0000000001.seg") && log.contains("damaged"), "{log}");
    assert!(log.contains("stint cluster remove 000000000001"), "{log}");
    setup.assert_runs_job(1);
}

/// Runs a job with a parameter that can be searched for on disk.
fn run_marked_job(setup: &DiskCluster, marker: &str) -> String {
    let body = format!(r#"{{"action":"say","parameters":{{"MARK":"{marker}"}}}}"#);
    setup.cluster.run_job(0, &body)
}

#[test]
#[ignore = "needs root and loop devices"]
fn replica_with_one_damaged_entry_can_be_replaced() {
    let mut setup = DiskCluster::start(1);
    setup.assert_runs_job(0);
    // Write the marker twice, because one copy may straddle a sector boundary.
    run_marked_job(&setup, "tango-in-the-log, tango-in-the-log");
    for _ in 0..20 {
        setup.assert_runs_job(0);
    }
    setup.cluster.stop(0);
    let data_dir = setup.cluster.replicas[0].data_dir.clone();
    assert!(corrupt_occurrences(&data_dir.join("log"), "tango-in-the-log") > 0);
    setup.cluster.spawn(0);
    let log = setup.wait_for_failure(0);
    assert!(log.contains(".seg: damaged: the checksum at byte"), "{log}");
    assert!(log.contains("stint cluster remove 000000000001"), "{log}");
    setup.assert_runs_job(1);

    // The suggested command works.
    stint(&["cluster", "remove", "000000000001", "--address", &setup.cluster.replicas[1].address])
        .assert_code(0);
    setup.cluster.add_replica(1, 4, &Options::default());
    setup.assert_runs_job(3);
}

#[test]
#[ignore = "needs root and loop devices"]
fn damaged_history_is_hidden_and_repaired_from_peers() {
    let mut setup = DiskCluster::start(1);
    let id = run_marked_job(&setup, "tango-in-history");
    let other = run_marked_job(&setup, "another");
    setup.assert_runs_job(0);
    setup.cluster.stop(0);
    let path = setup.cluster.replicas[0].data_dir.join("state.redb");
    assert!(
        corrupt_occurrences(&path, "tango-in-history") > 0,
        "stopping the replica should write the record"
    );
    setup.cluster.spawn(0);
    // The replica serves replayed jobs from its log until it persists them, which a deletion forces.
    wait_for_response("a deletion", 204, || {
        setup.cluster.delete(1, &format!("/api/v0/jobs/{other}"))
    });
    // The replica either refuses to start or reports the damage in its response.
    let (log, has_exited) = wait_for("the replica to report the damage", || {
        if setup.cluster.reap_if_exited(0) {
            return Ok((setup.cluster.log_tail(0), true));
        }
        let response = setup.cluster.get(0, &format!("/api/v0/jobs/{id}"))?;
        if response.status == 200 {
            assert_eq!(response.json()["parameters"]["MARK"], "tango-in-history", "{response:?}");
        }
        assert_ne!(response.status, 404, "{response:?}");
        if response.body.contains("damaged") {
            Ok((response.body, false))
        } else {
            Err(response.body)
        }
    });
    assert!(log.contains("state.redb") && log.contains("damaged"), "{log}");
    assert!(log.contains("stint repair --from-peers --config FILE"), "{log}");
    let job = setup.cluster.job(1, &id);
    assert_eq!(job["parameters"]["MARK"], "tango-in-history", "{job}");
    setup.assert_runs_job(1);

    // The suggested command works, and the replica keeps its identity.
    if !has_exited {
        setup.cluster.stop(0);
    }
    let config = setup.cluster.replicas[0].config.to_str().expect("invalid UTF-8").to_owned();
    stint(&["repair", "--from-peers", "--config", &config]).assert_code(0);
    setup.cluster.spawn(0);
    setup.cluster.wait_until_healthy();
    assert_eq!(setup.cluster.job(0, &id), job);
    setup.assert_runs_job(0);
}
