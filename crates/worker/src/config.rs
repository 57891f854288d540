//! How a worker works: what the operator says of it.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use stint_core::{
    ActionOffer, BUILT_IN_ACTIONS, CapacityMap, Labels, check_labels, limits as core_limits,
    offers_within_limits,
};
use stint_declare::Action;

use crate::accepts::Accepts;
use crate::builtin;
use crate::container::Containers;
use crate::error::Error;
use crate::limits;
use crate::secrets::Secrets;
use crate::simulated::Runner;
use crate::webhook::Webhooks;

/// How a worker works.
#[derive(Debug, Clone)]
pub struct Config {
    /// Where the worker notes what it runs, in a subdirectory `runs` that it creates.
    pub data_dir: PathBuf,
    /// What guardians are: a program of this build that calls [`role`](crate::role) first of all.
    /// Each run has one more process of it, so that a small one is best. `None` is the one that has
    /// this program's path with `-guardian` behind it; this very program if there is none.
    pub program: Option<PathBuf>,
    /// The file of the authority by which clients know the replicas, if they speak to them encrypted:
    /// what processes that may submit jobs get as `STINT_CA`.
    pub ca: Option<PathBuf>,
    /// What the worker has, unless an operator has set something else through the API.
    pub capacity: CapacityMap,
    /// What it is, beside `os`, `arch`, `host` and `engine`, which it finds out by itself.
    pub labels: Labels,
    /// Where results are kept that are too large for the record of a job.
    pub results_dir: Option<PathBuf>,
    /// Its container engine, and what containers may have of this machine.
    pub containers: Containers,
    /// The actions that it offers by name, beside the built-in ones.
    pub actions: BTreeMap<String, Action>,
    /// Which of the actions it runs that are declared for the whole cluster.
    pub accepts: Accepts,
    /// The user of declared actions that name none. `None` is the worker's own user.
    pub default_user: Option<String>,
    /// Whether it sends mail and calls webhooks for notifiers; `None` is whether it accepts declared actions.
    pub notifiers: Option<bool>,
    /// Where people open the web page, without a slash at the end: links in notifications lead there.
    pub page_url: Option<String>,
    /// What its webhooks may do.
    pub webhooks: Arc<Webhooks>,
    /// A directory of files with secrets, by whose names actions ask for them.
    pub secrets_dir: Option<PathBuf>,
    /// How long its lease lasts after a renewal; it renews three times in that.
    pub ttl: Duration,
    /// How many jobs run at once, whatever their capacity maps say.
    pub runs_max: usize,
    /// How long running jobs have to end when the worker is stopped, even if their own
    /// `stopTimeout` is longer.
    pub drain_limit: Duration,
    /// What runs in the place of processes, where whole replicas are simulated; `None` anywhere else.
    pub runner: Option<Arc<dyn Runner>>,
}

impl Config {
    /// The defaults, with no capacity and only the built-in actions.
    pub fn new(data_dir: PathBuf) -> Self {
        Self {
            data_dir,
            program: None,
            ca: None,
            capacity: CapacityMap::default(),
            labels: Labels::new(),
            results_dir: None,
            containers: Containers::default(),
            actions: BTreeMap::new(),
            accepts: Accepts::default(),
            default_user: None,
            notifiers: None,
            page_url: None,
            webhooks: Arc::default(),
            secrets_dir: None,
            ttl: limits::TTL_DEFAULT,
            runs_max: limits::RUNS_MAX_DEFAULT,
            drain_limit: limits::DRAIN_LIMIT_DEFAULT,
            runner: None,
        }
    }

    /// Whether a worker can work by this.
    ///
    /// # Errors
    /// [`Error::Config`], which names what is wrong.
    pub fn check(&self) -> Result<(), Error> {
        let ttl_ms = self.ttl.as_millis();
        let (shortest, longest) = (core_limits::TTL_MIN.as_ms(), core_limits::TTL_MAX.as_ms());
        if ttl_ms < u128::from(shortest) || ttl_ms > u128::from(longest) {
            return Err(Error::Config(format!(
                "a lease of {ttl_ms} ms is out of range: it is {shortest} ms to {longest} ms"
            )));
        }
        in_range("the number of runs at once", self.runs_max, 1, limits::RUNS_MAX_LIMIT)?;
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
        offers_within_limits(&self.offers(), &self.capacity)
            .map_err(|refusal| Error::Config(refusal.to_string()))
    }

    /// Sets the default user, also for the actions that this configuration already has.
    pub fn set_default_user(&mut self, user: String) {
        for action in self.actions.values_mut() {
            apply_default_user(action, Some(&user));
        }
        self.default_user = Some(user);
    }

    /// Where actions find their secrets.
    pub(crate) fn secrets(&self) -> Secrets {
        Secrets { files: Arc::clone(&self.webhooks), directory: self.secrets_dir.clone() }
    }

    /// What the worker tells the cluster of its actions.
    pub(crate) fn offers(&self) -> BTreeMap<String, ActionOffer> {
        let own = self.actions.iter().map(|(name, action)| (name.clone(), action.offer()));
        builtin::offers().into_iter().chain(own).collect()
    }
}

/// Gives an action without `user` the default one. A container keeps the user of its image.
pub(crate) fn apply_default_user(action: &mut Action, user: Option<&str>) {
    if action.container.is_none() && action.confinement.user.is_none() {
        action.confinement.user = user.map(str::to_owned);
    }
}

fn in_range(what: &str, got: usize, least: usize, most: usize) -> Result<(), Error> {
    if (least..=most).contains(&got) {
        return Ok(());
    }
    Err(Error::Config(format!("{what} is {got}; it must be {least} to {most}")))
}
