//! The paths that jobs must not reach: those of this process, and those of the other stint processes on its host.
//!
//! The packages and images use fixed paths. Any other process lists its paths in a *registry*, a directory with one file
//! for each entry. An entry stays while the process is stopped, and ends with its data.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use crate::host::path::short_hash;

/// The configuration of the packages and images. A backup's `copy` command may keep its own there.
pub(crate) const CONFIG_DIR: &str = "/etc/stint";

/// The backups of the packages and the chart.
pub(crate) const BACKUP_DIR: &str = "/var/backups/stint";

/// The directory in `results_dir` that has the results of all actions.
pub const RESULTS: &str = "actions";

/// The data and the credentials of the packages and images.
const INSTALLED: [&str; 10] = [
    "/var/lib/stint",
    "/var/lib/stint-worker",
    "/var/lib/stint-host-worker",
    "/etc/stint/stint.toml",
    "/etc/stint/worker.toml",
    "/etc/stint/admin.token",
    "/etc/stint/recovery.key",
    "/etc/stint/invitation",
    "/etc/stint/secrets",
    "/etc/stint/tls",
];

/// The configuration, credentials and data of a replica or worker. All paths are absolute.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PrivatePaths {
    /// The files and directories of this process.
    pub own: Vec<PathBuf>,
    /// The backups that a replica restores from, which the backup job may have to write.
    pub backups: Option<PathBuf>,
    /// A file in the data directory. Other processes hide `own` for as long as it exists.
    pub marker: PathBuf,
    /// The registry that this process shares with others.
    pub registry: Option<PathBuf>,
}

impl PrivatePaths {
    /// Lists this process's paths for the other workers of its host. It replaces an earlier entry of the same `purpose`.
    pub fn register(&self, purpose: &str) -> io::Result<()> {
        let Some(registry) = &self.registry else { return Ok(()) };
        // The home directory of a package or image is its data directory, which other workers know.
        if INSTALLED.iter().any(|dir| registry.starts_with(dir)) {
            return Ok(());
        }
        // After `su`, `HOME` can be another user's, who could then no longer write to the new directories.
        let existing = registry.ancestors().find_map(|dir| dir.metadata().ok());
        if existing.is_some_and(|dir| dir.uid() != rustix::process::geteuid().as_raw()) {
            return Err(io::Error::other("the directory belongs to another user"));
        }
        DirBuilder::new().recursive(true).mode(0o700).create(registry)?;
        for (file, paths) in entries(registry) {
            if !paths.first().and_then(|marker| marker.parent()).is_some_and(Path::exists) {
                fs::remove_file(file).ok();
            }
        }
        let paths = [&self.marker].into_iter().chain(&self.own);
        let paths: Vec<_> = paths.map(|path| path.as_os_str().as_bytes()).collect();
        let name = short_hash(self.marker.as_os_str().as_bytes());
        let file = registry.join(format!("{purpose}-{name:016x}"));
        let new = file.with_extension("new");
        fs::write(&new, paths.join(&0))?;
        fs::rename(new, file)
    }

    /// Returns the paths of all stint processes. Some may not exist.
    pub(crate) fn of_host(&self) -> Vec<PathBuf> {
        let entries = self.registry.iter().flat_map(|dir| entries(dir)).map(|(_, paths)| paths);
        let others = entries.filter(|paths| paths.first().is_some_and(|marker| marker.exists()));
        let own = self.own.iter().chain(&self.registry).cloned();
        own.chain(others.flatten()).chain(INSTALLED.map(PathBuf::from)).collect()
    }
}

/// Returns each complete file of a registry, with its paths.
fn entries(registry: &Path) -> impl Iterator<Item = (PathBuf, Vec<PathBuf>)> + use<> {
    let files = fs::read_dir(registry).into_iter().flatten().flatten().map(|entry| entry.path());
    files.filter(|file| file.extension().is_none()).filter_map(|file| {
        let bytes = fs::read(&file).ok()?;
        let paths = bytes.split(|byte| *byte == 0).map(|path| OsStr::from_bytes(path).into());
        Some((file, paths.collect()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_lasts_as_long_as_its_data() {
        let dir = tempfile::tempdir().unwrap();
        let [one, other] = ["one", "other"].map(|name| {
            let data_dir = dir.path().join(name);
            fs::create_dir(&data_dir).unwrap();
            fs::write(data_dir.join("marker"), "").unwrap();
            let registry = Some(dir.path().join("registry"));
            let marker = data_dir.join("marker");
            PrivatePaths { marker, own: vec![data_dir], backups: None, registry }
        });
        one.register("process").unwrap();
        assert!(other.of_host().contains(&one.own[0]));
        fs::remove_file(&one.marker).unwrap();
        assert!(!other.of_host().contains(&one.own[0]));
        fs::remove_dir(&one.own[0]).unwrap();
        other.register("process").unwrap();
        assert_eq!(entries(&other.registry.unwrap()).count(), 1);
    }
}
