//! Tests that a learner becomes a voter only once it keeps up.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Condvar, Mutex};
use sha2::{Digest as _, Sha256};
use stint_consensus::{JoinConfig, LogRetention, Replica, join};
use stint_core::{Command, MembersChange, Span, TokenHash};
use stint_storage::{Disk, FileHook};
use stint_test_replicas::{FakeWorker, LONG, Node, id, propose, submit};

use crate::harness::{Cluster, TIMEOUT, timing, until};
use crate::relay::Relay;

const LEARNER: u64 = 4;

/// A disk that completes only the syncs that the test permits.
#[derive(Debug, Default)]
struct GatedDisk {
    permits: Mutex<u64>,
    changed: Condvar,
    /// Whether a sync has begun since the last permit.
    is_waiting: AtomicBool,
}

impl GatedDisk {
    fn permit(&self, syncs: u64) {
        self.is_waiting.store(false, Ordering::SeqCst);
        *self.permits.lock() = syncs;
        self.changed.notify_all();
    }
}

impl FileHook for GatedDisk {
    fn write(&self, _offset: u64, _data: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn set_len(&self, _len: u64) -> io::Result<()> {
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut permits = self.permits.lock();
        self.is_waiting.store(*permits == 0, Ordering::SeqCst);
        // The timeout lets a failed test end.
        self.changed.wait_while_for(&mut permits, |left| *left == 0, TIMEOUT);
        *permits = permits.checked_sub(1).unwrap_or(u64::MAX);
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stalled_learner_is_not_promoted() {
    let cluster = Cluster::start(timing(), LogRetention::default()).await;
    let leader = cluster.replica(cluster.leader().await);
    FakeWorker::register(leader, LONG).await;
    let disk = Arc::new(GatedDisk::default());
    disk.permit(u64::MAX);
    let hooks = Disk { hook: Some(Arc::<GatedDisk>::clone(&disk)), ..Disk::default() };
    let mut node = Node { disk: hooks, timing: timing(), ..Node::new(LEARNER) };
    let relay = Relay::to(node.member.peer_address.parse().unwrap()).await;
    relay.cut();
    node.member.peer_address.clone_from(&relay.address);
    let learner = join_and_start(&mut node, cluster.replica(0)).await;
    let seen = || {
        let status = cluster.replicas().map(Replica::status).find(|it| it.leader == Some(it.id))?;
        let member = status.members.iter().find(|member| member.id == id(LEARNER))?;
        Some((member.clone(), status.last_log_index))
    };
    let is_voter = || seen().is_some_and(|(member, _)| member.is_voter);
    let waited = || seen().and_then(|(member, _)| member.learner_for).unwrap_or_default();
    until("the first round to be too long", async || waited() > 3 * timing().election_max).await;

    // The log grows after each sync has begun, so the learner acknowledges a part of it and then stalls.
    disk.permit(0);
    relay.heal();
    until("the learner to acknowledge entries", async || {
        let is_waiting = disk.is_waiting.load(Ordering::SeqCst);
        submit(leader).await;
        let is_done = seen().is_some_and(|(it, last)| it.lag.is_some_and(|lag| lag < last));
        if is_waiting && !is_done {
            disk.permit(1);
        }
        is_done
    })
    .await;
    let end = waited() + timing().election_max;
    until("several checks for promotions", async || is_voter() || waited() > end).await;
    assert!(!is_voter(), "{:?}", seen());

    disk.permit(u64::MAX);
    until("the promotion", async || is_voter()).await;
    learner.shutdown().await.unwrap();
}

/// Invites a replica through `via`, joins it and starts it.
pub(crate) async fn join_and_start(node: &mut Node, via: &Replica) -> Replica {
    let secret = format!("secret of {}", node.id);
    let hash = TokenHash(Sha256::digest(&secret).into());
    let invite = MembersChange::Invite { hash, expires_at: via.now().plus(Span::from_ms(600_000)) };
    propose(via, Command::Members(Box::new(invite))).await;
    let joining = JoinConfig {
        id: node.id,
        cluster: node.cluster,
        member: node.member.clone(),
        secret,
        peers: via.members().into_iter().map(|(id, member)| (id, member.peer_address)).collect(),
        peer_tls: node.peer_tls.clone(),
    };
    let store = node.open().expect("a store");
    join(joining, &store).await.expect("a valid invitation");
    node.start_on(store).await.replica
}
