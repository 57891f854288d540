//! Distributes the authorities of a cluster that manages its own certificates.
//!
//! [`Keyring`] defines the steps of a rotation. While one is in progress, each replica exchanges keyrings with
//! all other members. Keyrings contain private keys, so both sides first catch up with the log, and never send
//! one to a replica that was removed.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use stint_core::WorkerId;
use stint_proto::peer::v1 as pb;
use stint_tls::{Keyring, Managed, Rotation};
use tonic::Status;

use crate::blocking::blocking;
use crate::limits::{KEYRING_EXCHANGE_INTERVAL, KEYRING_EXCHANGE_TIMEOUT};
use crate::peers::inbound::Sender;
use crate::peers::{Lane, Peers};
use crate::requests::handle::Requests;

/// Completes rotations until shutdown. It is idle between them.
pub(crate) async fn run(requests: Arc<Requests>) {
    let Some(managed) = requests.node.peers.managed() else { return };
    loop {
        managed.rotating().await;
        let problem = advance(&requests, managed).await.err();
        let notice = problem.map(|why| format!("the rotation of the authority is waiting: {why}"));
        requests.node.notices.lock().insert("authority", notice.into_iter().collect());
        tokio::time::sleep(KEYRING_EXCHANGE_INTERVAL).await;
    }
}

/// Exchanges keyrings with all other members, and takes the next step if all have answered.
async fn advance(requests: &Requests, managed: &Arc<Managed>) -> Result<(), String> {
    requests.barrier().await.map_err(|error| error.to_string())?;
    let (members, own) = (other_members(requests), managed.keyring());
    let mut exchanges = Vec::new();
    for (id, address) in &members {
        exchanges.push(exchange(
            &requests.node.peers,
            &requests.node.cluster,
            *id,
            address,
            Some(&own),
        ));
    }
    let answers = join_all(exchanges).await;
    let mut others = Vec::new();
    for (id, answer) in members.keys().zip(answers) {
        let silent = |_| format!("replica {id:012x} does not answer; start or remove it");
        others.push(answer.map_err(silent)?);
    }
    // A replica that has joined meanwhile may have received a keyring that is older than these answers.
    requests.barrier().await.map_err(|error| error.to_string())?;
    let may_advance = other_members(requests) == members && !is_removing(requests);
    change(managed, move |managed| {
        others.iter().try_for_each(|other| managed.merge(other))?;
        if may_advance { managed.advance(&others) } else { Ok(()) }
    })
    .await
}

/// Returns whether a removed replica is still in the Raft membership. Its acknowledgement may be needed to take
/// it out, so it must stay connected until then.
fn is_removing(requests: &Requests) -> bool {
    let view = requests.node.applied.read();
    let mut removed = view.state.removed_replicas();
    removed.any(|id| view.membership.membership().get_node(&id.get()).is_some())
}

/// Starts a rotation on this replica. It does nothing unless the cluster manages its certificates.
pub(crate) async fn rotate(requests: &Requests, rotation: Rotation) -> Result<(), String> {
    let Some(managed) = requests.node.peers.managed() else { return Ok(()) };
    change(managed, move |managed| managed.rotate(rotation)).await
}

/// Sends `own` to a member, and returns the member's keyring.
pub(crate) async fn exchange(
    peers: &Peers,
    cluster: &[u8],
    member: u64,
    address: &str,
    own: Option<&Keyring>,
) -> Result<Keyring, Status> {
    let mut client = peers.client(member, address, Lane::Request)?;
    let keyring = own.map_or_default(Keyring::reveal);
    let request = pb::KeyringMessage { cluster: cluster.to_vec(), keyring };
    let answer = tokio::time::timeout(KEYRING_EXCHANGE_TIMEOUT, client.exchange_keyring(request));
    let answer =
        answer.await.map_err(|_| Status::deadline_exceeded("the replica does not answer"))??;
    Keyring::decode(&answer.get_ref().keyring)
        .ok_or_else(|| Status::data_loss("the keyring is malformed"))
}

/// Answers another member's exchange.
pub(crate) async fn answer(
    requests: &Requests,
    sender: Sender,
    request: pb::KeyringMessage,
) -> Result<pb::KeyringMessage, Status> {
    let pb::KeyringMessage { cluster, keyring } = request;
    let unmanaged = || Status::failed_precondition("this replica does not have tls.managed");
    let managed = requests.node.peers.managed().ok_or_else(unmanaged)?;
    requests.barrier().await.map_err(|error| Status::unavailable(error.to_string()))?;
    if !sender.replica.is_some_and(|id| other_members(requests).contains_key(&id)) {
        return Err(Status::permission_denied("only members receive the keyring"));
    }
    if let Some(other) = Keyring::decode(&keyring) {
        change(managed, move |managed| managed.merge(&other)).await.map_err(Status::unavailable)?;
    }
    Ok(pb::KeyringMessage { cluster, keyring: managed.keyring().reveal() })
}

/// Returns the peer addresses of the other voters and learners, without those that are being removed.
pub(super) fn other_members(requests: &Requests) -> BTreeMap<u64, String> {
    let (nodes, view) = (requests.node.nodes(), requests.node.applied.read());
    let is_other = |id| {
        WorkerId::new(id).is_some_and(|id| id != requests.node.id && !view.state.is_removed(id))
    };
    let others = nodes.into_iter().filter(|(id, _)| is_other(*id));
    others.map(|(id, (member, _))| (id, member.peer_address)).collect()
}

/// Changes the keyring on a thread that may block on the disk.
pub(super) async fn change(
    managed: &Arc<Managed>,
    change: impl FnOnce(&Managed) -> Result<(), stint_tls::Error> + Send + 'static,
) -> Result<(), String> {
    let managed = Arc::clone(managed);
    let changed = blocking(move || change(&managed)).await;
    changed.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
}
