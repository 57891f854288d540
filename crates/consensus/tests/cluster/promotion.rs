//! Tests that a learner becomes a voter only once it keeps up.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Condvar, Mutex};
use sha2::{Digest as _, Sha256};
use stint_consensus::{Config, JoinConfig, LogRetention, Member, Memory, Replica, WallClock, join};
use stint_core::{Command, MembersChange, Span, TokenHash};
use stint_storage::{Disk, FileHook, Identity, Store};

use crate::fake_worker::{FakeWorker, LONG, propose, submit};
use crate::harness::{CLUSTER, Cluster, TIMEOUT, id, listen, timing, until};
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
    let dir = tempfile::tempdir().unwrap();
    let hooks = Disk { hook: Some(Arc::<GatedDisk>::clone(&disk)), ..Disk::default() };
    let store = Store::open_on(dir.path(), Identity { replica: LEARNER, cluster: CLUSTER }, &hooks);
    let (learner, relay) = start_cut_off(&cluster, store.unwrap()).await;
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

/// Joins a learner, and starts it behind a relay that is cut.
async fn start_cut_off(cluster: &Cluster, store: Store) -> (Replica, Relay) {
    let listener = listen();
    let relay = Relay::to(listener.local_addr().unwrap()).await;
    relay.cut();
    let via = cluster.replica(0);
    let secret = invite(via, LEARNER).await;
    let member =
        Member { peer_address: relay.address.clone(), client_address: relay.address.clone() };
    let peers = vec![(via.id(), cluster.peer_address(0).to_owned())];
    let joining =
        JoinConfig { id: id(LEARNER), cluster: CLUSTER, member, secret, peers, peer_tls: None };
    join(joining, &store).await.unwrap();
    let config = Config {
        id: id(LEARNER),
        cluster: CLUSTER,
        initial_members: BTreeMap::new(),
        peer_listener: listener.into(),
        wall_clock: WallClock::default(),
        memory: Memory::default(),
        peer_tls: None,
        timing: timing(),
        retention: LogRetention::default(),
    };
    (Replica::start(config, store).await.unwrap(), relay)
}

/// Creates an invitation for a replica, and returns its secret.
pub(crate) async fn invite(via: &Replica, replica: u64) -> String {
    let secret = format!("secret of {replica}");
    let hash = TokenHash(Sha256::digest(&secret).into());
    let invite = MembersChange::Invite { hash, expires_at: via.now().plus(Span::from_ms(600_000)) };
    propose(via, Command::Members(Box::new(invite))).await;
    secret
}
