//! Invitations and identities of remote workers, which run jobs but are not replicas.

use thiserror::Error;

use crate::record::{Labels, Timestamp, TokenHash, WorkerId, limits};

/// The identity of a remote worker.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct RemoteIdentity {
    /// The hash of its secret, which authorizes only this worker's own requests.
    pub token: TokenHash,
    /// The labels from its invitation. They override the worker's own labels.
    pub labels: Labels,
    pub joined_at: Timestamp,
    /// Whether it was revoked. The record is removed when the worker leaves or its lease expires.
    pub is_revoked: bool,
    /// The ID of the restored cluster that has readmitted it. The worker itself still names the cluster that
    /// invited it.
    pub readmitted_to: Option<[u8; 16]>,
    /// Whether it is forgotten soon after it stops, whatever the cluster's settings.
    pub is_ephemeral: bool,
}

/// A change to the set of remote workers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RemoteWorkersChange {
    /// Creates an invitation.
    Invite {
        /// The hash of the invitation's secret.
        hash: TokenHash,
        /// The labels for each worker that uses it.
        labels: Labels,
        /// The number of workers that may use it, at least one.
        uses: u32,
        /// At most [`limits::WORKER_INVITATION_MAX`] from now.
        expires_at: Timestamp,
    },
    /// Admits a worker with an invitation. Repeating it with the same token changes nothing.
    Admit {
        /// The hash of the invitation's secret.
        invitation: TokenHash,
        /// The id that the worker has chosen.
        worker: WorkerId,
        /// The hash of the secret that the worker has generated.
        token: TokenHash,
    },
    /// Admits a worker like [`Self::Admit`], but also with the worker secret, or as an ephemeral one.
    Enroll {
        /// `None` if the replica has verified that the worker knows the worker secret.
        invitation: Option<TokenHash>,
        worker: WorkerId,
        token: TokenHash,
        is_ephemeral: bool,
    },
    /// Revokes a worker's identity.
    Revoke { worker: WorkerId },
    /// Lets all remote workers that are not revoked connect to this cluster, which was restored from a backup
    /// of theirs. A later restore has another cluster ID, and so needs a new decision.
    Readmit { cluster: [u8; 16] },
}

/// An invitation for one or more remote workers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkerInvitation {
    /// The hash of its secret.
    pub hash: TokenHash,
    /// The labels for each worker that uses it.
    pub labels: Labels,
    /// The number of workers that may use it.
    pub uses: u32,
    /// The number of workers that have used it.
    pub used: u32,
    pub expires_at: Timestamp,
}

/// A remote worker whose record was removed. It is remembered so that an in-flight registration cannot
/// restore it, and so that the refusal can give the reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RemovedWorker {
    pub id: WorkerId,
    /// Whether it was revoked. If not, it was absent for too long and may join again.
    pub is_revoked: bool,
}

/// A refusal that concerns a remote worker or its invitation.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RemoteWorkerRefusal {
    /// The invitation is for another cluster, or was dropped long ago.
    #[error(
        "this cluster has no such invitation for a worker (was it revoked, or is it for a replica or another cluster?); make a new one with: stint worker invite"
    )]
    NoSuchInvitation,
    /// The invitation expired at this time.
    #[error("the invitation has expired; make a new one with: stint worker invite")]
    InvitationExpired(Timestamp),
    #[error(
        "the invitation is used up ({uses} of {uses} uses); make a new one with: stint worker invite"
    )]
    InvitationUsedUp { uses: u32 },
    /// The invitation has no uses, or its expiry is in the past or too far in the future.
    #[error(
        "an invitation needs at least 1 use, and must expire in the future, within {} days",
        limits::WORKER_INVITATION_MAX.as_ms() / 86_400_000
    )]
    BadInvitation,
    /// The same secret was sent twice with different settings.
    #[error("another invitation already has this secret; generate a new one")]
    DuplicateInvitation,
    #[error(
        "{} worker invitations are still valid; wait for some to expire, and use --uses to invite \
         several workers at once",
        limits::WORKER_INVITATIONS_MAX
    )]
    TooManyInvitations,
    #[error("the id {0} is in use by another worker or a replica; join with another id")]
    IdInUse(WorkerId),
    #[error("worker {0} was revoked; to join again it needs a new identity and an invitation")]
    Revoked(WorkerId),
    /// The worker was absent for longer than the settings allow.
    #[error(
        "worker {0} was offline for so long that the cluster forgot it; join again with an invitation"
    )]
    Forgotten(WorkerId),
    /// The worker of a replica cannot be revoked.
    #[error("worker {0} belongs to a replica; drain it, or remove it with: stint cluster remove")]
    NotRemote(WorkerId),
}
