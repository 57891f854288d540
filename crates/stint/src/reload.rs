//! The configuration of a replica or a machine that runs, read again on SIGHUP.
//!
//! What its worker offers and how much it takes on can change; all else is said to need a restart.
//! A configuration that is wrong changes nothing, and is told until one that is right is read.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use stint_consensus::Replica;
use stint_failpoint::failpoint;
use stint_gateway::ProcessInfo;
use stint_worker::Reloader;
use tokio::signal::unix::Signal;

use crate::config::{self, Config, Layers, Machine};

/// What the warning of a replica is about.
const TOPIC: &str = "configuration";

/// What a process runs by, and where that is from.
pub(crate) struct Reload {
    layers: Layers,
    /// The values of the keys that it cannot take up without a restart, as it was started.
    fixed: BTreeMap<&'static str, String>,
    /// Nothing where it runs no jobs.
    worker: Option<Reloader>,
    owner: Owner,
}

/// Whose configuration it is.
enum Owner {
    /// With where it is kept for whoever asks.
    Replica(Replica, Arc<ProcessInfo>),
    /// With where links lead unless the file says it.
    Machine { page_url: String },
}

impl Reload {
    pub(crate) fn new(
        layers: Layers,
        fixed: BTreeMap<&'static str, String>,
        worker: Option<Reloader>,
        replica: Replica,
        process_info: Arc<ProcessInfo>,
    ) -> Self {
        Self { layers, fixed, worker, owner: Owner::Replica(replica, process_info) }
    }

    pub(crate) fn of_machine(
        layers: Layers,
        fixed: BTreeMap<&'static str, String>,
        worker: Reloader,
        page_url: String,
    ) -> Self {
        Self { layers, fixed, worker: Some(worker), owner: Owner::Machine { page_url } }
    }

    /// Reads the configuration again whenever a signal asks for it.
    pub(crate) async fn on(mut self, mut hang_ups: Signal) -> Infallible {
        (self, ()) = self.aside(Self::warn_of_missing).await;
        loop {
            if hang_ups.recv().await.is_none() {
                // There are no signals any more.
                std::future::pending::<()>().await;
            }
            let read;
            (self, read) = self.aside(Self::read).await;
            let mut warnings = Vec::new();
            if let Err(why) = read {
                tracing::error!(%why, "SIGHUP: the configuration is wrong, and nothing changes");
                warnings.push(format!("the configuration is wrong, and is not used: {why}"));
            }
            if let Owner::Replica(replica, _) = &self.owner {
                replica.notice(TOPIC, warnings);
            }
        }
    }

    /// Does something where it may wait for a slow disk.
    async fn aside<T: Send + 'static>(self, work: fn(&Self) -> T) -> (Self, T) {
        let working = tokio::task::spawn_blocking(move || {
            let done = work(&self);
            (self, done)
        });
        match working.await {
            Ok(done) => done,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime is going down.
            Err(_) => std::future::pending().await,
        }
    }

    fn read(&self) -> Result<(), String> {
        failpoint!("stint::reload::read").map_err(|why| why.to_string())?;
        let config = self.worker_config().map_err(|error| error.to_string())?;
        let fixed = config::fixed(&self.layers).map_err(|error| error.to_string())?;
        let told = config::told(&self.layers).map_err(|error| error.to_string())?;
        for (key, is) in &self.fixed {
            let would_be = fixed.get(key).map_or("", String::as_str);
            if is != would_be {
                tracing::warn!(key, is, would_be, "SIGHUP: this key needs a restart to change");
            }
        }
        if let (Some(worker), Some(config)) = (&self.worker, config) {
            let actions = config.actions.len();
            worker.reload(config).map_err(|error| error.to_string())?;
            tracing::info!(actions, "SIGHUP: the worker goes on by the configuration as it is now");
        }
        if let Owner::Replica(_, process_info) = &self.owner {
            process_info.configured(told);
        }
        self.warn_of_missing();
        Ok(())
    }

    fn worker_config(&self) -> Result<Option<stint_worker::Config>, config::Error> {
        match &self.owner {
            Owner::Replica(..) => Ok(Config::load(&self.layers)?.worker),
            Owner::Machine { page_url } => {
                let mut worker = Machine::load(&self.layers)?.worker;
                worker.page_url.get_or_insert_with(|| page_url.clone());
                Ok(Some(worker))
            }
        }
    }

    /// Says what keeps jobs of some actions from starting here. May wait for the system's user database.
    fn warn_of_missing(&self) {
        // What cannot be read has been told already.
        for error in config::look(&self.layers).unwrap_or_default().missing {
            tracing::warn!(%error, "no job of this action can start here");
        }
    }
}
