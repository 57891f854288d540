//! The profile that a worker reports: its labels and its warnings for the operator.
//!
//! A missing program causes a warning, not a refusal. It may be installed before the next job, and a failed
//! job is noticed sooner than a waiting one.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use stint_core::limits::{LABELS_MAX, WARNINGS_MAX};
use stint_core::{Labels, Level, Profile, ReserveUse};
use stint_declare::{Action, ISOLATION_LABEL, REPLICA_LABEL};
use stint_guardian::Mechanism;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::Agent;
use super::scopes::Scopes;
use crate::config::Config;
use crate::host::path::short_hash;
use crate::host::proc::host_labels;
use crate::host::service;
use crate::limits::{INSPECTION_INTERVAL, RESERVE_REPORT_INTERVAL};
use crate::requirements::{RequirementChecker, obstacles_in};
use crate::run::reserves;

/// Facts that the worker has detected about its host.
#[derive(Debug, Default)]
pub(super) struct HostFacts {
    /// The automatic labels.
    labels: Labels,
    place: u64,
    clock: Option<String>,
    inspected: Inspection,
    inspect_at: Option<Instant>,
    reserves_expire_at: Option<Instant>,
    /// The running inspection, if any. It reads the disk and queries the container engine.
    pub(super) inspections: JoinSet<Inspection>,
}

/// Facts that can change without notice, and are therefore polled.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Inspection {
    engine: Option<String>,
    obstacles: Vec<String>,
    reserves: Vec<ReserveUse>,
}

impl HostFacts {
    pub(super) fn new(config: &Config, is_remote: bool) -> Self {
        if config.runner.is_some() {
            return Self { place: is_remote.into(), ..Self::default() };
        }
        Self {
            labels: host_labels(),
            place: if is_remote { instance_hash(&config.data_dir) } else { 0 },
            inspect_at: Some(Instant::now()),
            ..Self::default()
        }
    }

    /// Schedules an inspection now.
    pub(super) fn invalidate(&mut self) {
        self.inspect_at = self.inspect_at.map(|_| Instant::now());
    }

    /// Returns the reported use of reserves while it is recent. Otherwise the caller must measure it.
    fn recent_reserves(&mut self, now: Instant) -> Option<Vec<ReserveUse>> {
        if self.reserves_expire_at > Some(now) && !self.inspected.reserves.is_empty() {
            return Some(self.inspected.reserves.clone());
        }
        self.reserves_expire_at = Some(now + RESERVE_REPORT_INTERVAL);
        None
    }

    pub(super) fn inspection_due(&self) -> Option<Instant> {
        self.inspect_at.filter(|_| self.inspections.is_empty())
    }
}

impl Agent {
    pub(super) fn profile(&self) -> Arc<Profile> {
        let HostFacts { labels, place, clock, inspected, .. } = &self.host_facts;
        let mut labels = labels.clone();
        labels.extend(inspected.engine.clone().map(|engine| ("engine".to_owned(), engine)));
        labels.extend(self.config.labels.clone());
        // A valid configuration may already use all labels.
        if self.context.cluster.host().is_some() && labels.len() < LABELS_MAX {
            labels.entry(REPLICA_LABEL.to_owned()).or_default();
        }
        let isolation = match self.context.isolator.mechanism() {
            Some(Mechanism::Mounts | Mechanism::UserNamespace) => None,
            Some(Mechanism::Landlock) => Some("landlock"),
            None => self.config.runner.is_none().then_some("none"),
        };
        if let Some(value) = isolation.filter(|_| labels.len() < LABELS_MAX) {
            labels.insert(ISOLATION_LABEL.to_owned(), value.to_owned());
        }
        let mut unable = self.declared.local().unable.clone();
        unable.extend(self.disk.refusals().filter(|(name, _)| self.actions.contains_key(name)));
        let unfenced =
            self.context.program.fencing_error().map(|error| {
                format!("the fencing test failed, so runs of a job can overlap: {error}")
            });
        let warnings = unfenced
            .iter()
            .chain(self.disk.warnings())
            .chain(clock)
            .chain(self.declared.warning())
            .chain(&inspected.obstacles);
        Arc::new(Profile {
            labels,
            runs_max: u32::try_from(self.config.runs_max).unwrap_or(u32::MAX),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            warnings: warnings.cloned().collect(),
            place: *place,
            keeps_runs: true,
            level: Level::NEWEST,
            fencing: self.context.program.fencing(),
            reserves: inspected.reserves.clone(),
            unable,
        })
    }

    pub(super) fn on_clock_skew(&mut self, minutes_ahead: i64) {
        self.host_facts.clock = (minutes_ahead != 0).then(|| {
            let direction = if minutes_ahead > 0 { "ahead of" } else { "behind" };
            let (hours, minutes) = (minutes_ahead.abs() / 60, minutes_ahead.abs() % 60);
            let warning = format!(
                "the worker's clock is {hours}h{minutes:02}m {direction} the cluster's: leases and schedules are not affected, \
                 but its jobs see the wrong time; set the clock, or run NTP"
            );
            tracing::warn!(warning, "the worker's clock is wrong");
            warning
        });
        self.pending_offer.add();
    }

    pub(super) fn inspect(&mut self, now: Instant) {
        if self.host_facts.inspection_due().is_none_or(|at| at > now) {
            return;
        }
        self.host_facts.inspect_at = Some(now + INSPECTION_INTERVAL);
        let all = self.declared.for_this_worker().chain(&self.actions);
        let actions: BTreeMap<String, _> =
            all.map(|(name, action)| (name.clone(), Arc::clone(action))).collect();
        let containers = self.config.containers.clone();
        let has_default_user = self.config.default_user.is_some();
        let mut checker =
            RequirementChecker::new(&self.config, &self.context.program, &self.context.isolator);
        let mut scopes = self.declared.scopes().clone();
        scopes.remove_local(&self.actions);
        let (recent, context) = (self.host_facts.recent_reserves(now), self.context.clone());
        let live = self.live_owners();
        let inspect = move || {
            if let Some(live) = live {
                let records: Vec<_> = live.iter().map(|it| it.record()).collect();
                context.isolator.homes.sweep(&records, SystemTime::now());
            }
            let teams = actions.keys().filter_map(|name| scopes.of(name).team).collect();
            context.watched.set_users(&teams, context.cluster.host().is_some());
            let reserves = recent.unwrap_or_else(|| reserves::measure(&context, &teams));
            drop(context);
            let obstacles = start_warnings(&actions, &scopes, &mut checker);
            let as_root = if has_default_user { None } else { runs_as_root(&actions) };
            let general = containers.fencing_warning().into_iter().chain(as_root);
            let obstacles = general.chain(obstacles).collect();
            Inspection { engine: containers.engine(), obstacles, reserves }
        };
        self.host_facts.inspections.spawn_blocking(inspect);
    }

    pub(super) fn on_inspection(&mut self, inspected: Inspection) {
        let previous = std::mem::replace(&mut self.host_facts.inspected, inspected);
        let found = self.host_facts.inspected.obstacles.iter();
        for warning in found.filter(|warning| !previous.obstacles.contains(warning)) {
            tracing::warn!(warning, "an action is misconfigured for this worker");
        }
        if previous != self.host_facts.inspected {
            self.pending_offer.add();
        }
    }
}

/// Returns warnings for actions that cannot start. Many actions share a program, so disk checks are cached.
fn start_warnings(
    actions: &BTreeMap<String, Arc<Action>>,
    scopes: &Scopes,
    checker: &mut RequirementChecker,
) -> Vec<String> {
    let mut known = BTreeMap::new();
    let warnings = actions.iter().filter_map(|(name, action)| {
        let account = (&action.confinement.user, &action.confinement.group);
        let key = (
            action.command.program(),
            action.environment.get("PATH"),
            &action.working_dir,
            account,
            action.container.is_some(),
        );
        let missing = known
            .entry(key)
            .or_insert_with(|| obstacles_in(action, checker.passed_path.as_ref()))
            .first();
        let why = missing.map(|(_, why)| service::with_sandbox(why.clone()));
        let why = why.or_else(|| checker.check(action, scopes.of(name)).obstacle)?;
        Some(format!("action \"{name}\" cannot start here: {why}"))
    });
    warnings.take(WARNINGS_MAX).collect()
}

/// Warns if a service runs an action as root only because the action names no user.
fn runs_as_root(actions: &BTreeMap<String, Arc<Action>>) -> Option<String> {
    let unit = service::name().filter(|_| rustix::process::geteuid().is_root())?;
    let (name, _) = actions
        .iter()
        .find(|(_, action)| action.container.is_none() && action.confinement.user.is_none())?;
    Some(format!(
        "actions without `user`, such as \"{name}\", run as root under {unit}: set \
         worker.default_user to an unprivileged user, or to \"root\" to keep this"
    ))
}

/// Returns a hash of the boot ID and the data directory. Only worker processes that share both can kill each
/// other's leftovers. Never 0, which is the value for a replica's worker.
fn instance_hash(data_dir: &Path) -> u64 {
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    let directory = fs::metadata(data_dir).map(|found| (found.dev(), found.ino())).ok();
    short_hash(format!("{boot}{directory:?}").as_bytes()) | 1
}
