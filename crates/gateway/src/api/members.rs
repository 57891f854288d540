//! Operations on cluster membership.

use stint_consensus::MemberStatus;
use stint_core::{
    Command, Labels, MembersChange, Span, Timeout, Timestamp, TokenHash, TokenId, WorkerId,
};
use stint_credentials::{Invitation, Secret};
use stint_proto::v0;
use stint_tls::{Keyring, Rotation};

use super::{Api, ApiError, Caller};
use crate::{limits, parse};

/// A new invitation. Its secret is returned only once.
pub(crate) struct Invited {
    pub(crate) invitation: Invitation,
    pub(crate) expires_at: Timestamp,
}

impl Api {
    /// Creates an invitation for one new replica.
    pub(crate) async fn invite_replica(
        &self,
        caller: &Caller,
        expires_in: Option<Timeout>,
    ) -> Result<Invited, ApiError> {
        // A replica that has no certificate yet starts on the client port.
        let address: fn(MemberStatus) -> String = if self.replica.managed_tls().is_some() {
            |one| one.member.client_address
        } else {
            |one| one.member.peer_address
        };
        let invited = self.generate_invitation(expires_in, address).await?;
        let (hash, expires_at) = (invited.invitation.secret.hash(), invited.expires_at);
        let change = MembersChange::Invite { hash, expires_at };
        self.execute(caller, Command::Members(Box::new(change))).await?;
        Ok(invited)
    }

    /// Generates an invitation without proposing it. `address` selects which address of each member it lists.
    pub(super) async fn generate_invitation(
        &self,
        expires_in: Option<Timeout>,
        address: fn(MemberStatus) -> String,
    ) -> Result<Invited, ApiError> {
        self.barrier().await?;
        let secret = Secret::generate()?;
        let lifetime = expires_in.map_or(limits::INVITATION_DEFAULT, |timeout| timeout.span());
        let expires_at = self.replica.now().plus(lifetime.max(Span::from_ms(1)));
        let members = self.replica.status().members.into_iter();
        let peers = members.map(|one| (one.id, address(one))).collect();
        let cluster = self.replica.cluster();
        let authority = self.replica.managed_tls().and_then(|managed| managed.fingerprint());
        Ok(Invited { invitation: Invitation { secret, cluster, peers, authority }, expires_at })
    }

    /// Returns the invitations that can still be used, sorted by expiry.
    pub(crate) async fn list_invitations(&self) -> Result<v0::ListInvitationsResponse, ApiError> {
        let invitations = self.open_invitations().await?.into_iter().map(|(_, one)| one);
        Ok(v0::ListInvitationsResponse { invitations: invitations.collect() })
    }

    /// Returns the invitations that can still be used, sorted by expiry, each with the hash of its secret.
    async fn open_invitations(&self) -> Result<Vec<(TokenHash, v0::OpenInvitation)>, ApiError> {
        self.barrier().await?;
        let open = |hash, kind: &str, expires_at, uses, used, labels| {
            let (id, kind) = (TokenId::of(hash).to_string(), kind.to_owned());
            let at = Some(parse::timestamp(expires_at));
            (expires_at, hash, v0::OpenInvitation { id, kind, expires_at: at, uses, used, labels })
        };
        let mut all: Vec<_> = self.replica.with_state(|state| {
            let replicas = state.invitations().map(|one| {
                let used = u32::from(one.taken_by.is_some());
                open(one.hash, "replica", one.expires_at, 1, used, Labels::default())
            });
            let workers = state.worker_invitations().map(|one| {
                open(one.hash, "worker", one.expires_at, one.uses, one.used, one.labels.clone())
            });
            replicas.chain(workers).collect()
        });
        let now = self.replica.now();
        all.retain(|(expires_at, _, one)| one.used < one.uses && *expires_at > now);
        all.sort_by_key(|(expires_at, ..)| *expires_at);
        Ok(all.into_iter().map(|(_, hash, one)| (hash, one)).collect())
    }

    /// Revokes an invitation that can still be used.
    pub(crate) async fn revoke_invitation(
        &self,
        caller: &Caller,
        id: &str,
    ) -> Result<(), ApiError> {
        let wanted = parse::uuid(id).map(TokenId::from_bytes);
        let mut hashes = self.open_invitations().await?.into_iter().map(|(hash, _)| hash);
        let hash = hashes.find(|hash| Some(TokenId::of(*hash)) == wanted);
        let hash = hash.ok_or_else(|| ApiError::NoSuchInvitation(parse::shown(id).to_owned()))?;
        self.execute(caller, Command::Members(Box::new(MembersChange::RevokeInvitation { hash })))
            .await?;
        // A replica may have redeemed the invitation between the listing and the revocation.
        let joiner = self
            .replica
            .with_state(|state| state.invitations().find(|one| one.hash == hash)?.taken_by);
        joiner.map_or(Ok(()), |by| {
            let replica = by.replica;
            Err(ApiError::Conflict(format!(
                "replica {replica} has just used the invitation; remove that replica"
            )))
        })
    }

    /// Returns this replica's keyring, if the cluster manages its certificates.
    pub(crate) fn keyring(&self) -> Option<Keyring> {
        self.replica.managed_tls().map(|managed| managed.keyring())
    }

    /// Starts to replace the authorities. The replicas complete the rotation among themselves.
    pub(crate) async fn rotate_authority(&self, caller: &Caller) -> Result<Keyring, ApiError> {
        let Some(managed) = self.replica.managed_tls().cloned() else {
            let message =
                "this cluster does not manage its own certificates; replace the files under [tls]";
            return Err(ApiError::Conflict(message.to_owned()));
        };
        self.execute(caller, Command::Members(Box::new(MembersChange::RotateAuthority))).await?;
        let rotate = move || managed.rotate(Rotation::All).map(|()| managed.keyring());
        let rotated = stint_consensus::blocking(rotate).await;
        let rotated = rotated.map_err(|error| ApiError::internal(&error.to_string()))?;
        rotated.map_err(|error| ApiError::internal(&error.to_string()))
    }

    /// Removes a replica from the cluster, alive or dead.
    pub(crate) async fn remove_replica(
        &self,
        caller: &Caller,
        id: WorkerId,
        is_forced: bool,
    ) -> Result<(), ApiError> {
        if !is_forced {
            self.replica.drain_for_removal(&caller.origin(), id).await?;
        }
        Ok(self.replica.remove(&caller.origin(), id).await?)
    }

    /// Makes a replica the leader. It may already be the leader.
    pub(crate) async fn transfer_leader(
        &self,
        caller: &Caller,
        id: WorkerId,
    ) -> Result<(), ApiError> {
        Ok(self.replica.transfer_leader(&caller.origin(), id).await?)
    }
}
