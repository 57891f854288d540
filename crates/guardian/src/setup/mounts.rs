//! The mount namespace of a run, in which `/proc` shows the run's PID namespace and stint's files are covered.
//!
//! Each run must see the host's current mounts, and none of an earlier run. Copying them is expensive, so a reused
//! guardian keeps its copy until that or the original changes. The first run's copy is never kept: most guardians have
//! no second run, and leaving it proves that the guardian is permitted to.

use std::ffi::CStr;
use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::time::Instant;

use nix::sched::{CloneFlags, setns, unshare};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::retry_on_intr;
use rustix::mount::{MountFlags, MountPropagationFlags, mount, mount_change};
use rustix::process::{chroot, fchdir};
use rustix::time::Timespec;

use crate::files::Snapshot;
use crate::isolation::{self, covers};
use crate::launch::{Isolation, Launch, Mechanism};
use crate::limits::MOUNT_TABLE_LIFETIME;

const MOUNT_TABLE: &str = "/proc/self/mountinfo";
const LAST_PID: &str = "/proc/sys/kernel/ns_last_pid";

/// The host's mount namespace, and the guardian's copy of it.
#[derive(Default)]
pub(crate) struct Mounts {
    /// Saved before the first copy is made.
    host: Option<Host>,
    is_in_copy: bool,
    kept: Option<KeptMounts>,
    /// The locks on the slots that the copy shows.
    slots: Vec<File>,
    /// Whether the current run could change its mounts.
    may_mount: bool,
    /// When the text of the host's table was last compared.
    host_read_at: Option<Instant>,
}

/// The namespace that is copied for each run.
struct Host {
    namespace: File,
    /// The worker's root directory, which differs from the namespace's under `chroot`.
    root: File,
    is_user_namespace: bool,
    /// A guardian cannot leave a user namespace, so there `namespace` is itself a copy. The real host need not propagate
    /// its mounts to that, so this is its table, and the guardian exits when it changes.
    outside: Option<Snapshot>,
}

/// The two mount tables at the time of the copy, and the paths that it covers.
struct KeptMounts {
    host: Snapshot,
    own: Snapshot,
    isolation: Option<Isolation>,
    last_pid: Option<File>,
}

impl Mounts {
    /// Provides the namespace for a run.
    pub(crate) fn begin_run(&mut self, launch: &Launch) -> Result<(), String> {
        let isolation = isolation::by_mounts(launch);
        self.may_mount = !isolation::is_confined_root(launch);
        let is_read = self.host_read_at.is_none_or(|at| at.elapsed() >= MOUNT_TABLE_LIFETIME);
        if is_read {
            self.host_read_at = Some(Instant::now());
        }
        if let Some(kept) = &self.kept
            && kept.isolation.as_ref() == isolation
            && self.is_unchanged(&kept.host, is_read)
            // The kernel removes a cover when the host replaces its file.
            && !has_event(&kept.own)
        {
            if let Some(file) = &kept.last_pid {
                rustix::io::pwrite(file, launch.last_pid.to_string().as_bytes(), 0).ok();
            }
            return Ok(());
        }
        self.leave().map_err(|error| format!("return to the host's mounts: {error}"))?;
        if !launch.has_pid_namespace && isolation.is_none() {
            return Ok(());
        }
        let host = if self.host.is_some() {
            Snapshot::take(Path::new(MOUNT_TABLE))
        } else {
            self.host = Some(Host::save(isolation)?);
            None
        };
        unshare(CloneFlags::CLONE_NEWNS)
            .map_err(|error| format!("create a mount namespace: {}", io::Error::from(error)))?;
        self.is_in_copy = true;
        if launch.has_pid_namespace {
            mount_proc(launch.last_pid)?;
        }
        if let Some(isolation) = isolation {
            self.slots =
                covers::apply(isolation).map_err(|error| format!("hide stint's files: {error}"))?;
        }
        self.kept = host.and_then(|host| KeptMounts::new(host, launch));
        Ok(())
    }

    /// Discards the copy unless it can be kept. Returns false if that is not permitted.
    pub(crate) fn end_run(&mut self) -> bool {
        let is_kept =
            self.kept.as_ref().is_some_and(|kept| self.is_unchanged(&kept.own, self.may_mount));
        !self.outside().is_some_and(has_event) && (is_kept || self.leave().is_ok())
    }

    /// Blocks while there is a copy and no order. The copy is discarded as soon as the host's mounts change, because it
    /// would keep the device of an unmounted file system busy. Returns false if the guardian must exit for that.
    pub(crate) fn watch_until_readable(&mut self, control: &OwnedFd) -> bool {
        let Some(table) = self.outside().or(self.kept.as_ref().map(|kept| &kept.host)) else {
            return true;
        };
        let mut sources = [PollFd::new(table, PollFlags::PRI), PollFd::new(control, PollFlags::IN)];
        if retry_on_intr(|| poll(&mut sources, None)).is_ok() && sources[0].revents().is_empty() {
            return true;
        }
        let has_order = !sources[1].revents().is_empty();
        // The next run tries again, and reports the error.
        self.leave().ok();
        has_order || self.outside().is_none()
    }

    /// Checks a mount table in two ways. A replaced mount can have the same text, and a change of propagation causes no
    /// event. In a user namespace only the guardian may make such a change, which saves the slow read.
    fn is_unchanged(&self, table: &Snapshot, is_read: bool) -> bool {
        let is_private = self.host.as_ref().is_some_and(|host| host.is_user_namespace);
        !has_event(table) && (is_private || !is_read || table.is_current())
    }

    fn outside(&self) -> Option<&Snapshot> {
        self.host.as_ref()?.outside.as_ref()
    }

    fn leave(&mut self) -> io::Result<()> {
        self.kept = None;
        self.slots.clear();
        if let (true, Some(Host { namespace, root, .. })) = (self.is_in_copy, &self.host) {
            setns(namespace, CloneFlags::CLONE_NEWNS)?;
            fchdir(root).and_then(|()| chroot("."))?;
            self.is_in_copy = false;
        }
        Ok(())
    }
}

impl Host {
    fn save(isolation: Option<&Isolation>) -> Result<Self, String> {
        let mut outside = None;
        let is_user_namespace =
            isolation.is_some_and(|it| it.mechanism == Mechanism::UserNamespace);
        if is_user_namespace {
            outside = Snapshot::take(Path::new(MOUNT_TABLE));
            covers::enter_user_namespace()
                .map_err(|error| format!("create a user namespace: {error}"))?;
        }
        let open = |path| File::open(path).map_err(|error| format!("open {path}: {error}"));
        Ok(Self {
            namespace: open("/proc/self/ns/mnt")?,
            root: open("/")?,
            is_user_namespace,
            outside,
        })
    }
}

impl KeptMounts {
    fn new(host: Snapshot, launch: &Launch) -> Option<Self> {
        let open_last_pid = || File::options().write(true).open(LAST_PID).ok();
        Some(Self {
            host,
            own: Snapshot::take(Path::new(MOUNT_TABLE))?,
            isolation: isolation::by_mounts(launch).cloned(),
            last_pid: launch.has_pid_namespace.then(open_last_pid).flatten(),
        })
    }
}

/// Mounts a `/proc` for this PID namespace, and makes PIDs continue from `last_pid`.
///
/// If PIDs restarted in each run, a stale PID file would match a process of the next run.
fn mount_proc(last_pid: u32) -> Result<(), String> {
    // Keep the new mount from propagating to the host.
    mount_change("/proc", MountPropagationFlags::PRIVATE)
        .and_then(|()| {
            let flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC;
            mount("proc", "/proc", "proc", flags, None::<&CStr>)
        })
        .map_err(|error| format!("mount /proc: {}", io::Error::from(error)))?;
    // If this file is missing, PIDs start at 2.
    fs::write(LAST_PID, last_pid.to_string()).ok();
    Ok(())
}

/// Returns whether a mount was added or removed. The kernel reports each event only once.
fn has_event(table: &Snapshot) -> bool {
    poll(&mut [PollFd::new(table, PollFlags::PRI)], Some(&Timespec::default())) != Ok(0)
}
