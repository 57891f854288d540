//! Hides a new mount of a hidden path, or a file that has replaced one, from the jobs that are already running.
//!
//! It keeps no list of runs. It finds their mount namespaces among the worker's descendants, so it also reaches warm,
//! adopted and background processes. The label of the existing covers says which paths a namespace must not show.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::Instant;

use rustix::fs::{AtFlags, lstat, statat};
use rustix::process::{WaitId, WaitIdOptions, getpid, waitid};
use stint_guardian::{COVER, LAUNCH_TIMEOUT, Mechanism};
use stint_pause::RetryPause;

use super::view::View;
use super::{Isolator, results};
use crate::host::guardian::Program;
use crate::host::mounts::MountTable;
use crate::host::proc::{self, Stat};
use crate::limits::disk::UNSORTED_RESULTS_PAUSE;
use crate::limits::{HIDDEN_PATHS_LIFETIME, LATE_COVER_PAUSE_MIN};

impl Isolator {
    /// Starts the threads that keep paths hidden while the host changes. They end with the worker.
    pub(crate) fn watch(self: &Arc<Self>, program: Arc<Program>) -> io::Result<()> {
        let thread = |name: &str| thread::Builder::new().name(name.to_owned());
        if let Some(mechanism) = self.mechanism() {
            let [own, other] = [self; 2].map(Arc::downgrade);
            thread("stint-results").spawn(move || watch_results(&other))?;
            if mechanism != Mechanism::Landlock {
                thread("stint-mounts").spawn(move || watch_paths(&own, &program))?;
            }
        }
        Ok(())
    }

    fn cover_all(&self, program: &Program, view: &View) {
        let namespace = |pid: i32| fs::read_link(format!("/proc/{pid}/ns/mnt")).ok();
        let mut seen = BTreeSet::from_iter(namespace(getpid().as_raw_nonzero().get()));
        for child in proc::descendants(&proc::all().unwrap_or_default(), getpid()) {
            if namespace(child.parent).is_some_and(|it| seen.insert(it))
                && let Err(error) = self.cover(program, view, &child)
                && is_running(&child)
            {
                tracing::error!(pid = child.parent, %error, "cannot hide a path from a running job");
            }
        }
    }

    /// Covers the hidden paths that the namespace of a process's parent shows, and removes the covers that hide nothing.
    fn cover(&self, program: &Program, view: &View, child: &Stat) -> io::Result<()> {
        let dir = PathBuf::from(format!("/proc/{}", child.parent));
        let [user, namespace, root] =
            ["ns/user", "ns/mnt", "root"].map(|name| File::open(dir.join(name)));
        let (mounts, tree) = (MountTable::of(&dir), &self.homes.places.root);
        let mut kinds = self.labels.iter().zip([&view.from_jobs, &view.from_backups]);
        let kind = kinds.find(|(label, _)| mounts.all().any(|it| it.source == **label));
        // A guardian neither prepares nor leaves a namespace while it has a child.
        let Some((label, hidden)) = kind.filter(|_| is_running(child)) else { return Ok(()) };
        // The job has its own directories in the tree, and may have them in a `results_dir` that is hidden only now.
        let is_whole = |it: &&PathBuf| *it != tree && Some(*it) != view.hidden_results.as_ref();
        // A mount above the tree shows the other slots again.
        let slots = mounts.all().filter(|it| it.source == *label && it.point.starts_with(tree));
        let all = hidden.paths.iter().filter(is_whole).chain(&view.results);
        let root = root?;
        let all = all.chain(slots.map(|it| &it.point));
        let shown: Vec<_> = all.filter(|path| shows(&root, path)).collect();
        let is_needed = |point: &Path| {
            hidden.paths.iter().any(|it| it.starts_with(point) || point.starts_with(it))
        };
        let spent = mounts.all().filter(|it| it.source == *label && !is_needed(&it.point));
        let host = LazyCell::new(MountTable::read);
        let spent = spent.filter_map(|it| mounts.to_detach(it, &host, &hidden.paths));
        let spent: BTreeSet<_> = spent.collect();
        if shown.is_empty() && spent.is_empty() {
            return Ok(());
        }
        let mut command = program.command();
        command.arg0(COVER).arg(label).args(shown).arg("").args(spent);
        match command.stdin(user?).stdout(namespace?).stderr(root).status()?.code() {
            Some(0) => Ok(()),
            code => {
                Err(code.map_or(io::ErrorKind::Interrupted.into(), io::Error::from_raw_os_error))
            }
        }
    }
}

fn watch_results(isolator: &Weak<Isolator>) {
    while let Some(dir) = isolator.upgrade().map(|it| it.state.lock().sources.results_dir.clone()) {
        if let Some(dir) = dir {
            let other_file = results::find_other_file(&dir);
            if let Some(isolator) = isolator.upgrade() {
                isolator.state.lock().sources.other_file = other_file;
            }
            results::move_unsorted(&dir);
        }
        thread::sleep(UNSORTED_RESULTS_PAUSE);
    }
}

fn watch_paths(isolator: &Weak<Isolator>, program: &Program) {
    let (mut mounts, mut hidden, mut changed_at) = (MountTable::read(), None, Instant::now());
    let mut pause = RetryPause::new(LATE_COVER_PAUSE_MIN, HIDDEN_PATHS_LIFETIME);
    let mut due = changed_at;
    loop {
        let is_quiet = mounts.stays_current(due.saturating_duration_since(Instant::now()));
        let Some(isolator) = isolator.upgrade() else { return };
        if !is_quiet {
            mounts = MountTable::read();
        }
        let peek = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        if waitid(WaitId::All, peek).is_err() {
            // The worker has no child.
            due = Instant::now() + pause.take();
            continue;
        }
        let view = isolator.view();
        let current = Some((view.from_jobs.version, view.from_jobs.paths.clone()));
        if hidden != current {
            (hidden, changed_at) = (current, Instant::now());
            pause.reset();
        }
        // A job that was prepared just before a change can start after it.
        if !is_quiet || changed_at.elapsed() < LAUNCH_TIMEOUT {
            isolator.cover_all(program, &view);
        }
        due = view.expires_at.min(Instant::now() + pause.take());
    }
}

fn is_running(child: &Stat) -> bool {
    proc::stat(child.pid).is_some_and(|it| (it.started, it.parent) == (child.started, child.parent))
}

/// Returns whether `path` leads to the same file below `root` as on the host.
fn shows(root: &File, path: &Path) -> bool {
    let inside = statat(root, path.strip_prefix("/").unwrap_or(path), AtFlags::SYMLINK_NOFOLLOW);
    let [inside, outside] = [inside, lstat(path)].map(|it| it.map(|it| (it.st_dev, it.st_ino)));
    inside.is_ok() && inside == outside
}
