//! The history of a set's declarations. The state only numbers revisions, and replicas keep them on disk.

use std::collections::BTreeSet;

use crate::record::{ActionId, SetName, TeamId, TeamName, Timestamp};

/// The proposer's description of one change to a set.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RevisionNote {
    /// The first changed declarations, such as `~ action export, - schedule of dump`.
    pub summary: String,
    /// The actions whose definition, config or schedules have changed.
    pub actions: BTreeSet<ActionId>,
    /// The team that may read the revision.
    pub team: Option<TeamName>,
    /// The revision that this one restores.
    pub rollback_of: Option<u64>,
    /// Whether it holds the set as it was before its first recorded change. Its author is unknown.
    pub is_baseline: bool,
}

/// A revision that has no number yet.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NewRevision {
    pub note: RevisionNote,
    /// The set's declarations and the differences, in the codec's encoding.
    pub body: Vec<u8>,
}

/// A stored revision, without its body.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Revision {
    pub set: SetName,
    /// The number within its set, from 1.
    pub number: u64,
    pub at: Timestamp,
    /// Empty if the cluster has no authentication.
    pub user: String,
    pub note: RevisionNote,
    /// The identity of the note's team.
    pub team_identity: TeamId,
    pub body_bytes: u64,
}

/// The last revision of a set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LastRevision {
    pub number: u64,
    /// The [`crate::State::sequence`] of its command.
    pub sequence: u64,
}
