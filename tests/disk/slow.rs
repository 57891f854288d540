//! When a disk hangs, its replica waits for it, but the cluster does not wait for the replica.

use std::time::{Duration, Instant};

use super::House;
use crate::harness::disk::Disk;
use crate::harness::{http, wait_for};

#[test]
#[ignore = "needs root and loop devices"]
fn follower_is_not_ready_while_its_disk_hangs() {
    let mut house = House::start(1);
    house.make_leader(1);
    let address = house.cluster.replicas[0].address.clone();
    let says = |expected: (u16, &str)| {
        wait_for(&format!("replica 0 to respond with {expected:?}"), || {
            let answer = http::get(&address, "/readyz")?;
            let said = (answer.status, answer.body.trim());
            if said == expected { Ok(()) } else { Err(format!("{said:?}")) }
        });
    };
    says((200, "ready"));
    house.disks[0].freeze();
    house.works(1);
    says((503, "this replica did not catch up with its leader within 1 s"));
    house.disks[0].thaw();
    says((200, "ready"));
}

#[test]
#[ignore = "needs root and loop devices"]
fn leader_with_a_hung_disk_steps_down_and_recovers() {
    let mut house = House::start(1);
    house.make_leader(0);
    house.works(1);
    house.disks[0].freeze();
    wait_for("another leader", || {
        let status = house.status(1)?;
        let leader = status["leaderID"].as_str().unwrap_or_default().to_owned();
        if leader.is_empty() || leader == house.cluster.replicas[0].id {
            Err(leader)
        } else {
            Ok(())
        }
    });
    house.works(1);
    house.works(2);
    house.warns(0, "the disk hangs or is overloaded");
    house.disks[0].thaw();
    house.works(0);
    let status = house.status(0).expect("no status");
    assert!(!status["warnings"].to_string().contains("hangs"), "{status}");
}

#[test]
#[ignore = "needs root and loop devices"]
fn hung_follower_stays_alive_while_a_member_starts() {
    let mut house = House::without_third();
    house.disks[0].freeze();
    house.cluster.spawn(2);
    house.cluster.wait_until_ready(2);
    // The third replica asks the first for its status every two seconds. Each request once took another thread.
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(6) {
        let alive = house.cluster.get(0, "/healthz").expect("request failed");
        assert_eq!(alive.status, 200, "{alive:?}");
        house.status(0).expect("request failed");
        std::thread::sleep(Duration::from_millis(200));
    }
    house.warns(0, "the disk hangs or is overloaded");
    house.disks[0].thaw();
    house.works(0);
}

#[test]
#[ignore = "needs root and loop devices"]
fn a_stall_of_all_disks_causes_no_election() {
    let mut house = House::with_leases(3, "10s");
    house.make_leader(0);
    house.works(1);
    let term = house.status(0).expect("no status")["term"].clone();
    house.disks.iter_mut().for_each(Disk::freeze);
    let address = house.cluster.replicas[0].address.clone();
    // This write leaves a sync pending on every replica.
    let write = std::thread::spawn(move || {
        http::post(&address, "/api/v0/jobs", r#"{"action":"say"}"#).map(|answer| answer.status)
    });
    house.warns(0, "the disk hangs or is overloaded");
    for replica in 0..3 {
        let read = house.cluster.get(replica, "/api/v0/workers").expect("request failed");
        assert_eq!(read.status, 200, "{read:?}");
    }
    house.disks.iter_mut().for_each(Disk::thaw);
    assert_eq!(write.join().expect("thread panicked"), Ok(202));
    house.works(1);
    assert_eq!(house.status(0).expect("no status")["term"], term);
}
