//! Freezes a process with cgroup v1 or v2, which needs root, and removes leftover cgroups.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// The child that allows other workers to remove an abandoned cgroup.
const MARKER: &str = "0";

/// A process that is frozen until this is dropped.
#[derive(Debug)]
pub(crate) struct Frozen {
    dir: PathBuf,
    pid: u32,
    thaw: (&'static str, &'static str),
}

/// Removes the cgroups that a killed worker left behind. A restarted worker would reuse them, but a finished
/// test does not.
pub(crate) fn remove_leftovers(data_dir: &Path) {
    use std::os::unix::fs::MetadataExt;
    let Ok(runs_dir) = fs::metadata(data_dir.join("runs")) else { return };
    let key = format!("stint-{:x}-{:x}", runs_dir.dev(), runs_dir.ino());
    let mounts = fs::read_to_string("/proc/mounts").unwrap_or_default();
    let roots = mounts.lines().filter(|line| line.contains(" cgroup"));
    let roots = roots.filter_map(|line| line.split(' ').nth(1));
    // They are nested under this process's cgroups, whose paths differ between hierarchies.
    let cgroups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let cgroups: BTreeSet<_> =
        cgroups.lines().filter_map(|line| Some(line.split_once(":/")?.1)).collect();
    for dir in
        roots.flat_map(|root| cgroups.iter().map(|cgroup| Path::new(root).join(cgroup).join(&key)))
    {
        remove_unless_busy(&dir);
    }
}

/// Removes a worker's cgroup. If a guardian is still exiting, the marker stays, so that a later worker does it.
fn remove_unless_busy(dir: &Path) {
    let mut is_busy = false;
    for child in fs::read_dir(dir).into_iter().flatten().flatten() {
        if child.file_name() != MARKER && child.file_type().is_ok_and(|kind| kind.is_dir()) {
            is_busy |= fs::remove_dir(child.path()).is_err();
        }
    }
    if !is_busy {
        fs::remove_dir(dir.join(MARKER)).ok();
        fs::remove_dir(dir).ok();
    }
}

/// Returns the root of each cgroup hierarchy that can freeze a process, and whether it is version 2.
pub(crate) fn freezers() -> Vec<(PathBuf, bool)> {
    let mounts = fs::read_to_string("/proc/mounts").expect("I/O error");
    let freezer = |line: &str| {
        let mut fields = line.split(' ').skip(1);
        let (dir, kind, options) = (fields.next()?, fields.next()?, fields.next()?);
        let is_v1 = kind == "cgroup" && options.split(',').any(|option| option == "freezer");
        (is_v1 || kind == "cgroup2").then(|| (PathBuf::from(dir), !is_v1))
    };
    let hierarchies: Vec<_> = mounts.lines().filter_map(freezer).collect();
    assert!(!hierarchies.is_empty(), "no mounted cgroup can freeze a process: {mounts}");
    hierarchies
}

impl Frozen {
    /// Freezes the process in a new cgroup under `root`.
    pub(crate) fn new((root, is_unified): &(PathBuf, bool), pid: u32) -> Self {
        let dir = root.join(format!("frozen-{pid}"));
        let (file, freeze, thaw) = if *is_unified {
            ("cgroup.freeze", "1", "0")
        } else {
            ("freezer.state", "FROZEN", "THAWED")
        };
        fs::create_dir(&dir).unwrap_or_else(|error| panic!("{}: {error}", dir.display()));
        let frozen = Self { dir, pid, thaw: (file, thaw) };
        frozen.write(&frozen.dir.join("cgroup.procs"), &pid.to_string());
        frozen.write(&frozen.dir.join(file), freeze);
        frozen
    }

    fn write(&self, file: &Path, text: &str) {
        fs::write(file, text).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
        assert!(self.dir.exists());
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        let (file, thaw) = self.thaw;
        fs::write(self.dir.join(file), thaw).ok();
        let root = self.dir.parent().expect("no parent cgroup").join("cgroup.procs");
        fs::write(root, self.pid.to_string()).ok();
        fs::remove_dir(&self.dir).ok();
    }
}

#[test]
fn a_busy_cgroup_keeps_its_marker() {
    let root = tempfile::tempdir().expect("cannot create a directory");
    let dir = root.path().join("worker");
    let (marker, occupant) = (dir.join(MARKER), dir.join("guardians/occupant"));
    for path in [&marker, &occupant] {
        fs::create_dir_all(path).expect("cannot create a directory");
    }
    remove_unless_busy(&dir);
    assert!(marker.exists());
    fs::remove_dir(occupant).expect("cannot remove a directory");
    remove_unless_busy(&dir);
    assert!(!dir.exists());
}
