//! Assigns the slots of the [tree](stint_guardian::tree) to the directories of actions and to workspaces.
//!
//! Each has a *record* two levels down in the data directory, whose symlink `elsewhere` leads to its *place* in a slot. The
//! tree is `DATA.jobs` next to the data directory, because the cover of that would put it on a mount of its own. A new one is inside
//! if the data directory is such a mount already, or if the worker cannot write next to it. `places` is the tree or links to it.

use std::fs::{self, File, Permissions, TryLockError};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use rustix::fs::{StatVfsMountFlags, statvfs};
use stint_guardian::tree::{BRANCHES, SLOT};

use crate::host::files::{create_dir, entries, remove_all};
use crate::host::mounts::mount_id;

pub(crate) const ELSEWHERE: &str = "elsewhere";
pub(super) const PLACES: &str = "places";

/// The directories of the records.
pub(super) const JOBS: &str = "jobs";
pub(crate) const WORKSPACES: &str = "workspaces";

/// The path from a record to the tree. It is relative, so that the data directory can move.
const FROM_RECORD: &str = "../../places";

/// The tree of one worker.
#[derive(Debug, Default)]
pub(crate) struct Places {
    /// Canonical, like `data_dir`.
    pub(super) root: PathBuf,
    data_dir: PathBuf,
    /// Held while a place has no link yet.
    assigning: Mutex<()>,
}

impl Places {
    /// Finds or creates the tree. On a full disk, the first job that needs it tries again.
    ///
    /// It appears next to the data directory only while no job is running, because that job would have no cover on it.
    pub(crate) fn locate(data_dir: &Path, is_idle: bool) -> Self {
        let (inside, beside) = (data_dir.join(PLACES), data_dir.with_added_extension(JOBS));
        let is_own = |dir: &Path| {
            let found = fs::symlink_metadata(dir);
            found.is_ok_and(|it| it.is_dir() && it.uid() == rustix::process::geteuid().as_raw())
        };
        let is_on_same_mount = || data_dir.parent().and_then(mount_id) == mount_id(data_dir);
        let is_beside = if is_own(&inside) {
            is_idle && fs::rename(&inside, &beside).is_ok()
        } else {
            (beside.exists() || is_idle && is_on_same_mount() && create_dir(&beside).is_ok())
                && is_own(&beside)
                && !statvfs(&beside).is_ok_and(|it| it.f_flag.contains(StatVfsMountFlags::RDONLY))
        };
        let link = beside.file_name().filter(|_| is_beside).map(|name| Path::new("..").join(name));
        if fs::read_link(&inside).ok() != link {
            fs::remove_file(&inside).ok();
        }
        link.map_or_else(|| create_dir(&inside), |link| symlink(link, &inside)).ok();
        let root = if is_beside { beside } else { inside };
        Self { root, data_dir: data_dir.to_owned(), assigning: Mutex::default() }
    }

    /// Returns the place that a record links to, which an operator may have deleted.
    pub(crate) fn of(&self, record: &Path) -> Option<PathBuf> {
        let link = fs::read_link(record.join(ELSEWHERE)).ok()?;
        Some(self.root.join(link.strip_prefix(FROM_RECORD).ok()?))
    }

    /// Returns the place of a record, after creating what is missing of both.
    pub(crate) fn open(&self, record: &Path) -> io::Result<PathBuf> {
        let _assigning = self.assigning.lock();
        if let Some(place) = self.of(record) {
            let route: Vec<_> =
                place.ancestors().take_while(|it| it.starts_with(&self.root)).collect();
            route.into_iter().rev().for_each(restore_mode);
            if place.try_exists()? {
                return Ok(place);
            }
        }
        let place = self.free_slot()?.join(record.file_name().unwrap_or_default());
        create_dir(&self.root.join(&place))?;
        create_dir(record)?;
        fs::remove_file(record.join(ELSEWHERE)).ok();
        symlink(Path::new(FROM_RECORD).join(&place), record.join(ELSEWHERE))?;
        Ok(self.root.join(place))
    }

    /// Descends at random to the first free slot, which keeps the tree balanced. Returns a relative path.
    fn free_slot(&self) -> io::Result<PathBuf> {
        let mut random = [0; 32];
        getrandom::fill(&mut random)?;
        let mut node = PathBuf::new();
        for branch in random.iter().filter_map(|it| BRANCHES.get(usize::from(*it) % BRANCHES.len()))
        {
            let dir = self.root.join(&node);
            restore_mode(&dir);
            BRANCHES.iter().chain([&SLOT]).try_for_each(|name| create_dir(&dir.join(name)))?;
            restore_mode(&dir.join(SLOT));
            // A process of the slot's previous holder would see the next one's files. Its guardian has the lock.
            if entries(&dir.join(SLOT)).next().is_none()
                && !matches!(File::open(dir.join(SLOT))?.try_lock(), Err(TryLockError::WouldBlock))
            {
                return Ok(node.join(SLOT));
            }
            node.push(branch);
        }
        Err(io::Error::other("no slot is free"))
    }

    /// Removes the places that no record links to, and what jobs have left above their own. The nodes stay, because running jobs have covers on them.
    pub(super) fn remove_orphans(&self) {
        let mut nodes = vec![self.root.clone()];
        while let Some(node) = nodes.pop() {
            restore_mode(&node);
            let is_stray =
                |it: &PathBuf| BRANCHES.iter().chain([&SLOT]).all(|name| !it.ends_with(name));
            let orphans = entries(&node.join(SLOT)).filter(|place| self.is_orphan(place));
            for orphan in orphans.chain(entries(&node).filter(is_stray)) {
                if let Err(error) = remove_all(&orphan) {
                    tracing::warn!(path = %orphan.display(), %error, "cannot remove the files of a removed action or run");
                }
            }
            nodes.extend(
                BRANCHES.iter().map(|it| node.join(it)).filter(|it| it.join(SLOT).exists()),
            );
        }
    }

    fn is_orphan(&self, place: &Path) -> bool {
        let _assigning = self.assigning.lock();
        [JOBS, WORKSPACES].iter().all(|kind| {
            let record = self.data_dir.join(kind).join(place.file_name().unwrap_or_default());
            match fs::read_link(record.join(ELSEWHERE)) {
                Ok(_) => self.of(&record).is_some_and(|linked| linked != place),
                Err(error) => error.kind() == io::ErrorKind::NotFound,
            }
        })
    }
}

/// Undoes a change of mode, which a job can make to the directories above its own.
fn restore_mode(dir: &Path) {
    if fs::metadata(dir).is_ok_and(|found| found.mode() & 0o777 != 0o700) {
        fs::set_permissions(dir, Permissions::from_mode(0o700)).ok();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use stint_guardian::tree::Routes;

    use super::*;
    use crate::host::path::short_hash;

    /// The model: a process sees a place unless one of the covers from its start is above it.
    struct Process {
        covers: BTreeSet<PathBuf>,
        own: Vec<PathBuf>,
        _locks: Vec<File>,
    }

    impl Process {
        fn start(places: &Places, own: Vec<PathBuf>) -> Self {
            let routes = Routes::new(&places.root, &own);
            let lock = |slot| File::open(slot).inspect(|it| it.lock_shared().unwrap()).unwrap();
            let (covers, locks) = (routes.others(), routes.slots().map(lock).collect());
            assert!(covers.iter().all(|cover| cover.is_dir()), "{covers:?}");
            Self { covers, own, _locks: locks }
        }

        fn sees(&self, place: &Path) -> bool {
            !self.covers.iter().any(|cover| place.starts_with(cover))
        }
    }

    #[test]
    fn a_process_never_sees_an_earlier_or_later_place() {
        let dir = tempfile::tempdir().unwrap();
        let data_dir = dir.path().canonicalize().unwrap().join("data");
        fs::create_dir(&data_dir).unwrap();
        let places = Places::locate(&data_dir, true);
        let (mut live, mut processes) = (BTreeMap::new(), BTreeMap::new());
        for step in 0..600_u64 {
            let [choice, a, b, ..] = short_hash(&step.to_le_bytes()).to_le_bytes();
            let [first, second] = [a, b].map(|it| data_dir.join(JOBS).join((it % 40).to_string()));
            if choice % 3 == 0 {
                fs::remove_dir_all(&first).ok();
                live.remove(&first);
                places.remove_orphans();
            } else {
                let own = [first, second].map(|record| {
                    let place = places.open(&record).unwrap();
                    assert_eq!(*live.entry(record).or_insert(place.clone()), place, "step {step}");
                    place
                });
                processes.insert(choice % 16, Process::start(&places, own.into()));
            }
            for (place, process) in
                live.values().flat_map(|it| processes.values().map(move |p| (it, p)))
            {
                assert!(place.is_dir(), "step {step}: {place:?}");
                assert_eq!(
                    process.sees(place),
                    process.own.contains(place),
                    "step {step}: {place:?}"
                );
            }
        }
    }

    #[test]
    fn the_tree_moves_out_only_while_no_job_runs() {
        let dir = tempfile::tempdir().unwrap();
        let data_dir = dir.path().join("data");
        fs::create_dir(&data_dir).unwrap();
        let place =
            |is_idle| Places::locate(&data_dir, is_idle).open(&data_dir.join("jobs/a")).unwrap();
        let inside = place(false);
        fs::write(inside.join("file"), "").unwrap();
        assert!(inside.starts_with(&data_dir), "{inside:?}");
        for moved in [place(true), place(false)] {
            assert!(!moved.starts_with(&data_dir) && moved.join("file").exists(), "{moved:?}");
        }
        assert!(inside.join("file").exists());
    }

    #[test]
    fn slots_are_reused_so_the_tree_stays_small() {
        let dir = tempfile::tempdir().unwrap();
        let data_dir = dir.path().join("data");
        fs::create_dir(&data_dir).unwrap();
        let places = Places::locate(&data_dir, true);
        for name in 0..20 {
            let record = data_dir.join(WORKSPACES).join(name.to_string());
            assert_eq!(places.open(&record).unwrap().parent(), Some(&*places.root.join(SLOT)));
            fs::remove_dir_all(record).unwrap();
            places.remove_orphans();
        }
    }
}
