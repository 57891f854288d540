//! Operations on cluster membership.

use stint_consensus::MemberStatus;
use stint_core::{Command, MembersChange, Span, Timeout, Timestamp, WorkerId};

use super::{Api, ApiError, Caller};
use crate::identity::{Invitation, Secret};
use crate::limits;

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
        let secret = Secret::generate().map_err(|error| {
            ApiError::internal(&format!("failed to generate random bytes: {error}"))
        })?;
        let lifetime = expires_in.map_or(limits::INVITATION_DEFAULT, |timeout| timeout.span());
        let expires_at = self.replica.now().plus(lifetime.max(Span::from_ms(1)));
        let members = self.replica.status().members.into_iter();
        let peers = members.map(|one| (one.id, address(one))).collect();
        let cluster = self.replica.cluster();
        let authority = self.replica.managed_tls().and_then(|managed| managed.fingerprint());
        Ok(Invited { invitation: Invitation { secret, cluster, peers, authority }, expires_at })
    }

    /// Removes a replica from the cluster, alive or dead.
    pub(crate) async fn remove_replica(
        &self,
        caller: &Caller,
        id: WorkerId,
    ) -> Result<(), ApiError> {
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
