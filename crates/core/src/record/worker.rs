//! A worker as the log knows it: alive, dead or gone, with its capacity and what it runs.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::record::{
    ActionOffer, CapacityMap, Claims, DeclaredOffer, Epoch, Incarnation, JobId, Labels, LeaseId,
    Machine, Saturated, Span, Timestamp, WorkerId,
};

/// Whether a worker can be relied upon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WorkerStatus {
    /// It renews its lease.
    Running,
    /// Its lease expired. It keeps the runs that have a `disconnect_timeout`.
    Dead,
    /// It said goodbye.
    Shutdown,
}

impl WorkerStatus {
    /// The name in the v0 API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Dead => "dead",
            Self::Shutdown => "shutdown",
        }
    }
}

/// A worker as it stands in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Worker {
    /// Its name: its replica's, or the one that it has joined with.
    pub id: WorkerId,
    /// Its current or last life; 0 for a machine that has joined and not registered yet.
    pub epoch: Epoch,
    /// The registration that began this life.
    pub incarnation: Incarnation,
    /// Whether it lives.
    pub status: WorkerStatus,
    /// Whether nothing of its former lives runs any more; it claims nothing before.
    pub is_confirmed: bool,
    /// The actions that it offers. They are most of a record, of which each event keeps a copy.
    pub actions: Arc<BTreeMap<String, ActionOffer>>,
    /// What it says of the declared actions; nothing if it accepts none.
    pub declared: Option<DeclaredOffer>,
    /// The number of the offer that they are from; 0 for those that it registered with.
    pub offer_number: u64,
    /// What it said that it has.
    pub capacity_declared: CapacityMap,
    /// What an operator has set instead. It holds in its next lives, too, whatever they declare.
    pub capacity_set: Option<CapacityMap>,
    /// What its running jobs hold.
    pub capacity_in_use: CapacityMap,
    /// What it runs, and under which lease.
    pub runs: BTreeMap<JobId, LeaseId>,
    /// Its runs up to this lease are disconnected runs of earlier epochs. 0 if it inherited none.
    pub inherited_up_to: LeaseId,
    /// Its claims in this epoch. Counted only for a machine with [`Profile::keeps_runs`].
    pub claims: Claims,
    /// How long its lease lasts after a renewal.
    pub ttl: Span,
    /// How many renewals this worker has had in all its lives, registrations counted.
    pub renewal: u64,
    /// When its lease ends unless it renews it, in log time. Of a machine that is gone: since when.
    pub heartbeat_expiration: Timestamp,
    /// Since when it takes no more jobs, if an operator wants that; in its next life, too.
    pub draining: Option<Draining>,
    /// Its last report that it cannot take more jobs, which may have expired.
    pub saturated: Option<Arc<Saturated>>,
    /// What else it says of itself; nothing below the fifth level.
    pub profile: Option<Arc<Profile>>,
    /// Its identity, if it is no replica's worker.
    pub machine: Option<Arc<Machine>>,
}

/// What a worker says of itself beside its actions and its capacity.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Profile {
    /// Its own labels.
    pub labels: Labels,
    /// How many jobs it runs at once.
    pub runs_max: u32,
    /// The version of its program.
    pub version: String,
    /// What its operator should know. The state keeps the first [`crate::limits::WARNINGS_MAX`].
    pub warnings: Vec<String>,
    /// The same when it starts again where it was, and another where its identity was copied to.
    /// 0 for the worker of a replica.
    pub place: u64,
    /// Whether it implements `disconnect_timeout`. Never set below the sixth level.
    pub keeps_runs: bool,
}

/// A worker that takes no more jobs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Draining {
    /// Since when.
    pub since: Timestamp,
    /// What it runs then is stopped; `None` is never.
    pub stops_at: Option<Timestamp>,
}

impl Worker {
    /// A machine that has joined and has had no life yet.
    pub(crate) fn admitted(id: WorkerId, machine: Machine) -> Self {
        Self {
            id,
            epoch: Epoch(0),
            incarnation: Incarnation(0),
            status: WorkerStatus::Shutdown,
            is_confirmed: false,
            actions: Arc::default(),
            declared: None,
            offer_number: 0,
            capacity_declared: CapacityMap::default(),
            capacity_set: None,
            capacity_in_use: CapacityMap::default(),
            runs: BTreeMap::new(),
            inherited_up_to: LeaseId::default(),
            claims: Claims::default(),
            ttl: Span::default(),
            renewal: 0,
            heartbeat_expiration: machine.joined_at,
            draining: None,
            saturated: None,
            profile: None,
            machine: Some(Arc::new(machine)),
        }
    }

    /// Its labels: those of its invitation over its own.
    pub fn labels(&self) -> Labels {
        let own = self.profile.iter().flat_map(|profile| &profile.labels);
        let given = self.machine.iter().flat_map(|machine| &machine.labels);
        own.chain(given).map(|(name, value)| (name.clone(), value.clone())).collect()
    }

    /// The value of one of them.
    pub fn label(&self, name: &str) -> Option<&str> {
        let given = self.machine.as_ref().and_then(|machine| machine.labels.get(name));
        given.or_else(|| self.profile.as_ref()?.labels.get(name)).map(String::as_str)
    }

    /// Whether it is a machine that was shut out.
    pub fn is_revoked(&self) -> bool {
        self.machine.as_ref().is_some_and(|machine| machine.is_revoked)
    }

    /// Whether it lives and may claim, unless it is draining.
    pub fn is_ready(&self) -> bool {
        self.status == WorkerStatus::Running && self.is_confirmed && !self.is_revoked()
    }

    /// Whether it runs fewer jobs than it says that it can.
    pub(crate) fn has_room(&self) -> bool {
        let runs = u32::try_from(self.runs.len()).unwrap_or(u32::MAX);
        self.profile.as_ref().is_none_or(|profile| runs < profile.runs_max)
    }

    /// Returns its report that it cannot take more jobs, if one holds at `now`.
    pub fn saturated_at(&self, now: Timestamp) -> Option<&Saturated> {
        let is_running = self.status == WorkerStatus::Running;
        self.saturated.as_deref().filter(|saturated| is_running && now < saturated.until)
    }

    /// What it has.
    pub fn capacity(&self) -> &CapacityMap {
        self.capacity_set.as_ref().unwrap_or(&self.capacity_declared)
    }

    /// Whether it may claim and speak for jobs in `epoch`.
    pub fn is_alive_in(&self, epoch: Epoch) -> bool {
        self.status == WorkerStatus::Running && self.epoch == epoch
    }

    /// Whether a job that takes `need` fits beside what it runs.
    pub fn fits(&self, need: &CapacityMap) -> bool {
        self.capacity().fits(&self.capacity_in_use, need)
    }

    pub(crate) fn renew(&mut self, now: Timestamp) {
        self.renewal += 1;
        self.heartbeat_expiration = now.plus(self.ttl);
    }
}
