//! Knows which jobs the code of an application can run on this worker, and loads it again when its files change.
//!
//! The code is normally loaded ahead of any job. Stored secrets reach only the holder of a lease, so code that needs
//! them is loaded by its first job instead. A claimed job that turns out not to fit is snoozed, which costs it no retry.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use stint_core::{Job, Parameters, Signature};
use stint_declare::Action;
use stint_pause::RetryPause;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, sleep};

use super::Context;
use crate::host::wait::blocking;
use crate::limits::{CODE_CHECK_PAUSE, CODE_FILES_MAX, CODE_RETRY_MAX, CODE_RETRY_MIN};

mod describe;

use describe::Description;

static LAST_LOAD: AtomicU64 = AtomicU64::new(0);

/// The code of the actions that share their processes.
#[derive(Debug)]
pub(crate) struct Code {
    /// One of those actions.
    pub(crate) action: Arc<Action>,
    needs_lease: bool,
    /// `None` until the code has been loaded, and again after it has changed.
    loaded: Mutex<Option<Arc<Loaded>>>,
    /// The files to watch. They outlast a failed load, so that its repair is noticed.
    files: Mutex<Arc<Stamps>>,
    turn: Semaphore,
    changed: Arc<Notify>,
    /// The number of loads that have been replaced.
    version: AtomicU64,
}

/// The outcome of one load.
#[derive(Debug)]
struct Loaded {
    number: u64,
    at: Instant,
    description: Result<Description, String>,
}

/// The inode and change time of each path. `None` stands for a missing file.
type Stamps = BTreeMap<PathBuf, Option<(u64, Duration)>>;

impl Code {
    pub(crate) fn new(action: Arc<Action>, needs_lease: bool, changed: Arc<Notify>) -> Self {
        let turn = Semaphore::new(1);
        Self {
            action,
            needs_lease,
            loaded: Mutex::default(),
            files: Mutex::default(),
            turn,
            changed,
            version: AtomicU64::new(0),
        }
    }

    /// Returns the signature to offer for an action, and the reason to refuse it. Loading code has both.
    pub(crate) fn offer(&self, name: &str, action: &Action) -> (Option<Signature>, Option<String>) {
        match self.current().map(|loaded| loaded.signature(name, action)) {
            Some(Ok(signature)) => (signature, None),
            Some(Err(reason)) => (None, Some(reason)),
            None if self.needs_lease => (None, None),
            None => {
                let reason =
                    format!("it is loading its code for {}", action.application.deployed());
                (Some(Signature::default()), Some(reason))
            }
        }
    }

    /// Waits for the code, and returns the number of its load, or the reason why it cannot run the job. Cancel safe.
    pub(crate) async fn admit(
        &self,
        context: &Context,
        job: &Job,
        action: &Action,
    ) -> Result<u64, String> {
        let loaded = self.load(context).await;
        loaded.admit(job, action).map(|()| loaded.number)
    }

    /// Returns whether the code can run the job, or has not been loaded yet.
    pub(crate) fn may_admit(&self, job: &Job, action: &Action) -> bool {
        self.current().is_none_or(|loaded| loaded.admit(job, action).is_ok())
    }

    /// Waits for the code, and returns why it cannot be loaded. Cancel safe.
    pub(crate) async fn ensure_loaded(&self, context: &Context) -> Result<(), String> {
        self.load(context).await.description.as_ref().map(drop).map_err(String::clone)
    }

    /// Returns a number that changes when a process with the code must get no more jobs.
    pub(crate) fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// Keeps the description current. Never returns.
    pub(crate) async fn watch(self: Arc<Self>, context: Context) {
        let mut retry = RetryPause::new(CODE_RETRY_MIN, CODE_RETRY_MAX);
        loop {
            if !self.needs_lease && context.lease.is_valid() {
                self.load(&context).await;
            }
            sleep(CODE_CHECK_PAUSE).await;
            let Some(loaded) = self.current() else { continue };
            let known = Arc::clone(&self.files.lock());
            let action = Arc::clone(&self.action);
            if blocking(move || stamps(&action, known.keys()) != *known).await {
                retry.reset();
                self.set(None);
            } else if loaded.description.is_err() && loaded.at.elapsed() >= retry.peek() {
                retry.take();
                // The error stays visible during the retry.
                let next =
                    if self.needs_lease { None } else { Some(self.describe(&context).await) };
                self.set(next);
            }
        }
    }

    fn current(&self) -> Option<Arc<Loaded>> {
        self.loaded.lock().clone()
    }

    fn set(&self, loaded: Option<Arc<Loaded>>) {
        // A worker without the application would otherwise repeat its offer after each retry.
        let error = loaded.as_ref().and_then(|it| it.description.as_ref().err());
        let is_repeated = error.is_some_and(|error| self.has_failed_with(error));
        let mut current = self.loaded.lock();
        self.version.fetch_add(current.is_some().into(), Ordering::Release);
        *current = loaded;
        drop(current);
        if !is_repeated {
            self.changed.notify_one();
        }
    }

    fn has_failed_with(&self, error: &str) -> bool {
        self.current().is_some_and(|it| it.description.as_ref().is_err_and(|known| known == error))
    }

    async fn load(&self, context: &Context) -> Arc<Loaded> {
        let _turn = self.turn.acquire().await;
        if let Some(loaded) = self.current() {
            return loaded;
        }
        let loaded = Box::pin(self.describe(context)).await;
        self.set(Some(Arc::clone(&loaded)));
        loaded
    }

    async fn describe(&self, context: &Context) -> Arc<Loaded> {
        let number = LAST_LOAD.fetch_add(1, Ordering::Relaxed) + 1;
        let started = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let known = Arc::clone(&self.files.lock());
        let action = Arc::clone(&self.action);
        let mut files = blocking(move || stamps(&action, known.keys())).await;
        let mut context = context.clone();
        context.code_load = number;
        let mut description = describe::run(&context, &self.action).await;
        let application = self.action.application.deployed();
        match &mut description {
            Ok(description) => {
                tracing::info!(application, "loaded the code of an application");
                let listed = std::mem::take(&mut description.files);
                let action = Arc::clone(&self.action);
                let mut now =
                    blocking(move || stamps(&action, listed.iter().take(CODE_FILES_MAX))).await;
                // A file that changed during the load must cause another.
                for (path, stamp) in &mut now {
                    *stamp = files.remove(path).unwrap_or(stamp.filter(|(_, at)| *at < started));
                }
                files = now;
            }
            Err(error) if self.has_failed_with(error) => {}
            Err(error) => {
                tracing::warn!(application, error, "cannot load the code of an application");
            }
        }
        *self.files.lock() = Arc::new(files);
        Arc::new(Loaded { number, at: Instant::now(), description })
    }
}

impl Loaded {
    fn admit(&self, job: &Job, action: &Action) -> Result<(), String> {
        let signature = self.signature(&job.spec.action, action)?;
        let takes_large = self.description.as_ref().is_ok_and(|it| it.large_values);
        if !takes_large && super::input::needs_file(job, action) {
            return Err("its code does not take large values; update its stint package".to_owned());
        }
        match signature.as_ref().and_then(|it| it.misfit(job)) {
            Some(misfit) => Err(format!("its code {misfit}")),
            None => Ok(()),
        }
    }

    fn signature(&self, name: &str, action: &Action) -> Result<Option<Signature>, String> {
        let deployed = action.application.deployed();
        let description = self.description.as_ref();
        let description =
            description.map_err(|why| format!("it cannot load its code for {deployed}: {why}"))?;
        let Some(actions) = &description.actions else { return Ok(None) };
        let parameters = actions.get(name).ok_or_else(|| {
            format!("its code has no such action; the job waits for the code {deployed}")
        })?;
        let is_met = |need: &str| {
            // The signature already excludes the jobs that have a parameter which the code lacks altogether.
            let is_of_unknown = need
                .split_once('.')
                .zip(parameters.as_ref())
                .is_some_and(|((parameter, _), known)| !known.contains(parameter));
            is_of_unknown || description.has.get(name).is_some_and(|all| all.contains(need))
        };
        let versions = action.application.values.versions().map(|it| format!("version {it}"));
        let mut needs = action.application.code_needs.iter().cloned().chain(versions);
        if let Some(need) = needs.find(|need| !is_met(need)) {
            return Err(format!("its code lacks {need:?}; the job waits for the code {deployed}"));
        }
        // A client may send its version to code that has none.
        Ok(parameters.clone().map(|it| Signature {
            required: it.required,
            optional: it.optional.into_iter().chain([Parameters::VERSION.to_owned()]).collect(),
            deployed,
        }))
    }
}

/// Reads the stamps of the working directory, the program and `files`. A switched symlink changes the inode.
fn stamps<'a>(action: &Action, files: impl Iterator<Item = &'a PathBuf>) -> Stamps {
    let dir = action.working_dir.as_deref().unwrap_or(Path::new("/"));
    let own = [dir.to_owned(), dir.join(action.command.program())];
    let stamp = |path: &Path| {
        let found = path.metadata().ok()?;
        let at = Duration::new(found.ctime().try_into().ok()?, found.ctime_nsec().try_into().ok()?);
        // Jobs create files in directories.
        Some((found.ino(), if found.is_dir() { Duration::ZERO } else { at }))
    };
    files.map(|file| dir.join(file)).chain(own).map(|path| (path.clone(), stamp(&path))).collect()
}
