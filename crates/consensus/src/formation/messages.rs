//! The messages between holders of the cluster's secret. They are JSON, so a later version can add fields.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use stint_core::WorkerId;
use stint_tls::Keyring;

use crate::config::{InitialMembers, Member};
use crate::recovery::repair::Takeover;

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// A request for the [`Status`], from the replica with this ID.
    Status {
        caller: u64,
        /// The caller's peer address and lineage, if it is a member.
        #[serde(default)]
        member: Option<(String, [u8; 16])>,
        /// The caller's view of its cluster, if it is a member.
        #[serde(default)]
        cluster: Option<ClusterSummary>,
    },
    /// A request for an [`Admission`].
    Join { applicant: Place, newest_level: u32, version: String },
}

/// A replica's ID and addresses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Place {
    pub(super) replica: u64,
    pub(super) peer_address: String,
    pub(super) client_address: String,
}

/// The status of the process at each address, or the reason why it has given none.
pub(super) type Survey = BTreeMap<String, std::io::Result<Status>>;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Status {
    pub(super) replica: u64,
    /// A random number, by which a process recognizes its own answer.
    pub(super) process: [u8; 16],
    pub(super) peers: BTreeSet<String>,
    #[serde(default)]
    pub(super) standbys: BTreeSet<String>,
    pub(super) phase: Phase,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Phase {
    Empty {
        /// Its own description, once all of its peers are empty.
        own: Option<Founder>,
        /// The descriptions of all peers in its last survey, if each had one.
        view: Vec<Founder>,
    },
    /// The replica has data, and is about to open it.
    Starting,
    Member {
        #[serde(flatten)]
        cluster: ClusterSummary,
        has_removed_caller: bool,
        /// Whether it still needs other members for the job output from before its snapshot.
        #[serde(default)]
        is_fetching_output: bool,
    },
}

/// A member's view of its cluster, by which two clusters compare their data.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct ClusterSummary {
    /// The configured ID, which a repair keeps and a restore replaces.
    #[serde(default, rename = "cluster")]
    pub(super) id: [u8; 16],
    pub(super) lineage: [u8; 16],
    pub(super) has_leader: bool,
    /// The time of the last entry, or `None` if the member's version does not report it.
    #[serde(default)]
    pub(super) worked_at_ms: Option<u64>,
    /// The repair with which the lineage began.
    #[serde(default)]
    pub(super) takeover: Option<Takeover>,
}

impl Status {
    pub(super) fn cluster(&self) -> Option<ClusterSummary> {
        match self.phase {
            Phase::Member { cluster, .. } => Some(cluster),
            Phase::Empty { .. } | Phase::Starting => None,
        }
    }
}

/// An empty replica, and its contribution to a new cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Founder {
    pub(super) place: Place,
    pub(super) backups: Backups,
    pub(super) grants_access: bool,
}

/// The contents of a replica's `restore_from`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Backups {
    /// The key is not set, or the directory is empty.
    None,
    Newest {
        at_ms: u64,
        index: u64,
        file: String,
    },
    /// The path is missing or has only other files. That is a mistake, unless another peer has the backups.
    Absent(String),
    /// A backup, which may be the newest, cannot be read.
    Unreadable(String),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Admission {
    Granted(Box<Grant>),
    /// The applicant's ID was removed, or has been used with a disk.
    NeedsNewId,
    Refused(String),
}

/// The contents of a new member's data directory.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Grant {
    pub(super) cluster: [u8; 16],
    pub(super) lineage: [u8; 16],
    pub(super) members: Vec<Place>,
    /// Whether `members` are the initial members of a cluster whose log may still be empty.
    pub(super) bootstraps: bool,
    /// `None` on a simulated network.
    pub(super) keyring: Option<Keyring>,
    /// `None` if there are no stored secrets, or if the member has not found their key.
    #[serde(default)]
    pub(super) secret_key: Option<GrantedKey>,
    #[serde(default)]
    pub(super) takeover: Option<Takeover>,
}

/// The key of the stored secrets. A standby that fetched it later could get the log first, and take over without the key.
#[derive(derive_more::Debug, Serialize, Deserialize)]
pub(super) struct GrantedKey {
    pub(super) revision: u64,
    #[debug(skip)]
    pub(super) hex: String,
}

impl Place {
    pub(super) fn new(replica: u64, Member { peer_address, client_address }: Member) -> Self {
        Self { replica, peer_address, client_address }
    }
}

pub(super) fn members_of(places: &[Place]) -> InitialMembers {
    let member = |Place { replica, peer_address, client_address }| {
        Some((WorkerId::new(replica)?, Member { peer_address, client_address }))
    };
    places.iter().cloned().filter_map(member).collect()
}

/// Returns the addresses that have answered, each with its status.
pub(super) fn answers(survey: &Survey) -> impl Iterator<Item = (&String, &Status)> {
    survey.iter().filter_map(|(address, status)| Some((address, status.as_ref().ok()?)))
}

/// Returns whether a member of the cluster with this lineage has removed the replica that made the survey.
pub(super) fn reports_removal(survey: &Survey, own: [u8; 16]) -> bool {
    answers(survey).any(|(_, status)| {
        matches!(status.phase, Phase::Member { cluster, has_removed_caller: true, .. } if cluster.lineage == own)
    })
}
