//! The directories that an action's jobs share on a worker: `home`, and `files` for results and inputs.
//!
//! They are not per job, so that a guardian can keep its rules, and a warm process its `HOME`. They belong to the action's
//! identity, and are deleted some days after the action, so that a mistaken prune can be undone.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use rustix::fs::{Access, access};

use super::hidden::version_of;
use super::places::{ELSEWHERE, JOBS, Places};
use crate::host::files::{create_dir, entries, remove_all};
use crate::limits::disk::{ORPHAN_SEARCH_INTERVAL, REMOVED_HOME_LIFETIME};

pub(crate) const HOME: &str = "home";
pub(crate) const FILES: &str = "files";

/// The directory with a file for each record whose action is gone. It has the time at which that was noticed, and the
/// action's last [`Record::definition`].
const REMOVED: &str = ".removed";

/// The symlink in a record that has the path of its home from before the migration.
const OLD_PATH: &str = "old-path";

/// The action or application that directories belong to.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Owner {
    pub(crate) record: Record,
    /// The directory of its large results, relative to those of all actions.
    pub(crate) results: PathBuf,
    /// The other such directories that its jobs may read.
    pub(crate) reads: BTreeSet<PathBuf>,
}

/// An owner's entry in `jobs`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) key: String,
    /// The name that its directory has if it is from before records had identities.
    pub(crate) unmigrated: String,
    /// A hash of the definition. A removed action that returns with another one is a new action.
    pub(crate) definition: u64,
}

/// An owner's complete place.
#[derive(Debug)]
pub(crate) struct Place {
    pub(crate) dir: PathBuf,
    /// The path that its home had before it was migrated, if it was.
    pub(super) old_path: Option<PathBuf>,
    /// A number that changes when `home` or `files` is replaced.
    pub(super) version: u64,
}

/// The records of all owners on one worker.
#[derive(Debug, Default)]
pub(crate) struct Homes {
    dir: PathBuf,
    pub(crate) places: Arc<Places>,
    /// Held while a record is completed or removed.
    changing: Mutex<()>,
    /// The places of the records that have no mark, by key.
    opened: Mutex<BTreeMap<String, Arc<Place>>>,
    swept: Mutex<Swept>,
    may_roll_back: AtomicBool,
}

/// The findings of the last sweep.
#[derive(Debug, Default)]
struct Swept {
    names: BTreeSet<String>,
    definitions: BTreeMap<String, u64>,
    orphans_removed_at: Option<Instant>,
}

impl Homes {
    pub(super) fn new(data_dir: &Path, places: Places) -> Self {
        Self { dir: data_dir.join(JOBS), places: Arc::new(places), ..Self::default() }
    }

    /// Sets whether a new home also gets the path at which the previous release looks for it.
    pub(crate) fn prepare_for_rollback(&self, is_possible: bool) {
        self.may_roll_back.store(is_possible, Ordering::Relaxed);
    }

    /// Returns a path to the owner's place that only the worker can use. It may not exist yet.
    pub(crate) fn link_to(&self, owner: &Owner) -> PathBuf {
        self.dir.join(&owner.record.key).join(ELSEWHERE)
    }

    /// Returns the owner's place, after creating whatever is missing. An operator can delete any part between two jobs.
    pub(crate) fn open(&self, record: &Record) -> io::Result<Arc<Place>> {
        let dir = self.dir.join(&record.key);
        // These paths lead through all links of the record.
        let version = || version_of(&[dir.join(HOME), dir.join(ELSEWHERE).join(FILES)]);
        let known = self.opened.lock().get(&record.key).cloned();
        // `access` ignores the worker's capabilities, which a job lacks.
        if let Some(place) =
            known.filter(|it| it.version == version() && access(&it.dir, Access::EXEC_OK).is_ok())
        {
            return Ok(place);
        }
        let _changing = self.changing.lock();
        // After a restart the definition is unknown, and the catalog may only have been outdated.
        let removed = self.read_mark(&record.key).and_then(|(_, definition)| definition);
        let is_same = removed.is_none_or(|it| it == record.definition);
        if dir.exists() && !(is_same && dir.join(HOME).is_symlink()) {
            remove_all(&dir)?;
            self.places.remove_orphans();
        }
        fs::remove_file(self.mark_of(&record.key)).ok();
        let place = self.places.open(&dir)?;
        if !dir.join(HOME).is_symlink() {
            symlink(Path::new(ELSEWHERE).join(HOME), dir.join(HOME))?;
        }
        // Files in a home can have its old path, as a virtual environment does.
        let old = self.dir.join(&record.unmigrated).join(HOME);
        let is_new = !place.join(HOME).exists();
        if is_new && self.may_roll_back.load(Ordering::Relaxed) && !old.is_symlink() {
            create_dir(&old)?;
        }
        if is_real_dir(&old)
            && is_new
            && !self.mark_of(&record.unmigrated).exists()
            && fs::rename(&old, place.join(HOME)).is_ok()
        {
            symlink(Path::new("..").join(&record.key).join(HOME), &old)?;
            symlink(old, dir.join(OLD_PATH))?;
        }
        for dir in [HOME, FILES].map(|it| place.join(it)).iter().filter(|it| !is_real_dir(it)) {
            fs::remove_file(dir).ok();
            create_dir(dir)?;
        }
        let old_path = fs::read_link(dir.join(OLD_PATH)).ok();
        let place = Arc::new(Place { dir: place, old_path, version: version() });
        self.opened.lock().insert(record.key.clone(), Arc::clone(&place));
        Ok(place)
    }

    /// Lists the directories with the results and inputs of all actions.
    pub(crate) fn files_dirs(data_dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
        entries(&data_dir.join(JOBS)).map(|record| record.join(ELSEWHERE).join(FILES))
    }

    /// Deletes the records that have not been among the `live` ones for long enough, and the places of deleted records.
    pub(crate) fn sweep(&self, live: &[Record], now: SystemTime) {
        let (mut swept, now) =
            (self.swept.lock(), now.duration_since(UNIX_EPOCH).unwrap_or_default());
        let (mut names, marked) = (names_in(&self.dir), names_in(&self.dir.join(REMOVED)));
        names.remove(REMOVED);
        for name in marked.difference(&names) {
            fs::remove_file(self.mark_of(name)).ok();
        }
        // An unmigrated directory has only a name, which another action can take at any time.
        let is_new = |name| names.contains(name) && !swept.names.contains(name);
        for record in live.iter().filter(|it| marked.contains(&it.key) || is_new(&it.unmigrated)) {
            self.open(record).ok();
        }
        let definitions: BTreeMap<_, _> =
            live.iter().map(|it| (it.key.clone(), it.definition)).collect();
        names.retain(|name| {
            definitions.contains_key(name) || !self.expire(name, swept.definitions.get(name), now)
        });
        let is_due =
            swept.orphans_removed_at.is_none_or(|at| at.elapsed() >= ORPHAN_SEARCH_INTERVAL);
        if is_due || !swept.names.is_subset(&names) {
            self.places.remove_orphans();
            swept.orphans_removed_at = Some(Instant::now());
        }
        (swept.names, swept.definitions) = (names, definitions);
    }

    /// Marks the record of a removed action, or deletes it if its mark is old. Returns whether it is gone.
    fn expire(&self, name: &str, definition: Option<&u64>, now: Duration) -> bool {
        let (_changing, dir) = (self.changing.lock(), self.dir.join(name));
        self.opened.lock().remove(name);
        let is_old_path = fs::read_link(dir.join(HOME)).is_ok_and(|to| to.starts_with(".."));
        if is_old_path && dir.join(HOME).exists() {
            return false;
        }
        let Some((since, _)) = self.read_mark(name) else {
            let text = format!("{} {}", now.as_secs(), definition.map_or_default(u64::to_string));
            create_dir(&self.dir.join(REMOVED))
                .and_then(|()| fs::write(self.mark_of(name), text))
                .ok();
            return false;
        };
        now.saturating_sub(since) >= REMOVED_HOME_LIFETIME && remove_all(&dir).is_ok()
    }

    fn read_mark(&self, name: &str) -> Option<(Duration, Option<u64>)> {
        let text = fs::read_to_string(self.mark_of(name)).ok()?;
        let mut numbers = text.split_whitespace().flat_map(str::parse);
        Some((Duration::from_secs(numbers.next()?), numbers.next()))
    }

    fn mark_of(&self, name: &str) -> PathBuf {
        self.dir.join(REMOVED).join(name)
    }
}

fn is_real_dir(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|found| found.is_dir())
}

fn names_in(dir: &Path) -> BTreeSet<String> {
    entries(dir).filter_map(|path| Some(path.file_name()?.to_str()?.to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn homes(dir: &Path) -> Homes {
        let data_dir = dir.join("data");
        fs::create_dir(&data_dir).unwrap();
        Homes::new(&data_dir, Places::locate(&data_dir, true))
    }

    fn record(key: &str) -> Record {
        Record { key: key.to_owned(), unmigrated: "old".to_owned(), definition: 1 }
    }

    #[test]
    fn a_home_is_deleted_a_week_after_its_action() {
        let dir = tempfile::tempdir().unwrap();
        let homes = homes(dir.path());
        let all = ["kept", "back", "gone"];
        let files = all.map(|it| homes.open(&record(it)).unwrap().dir.join("home/file"));
        files.iter().try_for_each(|file| fs::write(file, "")).unwrap();
        let sweep = |day: u64, live: &[&str]| {
            let live: Vec<_> = live.iter().copied().map(record).collect();
            homes.sweep(&live, UNIX_EPOCH + Duration::from_hours(24 * day));
            files.each_ref().map(|file| file.exists())
        };
        assert_eq!(sweep(1, &all), [true; 3]);
        assert_eq!(sweep(100, &["kept"]), [true; 3]);
        assert_eq!(sweep(106, &["kept", "back"]), [true; 3]);
        assert_eq!(sweep(107, &["kept"]), [true, true, false]);
        assert_eq!(sweep(114, &["kept"]), [true, false, false]);
    }

    #[test]
    fn a_new_home_has_its_old_path_while_a_rollback_is_possible() {
        for is_possible in [true, false] {
            let dir = tempfile::tempdir().unwrap();
            let homes = homes(dir.path());
            homes.prepare_for_rollback(is_possible);
            fs::write(homes.open(&record("new")).unwrap().dir.join("home/file"), "").unwrap();
            assert_eq!(homes.dir.join("old/home/file").exists(), is_possible);
        }
    }

    #[test]
    fn an_unmigrated_home_stays_with_its_first_owner() {
        let dir = tempfile::tempdir().unwrap();
        let homes = homes(dir.path());
        let old = homes.dir.join("old").join(HOME);
        create_dir(&old.join("cache")).unwrap();
        homes.sweep(&[record("first")], UNIX_EPOCH);
        let renamed = Record { unmigrated: "other".to_owned(), ..record("first") };
        let both = [record("second"), renamed];
        for day in [1, 100] {
            homes.sweep(&both, UNIX_EPOCH + Duration::from_hours(24 * day));
        }
        let has_cache = |it| homes.open(it).unwrap().dir.join("home/cache").exists();
        assert_eq!(both.each_ref().map(has_cache), [false, true]);
        assert!(old.join("cache").exists());
        assert_eq!(
            both.each_ref().map(|it| homes.open(it).unwrap().old_path.clone()),
            [None, Some(old)]
        );
    }
}
