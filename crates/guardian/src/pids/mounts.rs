//! The mount namespace of a run, which exists so that `/proc` can show the run's PID namespace.
//!
//! Each run must see the host's current mounts, and none of an earlier run. Copying them is expensive, so a reused
//! guardian keeps its copy until that or the original changes. The first run's copy is never kept: most guardians have
//! no second run, and leaving it proves that the guardian is permitted to.

use std::ffi::CStr;
use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

use nix::sched::{CloneFlags, setns, unshare};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::retry_on_intr;
use rustix::mount::{MountFlags, MountPropagationFlags, mount, mount_change};
use rustix::process::{chroot, fchdir};
use rustix::time::Timespec;

use crate::files::Snapshot;

const MOUNT_TABLE: &str = "/proc/self/mountinfo";
const LAST_PID: &str = "/proc/sys/kernel/ns_last_pid";

/// The host's mount namespace, and the guardian's copy of it.
pub(crate) struct Mounts {
    namespace: File,
    /// The worker's root directory, which differs from the namespace's under `chroot`.
    root: File,
    is_in_copy: bool,
    kept: Option<KeptMounts>,
}

/// The two mount tables at the time of the copy.
struct KeptMounts {
    host: Snapshot,
    own: Snapshot,
    last_pid: Option<File>,
}

impl Mounts {
    /// Saves the host's namespace, just before the first run's copy is made.
    pub(crate) fn of_this_process() -> Option<Self> {
        let (namespace, root) = (File::open("/proc/self/ns/mnt").ok()?, File::open("/").ok()?);
        Some(Self { namespace, root, is_in_copy: true, kept: None })
    }

    /// Provides the namespace for a further run.
    pub(crate) fn begin_run(&mut self, last_pid: u32) -> Result<(), String> {
        if let Some(kept) = self.kept.as_ref().filter(|kept| is_unchanged(&kept.host)) {
            if let Some(file) = &kept.last_pid {
                rustix::io::pwrite(file, last_pid.to_string().as_bytes(), 0).ok();
            }
            return Ok(());
        }
        self.leave().map_err(|error| format!("return to the host's mounts: {error}"))?;
        let host = Snapshot::take(Path::new(MOUNT_TABLE));
        mount_proc(last_pid)?;
        self.is_in_copy = true;
        let last_pid = File::options().write(true).open(LAST_PID).ok();
        let tables = host.zip(Snapshot::take(Path::new(MOUNT_TABLE)));
        self.kept = tables.map(|(host, own)| KeptMounts { host, own, last_pid });
        Ok(())
    }

    /// Discards the copy unless it can be kept. Returns false if that is not permitted.
    pub(crate) fn end_run(&mut self) -> bool {
        self.kept.as_ref().is_some_and(|kept| is_unchanged(&kept.own)) || self.leave().is_ok()
    }

    /// Blocks while there is a kept copy and no order. The copy is discarded as soon as the host's mounts change,
    /// because it would keep the device of an unmounted file system busy.
    pub(crate) fn watch_until_readable(&mut self, control: &OwnedFd) {
        let Some(kept) = &self.kept else { return };
        let mut sources =
            [PollFd::new(&kept.host, PollFlags::PRI), PollFd::new(control, PollFlags::IN)];
        if retry_on_intr(|| poll(&mut sources, None)).is_err() || !sources[0].revents().is_empty() {
            // The next run tries again, and reports the error.
            self.leave().ok();
        }
    }

    fn leave(&mut self) -> io::Result<()> {
        self.kept = None;
        if self.is_in_copy {
            setns(&self.namespace, CloneFlags::CLONE_NEWNS)?;
            fchdir(&self.root).and_then(|()| chroot("."))?;
            self.is_in_copy = false;
        }
        Ok(())
    }
}

/// Copies the mounts, mounts a `/proc` for this PID namespace, and makes PIDs continue from `last_pid`.
///
/// If PIDs restarted in each run, a stale PID file would match a process of the next run.
pub(super) fn mount_proc(last_pid: u32) -> Result<(), String> {
    unshare(CloneFlags::CLONE_NEWNS)
        .map_err(|error| format!("create a mount namespace: {}", io::Error::from(error)))?;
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

/// Checks a mount table in two ways. A replaced mount can have the same text, and a change of propagation causes no
/// event. The kernel reports each event only once.
fn is_unchanged(table: &Snapshot) -> bool {
    poll(&mut [PollFd::new(table, PollFlags::PRI)], Some(&Timespec::default())) == Ok(0)
        && table.is_current()
}
