//! Workers without a vote: their invitations and their identities.

use thiserror::Error;

use crate::record::{Labels, Timestamp, TokenHash, WorkerId, limits};

/// How a replica's notice begins when it has turned a machine away.
pub const WORKER_REFUSED: &str = "a worker was refused: ";

/// The identity of a worker that is no replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Machine {
    /// The hash of its secret, which is good for this worker's work and nothing else.
    pub token: TokenHash,
    /// Those of its invitation. They win over what it says of itself.
    pub labels: Labels,
    /// When it was admitted.
    pub joined_at: Timestamp,
    /// Whether it is shut out. Its record goes when it leaves or its lease expires.
    pub is_revoked: bool,
}

/// Who is to be a machine of the cluster, or none any more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MachinesChange {
    /// Machines may join.
    Invite {
        /// The hash of the invitation's secret.
        hash: TokenHash,
        /// What each of them is labeled with.
        labels: Labels,
        /// How many, at least one.
        uses: u32,
        /// Until when: at most [`limits::MACHINE_INVITATION_MAX`] from now.
        expires_at: Timestamp,
    },
    /// A machine takes an invitation. Repeating it with the same token changes nothing.
    Admit {
        /// The hash of the invitation's secret.
        invitation: TokenHash,
        /// The id that it wants.
        worker: WorkerId,
        /// The hash of the secret that it has drawn.
        token: TokenHash,
    },
    /// A machine is shut out.
    Revoke {
        /// The machine.
        worker: WorkerId,
    },
}

/// The right of some machines to join.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MachineInvitation {
    /// The hash of its secret.
    pub hash: TokenHash,
    /// What each machine is labeled with.
    pub labels: Labels,
    /// How many may take it.
    pub uses: u32,
    /// How many have.
    pub used: u32,
    /// Until when it can be taken.
    pub expires_at: Timestamp,
}

/// A machine whose record is gone. It is remembered so that a registration that was under way does
/// not bring it back, and so that it can be told why.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FormerMachine {
    /// Its id.
    pub id: WorkerId,
    /// Whether it was revoked; if not, it was gone for too long and may join again.
    pub is_revoked: bool,
}

/// Why the machines stay as they are, or one of them is not heard.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum MachinesRefusal {
    /// It is of another cluster, or long forgotten.
    #[error(
        "this cluster has no such invitation (is it for another cluster?); make a new one with: stint worker invite"
    )]
    NoSuchInvitation,
    /// It was good until then.
    #[error("the invitation has expired; make a new one with: stint worker invite")]
    InvitationExpired(Timestamp),
    /// As many machines have taken it as it was for.
    #[error(
        "the invitation is used up ({uses} of {uses} uses); make a new one with: stint worker invite"
    )]
    InvitationUsedUp {
        /// How many that is.
        uses: u32,
    },
    /// It is for nobody, or expires in the past or far away.
    #[error(
        "an invitation needs at least 1 use, and must expire in the future, within {} days",
        limits::MACHINE_INVITATION_MAX.as_ms() / 86_400_000
    )]
    BadInvitation,
    /// The same secret was sent twice with other terms.
    #[error("there is another invitation with this secret; draw another one")]
    OtherInvitation,
    /// Too many are open.
    #[error(
        "{} invitations for workers are neither used up nor expired; wait for some, and invite many workers with one (--uses)",
        limits::MACHINE_INVITATIONS_MAX
    )]
    TooManyInvitations,
    /// Another machine or a replica has the id.
    #[error("the id {0} is in use by another worker or a replica; join with another id")]
    IdInUse(WorkerId),
    /// An administrator has shut it out.
    #[error("worker {0} was revoked; to join again it needs a new identity and an invitation")]
    Revoked(WorkerId),
    /// It was gone for longer than the settings allow.
    #[error("worker {0} was gone for so long that it was forgotten; join again with an invitation")]
    Forgotten(WorkerId),
    /// Only machines are revoked.
    #[error("worker {0} belongs to a replica; drain it, or remove it with: stint cluster remove")]
    NotAMachine(WorkerId),
}
