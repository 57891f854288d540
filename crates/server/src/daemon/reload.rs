//! Reloads the configuration of a replica or remote worker on SIGHUP.
//!
//! The worker's actions and limits can change, and `cluster.hold_level`; for any other key, a warning says that it needs a restart. An
//! invalid configuration changes nothing, and is reported until a valid one is loaded.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use stint_consensus::Replica;
use stint_failpoint::failpoint;
use stint_gateway::ProcessInfo;
use stint_worker::Reloader;
use tokio::signal::unix::Signal;

use crate::config::{self, Config, Layers, RemoteWorker};

/// The topic of the replica warning for an invalid configuration.
const TOPIC: &str = "configuration";

/// The state needed to reload a configuration.
pub(crate) struct Reload {
    pub(crate) layers: Layers,
    /// The startup values of the keys that need a restart to change.
    pub(crate) restart_only: BTreeMap<&'static str, String>,
    /// `None` if the process runs no jobs.
    pub(crate) worker: Option<Reloader>,
    pub(crate) process: ProcessKind,
}

/// The kind of process being reloaded.
pub(crate) enum ProcessKind {
    /// A replica, with the diagnostics that hold a copy of its configuration.
    Replica(Replica, Arc<ProcessInfo>),
    /// A remote worker, with the default base URL for links.
    RemoteWorker { page_url: String },
}

impl Reload {
    /// Reloads the configuration on every SIGHUP.
    pub(crate) async fn run(mut self, mut sighups: Signal) -> Infallible {
        (self, ()) = self.run_blocking(Self::log_preflight).await;
        loop {
            if sighups.recv().await.is_none() {
                // The signal stream has closed.
                std::future::pending::<()>().await;
            }
            let read;
            (self, read) = self.run_blocking(Self::read).await;
            let mut warnings = Vec::new();
            if let Err(why) = read {
                tracing::error!(%why, "SIGHUP: invalid configuration; keeping the current one");
                warnings.push(format!("the configuration is invalid and was not reloaded: {why}"));
            }
            if let ProcessKind::Replica(replica, _) = &self.process {
                replica.notice(TOPIC, warnings);
            }
        }
    }

    /// Runs `work` on a blocking thread, because it may wait for a slow disk.
    async fn run_blocking<T: Send + 'static>(self, work: fn(&Self) -> T) -> (Self, T) {
        let working = tokio::task::spawn_blocking(move || {
            let done = work(&self);
            (self, done)
        });
        match working.await {
            Ok(done) => done,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime is shutting down.
            Err(_) => std::future::pending().await,
        }
    }

    fn read(&self) -> Result<(), String> {
        failpoint!("stint::reload::read").map_err(|why| why.to_string())?;
        let config = self.worker_config().map_err(|error| error.to_string())?;
        let restart_only =
            config::restart_only_values(&self.layers).map_err(|error| error.to_string())?;
        let redacted =
            config::render_for_bundle(&self.layers).map_err(|error| error.to_string())?;
        for (key, is) in &self.restart_only {
            let would_be = restart_only.get(key).map_or("", String::as_str);
            if is != would_be {
                tracing::warn!(key, is, would_be, "SIGHUP: this key needs a restart to change");
            }
        }
        if let (Some(worker), Some(config)) = (&self.worker, config) {
            let actions = config.actions.len();
            worker.reload(config).map_err(|error| error.to_string())?;
            tracing::info!(actions, "SIGHUP: reloaded the worker configuration");
        }
        if let ProcessKind::Replica(_, process_info) = &self.process {
            process_info.configured(redacted);
        }
        self.log_preflight();
        Ok(())
    }

    fn worker_config(&self) -> Result<Option<stint_worker::Config>, config::Error> {
        match &self.process {
            ProcessKind::Replica(replica, _) => {
                let Config { worker, private, holds_level, .. } = Config::load(&self.layers)?;
                replica.hold_level(holds_level);
                config::private::register(&private, "process");
                Ok(worker)
            }
            ProcessKind::RemoteWorker { page_url } => {
                let mut worker = RemoteWorker::load(&self.layers)?.worker;
                config::private::register(&worker.private, "process");
                worker.page_url.get_or_insert_with(|| page_url.clone());
                Ok(Some(worker))
            }
        }
    }

    /// Warns about actions that cannot run on this host, and about likely mistakes. May block.
    fn log_preflight(&self) {
        // Errors in reading the configuration have already been reported.
        let report = config::preflight(&self.layers).unwrap_or_default();
        for warning in report.warnings {
            tracing::warn!(%warning, "the configuration has a likely mistake");
        }
        for error in report.missing {
            tracing::warn!(%error, "this action cannot run on this host");
        }
    }
}
