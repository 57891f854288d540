//! Control groups, used where permitted to kill and limit each run as a whole.
//!
//! In each hierarchy the worker creates a directory below the cgroup that it was started in. It contains
//! `guardians`, and one directory per run, named after the lease. If the worker's cgroup was delegated to it,
//! the worker moves itself to `replica` in that directory. Freezing it there freezes neither guardians nor
//! runs, and cgroup v2 enables controllers only below a cgroup without processes. Without permission the
//! worker uses no cgroups and falls back to weaker mechanisms.
//!
//! Cgroups also keep runs from starving the worker and its guardians (`priority`).

use std::path::{Path, PathBuf};
use std::{fs, io};

use stint_core::LeaseId;
use stint_declare::Confinement;
use stint_guardian::cgroup::{Group, Member};

mod delegation;
mod memory;
mod mounts;
mod priority;

pub use memory::memory_limit;
pub(crate) use memory::{MemoryCgroups, Space};
use mounts::Mounts;

/// The cgroups of one worker.
#[derive(Debug, Clone, Default)]
pub(crate) struct Cgroups {
    /// The hierarchies that contain every run. The first is used for killing.
    all: Vec<Tree>,
    /// The hierarchy that limits memory.
    memory: Option<Tree>,
    /// The hierarchy that limits the number of processes.
    pids: Option<Tree>,
    /// The hierarchy that allocates CPU time.
    cpu: Option<Tree>,
}

/// The directory of one worker in one hierarchy.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Tree {
    dir: PathBuf,
    is_unified: bool,
}

/// The limits that no cgroup can enforce, so that an rlimit must be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MissingControllers {
    pub(crate) memory: bool,
    pub(crate) pids: bool,
}

impl Cgroups {
    /// Creates the directories of the worker named `key`, where permitted.
    pub(crate) fn prepare(key: &str) -> Self {
        let mounts = match Mounts::read() {
            Ok(mounts) => mounts,
            Err(error) => {
                tracing::warn!(%error, "cannot read the cgroup mounts; running without cgroups");
                return Self::default();
            }
        };
        let unified = mounts.unified().and_then(|own| Tree::prepare(&own, key, true));
        let freezer = mounts.controller("freezer").and_then(|own| Tree::prepare(&own, key, false));
        let limits = |controller: &str| {
            let in_unified = unified.clone().filter(|tree| tree.has(controller));
            in_unified.or_else(|| {
                mounts.controller(controller).and_then(|own| Tree::prepare(&own, key, false))
            })
        };
        let (memory, pids, cpu) = (limits("memory"), limits("pids"), limits("cpu"));
        let cgroups = Self { all: unified.into_iter().chain(freezer).collect(), memory, pids, cpu };
        tracing::debug!(?cgroups, "prepared cgroups");
        cgroups
    }

    /// Returns which limits of `confinement` have no cgroup controller.
    pub(crate) fn missing_controllers(&self, confinement: &Confinement) -> MissingControllers {
        MissingControllers {
            memory: confinement.memory_bytes.is_some() && self.memory.is_none(),
            pids: confinement.pids.is_some() && self.pids.is_none(),
        }
    }

    /// Returns whether cgroup CPU weights protect the worker from its runs.
    pub(crate) fn weighs_cpu(&self) -> bool {
        self.cpu.is_some()
    }

    fn trees(&self) -> impl Iterator<Item = &Tree> {
        self.all.iter().chain(&self.memory).chain(&self.pids).chain(&self.cpu)
    }

    /// Returns a group that only places the guardian, without a cgroup for the run.
    pub(crate) fn for_guardian(&self) -> Group {
        Group { guardian_dirs: self.all.iter().map(Tree::guardians).collect(), ..Group::default() }
    }

    /// Describes the cgroup of a run. Its guardian creates it.
    pub(crate) fn group(&self, lease: LeaseId, confinement: &Confinement) -> Group {
        let mut group = self.for_guardian();
        for tree in &self.all {
            group.add(tree.run(lease));
        }
        if let (Some(tree), Some(bytes)) = (&self.memory, confinement.memory_bytes) {
            group.limit_memory(tree.run(lease), bytes);
        }
        if let (Some(tree), Some(count)) = (&self.pids, confinement.pids) {
            group.limit_pids(tree.run(lease), count);
        }
        if let Some(tree) = &self.cpu {
            let member = tree.run(lease);
            group.settings.extend(confinement.nice.map(|nice| priority::of_run(&member, nice)));
            group.add(member);
        }
        group
    }

    /// Returns a group with every directory that the run could have, regardless of its limits.
    fn whole(&self, lease: LeaseId) -> Group {
        let mut group = Group::default();
        for tree in self.trees() {
            group.add(tree.run(lease));
        }
        group
    }

    /// Kills the processes in a run's cgroup, and returns their number.
    pub(crate) fn kill(&self, lease: LeaseId) -> usize {
        let group = self.whole(lease);
        let count = group.processes();
        if count > 0 {
            group.kill();
        }
        count
    }

    /// Removes a run's cgroup, unless it still has processes.
    pub(crate) fn remove(&self, lease: LeaseId) {
        self.whole(lease).remove();
    }

    /// Lists the runs that have a cgroup.
    pub(crate) fn runs(&self) -> io::Result<Vec<LeaseId>> {
        let mut leases = Vec::new();
        for tree in self.trees() {
            let entries = match fs::read_dir(&tree.dir) {
                // The directory was removed externally, which is only possible if it had no processes.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                entries => entries?,
            };
            for entry in entries {
                let name = entry?.file_name();
                leases.extend(name.to_str().and_then(|name| name.parse().ok()).map(LeaseId));
            }
        }
        leases.sort();
        leases.dedup();
        Ok(leases)
    }

    /// Removes the worker's empty directories at shutdown.
    pub(crate) fn close(&self) {
        for tree in self.trees() {
            // This fails for a cgroup in use, for example by this process.
            fs::remove_dir(tree.guardians()).ok();
            fs::remove_dir(&tree.dir).ok();
        }
    }
}

impl Tree {
    /// Creates the worker's directory in the cgroup `own`, if permitted.
    fn prepare(own: &Path, key: &str, is_unified: bool) -> Option<Self> {
        let tree = Self { dir: own.join(key), is_unified };
        let made = fs::create_dir_all(tree.guardians());
        if let Err(error) = made {
            tracing::debug!(dir = %tree.dir.display(), %error, "cannot create a cgroup");
            return None;
        }
        // A root cgroup cannot be frozen or limited and may always contain processes, so no move is needed.
        let is_root = if is_unified {
            !own.join("cgroup.type").exists()
        } else {
            !own.join("freezer.state").exists()
        };
        if !is_root && let Err(error) = tree.move_in() {
            tracing::debug!(dir = %tree.dir.display(), %error, "cannot move the worker to its own cgroup");
        }
        if is_unified {
            delegation::warn_if_missing(own);
            tree.take_controllers(own);
            priority::protect(own, &tree.dir.join(mounts::REPLICA), &tree.guardians());
        }
        Some(tree)
    }

    /// Moves this process to a sibling of the runs' cgroups.
    fn move_in(&self) -> io::Result<()> {
        let dir = self.dir.join(mounts::REPLICA);
        fs::create_dir_all(&dir)?;
        fs::write(dir.join("cgroup.procs"), std::process::id().to_string())
    }

    /// Enables the controllers that limit runs. Unavailable ones are skipped.
    fn take_controllers(&self, own: &Path) {
        for controller in ["+memory", "+pids", "+cpu", "+io"] {
            for dir in [own, &self.dir] {
                if let Err(error) = fs::write(dir.join("cgroup.subtree_control"), controller) {
                    let dir = dir.display();
                    tracing::debug!(%dir, controller, %error, "cannot enable a cgroup controller");
                    break;
                }
            }
        }
    }

    /// Returns whether this controller is enabled for runs.
    fn has(&self, controller: &str) -> bool {
        fs::read_to_string(self.dir.join("cgroup.subtree_control"))
            .is_ok_and(|given| given.split_ascii_whitespace().any(|name| name == controller))
    }

    fn guardians(&self) -> PathBuf {
        self.dir.join("guardians")
    }

    fn run(&self, lease: LeaseId) -> Member {
        Member { dir: self.dir.join(lease.to_string()), is_unified: self.is_unified }
    }
}

/// Returns a cgroup name that is unique to the worker whose data is in `dir`.
pub(crate) fn key(dir: &Path) -> io::Result<String> {
    use std::os::unix::fs::MetadataExt;
    let found = fs::metadata(dir)?;
    Ok(format!("{}{:x}-{:x}", mounts::PREFIX, found.dev(), found.ino()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_are_listed_if_a_hierarchy_was_removed() {
        let root = tempfile::tempdir().unwrap();
        let tree = |name| Tree { dir: root.path().join(name), is_unified: false };
        fs::create_dir_all(tree("pids").run(LeaseId(7)).dir).unwrap();
        let cgroups = Cgroups {
            memory: Some(tree("removed")),
            pids: Some(tree("pids")),
            ..Cgroups::default()
        };
        assert_eq!(cgroups.runs().unwrap(), [LeaseId(7)]);
    }
}
