//! The public handle of a worker.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use stint_worker_api::Link;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;

use crate::agent::Agent;
use crate::agent::finishing::FinishRequest;
use crate::agent::handover::Request;
use crate::config::accepts::Accepts;
use crate::config::{Config, warn_about_limits};
use crate::error::Error;
use crate::executors::notify::DirectSender;
use crate::handover::{Adoption, Handover, HandoverQueue};
use crate::host::guardian::Program;
use crate::host::orphans::RunRecords;
use crate::isolation::Isolator;
use crate::run::lease::Lease;
use crate::run::{Context, result};

/// A running worker.
///
/// Dropping it without [`Worker::shutdown`] kills its runs and does not notify the cluster.
#[derive(Debug)]
pub struct Worker {
    agent: JoinHandle<()>,
    finishes: mpsc::Sender<FinishRequest>,
    readiness: watch::Receiver<bool>,
    shutdown: Option<oneshot::Sender<()>>,
    handovers: mpsc::Sender<Request>,
    config: watch::Sender<Config>,
    failure: watch::Receiver<Option<stint_worker_api::Error>>,
}

impl Worker {
    /// Starts a worker. In the background it kills leftover processes, registers, and claims jobs. Must be
    /// called within a runtime.
    ///
    /// # Errors
    /// [`Error::Config`] if the configuration is invalid, or [`Error::Io`] if a directory or timer cannot be
    /// created.
    pub fn start(link: Link, config: Config) -> Result<Self, Error> {
        config.check()?;
        let records = RunRecords::open(&config.data_dir)?;
        result::remove_leftovers(&records.dir);
        if config.runner.is_none() {
            records.cgroups.remove_abandoned();
        }
        Ok(Self::spawn(link, config, records, true, |_| Ok(()))?.0)
    }

    /// Continues the epoch and the runs that the previous executable of this process has handed over. The lease keeps
    /// its length, because the cluster knows the old one. `link` must report a state that is at least as new as
    /// the one that the previous executable saw. Call it before the process starts any other child.
    ///
    /// # Errors
    /// The same errors as [`Worker::start`], plus [`Error::Handover`]. On error, the runs are killed.
    pub fn resume(
        link: Link,
        config: Config,
        handover: Handover,
    ) -> Result<(Self, Adoption), Error> {
        config.check()?;
        let ttl = Duration::from_millis(handover.worker.ttl_ms);
        if ttl != config.ttl {
            tracing::warn!(?ttl, configured = ?config.ttl, "lease_ttl needs a restart to change");
        }
        let records = RunRecords::open(&config.data_dir)?;
        let is_idle = handover.worker.runs.is_empty();
        let adopt = |agent: &mut Agent| agent.adopt(handover).map_err(Error::Handover);
        Self::spawn(link, Config { ttl, ..config }, records, is_idle, adopt)
    }

    /// Returns why a worker with `config` would refuse declared actions for lack of isolation, if it would. Blocks.
    pub fn isolation_obstacle(config: &Config) -> Option<String> {
        // Jobs of other users need no mechanism.
        let has_own_user = config.default_user.is_some() && rustix::process::geteuid().is_root();
        let applies = config.requires_isolation && config.accepts != Accepts::Nothing;
        (applies && !has_own_user)
            .then(|| Isolator::new(config, &Program::find(), false).obstacle())?
    }

    fn spawn<T>(
        link: Link,
        config: Config,
        records: RunRecords,
        is_idle: bool,
        prepare: impl FnOnce(&mut Agent) -> Result<T, Error>,
    ) -> Result<(Self, T), Error> {
        let records = Arc::new(records);
        let lease = if config.runner.is_some() { Ok(Lease::simulated()) } else { Lease::new() };
        let lease = lease.map_err(|source| Error::Io {
            what: "create a timer for",
            path: PathBuf::from("the worker's lease"),
            source,
        })?;
        let mut program = match &config.program {
            Some(path) => Program::open(path).map_err(|source| Error::Io {
                what: "start guardians from",
                path: path.clone(),
                source,
            })?,
            None => Program::find(),
        };
        if config.runner.is_none() {
            program.test_fencing();
        }
        let context = Context::new(
            link.cluster,
            Arc::new(lease),
            records,
            Arc::new(program),
            &config,
            is_idle,
        );
        warn_about_limits(&config, &context.records.cgroups);
        let sweep = Arc::clone(&context.workspaces).sweep(Arc::clone(&context.cluster));
        let (isolator, program) = (Arc::clone(&context.isolator), Arc::clone(&context.program));
        let has_processes = config.runner.is_none();
        let (shutdown, asked) = oneshot::channel();
        let (sender, configs) = watch::channel(config);
        let (failed, failure) = watch::channel(None);
        let mut agent = Agent::new(context, link.updates, configs, asked);
        let (prepared, handovers) = (prepare(&mut agent)?, agent.handover_requests());
        isolator.watch(program).map_err(|source| Error::Io {
            what: "start a thread that watches",
            path: PathBuf::from("the host's mounts"),
            source,
        })?;
        let finishes = agent.finish_requests();
        let readiness = agent.readiness();
        let agent = tokio::spawn(async move {
            let worked = tokio::select! {
                biased;
                worked = agent.work() => worked,
                () = sweep, if has_processes => Ok(()),
            };
            if let Err(error) = worked {
                failed.send_replace(Some(error));
            }
        });
        let shutdown = Some(shutdown);
        Ok((
            Self { agent, finishes, readiness, shutdown, handovers, config: sender, failure },
            prepared,
        ))
    }

    /// Adds the worker's state and runs to `queue` for the upgraded executable. The worker then stops renewing its
    /// lease, and dropping it kills nothing. Dropping the queue kills the runs.
    ///
    /// # Errors
    /// [`Error::Busy`] if a later attempt may succeed, or [`Error::Handover`]. The worker keeps working.
    pub async fn hand_over(&self, queue: HandoverQueue) -> Result<HandoverQueue, Error> {
        let (reply, replied) = oneshot::channel();
        self.handovers.send(Request { queue, reply }).await.ok();
        replied.await.unwrap_or_else(|_| Err(Error::Busy("the worker is stopping".to_owned())))
    }

    /// Returns a handle for reloading the configuration.
    pub fn reloader(&self) -> Reloader {
        Reloader(self.config.clone())
    }

    /// Returns a channel whose value is true while the worker holds a lease and is not stopping.
    pub fn readiness(&self) -> watch::Receiver<bool> {
        self.readiness.clone()
    }

    /// Returns how long jobs can delay a stop, or `None` without a [`Config::finish_limit`].
    pub fn stop_limit(&self) -> Option<Duration> {
        let config = self.config.borrow();
        (!config.finish_limit.is_zero())
            .then(|| config.finish_limit.saturating_add(config.drain_limit))
    }

    /// Stops claiming for good, and waits up to [`Config::finish_limit`] for the running jobs. Call
    /// [`Worker::shutdown`] next.
    pub async fn finish(&self) {
        let (request, answered) = oneshot::channel();
        self.finishes.send(request).await.ok();
        answered.await.ok();
    }

    /// Stops claiming, stops all runs, reports them and leaves the cluster. Runs get SIGTERM, and SIGKILL
    /// after their stop timeout or at the drain limit. If the cluster does not respond or a process cannot be
    /// killed, this gives up after a few more seconds.
    pub async fn shutdown(mut self) {
        if let Some(shutdown) = self.shutdown.take() {
            // This fails if the agent has already exited.
            shutdown.send(()).ok();
        }
        if let Err(error) = (&mut self.agent).await {
            tracing::error!(%error, "the worker crashed, which is a bug");
        }
    }

    /// Waits until the worker fails, with [`Error::Stopped`] or [`Error::Crashed`]. Its runs have been killed
    /// by then.
    pub async fn failed(&self) -> Error {
        let mut failure = self.failure.clone();
        let failed = failure.wait_for(Option::is_some).await.ok().and_then(|error| error.clone());
        failed.map_or(Error::Crashed, Error::Stopped)
    }
}

/// A handle for reloading a running worker's configuration.
#[derive(Debug, Clone)]
pub struct Reloader(watch::Sender<Config>);

impl Reloader {
    /// Holds the configuration of a worker that is not started, so that a standby can send messages by its rules.
    pub fn without_worker(config: Config) -> Self {
        Self(watch::Sender::new(config))
    }

    /// Returns a handle that sends messages without going through the log.
    pub fn direct_sender(&self) -> DirectSender {
        DirectSender(self.0.subscribe())
    }

    /// Applies `config` under the current lease. New runs use it, and existing runs keep the old one. The
    /// data directory, guardian executable, lease TTL and CA do not change.
    ///
    /// # Errors
    /// [`Error::Config`] if the configuration is invalid. Nothing changes then.
    pub fn reload(&self, config: Config) -> Result<(), Error> {
        config.check()?;
        self.0.send_modify(|current| {
            let data_dir = std::mem::take(&mut current.data_dir);
            let program = std::mem::take(&mut current.program);
            let ca = std::mem::take(&mut current.ca);
            let runner = std::mem::take(&mut current.runner);
            *current = Config { data_dir, program, ca, runner, ttl: current.ttl, ..config };
        });
        Ok(())
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.agent.abort();
    }
}
