//! The cgroup of a guardian's current run, which it may keep for the next one.
//!
//! Creating and removing a cgroup costs more than starting a shell. The worker lets consecutive runs of one action
//! share a cgroup's name. After each run, the guardian keeps the directories that are as good as new, and removes the
//! others. It never repairs one. The counters of CPU time and I/O cannot be reset, so a run gets their growth.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt as _;

use rustix::fs::{AtFlags, statat};

use super::{Group, Member};
use crate::files::{Snapshot, read_from_start};
use crate::limits::{CGROUP_PAUSE, CGROUP_TRIES, KEPT_CGROUP_BYTES_MAX};
use crate::wire::Usage;

/// The names of the control files in one version of cgroups. Those of other controllers do not exist.
struct FileNames {
    /// Moves the writing process, which has one thread, into the cgroup.
    entry: &'static str,
    peak_memory: &'static str,
    memory_limit: &'static str,
    counters: &'static [&'static str],
    /// The events that a run can cause, and the limits that a privileged run can change.
    state: &'static [&'static str],
}

const VERSION_1: FileNames = FileNames {
    // Unlike `cgroup.procs`, this does not take a lock that stops every fork on the host.
    entry: "tasks",
    peak_memory: "memory.max_usage_in_bytes",
    memory_limit: "memory.limit_in_bytes",
    counters: &[],
    state: &[
        "freezer.state",
        "cpu.shares",
        "cpu.idle",
        "cpu.cfs_quota_us",
        "memory.limit_in_bytes",
        "memory.soft_limit_in_bytes",
        "memory.swappiness",
        "memory.oom_control",
        "pids.max",
        "pids.events",
    ],
};

const VERSION_2: FileNames = FileNames {
    entry: "cgroup.procs",
    peak_memory: "memory.peak",
    memory_limit: "memory.max",
    counters: &["cpu.stat", "io.stat"],
    state: &[
        // Shows whether the cgroup has processes or is frozen.
        "cgroup.events",
        "cgroup.type",
        "cgroup.subtree_control",
        "cpu.weight",
        "cpu.max",
        "io.weight",
        "io.max",
        "memory.min",
        "memory.low",
        "memory.high",
        "memory.max",
        "memory.swap.max",
        "memory.oom.group",
        "memory.events",
        "pids.max",
        "pids.events",
    ],
};

/// A cgroup with its open control files. Dropping this removes the cgroup.
#[derive(Debug, Default)]
pub(crate) struct OpenGroup {
    group: Group,
    members: Vec<OpenMember>,
}

/// The open files of a cgroup in one hierarchy.
#[derive(Debug)]
pub(crate) struct OpenMember {
    member: Member,
    dir: File,
    entry: File,
    counters: Vec<(&'static str, File)>,
    /// The counters at the start of the current run.
    pub(crate) earlier_runs: Usage,
    /// The state of the new cgroup, if it may be kept.
    initial: Option<Vec<Snapshot>>,
}

impl OpenGroup {
    /// Creates the directories of `group` that the previous run has not left.
    pub(crate) fn prepare(&mut self, group: &Group, may_keep: bool) -> io::Result<()> {
        if self.group != *group {
            // Only a group that may be kept has the name of the previous one.
            if !self.remove() && may_keep {
                return Err(io::ErrorKind::ResourceBusy.into());
            }
            self.group.clone_from(group);
        }
        // Any program may remove an empty cgroup.
        self.members.retain(|open| {
            statat(&open.dir, names_of(&open.member).entry, AtFlags::empty()).is_ok()
        });
        for member in &group.members {
            if self.members.iter().all(|open| open.member != *member) {
                group.create_member(member)?;
                self.members.push(OpenMember::open(group, member, may_keep)?);
            }
        }
        Ok(())
    }

    pub(crate) fn members(&self) -> &[OpenMember] {
        &self.members
    }

    /// Moves this process, which must have only one thread, into the cgroup.
    pub(crate) fn join(&self) -> io::Result<()> {
        for open in &self.members {
            rustix::io::write(&open.entry, b"0")?;
        }
        Ok(())
    }

    /// Removes the directories that the finished run has left a trace in. Returns false if one of them stays.
    pub(crate) fn reset(&mut self, has_written: bool) -> bool {
        // A process from outside the run may have been moved here. With cgroup v2, `cgroup.events` shows that.
        let is_empty = self.group.members.iter().any(|member| member.is_unified)
            || self.group.processes() == 0;
        let spent = self.members.extract_if(.., |open| !(is_empty && open.reset(has_written)));
        let members = spent.map(|open| open.member).collect();
        let is_removed = remove_with_retries(&Group { members, ..Group::default() });
        if is_removed && self.members.is_empty() {
            self.group = Group::default();
        }
        is_removed
    }

    /// Removes the whole cgroup, and returns whether it is gone.
    pub(crate) fn remove(&mut self) -> bool {
        self.members.clear();
        remove_with_retries(&std::mem::take(&mut self.group))
    }
}

impl Drop for OpenGroup {
    fn drop(&mut self) {
        self.remove();
    }
}

impl OpenMember {
    fn open(group: &Group, member: &Member, may_keep: bool) -> io::Result<Self> {
        let (names, path) = (names_of(member), |name: &str| member.dir.join(name));
        // With cgroup v2, a reset applies only to reads through the same descriptor. Before Linux 6.12, the file is
        // read-only.
        let peak = File::options().read(true).write(true).open(path(names.peak_memory));
        let peak = peak.or_else(|_| File::open(path(names.peak_memory))).ok();
        // Memory that stays charged must be measurable, and must not count against another run's limit.
        let limit = path(names.memory_limit);
        let may_keep = may_keep
            && (peak.is_some() || !limit.exists())
            && group.settings.iter().all(|(file, _)| *file != limit);
        let counters =
            names.counters.iter().filter_map(|name| Some((*name, File::open(path(name)).ok()?)));
        let state = names.state.iter().filter_map(|name| Snapshot::take(&path(name)));
        Ok(Self {
            member: member.clone(),
            dir: File::open(&member.dir)?,
            entry: File::options().write(true).open(path(names.entry))?,
            counters: counters.chain(peak.map(|file| (names.peak_memory, file))).collect(),
            earlier_runs: Usage::default(),
            initial: may_keep.then(|| state.collect()),
        })
    }

    /// Returns the counters since the cgroup was created, and the peak memory since it was reset.
    pub(crate) fn total(&self) -> Usage {
        super::counters::parse(self.member.is_unified, |name| {
            let bytes = self.counter(name).and_then(|file| read_from_start(file).ok());
            String::from_utf8(bytes.unwrap_or_default()).unwrap_or_default()
        })
    }

    /// Starts the counters for another run, and returns whether the cgroup is as good as new.
    fn reset(&mut self, has_written: bool) -> bool {
        let is_unchanged = self.initial.as_ref().is_some_and(|all| all.iter().all(Snapshot::is_current))
            // Each child cgroup adds a link.
            && self.dir.metadata().is_ok_and(|found| found.nlink() == 2);
        // Dirty pages are counted when they reach the disk, which could be during the next run.
        if !is_unchanged || has_written && self.counter("io.stat").is_some() {
            return false;
        }
        if let Some(peak) = self.counter(names_of(&self.member).peak_memory) {
            // This lowers the peak to the memory that is still charged. If it fails, the old peak decides.
            rustix::io::write(peak, b"0").ok();
        }
        self.earlier_runs = self.total();
        self.earlier_runs.peak_memory_bytes <= KEPT_CGROUP_BYTES_MAX
    }

    fn counter(&self, name: &str) -> Option<&File> {
        self.counters.iter().find(|(known, _)| *known == name).map(|(_, file)| file)
    }
}

fn names_of(member: &Member) -> &'static FileNames {
    if member.is_unified { &VERSION_2 } else { &VERSION_1 }
}

fn remove_with_retries(group: &Group) -> bool {
    for _ in 0..CGROUP_TRIES {
        if group.remove() {
            return true;
        }
        // The kernel is still tearing down the last process.
        std::thread::sleep(CGROUP_PAUSE);
    }
    false
}
