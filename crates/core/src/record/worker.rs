//! The worker record: liveness, capacity and runs.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::record::labels::is_word_char;
use crate::record::{
    ActionName, ActionOffer, CapacityMap, Claims, DeclaredOffer, Epoch, Incarnation, JobId, Labels,
    LeaseId, Level, RemoteIdentity, ReserveUse, Saturated, Signature, Span, Timestamp, WorkerId,
};

named_enum! {
    /// The liveness of a worker.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
    pub enum WorkerStatus {
        /// It renews its lease.
        Running = "running",
        /// Its lease expired. It keeps the runs that have a `disconnect_timeout`.
        Dead = "dead",
        /// It shut down gracefully.
        Shutdown = "shutdown",
    }
}

named_enum! {
    /// The result of the test with which a starting worker proves that it can kill a job's stray process.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Default, GetSize)]
    pub enum Fencing {
        /// The worker has reported none.
        #[default]
        Unknown = "",
        /// It passed, and the kernel kills a run whose guardian dies.
        Namespace = "namespace",
        /// It passed, but runs have no PID namespace.
        Guardian = "guardian",
        Failed = "failed",
    }
}

/// A worker in the replicated state.
#[derive(Debug, Clone, PartialEq, Eq, GetSize)]
pub struct Worker {
    /// The id of its replica, or the id that it joined with as a remote worker.
    pub id: WorkerId,
    /// Its current or last epoch. 0 for a remote worker that has joined but not yet registered.
    pub epoch: Epoch,
    /// The registration that started this epoch.
    pub incarnation: Incarnation,
    pub status: WorkerStatus,
    /// Whether it has confirmed that no process from its earlier epochs is running. It cannot claim until
    /// then.
    pub is_confirmed: bool,
    /// The actions that it offers. Shared, because they make up most of the record and each event holds a
    /// copy.
    #[get_size(size_fn = super::memory::map_bytes)]
    pub actions: Arc<BTreeMap<ActionName, ActionOffer>>,
    /// The declared actions that it accepts, or `None` if it accepts none.
    pub declared: Option<DeclaredOffer>,
    /// The number of its last offer, or 0 if it has made none since registering.
    pub offer_number: u64,
    /// The capacity that the worker reported.
    pub capacity_declared: CapacityMap,
    /// An operator's override of the capacity. It also applies in later epochs.
    pub capacity_set: Option<CapacityMap>,
    /// The capacity that its running jobs hold.
    pub capacity_in_use: CapacityMap,
    /// Its running jobs and their leases.
    pub runs: BTreeMap<JobId, LeaseId>,
    /// Its runs up to this lease are disconnected runs of earlier epochs. 0 if it inherited none.
    pub inherited_up_to: LeaseId,
    /// Its claims in this epoch. Counted only for a remote worker with [`Profile::keeps_runs`].
    pub claims: Claims,
    /// The duration of its lease after each renewal.
    pub ttl: Span,
    /// The number of renewals and registrations over all its epochs.
    pub renewal: u64,
    /// The log time at which its lease ends unless renewed. For an absent remote worker, the start of its
    /// absence.
    pub heartbeat_expiration: Timestamp,
    /// Set while an operator has stopped it from claiming. This also applies in later epochs.
    pub draining: Option<Draining>,
    /// Its last report that it cannot take more jobs, which may have expired.
    pub saturated: Option<Arc<Saturated>>,
    pub profile: Option<Arc<Profile>>,
    /// Its identity, if it is a remote worker.
    pub remote: Option<Arc<RemoteIdentity>>,
}

/// The information that a worker reports in addition to its actions and capacity.
#[derive(Debug, Clone, PartialEq, Eq, Default, GetSize)]
pub struct Profile {
    /// The labels from its own configuration.
    pub labels: Labels,
    /// The most jobs that it runs at once.
    pub runs_max: u32,
    pub version: String,
    /// Warnings for the operator. The state keeps the first [`crate::limits::WARNINGS_MAX`].
    pub warnings: Vec<String>,
    /// A fingerprint of the installation. It is stable across restarts, and differs if the identity is copied
    /// elsewhere. 0 for the worker of a replica.
    pub place: u64,
    /// Whether it implements `disconnect_timeout`.
    pub keeps_runs: bool,
    /// The actions of its own file that it cannot run, with the reasons.
    pub unable: BTreeMap<String, String>,
    /// The newest feature level that its release supports.
    pub level: Level,
    /// For display only.
    pub fencing: Fencing,
    /// The use of its disk and idle processes by teams, for display only.
    pub reserves: Vec<ReserveUse>,
}

/// The drain state of a worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
pub struct Draining {
    pub since: Timestamp,
    /// The time at which its remaining runs are stopped. `None` lets them finish.
    pub stops_at: Option<Timestamp>,
}

impl Worker {
    /// Returns why it cannot run this action of its own file, if it has reported that.
    pub fn obstacle_to(&self, action: &str) -> Option<&str> {
        let reason = self.profile.as_ref()?.unable.get(action)?;
        self.actions.contains_key(action).then_some(reason.as_str())
    }

    /// Returns the parameters that its code accepts for a declared action, if it has reported them.
    pub fn signature(&self, action: &str) -> Option<&Signature> {
        self.declared.as_ref()?.signatures.get(action)
    }

    /// Creates the record of a remote worker that has joined but not yet registered.
    pub(crate) fn admitted(id: WorkerId, remote: RemoteIdentity) -> Self {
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
            heartbeat_expiration: remote.joined_at,
            draining: None,
            saturated: None,
            profile: None,
            remote: Some(Arc::new(remote)),
        }
    }

    /// Returns all its labels. Labels from its invitation override its own.
    pub fn labels(&self) -> Labels {
        let own = self.profile.iter().flat_map(|profile| &profile.labels);
        let given = self.remote.iter().flat_map(|remote| &remote.labels);
        own.chain(given).map(|(name, value)| (name.clone(), value.clone())).collect()
    }

    /// Returns the value of one label.
    pub fn label(&self, name: &str) -> Option<&str> {
        let given = self.remote.as_ref().and_then(|remote| remote.labels.get(name));
        given.or_else(|| self.profile.as_ref()?.labels.get(name)).map(String::as_str)
    }

    /// Returns its `host` label, unless that is empty.
    pub fn host(&self) -> Option<&str> {
        self.label("host").filter(|host| !host.is_empty())
    }

    /// Returns its name for messages: the host and the id, as in `web1 (d2c65f383fda)`.
    pub fn name(&self) -> String {
        self.host().map_or_else(|| self.id.to_string(), |host| format!("{host} ({})", self.id))
    }

    /// Returns its name for a suggested command, as in `web1/3fda`. The end of the id keeps the command from
    /// affecting another worker of that host. Falls back to the id if a shell would need quotes.
    pub fn argument(&self) -> String {
        let is_word = |host: &&str| !host.starts_with('-') && host.chars().all(is_word_char);
        let with_end = |host| format!("{host}/{:04x}", self.id.get() & 0xffff);
        self.host().filter(is_word).map_or_else(|| self.id.to_string(), with_end)
    }

    /// Checks whether it can fetch the gathered results of a fan-out, which came with the same level as
    /// [`Profile::keeps_runs`].
    pub(crate) fn fetches_inputs(&self) -> bool {
        self.profile.as_ref().is_some_and(|profile| profile.keeps_runs)
    }

    /// Checks whether it is a revoked remote worker.
    pub fn is_revoked(&self) -> bool {
        self.remote.as_ref().is_some_and(|remote| remote.is_revoked)
    }

    /// Checks whether it is alive, confirmed and not revoked. It may still be draining.
    pub fn is_ready(&self) -> bool {
        self.status == WorkerStatus::Running && self.is_confirmed && !self.is_revoked()
    }

    /// Checks whether it has stopped or died, and has no runs.
    pub fn is_gone(&self) -> bool {
        self.status != WorkerStatus::Running && self.runs.is_empty()
    }

    /// Checks whether it can run more than `runs` jobs at once.
    pub(crate) fn has_free_space(&self, runs: usize) -> bool {
        let runs = u32::try_from(runs).unwrap_or(u32::MAX);
        self.profile.as_ref().is_none_or(|profile| runs < profile.runs_max)
    }

    /// Returns its saturation report, if one is valid at `now`.
    pub fn saturated_at(&self, now: Timestamp) -> Option<&Saturated> {
        let is_running = self.status == WorkerStatus::Running;
        self.saturated.as_deref().filter(|saturated| is_running && now < saturated.until)
    }

    /// Returns its effective capacity.
    pub fn capacity(&self) -> &CapacityMap {
        self.capacity_set.as_ref().unwrap_or(&self.capacity_declared)
    }

    /// Checks whether it is alive and `epoch` is its current epoch.
    pub fn is_alive_in(&self, epoch: Epoch) -> bool {
        self.status == WorkerStatus::Running && self.epoch == epoch
    }

    /// Checks whether `need` fits into its free capacity.
    pub fn fits(&self, need: &CapacityMap) -> bool {
        self.capacity().fits(&self.capacity_in_use, need)
    }

    pub(crate) fn renew(&mut self, now: Timestamp) {
        self.renewal += 1;
        self.heartbeat_expiration = now.plus(self.ttl);
    }
}
