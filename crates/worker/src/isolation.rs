//! Decides which paths are hidden from each job, and gives jobs directories of their own.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::process::geteuid;
use stint_declare::{BACKUP_ACTION, Confinement};
use stint_guardian::{Account, Isolation, Mechanism};

use crate::config::Config;
use crate::host::files::create_dir;
use crate::host::guardian::Program;
use crate::host::path::short_hash;

mod hidden;
mod homes;
pub(crate) mod places;
pub(crate) mod results;
mod self_test;
mod view;
mod watch;

use hidden::{Hidden, version_of};
use homes::Place;
pub(crate) use homes::{FILES, HOME, Homes, Owner, Record};
use places::{JOBS, PLACES, Places};
use view::{Sources, View};

/// The directory in an account's home that `ssh` reads, whatever `HOME` says.
const SSH: &str = ".ssh";

/// The isolation of one worker's jobs.
#[derive(Debug)]
pub(crate) struct Isolator {
    data_dir: PathBuf,
    pub(crate) homes: Homes,
    /// The mechanism that has passed the self-test, or the reasons why none has.
    mechanism: Result<Mechanism, String>,
    /// The labels of the covers for ordinary jobs and for the backup job.
    labels: [String; 2],
    state: Mutex<State>,
    /// Held while a new view is taken, so that jobs that start together share it.
    taking_view: Mutex<()>,
}

#[derive(Debug, Default)]
struct State {
    sources: Sources,
    has_backup_action: bool,
    view: Option<Arc<View>>,
}

/// The process of a job, as far as it matters for its isolation.
pub(crate) struct JobProcess<'a> {
    pub(crate) action_name: &'a str,
    pub(crate) confinement: &'a Confinement,
    pub(crate) account: Option<&'a Account>,
    /// The home directory in the user database.
    pub(crate) account_home: Option<&'a Path>,
    pub(crate) has_team: bool,
    pub(crate) owner: &'a Owner,
    pub(crate) workspace: Option<&'a Path>,
}

/// The surroundings that a process gets.
pub(crate) struct Prepared {
    /// The directory that has its `home` and `files`. No other user than the worker's can enter one.
    pub(crate) place: Option<PathBuf>,
    pub(crate) isolation: Option<Isolation>,
    /// A number that changes when a process that has started earlier would see an outdated host.
    pub(crate) host_version: u64,
}

impl Isolator {
    /// Selects and tests the mechanism. `is_idle` says that no job is running. Blocks.
    pub(crate) fn new(config: &Config, program: &Program, is_idle: bool) -> Self {
        let data_dir = &config.data_dir.canonicalize().unwrap_or_else(|_| config.data_dir.clone());
        let has_processes = config.runner.is_none();
        // Until now this worker has run a release whose results have no directory.
        if let Some(dir) = config.results_dir.as_ref().filter(|_| !data_dir.join(PLACES).exists())
            && data_dir.join(JOBS).exists()
        {
            results::request_move(dir);
        }
        let places =
            if has_processes { Places::locate(data_dir, is_idle) } else { Places::default() };
        let hash = short_hash(data_dir.as_os_str().as_encoded_bytes());
        let mut isolator = Self {
            data_dir: data_dir.clone(),
            homes: Homes::new(data_dir, places),
            mechanism: Err("runs are simulated".to_owned()),
            labels: ["jobs", "backups"].map(|kind| format!("stint-{kind}-{hash:016x}")),
            state: Mutex::default(),
            taking_view: Mutex::default(),
        };
        isolator.configure(config);
        if has_processes {
            isolator.mechanism = self_test::select(program, data_dir, &isolator.view());
            isolator.state.get_mut().view = None;
        }
        isolator
    }

    pub(crate) fn configure(&self, config: &Config) {
        let mut state = self.state.lock();
        state.sources.private.clone_from(&config.private);
        state.sources.results_dir.clone_from(&config.results_dir);
        state.view = None;
    }

    /// Records the directory of the action that has the backup's name, or `None` if that is another kind of action.
    pub(crate) fn set_backup_dir(&self, dir: Option<PathBuf>) {
        let mut state = self.state.lock();
        state.has_backup_action = dir.is_some();
        state.sources.backup_dirs.retain(|known| Some(known) != dir.as_ref());
        state.sources.backup_dirs.extend(dir);
        state.view = None;
    }

    /// Returns why no mechanism works and what to do, if none does.
    pub(crate) fn obstacle(&self) -> Option<String> {
        let error = self.mechanism.as_ref().err()?;
        Some(format!(
            "this worker cannot hide stint's files from jobs: allow user namespaces or Landlock, or accept \
             the risk with worker.require_isolation = false ({error})"
        ))
    }

    /// Returns the mechanism that has passed the self-test.
    pub(crate) fn mechanism(&self) -> Option<Mechanism> {
        self.mechanism.as_ref().ok().copied()
    }

    /// Returns whether a process could reach stint's files without isolation, although its action does not ask for root.
    pub(crate) fn is_needed(&self, confinement: &Confinement, account: Option<&Account>) -> bool {
        let uid = account.map_or(geteuid().as_raw(), |account| account.uid);
        let is_root_on_purpose = uid == 0 && confinement.user.is_some();
        !is_root_on_purpose && account.is_none_or(|it| self.view().from_jobs.is_open_to(it))
    }

    /// Returns a hidden path that is inside `path`, or that contains it. An operator may share the results. Reads the disk.
    pub(crate) fn overlap(&self, path: &Path) -> Option<PathBuf> {
        let view = self.view();
        let mut hidden =
            view.from_jobs.paths.iter().filter(|it| Some(*it) != view.hidden_results.as_ref());
        hidden.find(|it| it.starts_with(path) || path.starts_with(it)).cloned()
    }

    /// Creates the directories of a process, and returns its isolation. Reads the disk.
    pub(crate) fn prepare(&self, process: &JobProcess<'_>) -> io::Result<Prepared> {
        let is_own_user = process.account.is_none_or(|account| account.uid == geteuid().as_raw());
        let place = is_own_user.then(|| self.homes.open(&process.owner.record)).transpose()?;
        let mut view = self.view();
        // The tree was deleted, and has just been created again.
        if place.as_ref().is_some_and(|place| view.from_jobs.covering(&place.dir).is_none()) {
            self.state.lock().view = None;
            view = self.view();
        }
        let mechanism =
            self.mechanism().filter(|_| self.is_needed(process.confinement, process.account));
        let isolation = mechanism.map(|it| self.isolation(it, process, place.as_deref(), &view));
        Ok(Prepared {
            place: place.map(|it| it.dir.clone()),
            isolation,
            host_version: view.host_version,
        })
    }

    fn isolation(
        &self,
        mechanism: Mechanism,
        process: &JobProcess<'_>,
        place: Option<&Place>,
        view: &View,
    ) -> Isolation {
        let own = place.into_iter().flat_map(|place| [HOME, FILES].map(|it| place.dir.join(it)));
        let mut revealed = Vec::from_iter(process.workspace.map(Path::to_owned));
        let [for_jobs, for_backups] = &self.labels;
        let (mut hidden, mut label) = (&view.from_jobs, for_jobs);
        if let Some(dir) = self.backup_dir(process.action_name) {
            (hidden, label) = (&view.from_backups, for_backups);
            // The backup reports a directory that it cannot create.
            if process.account.is_none() && !dir.exists() && create_dir(&dir).is_ok() {
                self.state.lock().view = None;
            }
            // A directory that contains stint's other files needs no exception, and must not get one.
            let dir = dir.canonicalize().ok().filter(|dir| !self.data_dir.starts_with(dir));
            revealed.extend(dir.filter(|dir| hidden.is_strictly_above(dir)));
        }
        // They must exist now, because a result may arrive while the process runs.
        let results = |dir: &PathBuf| results::create(view.results.as_ref()?, dir).ok();
        revealed.extend(results(&process.owner.results));
        let reads = &process.owner.reads;
        // A job that is retried or resumed by hand has no parent, but keeps the children and steps that ran below one.
        let is_read =
            |dir: &&PathBuf| dir.file_name().is_some_and(|it| reads.contains(Path::new(it)));
        let nested = view.nested_results.iter().filter(is_read).cloned();
        let readable: BTreeSet<_> = reads.iter().filter_map(results).chain(nested).collect();
        let readable = Vec::from_iter(readable);
        let home = place.map(|place| place.dir.join(HOME));
        let old_path = place.and_then(|place| place.old_path.clone());
        let mut links = BTreeMap::from_iter(old_path.zip(home.clone()));
        let (tree, inside) = (self.homes.places.root.clone(), self.data_dir.join(PLACES));
        // Files can have a path from before the tree has moved.
        links.extend((tree != inside).then(|| (inside, tree.clone())));
        if let Some(ssh) = hidden_ssh_dir(process, hidden) {
            if let Some(real) = ssh.canonicalize().ok().filter(|_| !process.has_team) {
                if real == ssh {
                    revealed.push(ssh);
                } else {
                    links.insert(ssh, real);
                }
            } else if let Some(own) =
                home.map(|it| it.join(SSH)).filter(|_| mechanism != Mechanism::Landlock)
            {
                // `ssh` cannot create the directory through a link.
                create_dir(&own).ok();
                links.insert(ssh, own);
            }
        }
        let version =
            hidden.version ^ view.host_version ^ version_of(revealed.iter().chain(&readable));
        let version = version ^ place.map_or(0, |place| place.version);
        revealed.extend(own);
        let (hidden, label) = (hidden.paths.clone(), label.clone());
        Isolation { mechanism, hidden, revealed, readable, tree, links, label, version }
    }

    fn backup_dir(&self, action_name: &str) -> Option<PathBuf> {
        let state = self.state.lock();
        let is_backup = action_name == BACKUP_ACTION && state.has_backup_action;
        state.sources.backup_dirs.last().filter(|_| is_backup).cloned()
    }

    /// Returns the hidden paths. Most jobs get a cached view.
    fn view(&self) -> Arc<View> {
        let fresh = |state: &State| state.view.clone().filter(|it| it.is_fresh());
        if let Some(view) = fresh(&self.state.lock()) {
            return view;
        }
        let (_turn, state) = (self.taking_view.lock(), self.state.lock());
        if let Some(view) = fresh(&state) {
            return view;
        }
        // The lock is also taken on the runtime's threads, which must not wait for a disk.
        let sources = state.sources.clone();
        drop(state);
        let view = Arc::new(View::take(&self.data_dir, &sources, self.mechanism()));
        let mut state = self.state.lock();
        if state.sources == sources {
            state.view = Some(Arc::clone(&view));
        }
        view
    }
}

/// Returns the account's `.ssh` if it is hidden, as in the packages, whose user has the data directory as its home.
fn hidden_ssh_dir(process: &JobProcess<'_>, hidden: &Hidden) -> Option<PathBuf> {
    let home = process.account_home?.canonicalize().ok()?;
    hidden.covering(&home).map(|_| home.join(SSH))
}
