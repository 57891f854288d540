//! A PID namespace for a run: when its first process ends, the kernel kills all the others.
//!
//! That first process is the guardian. Another one stays outside, as its parent: it holds the
//! `fuse`, and the kernel kills the guardian when it ends. So the death of either is that of the run,
//! whatever the run has forked, and nobody has to be left to see to it. In the namespace `/proc` shows
//! the run alone; all other mounts are those of the machine, and what a job mounts is there for others
//! where the machine shares its mounts.
//!
//! A replica that is not root makes no user namespace to get one: in it the files of others look like
//! nobody's, which `ssh` refuses, and `sudo` does nothing.

use std::ffi::CStr;
use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;

use fork::{Fork, fork};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::signal::{Signal as Sent, kill};
use rustix::mount::{MountFlags, MountPropagationFlags, mount, mount_change};
use rustix::process::{
    Pid, Signal, WaitOptions, chroot, fchdir, set_parent_process_death_signal, setsid, waitpid,
};

use super::fuse::Fuse;
use super::wire::{self, Order};
use crate::clock::Boottime;

/// Goes on in a new namespace, as its first process, and gives the fuse there. In the process outside
/// it returns when the namespace is no more, with nothing.
pub(super) fn enter(until: Boottime, number: u32) -> Result<Option<Fuse>, String> {
    let (outside, inside) = wire::pair().map_err(|error| format!("make sockets: {error}"))?;
    let fuse = Fuse::killing(until)?;
    unshare(CloneFlags::CLONE_NEWPID).map_err(|error| lacking("PID namespace", error))?;
    match fork().map_err(|error| format!("start a process: {error}"))? {
        Fork::Parent(first) => {
            drop(inside);
            hold(fuse, &outside, first);
            Ok(None)
        }
        Fork::Child => {
            // Timers are not inherited: there is none to be deleted here.
            std::mem::forget(fuse);
            drop(outside);
            set_parent_process_death_signal(Some(Signal::KILL))
                .map_err(|error| format!("die with its parent: {error}"))?;
            if matches!(wire::take(&inside, false), Ok(None)) {
                // It has died before that.
                return Ok(None);
            }
            setsid().ok();
            show(number)?;
            Ok(Some(Fuse::Outside(inside)))
        }
    }
}

/// Renews the fuse as the guardian says, until that has ended.
fn hold(mut fuse: Fuse, guardian: &OwnedFd, first: i32) {
    // The run's output is its own: nobody should wait for this process to close it.
    super::let_go_of_files().ok();
    while let Ok(Some(packet)) = wire::take(guardian, true) {
        if let Some(Order::Renew(until)) = Order::decode(&packet) {
            fuse.renew(until);
        }
    }
    waitpid(Pid::from_raw(first), WaitOptions::empty()).ok();
}

/// Has `/proc` show the processes of this namespace, and numbers them from there on.
///
/// Where numbers begin anew in each run, a file with the number of a process that is long dead would
/// mean one of the next run that finds it.
pub(super) fn show(number: u32) -> Result<(), String> {
    unshare(CloneFlags::CLONE_NEWNS).map_err(|error| lacking("mount namespace", error))?;
    // What is mounted there is for nobody else to see.
    mount_change("/proc", MountPropagationFlags::PRIVATE)
        .and_then(|()| {
            let flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC;
            mount("proc", "/proc", "proc", flags, None::<&CStr>)
        })
        .map_err(|error| format!("mount /proc: {}", io::Error::from(error)))?;
    // A kernel without this file begins at 2.
    fs::write("/proc/sys/kernel/ns_last_pid", number.to_string()).ok();
    Ok(())
}

/// The mounts of the machine. A guardian returns to them after a run, so that the next one sees what the
/// machine has then, and nothing that this one has mounted.
pub(super) struct Mounts {
    namespace: File,
    /// Not that of the namespace, where the worker was started by `chroot`.
    root: File,
}

impl Mounts {
    pub(super) fn of_this_process() -> Option<Self> {
        Some(Self { namespace: File::open("/proc/self/ns/mnt").ok()?, root: File::open("/").ok()? })
    }

    /// Returns to them, and says whether that is allowed.
    pub(super) fn restore(&self) -> bool {
        setns(&self.namespace, CloneFlags::CLONE_NEWNS).is_ok()
            && fchdir(&self.root).and_then(|()| chroot(".")).is_ok()
    }
}

fn lacking(what: &str, error: nix::Error) -> String {
    format!("make a {what}: {}", io::Error::from(error))
}

/// Kills every process of this namespace but its first, in one step in which none can fork.
pub(super) fn kill_all() {
    // To any other process "all" would be all of the machine.
    if std::process::id() == 1 {
        kill(nix::unistd::Pid::from_raw(-1), Sent::SIGKILL).ok();
    }
}
