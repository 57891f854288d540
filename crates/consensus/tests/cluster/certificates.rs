//! Tests that a peer's certificate only authorizes its own messages, and only if it is a member.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use futures_util::future::join_all;
use hyper_util::rt::TokioIo;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use stint_consensus::{Config, JoinConfig, LogRetention, Member, Origin, Replica, join};
use stint_core::Command;
use stint_proto::peer::v1 as pb;
use stint_proto::peer::v1::peer_client::PeerClient;
use stint_storage::{Identity, Store};
use stint_tls::{Files, PeerFiles, PeerName, Peers};
use tempfile::TempDir;
use tokio::net::TcpStream;
use tonic::Code;
use tonic::transport::{Channel, Endpoint};

use crate::fake_worker::propose;
use crate::foreign_peers::raft_messages;
use crate::harness::{CLUSTER, id, listen, timing, until};
use crate::promotion::invite;

/// The replica under test. Its peers are 1 and 3.
const US: u64 = 2;

type Authority = CertifiedIssuer<'static, KeyPair>;

fn authority(dir: &Path) -> Authority {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().expect("a key");
    let authority = Authority::self_signed(params, key).expect("a certificate");
    fs::write(dir.join("ca.pem"), authority.pem()).expect("a file");
    authority
}

/// Issues a certificate for `replica`, and returns its TLS settings.
fn peers(authority: &Authority, dir: &Path, replica: u64) -> Peers {
    let me = PeerName { replica, cluster: CLUSTER };
    let key = KeyPair::generate().expect("a key");
    let params = CertificateParams::new(vec![me.to_string()]).expect("a name");
    let signed = params.signed_by(&key, authority).expect("a certificate");
    let own = Files {
        certificate: dir.join(format!("{replica}.pem")),
        key: dir.join(format!("{replica}.key")),
    };
    fs::write(&own.certificate, signed.pem()).expect("a file");
    write_key(&own.key, &key);
    Peers::load(me, PeerFiles { own, ca: dir.join("ca.pem") }).expect("certificates")
}

/// Connects a client with a replica's certificate.
async fn client(address: &str, peers: Peers) -> PeerClient<Channel> {
    let to = address.to_owned();
    let connector = tower::service_fn(move |_| {
        let (to, peers) = (to.clone(), peers.clone());
        async move {
            let stream = TcpStream::connect(to).await?;
            peers.connect(stream, US).await.map(TokioIo::new)
        }
    });
    let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("an endpoint");
    let channel = endpoint.connect_with_connector(connector).await.expect("a connection");
    PeerClient::new(channel)
}

#[tokio::test(flavor = "multi_thread")]
async fn impersonators_and_non_members_are_rejected() {
    let dir = TempDir::new().expect("a temporary directory");
    let authority = authority(dir.path());
    let listeners = [(1, listen()), (US, listen())];
    let addresses = BTreeMap::from(listeners.each_ref().map(|(number, listener)| {
        (*number, listener.local_addr().expect("an address").to_string())
    }));
    let address = addresses[&US].clone();
    let member = |number: u64| Member {
        // The third member is never started.
        peer_address: addresses.get(&number).cloned().unwrap_or("127.0.0.1:3".to_owned()),
        client_address: format!("127.0.0.1:1{number}"),
    };
    let initial_members: BTreeMap<_, _> =
        [1, US, 3].map(|number| (id(number), member(number))).into();
    let data = TempDir::new().expect("a temporary directory");
    let mut replicas = Vec::new();
    for (number, listener) in listeners {
        let identity = Identity { replica: number, cluster: CLUSTER };
        let store = Store::open(&data.path().join(number.to_string()), identity);
        let config = Config {
            id: id(number),
            cluster: CLUSTER,
            initial_members: initial_members.clone(),
            peer_listener: listener.into(),
            wall_clock: stint_consensus::WallClock::default(),
            memory: stint_consensus::Memory::default(),
            peer_tls: Some(peers(&authority, dir.path(), number)),
            timing: timing(),
            retention: LogRetention::default(),
        };
        replicas.push(Replica::start(config, store.expect("a store")).await.expect("a replica"));
    }
    let replica = &replicas[1];
    until("a leader", async || replica.status().leader.is_some()).await;

    for (sender, reason) in [(3, "claims to be replica 000000000001"), (9, "is not a member")] {
        let mut client = client(&address, peers(&authority, dir.path(), sender)).await;
        for (what, answer) in raft_messages(&mut client, CLUSTER, id(US)).await {
            let status = answer.expect_err(what);
            // A rejected append stream may just end.
            if what != "append" {
                assert_eq!(status.code(), Code::PermissionDenied, "{what}: {status:?}");
                assert!(status.message().contains(reason), "{what}: {status:?}");
            }
        }
    }
    let mut outsider = client(&address, peers(&authority, dir.path(), 9)).await;
    let read = pb::ReadIndexRequest { cluster: CLUSTER.to_vec() };
    let status = outsider.read_index(read).await.expect_err("a non-member cannot read");
    assert_eq!(status.code(), Code::PermissionDenied, "{status:?}");
    assert!(replica.status().term < 1_000_000, "{:?}", replica.status());

    let mut first = client(&address, peers(&authority, dir.path(), 1)).await;
    let answers = raft_messages(&mut first, CLUSTER, id(US)).await;
    let (what, answer) = answers.get(1).expect("an answer");
    assert!(answer.is_ok(), "{what}: {answer:?}");
    for replica in &replicas {
        replica.shutdown().await.expect("a clean shutdown");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_replica_follows_a_leader_that_joined_later() {
    let dir = TempDir::new().expect("a temporary directory");
    let authority = authority(dir.path());
    let first = start(&authority, dir.path(), 1, None).await;
    until("a leader", async || first.is_leader()).await;
    // These entries fill several append messages, which precede the entry that adds the later leader.
    for _ in 0..16 {
        join_all((0..256).map(|_| propose(&first, Command::Tick))).await;
    }
    let second = start(&authority, dir.path(), 2, Some(&first)).await;
    let voters = |via: &Replica| via.status().members.iter().filter(|one| one.is_voter).count();
    until("two voters", async || voters(&second) == 2).await;
    until("the removal", async || second.remove(&Origin::default(), id(1)).await.is_ok()).await;
    drop(first.shutdown().await);

    // The start of the log lists only the removed replica.
    let third = start(&authority, dir.path(), 3, Some(&second)).await;

    until("the new replica to vote", async || voters(&second) == 2).await;
    until("the new replica to catch up", async || third.barrier().await.is_ok()).await;
    for replica in [third, second] {
        replica.shutdown().await.expect("a clean shutdown");
    }
}

/// Starts a replica that joins through `via`, or else creates a cluster.
async fn start(authority: &Authority, dir: &Path, number: u64, via: Option<&Replica>) -> Replica {
    let (listener, peer_tls) = (listen(), Some(peers(authority, dir, number)));
    let peer_address = listener.local_addr().expect("an address").to_string();
    let member = Member { client_address: peer_address.clone(), peer_address };
    let identity = Identity { replica: number, cluster: CLUSTER };
    let store = Store::open(&dir.join(number.to_string()), identity).expect("a store");
    let mut initial_members = BTreeMap::new();
    if let Some(via) = via {
        let known = via.status().members.into_iter();
        let joining = JoinConfig {
            id: id(number),
            cluster: CLUSTER,
            member,
            secret: invite(via, number).await,
            peers: known.map(|one| (one.id, one.member.peer_address)).collect(),
            peer_tls: peer_tls.clone(),
        };
        join(joining, &store).await.expect("a valid invitation");
    } else {
        initial_members.insert(id(number), member);
    }
    let config = Config {
        id: id(number),
        cluster: CLUSTER,
        initial_members,
        peer_listener: listener.into(),
        wall_clock: stint_consensus::WallClock::default(),
        memory: stint_consensus::Memory::default(),
        peer_tls,
        timing: timing(),
        retention: LogRetention::default(),
    };
    Replica::start(config, store).await.expect("a replica")
}

/// Writes a key with mode 0600, since replicas reject keys that others can read.
fn write_key(file: &Path, key: &KeyPair) {
    use std::os::unix::fs::PermissionsExt as _;

    fs::write(file, key.serialize_pem()).expect("a file");
    fs::set_permissions(file, fs::Permissions::from_mode(0o600)).expect("a file");
}
