//! Tests that a peer's certificate only authorizes its own messages, and only if it is a member.

use std::fs;
use std::path::Path;

use futures_util::future::join_all;
use hyper_util::rt::TokioIo;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use stint_consensus::{Origin, Replica};
use stint_core::Command;
use stint_proto::peer::v1 as pb;
use stint_proto::peer::v1::peer_client::PeerClient;
use stint_test_replicas::{CLUSTER, Node, id, propose, start_cluster};
use stint_tls::{Files, PeerFiles, PeerName, Peers};
use tempfile::TempDir;
use tokio::net::TcpStream;
use tonic::Code;
use tonic::transport::{Channel, Endpoint};

use crate::foreign_peers::raft_messages;
use crate::harness::{TIMEOUT, timing, until};
use crate::promotion::join_and_start;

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
    // The third member is never started.
    let [mut peer, mut us, _] = Node::group([1, US, 3].map(|n| node(&authority, dir.path(), n)));
    let address = us.member.peer_address.clone();
    let replicas = [peer.start().await.replica, us.start().await.replica];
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
    let mut founder = Node::group([node(&authority, dir.path(), 1)]);
    let mut joiners = [2, 3].map(|number| node(&authority, dir.path(), number));
    let [first] = start_cluster(&mut founder, TIMEOUT).await.map(|node| node.replica);
    // These entries fill several append messages, which precede the entry that adds the later leader.
    for _ in 0..16 {
        join_all((0..256).map(|_| propose(&first, Command::Tick))).await;
    }
    let second = join_and_start(&mut joiners[0], &first).await;
    let voters = |via: &Replica| via.status().members.iter().filter(|one| one.is_voter).count();
    until("two voters", async || voters(&second) == 2).await;
    until("the removal", async || second.remove(&Origin::default(), id(1)).await.is_ok()).await;
    drop(first.shutdown().await);

    // The start of the log lists only the removed replica.
    let third = join_and_start(&mut joiners[1], &second).await;

    until("the new replica to vote", async || voters(&second) == 2).await;
    until("the new replica to catch up", async || third.barrier().await.is_ok()).await;
    for replica in [third, second] {
        replica.shutdown().await.expect("a clean shutdown");
    }
}

/// Prepares a replica with its own certificate.
fn node(authority: &Authority, dir: &Path, number: u64) -> Node {
    Node { peer_tls: Some(peers(authority, dir, number)), timing: timing(), ..Node::new(number) }
}

/// Writes a key with mode 0600, since replicas reject keys that others can read.
fn write_key(file: &Path, key: &KeyPair) {
    use std::os::unix::fs::PermissionsExt as _;

    fs::write(file, key.serialize_pem()).expect("a file");
    fs::set_permissions(file, fs::Permissions::from_mode(0o600)).expect("a file");
}
