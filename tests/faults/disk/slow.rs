//! When a disk hangs, its replica waits for it, but the cluster does not wait for the replica.

use std::fs;
use std::time::{Duration, Instant};

use serde_json::json;

use super::DiskCluster;
use crate::support::disk::Disk;
use crate::support::{http, wait_for};

#[test]
#[ignore = "needs root and loop devices"]
fn follower_is_not_ready_while_its_disk_hangs() {
    let mut setup = DiskCluster::start(1);
    setup.cluster.make_leader(1, 1);
    let address = setup.cluster.replicas[0].address.clone();
    let wait_for_readyz = |expected: (u16, &str)| {
        wait_for(&format!("replica 0 to respond with {expected:?}"), || {
            let response = http::get(&address, "/readyz")?;
            let actual = (response.status, response.body.trim());
            if actual == expected { Ok(()) } else { Err(format!("{actual:?}")) }
        });
    };
    wait_for_readyz((200, "ready"));
    setup.disks[0].freeze();
    setup.assert_runs_job(1);
    wait_for_readyz((503, "this replica did not catch up with its leader within 1 s"));
    setup.disks[0].thaw();
    wait_for_readyz((200, "ready"));
}

#[test]
#[ignore = "needs root and loop devices"]
fn leader_with_a_hung_disk_steps_down_and_recovers() {
    let mut setup = DiskCluster::start(1);
    setup.cluster.make_leader(0, 0);
    setup.assert_runs_job(1);
    setup.disks[0].freeze();
    wait_for("another leader", || {
        let status = setup.status(1)?;
        let leader = status["leaderID"].as_str().unwrap_or_default().to_owned();
        if leader.is_empty() || leader == setup.cluster.replicas[0].id {
            Err(leader)
        } else {
            Ok(())
        }
    });
    setup.assert_runs_job(1);
    setup.assert_runs_job(2);
    setup.wait_for_warning(0, "the disk hangs or is overloaded");
    setup.disks[0].thaw();
    setup.assert_runs_job(0);
    let status = setup.status(0).expect("no status");
    assert!(!status["warnings"].to_string().contains("hangs"), "{status}");
}

#[test]
#[ignore = "needs root and loop devices"]
fn hung_follower_stays_alive_while_a_member_starts() {
    let mut setup = DiskCluster::without_third();
    setup.disks[0].freeze();
    setup.cluster.spawn(2);
    setup.cluster.wait_until_ready(2);
    // The third replica polls the first one's status every two seconds. Regression test: each poll used to
    // block another thread.
    let started = Instant::now();
    while started.elapsed() < Duration::from_secs(6) {
        let liveness = setup.cluster.get(0, "/healthz").expect("request failed");
        assert_eq!(liveness.status, 200, "{liveness:?}");
        setup.status(0).expect("request failed");
        std::thread::sleep(Duration::from_millis(200));
    }
    setup.wait_for_warning(0, "the disk hangs or is overloaded");
    setup.disks[0].thaw();
    setup.assert_runs_job(0);
}

#[test]
#[ignore = "needs root and loop devices"]
fn a_stall_of_all_disks_causes_no_election() {
    let mut setup = DiskCluster::with_lease_ttl(3, "10s");
    setup.cluster.make_leader(0, 0);
    setup.assert_runs_job(1);
    assert_stall_causes_no_election(&mut setup, || ());
}

#[test]
#[ignore = "needs root and loop devices"]
fn jobs_that_end_during_a_stall_cause_no_election() {
    let mut setup = DiskCluster::with_lease_ttl(3, "60s");
    setup.cluster.make_leader(0, 0);
    // Twice as many as the replicas have runtime threads.
    let count = 6 * std::thread::available_parallelism().expect("no CPU count").get().min(32);
    let gate = setup.cluster.dir().join("gate");
    let lock = fs::File::create(&gate).expect("I/O error");
    lock.lock().expect("I/O error");
    let body = json!({"action": "gated", "parameters": {"gate": gate}}).to_string();
    let jobs: Vec<_> = (0..count).map(|_| setup.cluster.submit(0, &body)).collect();
    wait_for("all jobs to start", || {
        let started = fs::read_to_string(&gate).expect("I/O error").lines().count();
        if started == count { Ok(()) } else { Err(format!("{started} of {count}")) }
    });
    assert_stall_causes_no_election(&mut setup, || drop(lock));
    for job in jobs {
        setup.cluster.wait_for_status(0, &job, "done");
    }
}

/// Stalls all disks until replica 0, the leader, warns of it.
fn assert_stall_causes_no_election(setup: &mut DiskCluster, meanwhile: impl FnOnce()) {
    let term = setup.status(0).expect("no status")["term"].clone();
    setup.disks.iter_mut().for_each(Disk::freeze);
    meanwhile();
    let address = setup.cluster.replicas[0].address.clone();
    // This write leaves a sync pending on every replica.
    let write = std::thread::spawn(move || {
        http::post(&address, "/api/v0/jobs", r#"{"action":"say"}"#).map(|response| response.status)
    });
    setup.wait_for_warning(0, "the disk hangs or is overloaded");
    for replica in 0..3 {
        let read = setup.cluster.get(replica, "/api/v0/workers").expect("request failed");
        assert_eq!(read.status, 200, "{read:?}");
    }
    setup.disks.iter_mut().for_each(Disk::thaw);
    assert_eq!(write.join().expect("thread panicked"), Ok(202));
    setup.assert_runs_job(1);
    assert_eq!(setup.status(0).expect("no status")["term"], term);
}
