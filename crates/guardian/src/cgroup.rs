//! The cgroup of one run, which has a directory in each hierarchy that the worker uses.

use std::path::PathBuf;
use std::{fs, io};

use rustix::process::{Pid, Signal, kill_process};

mod counters;
mod open;

pub(crate) use counters::value;
pub(crate) use open::OpenGroup;

/// The empty child that marks the cgroup of a finished run whose background processes may stay.
const RELEASED: &str = "released";

/// The description of a run's cgroup, from which its guardian creates it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Group {
    /// The cgroups of the guardian.
    pub guardian_dirs: Vec<PathBuf>,
    /// The cgroups of the run's processes.
    pub members: Vec<Member>,
    /// The control files to write, with their values.
    pub settings: Vec<(PathBuf, String)>,
}

/// The directory of one run in one hierarchy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub dir: PathBuf,
    /// Whether the hierarchy is cgroup v2.
    pub is_unified: bool,
}

impl Group {
    pub fn add(&mut self, member: Member) {
        if !self.members.contains(&member) {
            self.members.push(member);
        }
    }

    pub fn limit_memory(&mut self, member: Member, bytes: u64) {
        let mut set = |file: &str, value: &str| {
            self.settings.push((member.dir.join(file), value.to_owned()));
        };
        let bytes = bytes.to_string();
        if member.is_unified {
            set("memory.max", &bytes);
            set("memory.swap.max", "0");
            // A run is broken once the OOM killer takes one of its processes, so kill them all.
            set("memory.oom.group", "1");
        } else {
            set("memory.limit_in_bytes", &bytes);
            set("memory.memsw.limit_in_bytes", &bytes);
        }
        self.add(member);
    }

    pub fn limit_pids(&mut self, member: Member, count: u64) {
        self.settings.push((member.dir.join("pids.max"), count.to_string()));
        self.add(member);
    }

    /// Changes the name of the cgroup in this description.
    pub fn set_name(&mut self, name: &str) {
        for member in &mut self.members {
            member.dir.set_file_name(name);
        }
        for (file, _) in &mut self.settings {
            if let Some((dir, file_name)) = file.parent().zip(file.file_name()) {
                *file = dir.with_file_name(name).join(file_name);
            }
        }
    }

    /// Moves this process to the guardians' cgroup.
    pub(crate) fn join_guardians(&self) -> io::Result<()> {
        for guardian_dir in &self.guardian_dirs {
            // An empty cgroup may have been removed in the meantime.
            fs::create_dir_all(guardian_dir)?;
            fs::write(guardian_dir.join("cgroup.procs"), "0")?;
        }
        Ok(())
    }

    /// Creates the cgroup, and applies its settings.
    pub fn create(&self) -> io::Result<()> {
        self.members.iter().try_for_each(|member| self.create_member(member))
    }

    fn create_member(&self, member: &Member) -> io::Result<()> {
        fs::create_dir_all(&member.dir)?;
        for (file, value) in self.settings.iter().filter(|(file, _)| file.starts_with(&member.dir))
        {
            // A kernel without swap accounting has no file for the swap limit.
            if file.exists() {
                fs::write(file, value)?;
            }
        }
        Ok(())
    }

    /// Moves another process into the run's cgroup.
    pub fn admit(&self, pid: Pid) -> io::Result<()> {
        let pid = pid.as_raw_nonzero().to_string();
        self.members.iter().try_for_each(|member| fs::write(member.dir.join("cgroup.procs"), &pid))
    }

    /// Kills all processes in the cgroup, as far as its hierarchies support that.
    pub fn kill(&self) {
        let unified = self.members.iter().find(|member| member.is_unified);
        // Not every kernel has all of these files.
        let is_killed =
            unified.is_some_and(|member| fs::write(member.dir.join("cgroup.kill"), "1").is_ok());
        for member in &self.members {
            let freezing = if member.is_unified {
                (member.dir.join("cgroup.freeze"), "1", "0")
            } else {
                (member.dir.join("freezer.state"), "FROZEN", "THAWED")
            };
            let (file, frozen, thawed) = freezing;
            if !is_killed && file.exists() {
                // Freeze first, so that no process forks while the others are killed.
                fs::write(&file, frozen).ok();
                for pid in member.pids() {
                    kill_process(pid, Signal::KILL).ok();
                }
            }
            if !(is_killed && member.is_unified) {
                // In cgroup v1 a frozen process dies only after it is thawed.
                fs::write(&file, thawed).ok();
            }
        }
    }

    /// Returns whether the OOM killer has killed a process in the cgroup.
    pub fn has_memory_kills(&self) -> bool {
        self.members.iter().any(|member| {
            let file = if member.is_unified { "memory.events" } else { "memory.oom_control" };
            let text = fs::read_to_string(member.dir.join(file)).unwrap_or_default();
            text.lines().filter_map(|line| line.strip_prefix("oom_kill ")).any(|count| count != "0")
        })
    }

    /// Counts the processes in the cgroup.
    pub fn processes(&self) -> usize {
        self.members.iter().map(|member| member.pids().len()).max().unwrap_or_default()
    }

    /// Marks the cgroup, so that the worker does not take its processes for leftovers. Its limits stay.
    pub(crate) fn release(&self) {
        for member in &self.members {
            fs::create_dir(member.dir.join(RELEASED)).ok();
        }
    }

    /// Returns whether the cgroup has background processes that may stay.
    pub fn is_released(&self) -> bool {
        self.members.iter().any(|member| member.dir.join(RELEASED).exists()) && self.processes() > 0
    }

    /// Removes the cgroup, and returns whether it is gone.
    pub fn remove(&self) -> bool {
        self.members.iter().filter(|member| !member.remove()).count() == 0
    }
}

impl Member {
    fn remove(&self) -> bool {
        let remove = || fs::remove_dir(&self.dir).is_ok() || !self.dir.exists();
        remove()
            || self.pids().is_empty() && fs::remove_dir(self.dir.join(RELEASED)).is_ok() && remove()
    }

    fn pids(&self) -> Vec<Pid> {
        let text = fs::read_to_string(self.dir.join("cgroup.procs")).unwrap_or_default();
        text.lines().filter_map(|line| Pid::from_raw(line.parse().ok()?)).collect()
    }
}
