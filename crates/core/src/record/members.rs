//! The roles, invitations and removals of replicas.
//!
//! Raft's membership is stored in the log itself, and not here. This module holds the facts that the leader makes it
//! follow: the role that each replica should have, invitations, each used by at most one disk, and removed replicas,
//! whose ids are never reused.

use thiserror::Error;

use crate::record::{Level, Timestamp, TokenHash, WorkerId, limits};

/// A membership request from an administrator or an invited replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MembersChange {
    /// Creates an invitation for one new replica.
    Invite {
        /// The hash of the invitation's secret.
        hash: TokenHash,
        expires_at: Timestamp,
    },
    /// Redeems an invitation.
    Join {
        /// The hash of the invitation's secret.
        hash: TokenHash,
        replica: WorkerId,
        /// The random id of its disk. The same replica may repeat the request, but only from the same disk.
        disk: [u8; 16],
        /// The newest feature level that its version supports.
        newest_level: Level,
    },
    /// Removes a replica. Its worker gets no more leases.
    Remove { replica: WorkerId },
    /// Requests a leadership transfer to a replica. The log only records the request.
    Lead { replica: WorkerId },
    /// Deletes an unused replica invitation, or a worker invitation. Any other hash changes nothing.
    RevokeInvitation {
        /// The hash of the invitation's secret.
        hash: TokenHash,
    },
    /// Requests a rotation of the certificate authority. The log only records the request.
    RotateAuthority,
    /// Sets the role that a replica should have.
    Assign { replica: WorkerId, role: MemberRole },
    /// Drops the worker of a replica that a restore or repair has left behind, unless it is alive or has runs. The id
    /// can be used again.
    Forget { replica: WorkerId },
}

/// The place that a replica should have in its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberRole {
    /// It votes once it has caught up.
    Voter,
    /// It gets the data, never votes and runs no jobs.
    Standby,
    /// It is removed once its jobs have finished.
    Leaving,
}

/// An invitation for one new replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invitation {
    /// The hash of its secret.
    pub hash: TokenHash,
    pub expires_at: Timestamp,
    /// The replica that has redeemed it.
    pub taken_by: Option<Joiner>,
}

/// A replica that has redeemed an invitation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Joiner {
    pub replica: WorkerId,
    /// The random id of its disk.
    pub disk: [u8; 16],
    /// The newest feature level that it supported at its last request.
    pub newest_level: Level,
    /// The time of its last request.
    pub at: Timestamp,
}

impl Joiner {
    /// Checks whether it may be about to become a member, in which case the leader has not checked its
    /// feature level yet.
    pub(crate) fn is_joining(&self, now: Timestamp) -> bool {
        now < self.at.plus(limits::JOIN_DURATION_MAX)
    }
}

/// A refusal of a membership change.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum MembersRefusal {
    /// The invitation never existed, or was dropped long ago.
    #[error(
        "this cluster has no such invitation, or it was revoked; make a new one with: stint cluster invite"
    )]
    NoSuchInvitation,
    #[error(
        "the invitation has expired (at {} ms); make a new one with: stint cluster invite",
        .0.as_ms()
    )]
    InvitationExpired(Timestamp),
    /// Another replica or disk has already used the invitation.
    #[error(
        "the invitation has been used by replica {0}; make a new one with: stint cluster invite"
    )]
    InvitationTaken(WorkerId),
    /// The expiry is in the past or too far in the future.
    #[error(
        "an invitation must be valid for between 1 ms and {} h", limits::INVITATION_MAX.as_ms() / 3_600_000
    )]
    InvitationTime,
    /// The same secret was sent twice with different expiry times.
    #[error("another invitation already has this secret; generate a new one")]
    DuplicateInvitation,
    #[error("{limit} invitations are still valid; wait until some are used or expire")]
    TooManyInvitations {
        /// [`limits::INVITATIONS_MAX`].
        limit: usize,
    },
    /// The replica was removed, and its id is never reused.
    #[error(
        "replica {0} was removed from the cluster; a new replica needs a new id and a new data directory"
    )]
    ReplicaRemoved(WorkerId),
    /// The new replica's version does not support the cluster's feature level.
    #[error(
        "the cluster has feature level {level}, and replica {replica} knows levels up to {newest_level}: \
         upgrade it and join again with the same invitation"
    )]
    TooOld {
        replica: WorkerId,
        /// The newest level that the replica supports.
        newest_level: Level,
        /// The cluster's level.
        level: Level,
    },
    /// The feature level cannot be raised while a replica that does not support it is joining.
    #[error(
        "replica {replica} has just joined and only supports feature levels up to {newest_level}; upgrade it to \
         raise the level"
    )]
    JoinInProgress {
        replica: WorkerId,
        /// The newest level that the replica supports.
        newest_level: Level,
    },
    #[error(
        "replica {0} is a standby, which runs no jobs; to make it a voter, move it to cluster.peers on every host"
    )]
    Standby(WorkerId),
}
