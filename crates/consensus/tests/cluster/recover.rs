//! Tests that a replica recovers a corrupt state file from a peer.

use std::fs;
use std::path::{Path, PathBuf};

use stint_consensus::{Error, RecoverConfig, Recovered, recover};
use stint_core::Status;
use stint_storage::Identity;
use stint_test_replicas::{CLUSTER, read, submit};

use crate::harness::{Cluster, SHORT, assert_all_lines, timing, until, with_timeout};
use crate::restart::populate;

/// Overwrites a file except for its first pages, which point to the rest.
fn corrupt(path: &Path) {
    let mut bytes = fs::read(path).expect("the file");
    bytes[1 << 13..].fill(0xa5);
    fs::write(path, bytes).expect("the file");
}

async fn recovered(cluster: &Cluster, number: usize) -> Result<Recovered, Error> {
    let initial_members = cluster.nodes[0].initial_members.clone().into_iter();
    let config = RecoverConfig {
        dir: cluster.dir(number),
        identity: Identity { replica: Cluster::id(number).get(), cluster: CLUSTER },
        peers: initial_members.map(|(id, member)| (id, member.peer_address)).collect(),
        peer_tls: None,
    };
    with_timeout("the recovery", Box::pin(recover(config))).await
}

fn names(dir: &Path) -> Vec<PathBuf> {
    let mut names: Vec<_> =
        fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("one").path()).collect();
    names.sort();
    names
}

#[tokio::test(flavor = "multi_thread")]
async fn a_corrupt_state_is_fetched_from_a_peer() {
    let mut cluster = Cluster::start(timing(), SHORT).await;
    let jobs = populate(&cluster, 25).await;
    for number in 0..3 {
        until("the log to be purged", async || cluster.node(number).log.purged().is_some()).await;
    }
    for is_missing in [false, true] {
        let number = cluster.follower().await;
        cluster.stop(number).await;
        let store = cluster.open(number).expect("a store");
        let (last, vote) = (store.log.last_index(), store.log.get("vote").expect("storage works"));
        let purged = store.log.purged().expect("the log was purged").0;
        drop(store);
        let state = cluster.dir(number).join("state.redb");
        if is_missing {
            fs::remove_file(&state).expect("the file");
        } else {
            corrupt(&state);
        }
        let refused = cluster.open(number).err().expect("the store fails to open");
        assert!(refused.is_in_state_file(), "{refused}");
        let meanwhile = submit(cluster.replica((number + 1) % 3)).await;

        let got = recovered(&cluster, number).await.expect("a state");
        assert!(got.index >= purged, "{got:?} does not reach {purged}");
        assert_eq!(got.kept.is_some(), !is_missing, "{got:?}");
        let store = cluster.open(number).expect("the recovered store opens");
        assert_eq!(
            (store.log.last_index(), store.log.get("vote").expect("storage works")),
            (last, vote)
        );
        drop(store);

        cluster.start_one(number).await;
        cluster.leader().await;
        let replica = cluster.replica(number);
        for job in &jobs {
            assert_eq!(*read(replica, job.id).await, *job, "on replica {number}");
            if job.status != Status::Deleted {
                assert_all_lines(replica, job).await;
            }
        }
        read(replica, meanwhile).await;
        let wanted = stint_consensus::List { limit: 1_000, ..Default::default() };
        let here = replica.list_jobs(&wanted).await.expect("a list").0.len();
        let there = cluster.replica((number + 1) % 3).list_jobs(&wanted).await.expect("a list");
        assert_eq!(here, there.0.len());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_recovery_changes_nothing() {
    let mut cluster = Cluster::start(timing(), SHORT).await;
    populate(&cluster, 3).await;
    let number = cluster.follower().await;
    cluster.stop(number).await;
    let dir = cluster.dir(number);
    corrupt(&dir.join("state.redb"));
    let damaged = fs::read(dir.join("state.redb")).expect("the file");
    let others: Vec<_> = (0..3).filter(|other| *other != number).collect();
    for other in &others {
        cluster.stop(*other).await;
    }
    let alone = recovered(&cluster, number).await.expect_err("no peer is running");
    assert!(alone.to_string().contains("cannot fetch the state from any replica"), "{alone}");
    assert_eq!(fs::read(dir.join("state.redb")).expect("the file"), damaged, "{:?}", names(&dir));

    for other in &others {
        cluster.start_one(*other).await;
    }
    cluster.leader_among(&others).await;
    for segment in fs::read_dir(dir.join("log")).expect("the log").flatten() {
        fs::write(segment.path(), vec![0xa5; 1 << 16]).expect("a segment");
    }
    let refused = recovered(&cluster, number).await.expect_err("its log is damaged, too");
    let message = refused.to_string();
    assert!(message.contains("the log: ") && message.contains("stint cluster remove"), "{message}");
    assert_eq!(fs::read(dir.join("state.redb")).expect("the file"), damaged, "{:?}", names(&dir));
}
