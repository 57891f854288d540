//! Who may become a replica of the cluster, and who is none any more.
//!
//! Raft's membership is not here: it is in the log beside the commands. What is here is what it has to
//! agree with: invitations, each taken by one disk at most, and the replicas that were removed, whose
//! ids nobody gets again.

use thiserror::Error;

use crate::record::{Level, Timestamp, TokenHash, WorkerId, limits};

/// What an administrator, or somebody who was invited by one, wants of the membership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MembersChange {
    /// One new replica may join.
    Invite {
        /// By which its invitation is known again.
        hash: TokenHash,
        /// Until when.
        expires_at: Timestamp,
    },
    /// A new replica takes an invitation.
    Join {
        /// By which the invitation is known again.
        hash: TokenHash,
        /// The new replica.
        replica: WorkerId,
        /// Drawn for its disk: the same replica may ask again, one whose disk is another may not.
        disk: [u8; 16],
        /// The newest feature level that its program knows.
        knows: Level,
    },
    /// A replica is to be none any more: its worker gets no lease from now on.
    Remove {
        /// The replica.
        replica: WorkerId,
    },
    /// A replica is to lead. The log only keeps that somebody wanted it.
    Lead {
        /// The replica.
        replica: WorkerId,
    },
}

/// The right of one new replica to join.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invitation {
    /// By which it is known again.
    pub hash: TokenHash,
    /// Until when it can be taken.
    pub expires_at: Timestamp,
    /// The replica that has taken it.
    pub taken_by: Option<Taker>,
}

/// The replica that has taken an invitation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Taker {
    /// Its id.
    pub replica: WorkerId,
    /// The number of its disk.
    pub disk: [u8; 16],
    /// The newest feature level that it knew when it asked last.
    pub knows: Level,
    /// When that was.
    pub at: Timestamp,
}

impl Taker {
    /// Whether it may be about to become a member, so that nobody has asked it yet what it knows.
    pub(crate) fn is_on_its_way(&self, now: Timestamp) -> bool {
        now < self.at.plus(limits::JOIN_LASTS)
    }
}

/// Why the membership stays as it is.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum MembersRefusal {
    /// Nobody was invited with this token, or so long ago that it is forgotten.
    #[error("this cluster has no such invitation; make a new one with: stint cluster invite")]
    NoSuchInvitation,
    /// The invitation has not been taken in time.
    #[error(
        "the invitation has expired, at {} ms; make a new one with: stint cluster invite",
        .0.as_ms()
    )]
    InvitationExpired(Timestamp),
    /// An invitation is for one replica, and for one disk.
    #[error(
        "the invitation has been used, by replica {0}; make a new one with: stint cluster invite"
    )]
    InvitationTaken(WorkerId),
    /// Whoever invites has the invitation expire in the past, or far away.
    #[error(
        "an invitation is good for at least 1 ms and for at most {} h", limits::INVITATION_MAX.as_ms() / 3_600_000
    )]
    InvitationTime,
    /// The same secret was drawn twice, or sent twice with another time.
    #[error("there is another invitation with this secret; draw another one")]
    OtherInvitation,
    /// Too many replicas are invited.
    #[error("{limit} invitations are neither used nor expired; wait for some")]
    TooManyInvitations {
        /// [`limits::INVITATIONS_MAX`].
        limit: usize,
    },
    /// The replica was removed, and its id is never reused.
    #[error(
        "replica {0} was removed from the cluster; a new replica needs a new id and a new data directory"
    )]
    ReplicaRemoved(WorkerId),
    /// The program of a new replica does not know all that the cluster has agreed to understand.
    #[error(
        "the cluster has feature level {level}, and replica {replica} knows levels up to {knows}: have it \
         run a later version, and join again with the same invitation"
    )]
    TooOld {
        /// The new replica.
        replica: WorkerId,
        /// The newest level that it knows.
        knows: Level,
        /// The cluster's level.
        level: Level,
    },
    /// A level is to be raised while a replica that does not know it is being taken in.
    #[error(
        "replica {replica}, which knows feature levels up to {knows}, has just been taken in: the level \
         rises when it runs a later version"
    )]
    JoinsMeanwhile {
        /// The new replica.
        replica: WorkerId,
        /// The newest level that it knows.
        knows: Level,
    },
}
