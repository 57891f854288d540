//! The operations on the members of the cluster.

use stint_consensus::MemberStatus;
use stint_core::{Command, MembersChange, Span, Timeout, Timestamp, WorkerId};

use super::{Api, ApiError, Caller};
use crate::identity::{Invitation, Secret};
use crate::limits;

/// An invitation, which is told this once.
pub(crate) struct Invited {
    /// What the new replica or worker is told.
    pub(crate) invitation: Invitation,
    /// Until when it can join.
    pub(crate) expires_at: Timestamp,
}

impl Api {
    /// Makes an invitation, by which one new replica can join.
    pub(crate) async fn invite_replica(
        &self,
        caller: &Caller,
        expires_in: Option<Timeout>,
    ) -> Result<Invited, ApiError> {
        let invited = self.draw_invitation(expires_in, |one| one.member.peer_address).await?;
        let (hash, expires_at) = (invited.invitation.secret.hash(), invited.expires_at);
        let change = MembersChange::Invite { hash, expires_at };
        self.order(caller, Command::Members(Box::new(change))).await?;
        Ok(invited)
    }

    /// An invitation that the log does not know yet, with this address of each member.
    pub(super) async fn draw_invitation(
        &self,
        expires_in: Option<Timeout>,
        address: fn(MemberStatus) -> String,
    ) -> Result<Invited, ApiError> {
        self.barrier().await?;
        let secret = Secret::draw().map_err(|error| {
            ApiError::internal(&format!("failed to generate random bytes: {error}"))
        })?;
        let good_for = expires_in.map_or(limits::INVITATION_DEFAULT, |timeout| timeout.span());
        let expires_at = self.replica.now().plus(good_for.max(Span::from_ms(1)));
        let members = self.replica.status().members.into_iter();
        let peers = members.map(|one| (one.id, address(one))).collect();
        let cluster = self.replica.cluster();
        Ok(Invited { invitation: Invitation { secret, cluster, peers }, expires_at })
    }

    /// Removes a replica from the cluster, alive or dead.
    pub(crate) async fn remove_replica(
        &self,
        caller: &Caller,
        id: WorkerId,
    ) -> Result<(), ApiError> {
        Ok(self.replica.remove(&caller.origin(), id).await?)
    }

    /// Has a replica lead, which may be the one that does.
    pub(crate) async fn transfer_leader(
        &self,
        caller: &Caller,
        id: WorkerId,
    ) -> Result<(), ApiError> {
        Ok(self.replica.transfer_leader(&caller.origin(), id).await?)
    }
}
