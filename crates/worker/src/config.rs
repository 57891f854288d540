//! The worker's configuration.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use stint_core::{
    ActionName, ActionOffer, BUILT_IN_ACTIONS, CapacityMap, Labels, check_labels,
    limits as core_limits, offers_within_limits,
};
use stint_declare::Action;

use crate::error::Error;
use crate::host::cgroup::Cgroups;
use crate::limits;

pub(crate) mod accepts;
mod builtin;
pub(crate) mod containers;
pub(crate) mod environment;
pub(crate) mod private;
pub(crate) mod runner;
pub(crate) mod secrets;
pub(crate) mod webhooks;

use accepts::Accepts;
use containers::Containers;
use environment::PassedEnvironment;
use private::PrivatePaths;
use runner::Runner;
use secrets::Secrets;
use webhooks::Webhooks;

/// The configuration of a worker.
#[derive(Debug, Clone)]
pub struct Config {
    /// The worker's data directory. It keeps its run records in the subdirectory `runs`.
    pub data_dir: PathBuf,
    /// The guardian executable: a program of this build that calls [`role`](stint_guardian::role) first. Each run has
    /// a guardian process, so a small one is best. `None` uses this program's path plus `-guardian`, or this
    /// program if that file is missing.
    pub program: Option<PathBuf>,
    /// The CA certificate with which clients verify replicas under TLS. Jobs that may submit children get it
    /// as `STINT_CA`.
    pub ca: Option<PathBuf>,
    /// The worker's capacity, unless an operator overrides it through the API.
    pub capacity: CapacityMap,
    /// Labels in addition to the detected `os`, `arch`, `host` and `engine`.
    pub labels: Labels,
    /// The directory for results that are too large for a job's record.
    pub results_dir: Option<PathBuf>,
    /// Whether the worker refuses actions with a command if its guardians fail the fencing test.
    pub requires_fencing: bool,
    /// Whether the worker refuses declared actions whose jobs it cannot keep away from stint's files.
    pub requires_isolation: bool,
    /// The paths that jobs must not reach, in addition to `data_dir`.
    pub private: PrivatePaths,
    /// The container engine, and what containers may access.
    pub containers: Containers,
    /// The local actions by name, in addition to the built-in ones.
    pub actions: BTreeMap<String, Action>,
    /// The policy for actions that are declared for the whole cluster.
    pub accepts: Accepts,
    /// The user for declared actions that do not set `user`. `None` means the worker's own user.
    pub default_user: Option<String>,
    /// The worker's own variables that its jobs get.
    pub passed: PassedEnvironment,
    /// Whether the worker sends mail and webhooks for notifiers. By default it does if it accepts declared
    /// actions.
    pub notifiers: Option<bool>,
    /// The base URL of the web page for links in notifications, without a trailing slash.
    pub page_url: Option<String>,
    /// The webhook settings.
    pub webhooks: Arc<Webhooks>,
    /// A directory with one file per secret, named after the secret.
    pub secrets_dir: Option<PathBuf>,
    /// How long the lease lasts after a renewal. The worker renews three times per TTL.
    pub ttl: Duration,
    /// The maximum number of jobs that run at once, regardless of capacity.
    pub runs_max: usize,
    /// The number of cores that admission control plans with. `None` means all that the process may use.
    pub cores: Option<NonZeroUsize>,
    /// How long running jobs get to finish at shutdown, before they receive SIGTERM.
    pub finish_limit: Duration,
    /// How long running jobs get to exit after that SIGTERM, even if their `stopTimeout` is longer.
    pub drain_limit: Duration,
    /// Replaces processes in simulations. `None` everywhere else.
    pub runner: Option<Arc<dyn Runner>>,
}

impl Config {
    /// Returns the defaults: no capacity, and only the built-in actions.
    pub fn new(data_dir: PathBuf) -> Self {
        Self {
            data_dir,
            program: None,
            ca: None,
            capacity: CapacityMap::default(),
            labels: Labels::new(),
            results_dir: None,
            requires_fencing: true,
            requires_isolation: true,
            private: PrivatePaths::default(),
            containers: Containers::default(),
            actions: BTreeMap::new(),
            accepts: Accepts::default(),
            default_user: None,
            passed: PassedEnvironment::default(),
            notifiers: None,
            page_url: None,
            webhooks: Arc::default(),
            secrets_dir: None,
            ttl: limits::TTL_DEFAULT,
            runs_max: limits::RUNS_MAX_DEFAULT,
            cores: None,
            finish_limit: limits::FINISH_LIMIT_DEFAULT,
            drain_limit: limits::DRAIN_LIMIT_DEFAULT,
            runner: None,
        }
    }

    /// Validates the configuration.
    ///
    /// # Errors
    /// [`Error::Config`], which names the invalid setting.
    pub fn check(&self) -> Result<(), Error> {
        let ttl_ms = self.ttl.as_millis();
        let (shortest, longest) = (core_limits::TTL_MIN.as_ms(), core_limits::TTL_MAX.as_ms());
        if ttl_ms < u128::from(shortest) || ttl_ms > u128::from(longest) {
            return Err(Error::Config(format!(
                "a lease of {ttl_ms} ms is out of range: it must be {shortest} ms to {longest} ms"
            )));
        }
        in_range("the number of concurrent runs", self.runs_max, 1, limits::RUNS_MAX_LIMIT)?;
        let mut labels = self.labels.clone();
        for name in ["os", "arch", "host", "engine"] {
            labels.entry(name.to_owned()).or_default();
        }
        check_labels(&labels).map_err(Error::Config)?;
        self.containers.check().map_err(Error::Config)?;
        let count_max = core_limits::ACTIONS_PER_WORKER_MAX - BUILT_IN_ACTIONS.len();
        in_range("the number of actions", self.actions.len(), 0, count_max)?;
        let mut actions = self.actions.iter();
        actions.try_for_each(|(name, action)| action.check(name)).map_err(Error::Config)?;
        offers_within_limits(stint_core::Level::NEWEST, &self.offers(), &self.capacity)
            .map_err(|refusal| Error::Config(refusal.to_string()))
    }

    /// Sets the default user, also for the actions that this configuration already has.
    pub fn set_default_user(&mut self, user: String) {
        for action in self.actions.values_mut() {
            apply_default_user(action, Some(&user));
        }
        self.default_user = Some(user);
    }

    /// Returns the sources of secrets.
    pub(crate) fn secrets(&self) -> Secrets {
        Secrets {
            files: Arc::clone(&self.webhooks),
            directory: self.secrets_dir.clone(),
            ..Secrets::default()
        }
    }

    /// Returns the offers of the built-in and local actions.
    pub(crate) fn offers(&self) -> BTreeMap<ActionName, ActionOffer> {
        let local = self.actions.iter().map(|(name, action)| (name.into(), action.offer()));
        builtin::offers().into_iter().chain(local).collect()
    }
}

/// Applies the default user to an action that does not set `user`. Containers keep their image's user.
pub(crate) fn apply_default_user(action: &mut Action, user: Option<&str>) {
    // Only an action that names root itself is exempt from isolation.
    let is_own_root = matches!(user, Some("root" | "0")) && rustix::process::geteuid().is_root();
    if action.container.is_none() && action.confinement.user.is_none() && !is_own_root {
        action.confinement.user = user.map(str::to_owned);
    }
}

fn in_range(what: &str, value: usize, min: usize, max: usize) -> Result<(), Error> {
    if (min..=max).contains(&value) {
        return Ok(());
    }
    Err(Error::Config(format!("{what} is {value}; it must be {min} to {max}")))
}

/// Warns about action limits that this host cannot enforce as intended.
pub(crate) fn warn_about_limits(config: &Config, cgroups: &Cgroups) {
    for (name, Action { confinement, .. }) in &config.actions {
        let missing_controllers = cgroups.missing_controllers(confinement);
        if missing_controllers.memory {
            tracing::warn!(
                action = name,
                "no memory cgroup is available: the memory limit applies to the address space of each \
                 process instead"
            );
        }
        if missing_controllers.pids {
            tracing::warn!(
                action = name,
                "no pids cgroup is available: the process limit counts all processes of the job's \
                 user, and does not apply to root"
            );
        }
        let wants_another = confinement.user.is_some() || confinement.group.is_some();
        if wants_another && !rustix::process::geteuid().is_root() {
            tracing::warn!(
                action = name,
                "the action sets a user or group, but this worker is not root"
            );
        }
    }
}
