//! Decides which paths are hidden from each job, and gives jobs directories of their own.
//!
//! An action or application has `jobs/NAME/home` and `jobs/NAME/files` in the data directory, for `HOME` and for results
//! and inputs. They are not per job, so that a guardian can keep its rules, and a warm process its `HOME`.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use parking_lot::Mutex;
use rustix::process::geteuid;
use stint_declare::{Action, BACKUP_ACTION, Confinement};
use stint_guardian::{Account, Isolation, Mechanism};

use crate::config::Config;
use crate::config::private::{BACKUP_DIR, CONFIG_DIR, PrivatePaths};
use crate::host::guardian::Program;
use crate::host::path::short_hash;
use crate::limits::{HIDDEN_PATHS_LIFETIME, JOB_DIR_NAME_CHARS_MAX};

mod hidden;
mod self_test;

use hidden::Hidden;

const JOBS: &str = "jobs";
pub(crate) const HOME: &str = "home";
pub(crate) const FILES: &str = "files";

/// The isolation of one worker's jobs.
#[derive(Debug)]
pub(crate) struct Isolator {
    data_dir: PathBuf,
    /// The mechanism that has passed the self-test, or the reasons why none has.
    mechanism: Result<Mechanism, String>,
    state: Mutex<State>,
    /// Held while a new view is taken, so that jobs that start together share it.
    taking_view: Mutex<()>,
}

#[derive(Debug, Default)]
struct State {
    private: PrivatePaths,
    /// The directories that `[cluster.backup]` has named. The last one is the current one, if the table still exists.
    backup_dirs: Vec<PathBuf>,
    has_backup_action: bool,
    view: Option<Arc<View>>,
}

/// The recent state of the host's file system.
#[derive(Debug)]
struct View {
    taken_at: Instant,
    from_jobs: Hidden,
    from_backups: Hidden,
    etc_changed_at: Option<SystemTime>,
    /// The job directories that are known to exist.
    created: Mutex<BTreeSet<PathBuf>>,
}

/// The process of a job, as far as it matters for its isolation.
pub(crate) struct JobProcess<'a> {
    pub(crate) action_name: &'a str,
    pub(crate) confinement: &'a Confinement,
    pub(crate) account: Option<&'a Account>,
    /// The result of [`Isolator::job_dir`].
    pub(crate) job_dir: &'a Path,
    pub(crate) workspace: Option<&'a Path>,
}

impl JobProcess<'_> {
    /// Returns whether the process has the worker's user ID. No other user can enter the data directory.
    pub(crate) fn is_workers_user(&self) -> bool {
        self.account.is_none_or(|account| account.uid == geteuid().as_raw())
    }
}

impl Isolator {
    /// Selects and tests the mechanism. Blocks.
    pub(crate) fn new(config: &Config, program: &Program) -> Self {
        let data_dir = &config.data_dir.canonicalize().unwrap_or_else(|_| config.data_dir.clone());
        let mechanism = Err("runs are simulated".to_owned());
        let mut isolator = Self {
            data_dir: data_dir.clone(),
            mechanism,
            state: Mutex::default(),
            taking_view: Mutex::default(),
        };
        isolator.configure(config);
        if config.runner.is_none() {
            isolator.mechanism = self_test::select(program, data_dir, &isolator.view().from_jobs);
        }
        isolator
    }

    pub(crate) fn configure(&self, config: &Config) {
        let mut state = self.state.lock();
        state.private.clone_from(&config.private);
        state.view = None;
    }

    /// Records the directory of the action that has the backup's name, or `None` if that is another kind of action.
    pub(crate) fn set_backup_dir(&self, dir: Option<PathBuf>) {
        let mut state = self.state.lock();
        state.has_backup_action = dir.is_some();
        state.backup_dirs.retain(|known| Some(known) != dir.as_ref());
        state.backup_dirs.extend(dir);
        state.view = None;
    }

    /// Returns why no mechanism works and what to do, if none does.
    pub(crate) fn obstacle(&self) -> Option<String> {
        let error = self.mechanism.as_ref().err()?;
        Some(format!(
            "this worker cannot hide stint's files from jobs: allow Landlock or user namespaces, or accept \
             the risk with worker.require_isolation = false ({error})"
        ))
    }

    /// Returns the directory of an action's jobs. The actions of an application share their processes, and so this too.
    pub(crate) fn job_dir(&self, team: Option<&str>, name: &str, action: &Action) -> PathBuf {
        let application = action.application.name.as_deref();
        let name = application.unwrap_or(name);
        let key = format!("{}\0{}\0{name}", team.unwrap_or_default(), application.is_some());
        let hash = short_hash(key.as_bytes());
        let label = name.chars().filter(|c| c.is_ascii_alphanumeric() || "-_".contains(*c));
        let label: String = label.take(JOB_DIR_NAME_CHARS_MAX).collect();
        self.data_dir.join(JOBS).join(format!("{label}-{hash:016x}"))
    }

    /// Lists the directories with the results and inputs of all actions.
    pub(crate) fn files_dirs(data_dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
        let entries = fs::read_dir(data_dir.join(JOBS)).into_iter().flatten().flatten();
        entries.map(|entry| entry.path().join(FILES))
    }

    /// Returns whether a process could reach stint's files without isolation, although its action does not ask for root.
    pub(crate) fn is_needed(&self, confinement: &Confinement, account: Option<&Account>) -> bool {
        let uid = account.map_or(geteuid().as_raw(), |account| account.uid);
        let is_root_on_purpose = uid == 0 && confinement.user.is_some();
        !is_root_on_purpose && account.is_none_or(|it| self.view().from_jobs.is_open_to(it))
    }

    /// Returns a hidden path that is inside `path`, or that contains it. Reads the disk.
    pub(crate) fn overlap(&self, path: &Path) -> Option<PathBuf> {
        let overlaps = |hidden: &&PathBuf| hidden.starts_with(path) || path.starts_with(hidden);
        self.view().from_jobs.paths.iter().find(overlaps).cloned()
    }

    /// Returns the time of the last change in `/etc`, if a process that has started before it may be unable to read a file
    /// there. Landlock's rules do not cover a file that replaces another, as a new `resolv.conf` does.
    pub(crate) fn rules_date(&self) -> Option<SystemTime> {
        self.view().etc_changed_at.filter(|_| self.mechanism == Ok(Mechanism::Landlock))
    }

    /// Creates the directories of a process, and returns its isolation. Reads the disk.
    pub(crate) fn prepare(&self, process: &JobProcess<'_>) -> io::Result<Option<Isolation>> {
        let view = self.view();
        let mut revealed = Vec::new();
        if process.is_workers_user() {
            revealed.extend([HOME, FILES].map(|name| process.job_dir.join(name)));
            if !view.created.lock().contains(process.job_dir) {
                revealed.iter().try_for_each(|dir| create_dir(dir))?;
                view.created.lock().insert(process.job_dir.to_owned());
            }
        }
        let Ok(mechanism) = self.mechanism else { return Ok(None) };
        if !self.is_needed(process.confinement, process.account) {
            return Ok(None);
        }
        revealed.extend(process.workspace.map(Path::to_owned));
        let mut hidden = &view.from_jobs;
        if let Some(dir) = self.backup_dir(process.action_name) {
            hidden = &view.from_backups;
            // The backup reports a directory that it cannot create.
            if process.account.is_none() && !dir.exists() && create_dir(&dir).is_ok() {
                self.state.lock().view = None;
            }
            // A directory that contains stint's other files needs no exception, and must not get one.
            let dir = dir.canonicalize().ok().filter(|dir| !self.data_dir.starts_with(dir));
            revealed.extend(dir.filter(|dir| hidden.is_strictly_above(dir)));
        }
        Ok(Some(hidden.isolation(mechanism, revealed)))
    }

    fn backup_dir(&self, action_name: &str) -> Option<PathBuf> {
        let state = self.state.lock();
        let is_backup = action_name == BACKUP_ACTION && state.has_backup_action;
        state.backup_dirs.last().filter(|_| is_backup).cloned()
    }

    /// Returns the hidden paths. Most jobs get a cached view, because a new one takes a hundred system calls.
    fn view(&self) -> Arc<View> {
        let fresh = |state: &State| {
            state.view.clone().filter(|it| it.taken_at.elapsed() < HIDDEN_PATHS_LIFETIME)
        };
        if let Some(view) = fresh(&self.state.lock()) {
            return view;
        }
        let (_turn, state) = (self.taking_view.lock(), self.state.lock());
        if let Some(view) = fresh(&state) {
            return view;
        }
        // The lock is also taken on the runtime's threads, which must not wait for a disk.
        let sources = (state.private.clone(), state.backup_dirs.clone());
        drop(state);
        let view = Arc::new(View::take(&self.data_dir, &sources.0, &sources.1));
        let mut state = self.state.lock();
        if state.private.own == sources.0.own && state.backup_dirs == sources.1 {
            state.view = Some(Arc::clone(&view));
        }
        view
    }
}

impl View {
    fn take(data_dir: &Path, private: &PrivatePaths, backup_dirs: &[PathBuf]) -> Self {
        let mut paths = private.of_host();
        paths.push(data_dir.to_owned());
        let from_backups = Hidden::resolve(&paths);
        paths.extend([CONFIG_DIR, BACKUP_DIR].map(PathBuf::from));
        paths.extend(backup_dirs.iter().chain(&private.backups).cloned());
        Self {
            taken_at: Instant::now(),
            from_jobs: Hidden::resolve(&paths),
            from_backups,
            etc_changed_at: fs::metadata("/etc").and_then(|found| found.modified()).ok(),
            created: Mutex::default(),
        }
    }
}

pub(crate) fn create_dir(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)
}
