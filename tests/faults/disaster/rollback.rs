//! An old copy of a replica's disk replaces the current one, or runs alongside it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::options;
use crate::support::cluster::path;
use crate::support::disk::copy;
use crate::support::program::STINT;
use crate::support::{Cluster, Options};

/// Stops a replica, copies its data directory, and starts it again.
fn copy_disk(cluster: &mut Cluster, i: usize) -> PathBuf {
    assert_eq!(cluster.stop(i), Some(0));
    let data = &cluster.replicas[i].data_dir;
    let old_copy = data.with_extension("yesterday");
    copy(data, &old_copy);
    cluster.spawn(i);
    cluster.wait_until_healthy();
    old_copy
}

/// Joins a new replica, copies its data directory before its first start, and waits until it is a voter.
fn join_and_copy(cluster: &mut Cluster, invitation: &str, options: &Options) -> (usize, PathBuf) {
    let i = cluster.new_replica(cluster.replicas.len() + 1, options);
    cluster.join(i, invitation).assert_code(0);
    let data = &cluster.replicas[i].data_dir;
    let old_copy = data.with_extension("joined");
    copy(data, &old_copy);
    cluster.start_as_voter(0, i);
    (i, old_copy)
}

#[test]
fn jobs_survive_a_disk_rollback_and_a_leader_loss() {
    let mut cluster = Cluster::start(&options());
    let victim = (cluster.leader() + 1) % 3;
    let old_copy = copy_disk(&mut cluster, victim);
    assert_jobs_survive(cluster, victim, &old_copy);
}

/// The log of such a copy names no peers.
#[cfg(all_tests)]
#[test]
fn jobs_survive_a_rollback_to_the_join() {
    let options = Options { replicas: 2, tls: true, ..options() };
    let mut cluster = Cluster::start(&options);
    let invitation = cluster.invite(0, "10m");
    let (victim, old_copy) = join_and_copy(&mut cluster, &invitation, &options);
    assert_jobs_survive(cluster, victim, &old_copy);
}

/// Only a leader knows what a replica has acknowledged.
#[cfg(all_tests)]
#[test]
fn a_rolled_back_replica_asks_a_leader_that_joined_later() {
    let options = Options { replicas: 1, ..options() };
    let mut cluster = Cluster::start(&options);
    let invitation = cluster.invite(0, "10m");
    let (victim, old_copy) = join_and_copy(&mut cluster, &invitation, &options);
    for number in 3..=5 {
        cluster.add_replica(0, number, &options);
    }
    // A replica that is stopped cannot become the leader.
    for i in [victim, 0] {
        assert_eq!(cluster.stop(i), Some(0));
    }
    cluster.run_job(2, r#"{"action":"say"}"#);
    for i in [0, victim] {
        cluster.spawn(i);
    }
    cluster.wait_until_healthy();
    let job = cluster.submit(victim, r#"{"action":"say"}"#);
    // The replica that answers first then reports the same commits as the leader, but no acknowledgement of them.
    for i in [victim, 0] {
        cluster.wait_for_status(i, &job, "done");
    }

    roll_back(&mut cluster, victim, &old_copy);

    cluster.wait_for_status(victim, &job, "done");
}

/// Restarts a replica from a copy, and asserts that it detects the rollback.
fn roll_back(cluster: &mut Cluster, victim: usize, old_copy: &Path) {
    cluster.kill(victim);
    copy(old_copy, &cluster.replicas[victim].data_dir);
    cluster.spawn(victim);
    cluster.wait_until_ready(victim);
    let log = cluster.log(victim);
    assert!(log.contains("the disk of this replica was rolled back"), "{log}");
}

/// Jobs accepted while one replica was down are on two disks. One of those is rolled back, then the other
/// one's machine is lost. The remaining replicas must still have the jobs.
fn assert_jobs_survive(mut cluster: Cluster, victim: usize, old_copy: &Path) {
    let (leader, lagging) = ((victim + 1) % 3, (victim + 2) % 3);
    cluster.make_leader(leader, leader);
    cluster.kill(lagging);
    let jobs: Vec<_> = (0..20).map(|_| cluster.submit(leader, r#"{"action":"say"}"#)).collect();
    for job in &jobs {
        cluster.wait_for_status(victim, job, "done");
    }

    roll_back(&mut cluster, victim, old_copy);
    assert!(
        !cluster.reap_if_exited(leader),
        "the leader should keep running: {}",
        cluster.log(leader)
    );

    cluster.kill(leader);
    cluster.spawn(lagging);
    for job in &jobs {
        for i in [victim, lagging] {
            cluster.wait_for_status(i, job, "done");
        }
    }
    cluster.spawn(leader);
    cluster.wait_until_healthy();
}

#[cfg(all_tests)]
#[test]
fn cloned_replica_exits_with_an_error() {
    assert_clone_exits(&options());
}

#[cfg(all_tests)]
#[test]
fn cloned_tls_replica_exits_with_an_error() {
    assert_clone_exits(&Options { tls: true, ..options() });
}

/// Simulates cloning a replica's machine to another address.
fn assert_clone_exits(options: &Options) {
    let mut cluster = Cluster::start(options);
    let original = (cluster.leader() + 1) % 3;
    let old_copy = copy_disk(&mut cluster, original);
    let replica = &cluster.replicas[original];
    let host = replica.address.strip_suffix(":7400").expect("no port");
    let clone_host = format!("{host}9");
    let config = fs::read_to_string(&replica.config).expect("I/O error");
    let (header, members) = config.split_once("[[cluster.members]]").expect("no members");
    let header = header.replace(host, &clone_host);
    let quoted = |dir| format!("{:?}", path(dir));
    let header = header.replace(&quoted(&replica.data_dir), &quoted(&old_copy));
    let file = cluster.dir().join("twin.toml");
    fs::write(&file, format!("{header}[[cluster.members]]{members}")).expect("I/O error");

    let mut clone = Command::new(STINT)
        .args(["serve", "--stop-on-stdin-eof", "--config", path(&file)])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("spawn failed");
    let id = replica.id.clone();
    let stdin = clone.stdin.take();
    let exit = clone.wait_with_output().expect("wait failed");
    drop(stdin);
    let stderr = String::from_utf8_lossy(&exit.stderr).into_owned();
    assert!(!exit.status.success(), "{stderr}");
    assert!(stderr.contains(&format!("replica {id} runs twice")), "{stderr}");
    cluster.run_job(original, r#"{"action":"say"}"#);
    assert!(!cluster.reap_if_exited(original), "{}", cluster.log(original));
}
