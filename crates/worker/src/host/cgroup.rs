//! Control groups, used where permitted to kill and limit each run as a whole.
//!
//! In each hierarchy the worker creates a directory below the cgroup that it was started in. It contains
//! `guardians`, and one directory per run, named after the lease. Consecutive runs of an action under one guardian
//! use the name of the first. If the worker's cgroup was delegated to it,
//! the worker moves itself to `replica` in that directory. Freezing it there freezes neither guardians nor
//! runs, and cgroup v2 enables controllers only below a cgroup without processes. Without permission the
//! worker uses no cgroups and falls back to weaker mechanisms.
//!
//! Cgroups also keep runs from starving the worker and its guardians (`priority`).

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use rustix::fs::{Access, AtFlags, CWD, accessat};
use stint_core::LeaseId;
use stint_declare::Confinement;
use stint_guardian::cgroup::{Group, Member};

mod abandoned;
mod delegation;
mod memory;
mod mounts;
mod priority;

pub use memory::memory_limit;
pub(crate) use memory::{MemoryCgroups, MemorySpace};
use mounts::Mounts;

/// The cgroups of one worker.
#[derive(Debug, Clone, Default)]
pub(crate) struct Cgroups {
    /// The hierarchies that contain every run. The first is used for killing.
    all: Vec<Hierarchy>,
    /// The hierarchy that limits memory.
    memory: Option<Hierarchy>,
    /// Whether that hierarchy records peak use. Cgroup v2 does since Linux 5.19.
    has_memory_peak: bool,
    /// The hierarchy that limits the number of processes.
    pids: Option<Hierarchy>,
    /// The hierarchy that allocates CPU time.
    cpu: Option<Hierarchy>,
}

/// The directory of one worker in one hierarchy.
#[derive(Debug, Clone)]
struct Hierarchy {
    dir: PathBuf,
    is_unified: bool,
    /// Keeps other workers from removing the directory.
    _lock: Option<Arc<fs::File>>,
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
        let unified = mounts
            .unified()
            .and_then(|parent_cgroup| Hierarchy::prepare(&parent_cgroup, key, true));
        let freezer = mounts
            .controller("freezer")
            .and_then(|parent_cgroup| Hierarchy::prepare(&parent_cgroup, key, false));
        let limits = |controller: &str| {
            let in_unified = unified.clone().filter(|hierarchy| hierarchy.has(controller));
            in_unified.or_else(|| {
                mounts
                    .controller(controller)
                    .and_then(|parent_cgroup| Hierarchy::prepare(&parent_cgroup, key, false))
            })
        };
        let (memory, pids, cpu) = (limits("memory"), limits("pids"), limits("cpu"));
        let has_memory_peak =
            memory.as_ref().is_some_and(|it| !it.is_unified || it.dir.join("memory.peak").exists());
        let all = unified.into_iter().chain(freezer).collect();
        let cgroups = Self { all, memory, has_memory_peak, pids, cpu };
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
    pub(crate) fn has_cpu_controller(&self) -> bool {
        self.cpu.is_some()
    }

    /// Returns whether a run's cgroup records the peak memory of all its processes together.
    pub(crate) fn has_memory_peak(&self) -> bool {
        self.has_memory_peak
    }

    fn hierarchies(&self) -> impl Iterator<Item = &Hierarchy> {
        self.all.iter().chain(&self.memory).chain(&self.pids).chain(&self.cpu)
    }

    /// Returns a group that only places the guardian, without a cgroup for the run.
    pub(crate) fn for_guardian(&self) -> Group {
        Group {
            guardian_dirs: self.all.iter().map(Hierarchy::guardians).collect(),
            ..Group::default()
        }
    }

    /// Describes the cgroup of a run. Its guardian creates it.
    pub(crate) fn group(&self, lease: LeaseId, confinement: &Confinement) -> Group {
        let mut group = self.for_guardian();
        for hierarchy in self.all.iter().chain(&self.memory) {
            group.add(hierarchy.run(lease));
        }
        if let (Some(hierarchy), Some(bytes)) = (&self.memory, confinement.memory_bytes) {
            group.limit_memory(hierarchy.run(lease), bytes);
        }
        if let (Some(hierarchy), Some(count)) = (&self.pids, confinement.pids) {
            group.limit_pids(hierarchy.run(lease), count);
        }
        if let Some(hierarchy) = &self.cpu {
            let member = hierarchy.run(lease);
            group.settings.extend(confinement.nice.map(|nice| priority::of_run(&member, nice)));
            group.add(member);
        }
        group
    }

    /// Returns a group with every directory that the run could have, regardless of its limits.
    fn all_directories(&self, lease: LeaseId) -> Group {
        let mut group = Group::default();
        for hierarchy in self.hierarchies() {
            group.add(hierarchy.run(lease));
        }
        group
    }

    /// Kills the processes in a run's cgroup, and returns their number.
    pub(crate) fn kill(&self, lease: LeaseId) -> usize {
        let group = self.all_directories(lease);
        let count = group.processes();
        if count > 0 {
            group.kill();
        }
        count
    }

    /// Removes a run's cgroup, unless it still has processes. Returns whether it is gone.
    pub(crate) fn remove(&self, lease: LeaseId) -> bool {
        self.all_directories(lease).remove()
    }

    /// Returns whether the OOM killer has killed a process of the run.
    pub(crate) fn has_memory_kills(&self, lease: LeaseId) -> bool {
        self.all_directories(lease).has_memory_kills()
    }

    /// Lists the runs that have a cgroup, except finished ones whose background processes may stay.
    pub(crate) fn runs(&self) -> io::Result<Vec<LeaseId>> {
        let mut leases = Vec::new();
        for hierarchy in self.hierarchies() {
            let entries = match fs::read_dir(&hierarchy.dir) {
                // The directory was removed externally, which is only possible if it had no processes.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                entries => entries?,
            };
            for entry in entries {
                let name = entry?.file_name();
                let name = name.to_str().filter(|name| *name != abandoned::MARKER);
                leases.extend(name.and_then(|name| name.parse().ok()).map(LeaseId));
            }
        }
        leases.sort();
        leases.dedup();
        leases.retain(|lease| !self.all_directories(*lease).is_released());
        Ok(leases)
    }

    /// Removes the empty cgroups that dead workers have left beside this worker's.
    pub(crate) fn remove_abandoned(&self) {
        abandoned::remove_all(
            self.hierarchies().filter_map(|it| Some((it.dir.parent()?, it.is_unified))),
        );
    }

    /// Removes the worker's empty directories at shutdown.
    pub(crate) fn close(&self) {
        for hierarchy in self.hierarchies() {
            // This fails for a cgroup in use, for example by this process.
            fs::remove_dir(hierarchy.guardians()).ok();
            abandoned::remove_if_empty(&hierarchy.dir);
        }
    }
}

impl Hierarchy {
    /// Creates the worker's directory in the cgroup `parent_cgroup`, if permitted.
    fn prepare(parent_cgroup: &Path, key: &str, is_unified: bool) -> Option<Self> {
        let dir = parent_cgroup.join(key);
        let created = abandoned::create_locked(&dir).and_then(|lock| {
            fs::create_dir_all(dir.join(mounts::GUARDIANS))?;
            // The directory may be left over from a worker that ran as another user.
            accessat(CWD, &dir, Access::WRITE_OK, AtFlags::EACCESS)?;
            Ok(lock)
        });
        let hierarchy = match created {
            Ok(lock) => Self { dir, is_unified, _lock: lock.map(Arc::new) },
            Err(error) => {
                tracing::debug!(dir = %dir.display(), %error, "cannot create a cgroup");
                return None;
            }
        };
        // A root cgroup cannot be frozen or limited and may always contain processes, so no move is needed.
        let is_root = if is_unified {
            !parent_cgroup.join("cgroup.type").exists()
        } else {
            !parent_cgroup.join("freezer.state").exists()
        };
        if !is_root && let Err(error) = hierarchy.move_worker() {
            tracing::debug!(dir = %hierarchy.dir.display(), %error, "cannot move the worker to its own cgroup");
        }
        if is_unified {
            delegation::warn_if_missing(parent_cgroup);
            hierarchy.enable_controllers(parent_cgroup);
            priority::protect(
                parent_cgroup,
                &hierarchy.dir.join(mounts::REPLICA),
                &hierarchy.guardians(),
            );
        }
        Some(hierarchy)
    }

    /// Moves this process to a sibling of the runs' cgroups.
    fn move_worker(&self) -> io::Result<()> {
        let dir = self.dir.join(mounts::REPLICA);
        fs::create_dir_all(&dir)?;
        fs::write(dir.join("cgroup.procs"), std::process::id().to_string())
    }

    /// Enables the controllers that limit runs. Unavailable ones are skipped.
    fn enable_controllers(&self, parent_cgroup: &Path) {
        for controller in ["+memory", "+pids", "+cpu", "+io"] {
            for dir in [parent_cgroup, &self.dir] {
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
            .is_ok_and(|enabled| enabled.split_ascii_whitespace().any(|name| name == controller))
    }

    fn guardians(&self) -> PathBuf {
        self.dir.join(mounts::GUARDIANS)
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
        let hierarchy =
            |name| Hierarchy { dir: root.path().join(name), is_unified: false, _lock: None };
        fs::create_dir_all(hierarchy("pids").run(LeaseId(7)).dir).unwrap();
        let cgroups = Cgroups {
            memory: Some(hierarchy("removed")),
            pids: Some(hierarchy("pids")),
            ..Cgroups::default()
        };
        assert_eq!(cgroups.runs().unwrap(), [LeaseId(7)]);
    }
}
