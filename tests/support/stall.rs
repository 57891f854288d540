//! Makes a disk hang for selected processes, on both reads and writes. Needs root and a cgroup I/O
//! controller: `io` (v2) or `blkio` (v1).

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::disk::Disk;

/// The cgroup version that provides the I/O controller.
#[derive(Debug, Clone, Copy)]
enum Version {
    /// `blkio`
    V1,
    /// `io`
    V2,
}

/// The cgroup of the affected processes.
#[derive(Debug)]
pub(crate) struct Stall {
    dir: PathBuf,
    version: Version,
    /// The disk's device number, as `major:minor`.
    device: String,
}

/// Returns the root of the cgroup hierarchy that can throttle I/O.
fn root() -> (PathBuf, Version) {
    let mounts = fs::read_to_string("/proc/mounts").expect("I/O error");
    let has_io = |dir: &Path| {
        let controllers = fs::read_to_string(dir.join("cgroup.controllers")).unwrap_or_default();
        controllers.split_whitespace().any(|controller| controller == "io")
    };
    let hierarchy = mounts.lines().find_map(|line| {
        let mut fields = line.split(' ').skip(1);
        let (dir, kind, options) = (PathBuf::from(fields.next()?), fields.next()?, fields.next()?);
        match kind {
            "cgroup" if options.split(',').any(|option| option == "blkio") => {
                Some((dir, Version::V1))
            }
            "cgroup2" if has_io(&dir) => Some((dir, Version::V2)),
            _ => None,
        }
    });
    let hierarchy =
        hierarchy.unwrap_or_else(|| panic!("no mounted cgroup can throttle I/O: {mounts}"));
    if let (dir, Version::V2) = &hierarchy {
        fs::write(dir.join("cgroup.subtree_control"), "+io")
            .expect("needs root outside a container");
    }
    hierarchy
}

/// The disk hangs until this is dropped.
#[derive(Debug)]
pub(crate) struct Stalled<'a>(&'a Stall);

impl Stall {
    pub(crate) fn new(disk: &Disk) -> Self {
        let (root, version) = root();
        let device = fs::metadata(&disk.mount).expect("I/O error").dev();
        let (major, minor) = (rustix::fs::major(device), rustix::fs::minor(device));
        let dir = root.join(format!("stalled-{}-{minor}", std::process::id()));
        fs::create_dir(&dir).unwrap_or_else(|error| panic!("{}: {error}", dir.display()));
        Self { dir, version, device: format!("{major}:{minor}") }
    }

    /// Writes a wrapper script to `at` that starts `program` inside this cgroup.
    pub(crate) fn wrap(&self, program: &Path, wrapper: &Path) {
        let (procs, program) = (self.dir.join("cgroup.procs"), program.display());
        let script = format!("#!/bin/sh\necho $$ > {}\nexec {program} \"$@\"\n", procs.display());
        fs::write(wrapper, script).expect("I/O error");
        fs::set_permissions(wrapper, fs::Permissions::from_mode(0o755)).expect("I/O error");
    }

    /// Makes the disk hang, and drops the page cache so that reads hang too.
    pub(crate) fn start(&self) -> Stalled<'_> {
        let synced = Command::new("sync").status().expect("sync");
        assert!(synced.success());
        self.limit(1);
        let stalled = Stalled(self);
        fs::write("/proc/sys/vm/drop_caches", "1").expect("needs root");
        stalled
    }

    /// Sets the limit in bytes per second. Zero removes it.
    fn limit(&self, bytes: u64) {
        let write = |file: &str, limit: String| {
            let file = self.dir.join(file);
            fs::write(&file, limit).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
        };
        let device = &self.device;
        match self.version {
            Version::V1 => {
                for direction in ["read", "write"] {
                    let file = format!("blkio.throttle.{direction}_bps_device");
                    write(&file, format!("{device} {bytes}"));
                }
            }
            Version::V2 => {
                let bytes = if bytes == 0 { "max".to_owned() } else { bytes.to_string() };
                write("io.max", format!("{device} rbps={bytes} wbps={bytes}"));
            }
        }
    }
}

impl Drop for Stalled<'_> {
    fn drop(&mut self) {
        self.0.limit(0);
    }
}

/// Moves all processes of a cgroup and its descendants to the root, and removes the cgroups.
fn remove(dir: &Path, root: &Path) {
    for child in fs::read_dir(dir).into_iter().flatten().flatten() {
        if child.file_type().is_ok_and(|kind| kind.is_dir()) {
            remove(&child.path(), root);
        }
    }
    let procs = fs::read_to_string(dir.join("cgroup.procs")).unwrap_or_default();
    for pid in procs.lines() {
        fs::write(root.join("cgroup.procs"), pid).ok();
    }
    fs::remove_dir(dir).ok();
}

impl Drop for Stall {
    fn drop(&mut self) {
        remove(&self.dir, self.dir.parent().expect("no parent cgroup"));
    }
}
