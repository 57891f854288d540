//! The reasons why an empty replica is not a member yet.

use std::fmt;
use std::io::{self, ErrorKind};

use derive_more::Display;

use super::rivals::WAY_OUT;

/// A reason to wait. It is reported again when it is no longer equal to the last one.
#[derive(Debug, PartialEq, Display)]
pub(super) enum FormationWait {
    #[display("replica.advertise_peer, {_0}, is not in cluster.peers")]
    Unlisted(String),
    #[display("no entry of cluster.peers leads to this replica{}{_0}", if _0.0.is_empty() { "" } else { "; " })]
    NotFound(Obstacles),
    #[display("this replica was removed, and starts again as an empty one")]
    Removed,
    #[display("{_0} and {_1} belong to different clusters. {WAY_OUT}")]
    DifferentClusters(String, String),
    #[display("the cluster has used this replica's id; trying a new one")]
    UsedId,
    #[display("a cluster exists, but {_0} cannot admit this replica: {_1}")]
    NotAdmitted(String, Obstacle),
    #[display(
        "no member of a cluster answers, and a new cluster needs all peers to answer and be empty. {_0}"
    )]
    NotAllEmpty(Obstacles),
    #[display("all peers are empty, but not all have reached each other yet")]
    DifferentViews,
    #[display("cluster.restore_from of {_0}: {_1}; fix it or move it away")]
    UnreadableBackup(String, String),
    #[display(
        "cluster.restore_from of {_0}: {_1}; put a backup there, or make it an empty directory to start without data"
    )]
    NoBackup(String, String),
    #[display("a new cluster needs cluster.admin_token_file; set it, and restart")]
    NoToken,
    #[display(
        "a cluster with this secret has a member at {_0}, whose data may be newer than any backup, so no new one is created; add this replica to that cluster's lists"
    )]
    OtherCluster(String),
    #[display("this standby waits for the peers to form their cluster")]
    Standby,
    #[display("{_0} is creating the cluster")]
    OtherFounder(String),
}

/// The problem with one peer.
#[derive(Debug, PartialEq, Display)]
pub(super) enum Obstacle {
    #[display("{_1}")]
    Silent(ErrorKind, Remark),
    #[display("{_0}")]
    Refuses(Remark),
    #[display("it has data")]
    HasData,
    #[display(
        "this standby may have newer data than any backup ({_0}). Start it, or restore the link. Only if its data is lost \
         for good, delete it from cluster.standbys on every peer"
    )]
    SilentStandby(Remark),
    #[display("its cluster.{_0} differs: {_1:?}")]
    OtherList(&'static str, std::collections::BTreeSet<String>),
    #[display("another entry leads to the same replica, or to a copy of its disk")]
    Duplicate,
}

impl From<&io::Error> for Obstacle {
    fn from(error: &io::Error) -> Self {
        Self::Silent(error.kind(), Remark(error.to_string()))
    }
}

/// The problems of several peers, by address.
#[derive(Debug, PartialEq)]
pub(super) struct Obstacles(pub(super) Vec<(String, Obstacle)>);

impl fmt::Display for Obstacles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all: Vec<_> = self.0.iter().map(|(address, it)| format!("{address}: {it}")).collect();
        f.write_str(&all.join("; "))
    }
}

/// A message from a peer or the system. All are equal, because one may contain a duration that changes with every attempt.
#[derive(Debug, Display)]
pub(super) struct Remark(pub(super) String);

impl PartialEq for Remark {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}
