//! The recent state of the host's file system, as far as it matters for isolation.

use std::fs;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Instant;

use stint_guardian::{Mechanism, SSH_INCLUDES_DIR, SSH_POLICY};

use super::hidden::Hidden;
use super::places::{JOBS, WORKSPACES};
use super::results;
use crate::config::private::{BACKUP_DIR, CONFIG_DIR, PrivatePaths};
use crate::host::files::entries;
use crate::host::mounts::MountTable;
use crate::limits::HIDDEN_PATHS_LIFETIME;

/// The large parts of a data directory, which may be symlinks to another disk.
const MOVABLE_PARTS: [&str; 6] = ["log", "output", "periods", "state.redb", JOBS, WORKSPACES];

/// The settings that name hidden paths.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Sources {
    pub(super) private: PrivatePaths,
    /// The directories that `[cluster.backup]` has named. The last one is the current one, if the table still exists.
    pub(super) backup_dirs: Vec<PathBuf>,
    pub(super) results_dir: Option<PathBuf>,
    /// An entry of that directory that is not stint's.
    pub(super) other_file: Option<PathBuf>,
}

#[derive(Debug)]
pub(super) struct View {
    pub(super) expires_at: Instant,
    pub(super) mounts: MountTable,
    pub(super) from_jobs: Hidden,
    pub(super) from_backups: Hidden,
    /// The canonical directory that has the large results of all actions.
    pub(super) results: Option<PathBuf>,
    /// That directory, or the one above it.
    pub(super) hidden_results: Option<PathBuf>,
    /// The directories of children that are inside those of other ancestors.
    pub(super) nested_results: Vec<PathBuf>,
    /// A number that changes with the parts of the host that an isolated process would not notice.
    pub(super) host_version: u64,
}

impl View {
    pub(super) fn take(data_dir: &Path, sources: &Sources, mechanism: Option<Mechanism>) -> Self {
        let Sources { private, backup_dirs, results_dir, other_file } = sources;
        let mounts = MountTable::read();
        let mut paths = private.of_host();
        paths.push(data_dir.to_owned());
        // Any of them may be a data directory.
        paths.extend(paths.iter().map(|it| it.with_added_extension(JOBS)).collect::<Vec<_>>());
        paths.extend(MOVABLE_PARTS.map(|it| data_dir.join(it)));
        let results = results_dir.as_deref().and_then(results::create_root);
        let hidden_results =
            results.as_deref().map(|root| results::hidden_part(root, other_file.as_deref()));
        let mut children = results.as_deref().map_or_default(|root| results::list(root).0);
        children.retain(|dir| dir.parent() != results.as_deref());
        children.sort();
        paths.extend(hidden_results.clone());
        let from_backups = Hidden::resolve(&paths, &mounts);
        paths.extend([CONFIG_DIR, BACKUP_DIR].map(PathBuf::from));
        paths.extend(backup_dirs.iter().chain(&private.backups).cloned());
        let from_jobs = Hidden::resolve(&paths, &mounts);
        let host_version = mechanism.map_or(0, |it| host_version(it, &mounts, &from_jobs));
        Self {
            expires_at: Instant::now() + HIDDEN_PATHS_LIFETIME,
            mounts,
            from_jobs,
            from_backups,
            results,
            hidden_results,
            nested_results: children,
            host_version,
        }
    }

    /// Returns whether another job can use this view. A new one takes a few hundred system calls.
    pub(super) fn is_fresh(&self) -> bool {
        Instant::now() < self.expires_at && self.mounts.is_current()
    }
}

fn host_version(mechanism: Mechanism, mounts: &MountTable, hidden: &Hidden) -> u64 {
    let mut version = DefaultHasher::new();
    let mut files = Vec::new();
    if mechanism == Mechanism::Landlock {
        // A rule names an inode, and not what replaces it or is mounted on it.
        let above = hidden.ancestors();
        let has_rule = |point: &Path| point.parent().is_some_and(|dir| above.contains(dir));
        mounts.all().filter(|it| has_rule(&it.point)).for_each(|it| it.hash(&mut version));
        files.push("/etc".into());
    } else {
        mounts.unpropagated().for_each(|it| it.hash(&mut version));
    }
    if mechanism == Mechanism::UserNamespace {
        files.extend(entries(SSH_INCLUDES_DIR.as_ref()).chain([SSH_POLICY.into()]));
    }
    for found in files.iter().flat_map(fs::metadata) {
        (found.ino(), found.mtime(), found.mtime_nsec()).hash(&mut version);
    }
    version.finish()
}
