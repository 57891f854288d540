//! A replica's warnings about itself. Health, metrics and alerts depend on a warning's kind, never on its text.

use std::collections::BTreeMap;

use stint_proto::peer::v1 as pb;

/// A problem of one replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    /// The subject of the problem.
    pub kind: WarningKind,
    /// The message for the operator.
    pub text: String,
}

/// The subject of a [`Warning`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WarningKind {
    /// The disk is nearly full, full, slow or rolled back.
    Disk,
    /// Memory is low or exhausted.
    Memory,
    /// A certificate expires soon or has expired.
    Certificate,
    /// A remote worker was rejected. This is not the replica's fault, and any unauthenticated client can cause it.
    RefusedWorker,
    /// `cluster.peers` differs from the members. That is no fault of the replica, and all with that list report it.
    PeerList,
    /// Another cluster with the same secret works too, so jobs may run twice.
    RivalCluster,
    /// Any other problem.
    Other,
}

impl WarningKind {
    /// Returns a warning of this kind.
    pub const fn with(self, text: String) -> Warning {
        Warning { kind: self, text }
    }

    pub(crate) fn to_wire(self) -> i32 {
        i32::from(match self {
            Self::Disk => pb::WarningKind::Disk,
            Self::Memory => pb::WarningKind::Memory,
            Self::Certificate => pb::WarningKind::Certificate,
            Self::RefusedWorker => pb::WarningKind::RefusedWorker,
            Self::PeerList => pb::WarningKind::PeerList,
            Self::RivalCluster => pb::WarningKind::RivalCluster,
            Self::Other => pb::WarningKind::Other,
        })
    }

    /// Decodes a kind. One from a newer version becomes [`Self::Other`].
    pub(crate) fn of_wire(number: i32) -> Self {
        match pb::WarningKind::try_from(number) {
            Ok(pb::WarningKind::Disk) => Self::Disk,
            Ok(pb::WarningKind::Memory) => Self::Memory,
            Ok(pb::WarningKind::Certificate) => Self::Certificate,
            Ok(pb::WarningKind::RefusedWorker) => Self::RefusedWorker,
            Ok(pb::WarningKind::PeerList) => Self::PeerList,
            Ok(pb::WarningKind::RivalCluster) => Self::RivalCluster,
            Ok(pb::WarningKind::Other) | Err(_) => Self::Other,
        }
    }
}

/// The warnings that the components of this process have set, by topic.
#[derive(Debug, Default)]
pub(crate) struct Notices(BTreeMap<&'static str, Vec<Warning>>);

impl Notices {
    /// Replaces the warnings of `topic` with ones of the kind [`WarningKind::Other`].
    pub(crate) fn insert(&mut self, topic: &'static str, texts: Vec<String>) {
        self.insert_as(topic, WarningKind::Other, texts);
    }

    /// Replaces the warnings of `topic`.
    pub(crate) fn insert_as(&mut self, topic: &'static str, kind: WarningKind, texts: Vec<String>) {
        self.0.insert(topic, texts.into_iter().map(|text| kind.with(text)).collect());
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Warning> {
        self.0.values().flatten()
    }
}
