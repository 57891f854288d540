//! Failing disks and damaged or missing files. A replica that cannot guarantee durability stops with an
//! explanation, and never starts from scratch by itself.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt as _;

use super::House;
use crate::harness::disk::flip_in_each;
use crate::harness::program::stint;
use crate::harness::{Options, wait_for};

#[test]
#[ignore = "needs root and loop devices"]
fn failed_sync_stops_the_replica_until_a_restart() {
    let mut house = House::start(1);
    house.make_leader(0);
    house.works(0);
    house.disks[0].fail();
    let said = house.ends(0);
    assert!(said.contains("fix the disk, then restart the replica"), "{said}");
    assert!(!said.contains("has failed: this replica has failed"), "{said}");
    house.works(1);

    // The disk works again, with the data that reached it.
    house.disks[0].unmount();
    house.disks[0].mount();
    house.cluster.spawn(0);
    house.works(0);
}

/// Number of clients that submit while the disk fails, and jobs per client. No client finishes before the
/// failure.
const CLIENTS: usize = 8;
const JOBS: usize = 100_000;

#[test]
#[ignore = "needs root and loop devices"]
fn uncertain_writes_are_reported_as_unknown() {
    let mut house = House::start(1);
    house.make_leader(0);
    let cluster = &house.cluster;
    let submit = |mark: String| {
        let later = r#""scheduledAt":"2099-01-01T00:00:00Z""#;
        let body = format!(r#"{{"action":"noop",{later},"parameters":{{"MARK":"{mark}"}}}}"#);
        (mark, cluster.post(0, "/api/v0/jobs", &body))
    };
    let answers = std::thread::scope(|scope| {
        let client = |client: usize| {
            scope.spawn(move || {
                let mine = (0..JOBS).map(|job| submit(format!("{client}-{job}")));
                let mut all = Vec::new();
                for (mark, answer) in mine {
                    // Requests fail once the replica has exited.
                    let is_over = answer.is_err();
                    all.push((mark, answer));
                    if is_over {
                        break;
                    }
                }
                all
            })
        };
        let clients: Vec<_> = (0..CLIENTS).map(client).collect();
        wait_for("some jobs to be accepted", || {
            let listed = cluster.get(1, "/api/v0/jobs?limit=100")?.json();
            let count = listed["jobs"].as_array().map_or(0, Vec::len);
            if count >= 50 { Ok(()) } else { Err(format!("{count} jobs")) }
        });
        house.disks[0].fail();
        let all = clients.into_iter().flat_map(|client| client.join().expect("client failed"));
        all.collect::<Vec<_>>()
    });
    house.ends(0);
    house.works(1);
    let jobs = wait_for("all jobs", || house.cluster.list(1, "action=noop"));
    let listed: BTreeSet<_> =
        jobs.iter().filter_map(|job| job["parameters"]["MARK"].as_str()).collect();
    let mut refused = 0;
    for (mark, answer) in answers {
        let Ok(answer) = answer else { continue };
        let is_there = listed.contains(mark.as_str());
        match answer.status {
            202 => assert!(is_there, "{mark} was accepted but is missing"),
            _ if answer.body.contains(r#""outcome":"unknown""#) => {
                assert_eq!(answer.status, 503, "{answer:?}");
                refused += 1;
            }
            _ => {
                assert!(!is_there, "{mark} was rejected but exists: {answer:?}");
                refused += 1;
            }
        }
    }
    assert!(refused > 0, "no request was in flight when the disk failed");
}

#[test]
#[ignore = "needs root and loop devices"]
fn read_only_disk_stops_only_its_replica() {
    let mut house = House::start(1);
    house.works(0);
    house.cluster.stop(0);
    house.disks[0].make_read_only();
    house.cluster.spawn(0);
    let said = house.ends(0);
    assert!(said.contains("Read-only file system"), "{said}");
    assert!(said.contains(&house.disks[0].mount.display().to_string()), "{said}");
    house.works(1);
}

#[test]
#[ignore = "needs root and loop devices"]
fn leader_stops_when_its_disk_turns_read_only() {
    let mut house = House::start(1);
    house.make_leader(0);
    house.works(0);
    house.disks[0].turn_read_only();
    // The worker renews its lease at least every second, which causes a write.
    let said = house.ends(0);
    assert!(said.contains("Read-only file system"), "{said}");
    assert!(said.contains("fix the disk, then restart the replica"), "{said}");
    house.works(1);
    // The replica does not start on a read-only disk either.
    house.cluster.spawn(0);
    let said = house.ends(0);
    assert!(said.contains("Read-only file system"), "{said}");

    house.disks[0].unmount();
    house.disks[0].mount();
    house.cluster.spawn(0);
    house.works(0);
}

#[test]
#[ignore = "needs root and loop devices"]
fn missing_file_is_reported_and_not_recreated() {
    for name in ["log", "state.redb", "format.toml"] {
        let mut house = House::start(1);
        house.works(0);
        house.cluster.stop(0);
        let path = house.cluster.replicas[0].data_dir.join(name);
        fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)).expect("I/O error");
        house.cluster.spawn(0);
        let said = house.ends(0);
        let expected = match name {
            "format.toml" => "there is no data of replica",
            _ => "missing; the data directory is damaged",
        };
        assert!(said.contains(expected), "{name}: {said}");
        assert!(!path.exists(), "{name} was recreated");
        house.works(1);
        if name == "format.toml" {
            let config =
                house.cluster.replicas[0].config.to_str().expect("invalid UTF-8").to_owned();
            let run = stint(&["init", "--config", &config]);
            assert_eq!(run.code, Some(1), "{run:?}");
        }
    }
}

#[test]
#[ignore = "needs root and loop devices"]
fn damaged_log_is_detected_and_never_used() {
    let mut house = House::start(1);
    for _ in 0..20 {
        house.works(0);
    }
    house.cluster.stop(0);
    let path = house.cluster.replicas[0].data_dir.join("log/0000000001.seg");
    let file = OpenOptions::new().write(true).open(&path).expect("I/O error");
    let len = file.metadata().expect("I/O error").len();
    // Overwrite everything except the file header.
    let garbage = vec![0xa5; 1 << 12];
    for place in (1 << 13..len).step_by(1 << 12) {
        file.write_all_at(&garbage, place).expect("page failed");
    }
    file.sync_all().expect("I/O error");
    house.cluster.spawn(0);
    let said = house.ends(0);
    assert!(said.contains("0000000001.seg") && said.contains("damaged"), "{said}");
    assert!(said.contains("stint cluster remove 000000000001"), "{said}");
    house.works(1);
}

/// Runs a job with a parameter that can be searched for on disk.
fn marked(house: &House, mark: &str) -> String {
    let body = format!(r#"{{"action":"say","parameters":{{"MARK":"{mark}"}}}}"#);
    let id = house.cluster.submit(0, &body);
    house.cluster.wait_for_status(0, &id, "done");
    id
}

#[test]
#[ignore = "needs root and loop devices"]
fn replica_with_one_damaged_entry_can_be_replaced() {
    let mut house = House::start(1);
    house.works(0);
    // Write the marker twice, because one copy may straddle a sector boundary.
    marked(&house, "tango-in-the-log, tango-in-the-log");
    for _ in 0..20 {
        house.works(0);
    }
    house.cluster.stop(0);
    let data_dir = house.cluster.replicas[0].data_dir.clone();
    assert!(flip_in_each(&data_dir.join("log"), "tango-in-the-log") > 0);
    house.cluster.spawn(0);
    let said = house.ends(0);
    assert!(said.contains(".seg: damaged: the checksum at byte"), "{said}");
    assert!(said.contains("stint cluster remove 000000000001"), "{said}");
    house.works(1);

    // The suggested command works.
    let run = stint(&[
        "cluster",
        "remove",
        "000000000001",
        "--address",
        &house.cluster.replicas[1].address,
    ]);
    assert_eq!(run.code, Some(0), "{run:?}");
    house.cluster.grow(1, 4, &Options::default());
    house.works(3);
}

#[test]
#[ignore = "needs root and loop devices"]
fn damaged_history_is_hidden_and_repaired_from_peers() {
    let mut house = House::start(1);
    let id = marked(&house, "tango-in-history");
    let other = marked(&house, "another");
    house.works(0);
    house.cluster.stop(0);
    let path = house.cluster.replicas[0].data_dir.join("state.redb");
    assert!(
        flip_in_each(&path, "tango-in-history") > 0,
        "stopping the replica should write the record"
    );
    house.cluster.spawn(0);
    // The replica serves replayed jobs from its log until it persists them, which a deletion forces.
    wait_for("another job to be deleted", || {
        let answer = house.cluster.delete(1, &format!("/api/v0/jobs/{other}"))?;
        if answer.status == 204 { Ok(()) } else { Err(format!("{answer:?}")) }
    });
    // The replica either refuses to start or reports the damage in its response.
    let (said, has_ended) = wait_for("the replica to report the damage", || {
        if house.cluster.has_ended(0) {
            return Ok((house.cluster.log_tail(0), true));
        }
        let answer = house.cluster.get(0, &format!("/api/v0/jobs/{id}"))?;
        if answer.status == 200 {
            assert_eq!(answer.json()["parameters"]["MARK"], "tango-in-history", "{answer:?}");
        }
        assert_ne!(answer.status, 404, "{answer:?}");
        if answer.body.contains("damaged") { Ok((answer.body, false)) } else { Err(answer.body) }
    });
    assert!(said.contains("state.redb") && said.contains("damaged"), "{said}");
    assert!(said.contains("stint repair --from-peers --config FILE"), "{said}");
    let job = house.cluster.job(1, &id);
    assert_eq!(job["parameters"]["MARK"], "tango-in-history", "{job}");
    house.works(1);

    // The suggested command works, and the replica keeps its identity.
    if !has_ended {
        house.cluster.stop(0);
    }
    let config = house.cluster.replicas[0].config.to_str().expect("invalid UTF-8").to_owned();
    let run = stint(&["repair", "--from-peers", "--config", &config]);
    assert_eq!(run.code, Some(0), "{run:?}");
    house.cluster.spawn(0);
    house.cluster.wait_until_whole();
    assert_eq!(house.cluster.job(0, &id), job);
    house.works(0);
}
