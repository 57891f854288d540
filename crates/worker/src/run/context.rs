//! The state that all runs of a worker share.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use stint_core::{ActionName, JobId, JobResult, LeaseId, NewLines, Usage};
use stint_declare::Action;
use stint_worker_api::Cluster;
use tokio::time::Instant;

use super::code::Code;
use super::disk_share::DiskShares;
use super::disk_watch::WatchedRuns;
use super::kept::Kept;
use super::pool::Pool;
use super::preload::Preloaded;
use super::rate_limits::RateLimits;
use super::retire::Retiring;
use super::start::Guardian;
use super::supply::Supply;
use super::warm::{self, Warm};
use super::workspace::Workspaces;
use crate::config::Config;
use crate::config::accepts::Rule;
use crate::config::containers::Containers;
use crate::config::environment::PassedEnvironment;
use crate::config::runner::Runner;
use crate::config::secrets::Secrets;
use crate::host::admission::Roots;
use crate::host::guardian::Program;
use crate::host::images::Images;
use crate::host::orphans::RunRecords;
use crate::isolation::{Isolator, Owner};
use crate::limits::{
    GUARDIAN_IDLE_TIMEOUT, IDLE_GUARDIANS_MAX, WARM_IDLE_TIMEOUT, WARM_PROCESSES_MAX,
};
use crate::output::progress::ProgressPacer;
use crate::output::shares::OutputShares;
use crate::run::lease::Lease;
use crate::run::parking::Parking;

/// The supplies by team, and by application or else action.
type Supplies = BTreeMap<(String, String), Vec<SupplyEntry>>;

/// A supply, and the settings of the job that first needed it.
struct SupplyEntry {
    action: Arc<Action>,
    disconnect_timeout: Duration,
    workspace: Option<PathBuf>,
    supply: Arc<Supply>,
}

/// The data that accompanies the exit of a run.
#[derive(Debug, Default)]
pub(crate) struct Report {
    pub(crate) result: Option<Arc<JobResult>>,
    pub(crate) result_encoding: Option<Arc<str>>,
    pub(crate) usage: Option<Usage>,
    /// The last lines.
    pub(crate) output: Option<Box<NewLines>>,
    /// The line that explains the run, should it have failed.
    pub(crate) error_line: Option<String>,
    /// The earlier runs of the same process for which `usage` is the mean too.
    pub(crate) measured_with: Vec<LeaseId>,
    /// The time that the process took for a job of this action, if such jobs may form series.
    pub(crate) process_time: Option<(ActionName, Duration)>,
    /// Set by the agent while the run is active, if the next job of its series waits.
    pub(crate) has_successor: bool,
    /// The process for that job.
    pub(crate) kept: Option<Kept>,
}

/// Shared state, plus a snapshot of the configuration from when the run started.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) cluster: Cluster,
    pub(crate) lease: Arc<Lease>,
    pub(crate) records: Arc<RunRecords>,
    /// The guardian executable.
    pub(crate) program: Arc<Program>,
    pub(crate) isolator: Arc<Isolator>,
    /// The owner of the action's directories. Set when a run starts.
    pub(crate) owner: Arc<Owner>,
    /// The directory in which the job's ancestors find its large result, relative to those of all actions.
    pub(crate) parent_results: PathBuf,
    /// The run's workspace on the host.
    pub(crate) workspace: Option<PathBuf>,
    /// The CA certificate for jobs that may submit children.
    pub(crate) ca: Option<Arc<Path>>,
    /// Replaces processes in simulations.
    pub(crate) runner: Option<Arc<dyn Runner>>,
    pub(crate) secrets: Secrets,
    pub(crate) passed: PassedEnvironment,
    /// The code of the run's action, if that describes itself.
    pub(crate) code: Option<Arc<Code>>,
    /// The number of the load that has admitted the job, or 0.
    pub(crate) code_load: u64,
    /// The start of the job's wait for its process, if it is under a rate.
    pub(crate) rated_since: Option<Instant>,
    /// The rule that the run must pass, if its action is declared and this worker restricts those.
    pub(crate) rule: Option<Arc<Rule>>,
    pub(crate) containers: Arc<Containers>,
    pub(crate) images: Arc<Images>,
    pub(crate) workspaces: Arc<Workspaces>,
    pub(crate) result_shares: Arc<DiskShares>,
    pub(crate) watched: Arc<WatchedRuns>,
    /// Where admission control finds the processes of each run.
    pub(crate) roots: Arc<Roots>,
    pub(crate) parking: Parking,
    /// The directory for large results.
    pub(crate) results_dir: Option<Arc<Path>>,
    /// Idle guardians.
    pub(crate) spare: Arc<Pool<Guardian>>,
    /// Idle warm processes.
    pub(crate) warm: Arc<Pool<(Guardian, Warm)>>,
    /// Preloaded processes that have forked recently.
    pub(crate) preloaded: Arc<Pool<Arc<Preloaded>>>,
    pub(crate) retiring: Arc<Retiring>,
    supplies: Arc<Mutex<Supplies>>,
    pub(crate) progress_pacer: Arc<ProgressPacer>,
    pub(crate) rate_limits: Arc<RateLimits>,
    pub(crate) output_shares: Arc<OutputShares>,
    /// How often this worker could not prepare each job's run.
    pub(super) start_faults: Arc<Mutex<BTreeMap<JobId, u32>>>,
    reports: Arc<Mutex<BTreeMap<LeaseId, Report>>>,
}

impl Context {
    pub(crate) fn new(
        cluster: Cluster,
        lease: Arc<Lease>,
        records: Arc<RunRecords>,
        program: Arc<Program>,
        config: &Config,
        is_idle: bool,
    ) -> Self {
        let isolator = Arc::new(Isolator::new(config, &program, is_idle));
        let workspaces = Workspaces::new(&config.data_dir, Arc::clone(&isolator.homes.places));
        Self {
            retiring: Retiring::new(&lease, &records),
            cluster,
            lease,
            records,
            isolator,
            owner: Arc::default(),
            parent_results: PathBuf::new(),
            start_faults: Arc::default(),
            workspace: None,
            program,
            ca: config.ca.as_deref().map(Arc::from),
            runner: config.runner.clone(),
            secrets: config.secrets(),
            passed: config.passed.clone(),
            code: None,
            code_load: 0,
            rated_since: None,
            rule: None,
            containers: Arc::new(config.containers.clone()),
            images: Arc::new(Images::new(&config.data_dir)),
            results_dir: config.results_dir.as_deref().map(Arc::from),
            workspaces: Arc::new(workspaces),
            parking: Parking::default(),
            spare: Pool::new(IDLE_GUARDIANS_MAX, GUARDIAN_IDLE_TIMEOUT, Guardian::dismiss_idle),
            warm: Pool::new(WARM_PROCESSES_MAX, WARM_IDLE_TIMEOUT, warm::retire),
            preloaded: Pool::new(WARM_PROCESSES_MAX, WARM_IDLE_TIMEOUT, drop),
            result_shares: Arc::default(),
            watched: Arc::default(),
            supplies: Arc::default(),
            roots: Arc::default(),
            reports: Arc::default(),
            progress_pacer: Arc::default(),
            rate_limits: Arc::default(),
            output_shares: Arc::default(),
        }
    }

    /// Returns the context for a run that starts under `config`.
    pub(crate) fn configured(&self, config: &Config, rule: Option<Rule>) -> Self {
        Self {
            secrets: config.secrets(),
            passed: config.passed.clone(),
            rule: rule.map(Arc::new),
            containers: Arc::new(config.containers.clone()),
            results_dir: config.results_dir.as_deref().map(Arc::from),
            ..self.clone()
        }
    }

    /// Adds to the report of a run.
    pub(crate) fn report<T>(&self, lease: LeaseId, change: impl FnOnce(&mut Report) -> T) -> T {
        change(self.reports.lock().entry(lease).or_default())
    }

    /// Removes and returns the report of a finished run. Call it after every run.
    pub(crate) fn take_report(&self, lease: LeaseId) -> Report {
        self.reports.lock().remove(&lease).unwrap_or_default()
    }

    /// Returns the supply for a job. `name` is that of its action, and is ignored in an application.
    pub(crate) fn supply(
        &self,
        name: &str,
        action: &Arc<Action>,
        disconnect_timeout: Duration,
    ) -> Arc<Supply> {
        let team = self.secrets.scope.team.as_deref().unwrap_or_default();
        let application = action.application.name.as_deref();
        let mut supplies = self.supplies.lock();
        let all =
            supplies.entry((team.to_owned(), application.unwrap_or(name).to_owned())).or_default();
        // A process can reach only the workspace of its first job, so each workspace has its own processes.
        all.retain(|it| it.workspace.is_none() || Supply::is_in_use(&it.supply));
        let same_workspace = |it: &&SupplyEntry| it.workspace == self.workspace;
        let known = all.iter().filter(same_workspace).find(|it| match application {
            Some(_) => {
                it.action.shares_processes_with(action)
                    && it.disconnect_timeout == disconnect_timeout
            }
            None => it.action.application.name.is_none(),
        });
        if let Some(known) = known {
            return Arc::clone(&known.supply);
        }
        let supply = Arc::new(Supply::new(self.preloaded.generation(team)));
        let (action, workspace) = (Arc::clone(action), self.workspace.clone());
        all.push(SupplyEntry {
            action,
            disconnect_timeout,
            workspace,
            supply: Arc::clone(&supply),
        });
        supply
    }

    /// Retires the idle guardians and the warm and preloaded processes of the selected teams. Busy ones are not reused
    /// after their job. The empty name is the cluster.
    pub(crate) fn clear_pools(&self, is_selected: impl Fn(&str) -> bool) {
        self.spare.clear(&is_selected);
        self.warm.clear(&is_selected);
        self.preloaded.clear(&is_selected);
        self.supplies.lock().retain(|(team, _), _| !is_selected(team));
    }
}
