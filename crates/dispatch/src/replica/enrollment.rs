//! Serves hosts that have only an invitation, in a cluster that manages its own certificates.
//!
//! Nothing here changes the cluster. A new replica uses its certificate to join on the peer port, where the
//! invitation is redeemed. Until then, the certificate names no member and so authorizes nothing else.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use stint_consensus::Replica;
use stint_core::{MembersRefusal, State, Timestamp, TokenHash, TokenId, WorkerId};
use stint_proto::work::v1 as pb;
use stint_tls::Managed;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout_at};
use tonic::Status;

use super::{Hub, admission};
use crate::limits::{
    AUTHORITY_REFRESH_MAX, PROBE_RETRY_DELAY, PROBE_TIMEOUT, REFUSED_INVITATIONS_PER_HOUR,
};
use crate::wire;

/// An hour since the Unix epoch, and the invitations that were refused during it, each with the replica that sent it.
#[derive(Default)]
pub(super) struct RefusedInvitations(Mutex<(u64, BTreeSet<(TokenId, WorkerId)>)>);

impl RefusedInvitations {
    /// Returns whether to log a refusal.
    fn admit(&self, now: Timestamp, refused: (TokenId, WorkerId)) -> bool {
        let (hour, mut logged) = (now.as_ms() / (60 * 60 * 1000), self.0.lock());
        if logged.0 != hour {
            *logged = (hour, BTreeSet::new());
        }
        let is_new = logged.1.len() < REFUSED_INVITATIONS_PER_HOUR && logged.1.insert(refused);
        if is_new && logged.1.len() == REFUSED_INVITATIONS_PER_HOUR {
            tracing::warn!("no more refused invitations are logged in this hour");
        }
        is_new
    }
}

/// Returns the public certificates of the authorities that clients and workers trust.
pub(super) fn authority(replica: &Replica) -> Result<pb::Authority, Status> {
    let managed = managed(replica)?;
    let keyring = managed.keyring();
    Ok(pb::Authority {
        trusted: keyring.client_authorities(),
        previous: keyring.previous_client_authorities(),
        now_ms: replica.now().as_ms(),
        refresh_ms: wire::ms(AUTHORITY_REFRESH_MAX.min(managed.lifetime() / 3)),
        proof: Vec::new(),
    })
}

/// Checks a new replica's invitation and addresses, and signs its key.
pub(super) async fn enroll(
    Hub { replica, refused_invitations, .. }: &Hub,
    request: pb::EnrollRequest,
) -> Result<pb::EnrollResponse, Status> {
    let managed = managed(replica)?;
    let id = WorkerId::new(request.replica)
        .ok_or_else(|| Status::invalid_argument("the replica id has more than 48 bits"))?;
    replica.barrier().await.map_err(|error| Status::unavailable(error.to_string()))?;
    let (hash, now) = (admission::hash(&request.invitation), replica.now());
    let checked = replica.with_state(|state| check_invitation(state, hash, id, now));
    // Anyone can send an unknown invitation, and must not be able to fill the log.
    if let Err(status) = &checked
        && replica.with_state(|state| state.invitations().any(|one| one.hash == hash))
        && refused_invitations.admit(now, (TokenId::of(hash), id))
    {
        let (invitation, reason) = (TokenId::of(hash), status.message());
        tracing::warn!(%invitation, replica = %id, reason, "refused an invitation");
    }
    let is_redeemed = checked?;
    let members = replica.status().members;
    let mut response = pb::EnrollResponse {
        peers: members.iter().map(|one| (one.id.get(), one.member.peer_address.clone())).collect(),
        lifetime_ms: wire::ms(managed.lifetime()),
        ..Default::default()
    };
    // A used invitation must not yield a member's certificate. An interrupted join has kept its own.
    if is_redeemed {
        response.authorities = managed.keyring().peer_authorities();
        return Ok(response);
    }
    if response.peers.contains_key(&id.get())
        || replica.with_state(|state| state.is_removed(id) || state.worker(id).is_some())
    {
        let reason = format!("the id {id} is or was in use; omit replica.id to generate one");
        return Err(Status::invalid_argument(reason));
    }
    let addresses = [&request.client_address, &request.peer_address];
    for one in &members {
        let own = [&one.member.client_address, &one.member.peer_address];
        if let Some(address) = addresses.iter().find(|address| own.contains(address)) {
            return Err(Status::invalid_argument(format!(
                "the address {address} belongs to replica {0}; pass another --advertise, or if this \
                 host replaces that replica, first run: stint cluster remove {0}",
                one.id
            )));
        }
    }
    let (client, peer) = tokio::join!(probe(addresses[0]), probe(addresses[1]));
    let peer =
        peer.map_err(|why| format!("the client port is open, but the peer port is blocked: {why}"));
    client.and(peer).map_err(Status::invalid_argument)?;
    let signed = managed.sign_applicant(id.get(), &request.public_key);
    (response.certificate, response.authorities) =
        signed.map_err(|error| Status::internal(error.to_string()))?;
    Ok(response)
}

/// Checks that `replica` may use the invitation, and returns whether it already has.
fn check_invitation(
    state: &State,
    hash: TokenHash,
    replica: WorkerId,
    now: Timestamp,
) -> Result<bool, Status> {
    let reason = match state.invitations().find(|one| one.hash == hash) {
        Some(invitation) => match invitation.taken_by {
            Some(by) if by.replica == replica => return Ok(true),
            Some(by) => MembersRefusal::InvitationTaken(by.replica).to_string(),
            None if invitation.expires_at > now => return Ok(false),
            None => {
                "the invitation has expired; make a new one with: stint cluster invite".to_owned()
            }
        },
        None if state.worker_invitations().any(|one| one.hash == hash) => {
            "this invitation is for a worker; use it with `stint worker join`, or invite a replica \
             with: stint cluster invite"
                .to_owned()
        }
        None => MembersRefusal::NoSuchInvitation.to_string(),
    };
    Err(Status::invalid_argument(reason))
}

/// Checks that a connection to a new replica's advertised address succeeds. It retries, because the DNS name of
/// a new container may not resolve at first.
///
/// # Errors
/// A message with the cause and the fix.
pub async fn probe(address: &str) -> Result<(), String> {
    let end = Instant::now() + PROBE_TIMEOUT;
    let mut cause = "no answer".to_owned();
    while Instant::now() < end {
        match timeout_at(end, TcpStream::connect(address)).await {
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(error)) => cause = error.to_string(),
            Err(_) => break,
        }
        sleep(PROBE_RETRY_DELAY).await;
    }
    Err(format!(
        "the advertised address {address} is unreachable ({cause}); pass --advertise with a name or \
         address of this host that the other hosts can reach, and open the port in the firewall"
    ))
}

fn managed(replica: &Replica) -> Result<&Managed, Status> {
    let reason = "this cluster does not manage its own certificates";
    replica.managed_tls().map(AsRef::as_ref).ok_or_else(|| Status::failed_precondition(reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_invitations_are_limited_in_each_hour() {
        let refused = RefusedInvitations::default();
        for now in [7, 8].map(|hour| Timestamp::from_ms(hour * 60 * 60 * 1000)) {
            let replicas = (1..1_000).filter_map(WorkerId::new);
            let logged =
                replicas.filter(|id| refused.admit(now, (TokenId::from_bytes([1; 16]), *id)));
            assert_eq!(logged.count(), REFUSED_INVITATIONS_PER_HOUR);
        }
    }
}
