//! Stops a warm process (one that is reused for several jobs) between its jobs, when it has no lease.
//!
//! This happens once per job, so it must not scan all processes of the host. A process that the faster search misses
//! keeps running, but is still killed with the run.

use std::fs;
use std::os::fd::OwnedFd;
use std::path::Path;

use nix::sys::signal::Signal as NixSignal;
use rustix::process::{Pid, Signal, getpid, pidfd_send_signal};

use crate::proc::{self, LastPid, Stat};
use crate::usage::Meter;
use crate::wire::Usage;
use crate::{descendants, pids};

/// The processes of a warm run, as its last pause found them.
#[derive(Default)]
pub(crate) struct WarmRun {
    counter: LastPid,
    /// The counter before the search. If it is the same at the next pause, so are the processes.
    searched_at: Option<u32>,
    all: Vec<Stat>,
    /// One for each process, if the kernel has them. `None` in a PID namespace.
    pidfds: Option<Vec<Option<OwnedFd>>>,
    is_stopped: bool,
}

impl WarmRun {
    /// Stops the warm process, identified by its open socket, if it is the run's only process. Its ancestors, such as a
    /// waiting shell, do not count and are stopped too. Returns the resource use of the job that it has finished.
    pub(crate) fn pause(
        &mut self,
        socket_inode: u64,
        has_pid_namespace: bool,
        meter: &mut Meter,
    ) -> Option<Usage> {
        let last_pid = self.counter.read();
        if last_pid.is_none() || last_pid != self.searched_at {
            // In a namespace, `/proc` shows only the run.
            let by_parents = if has_pid_namespace { None } else { descendants_by_parents() };
            let all = by_parents.or_else(|| descendants::live_descendants(getpid()).ok())?;
            if !is_only_process(&all, socket_inode) {
                return None;
            }
            self.pidfds = (!has_pid_namespace).then(|| all.iter().map(proc::pin).collect());
            (self.all, self.searched_at) = (all, last_pid);
        }
        let usage = meter.end_warm_job(&self.all);
        self.signal(NixSignal::SIGSTOP, Signal::STOP);
        self.is_stopped = true;
        Some(usage)
    }

    pub(crate) fn resume(&mut self) {
        if std::mem::take(&mut self.is_stopped) {
            self.signal(NixSignal::SIGCONT, Signal::CONT);
        }
    }

    /// Sends a signal, which is given in the types of both libraries.
    fn signal(&self, to_namespace: NixSignal, to_process: Signal) {
        let Some(pidfds) = &self.pidfds else { return pids::signal_all(to_namespace) };
        for (process, pidfd) in self.all.iter().zip(pidfds) {
            if pidfd.as_ref().is_none_or(|pidfd| pidfd_send_signal(pidfd, to_process).is_err()) {
                proc::signal(process, to_process);
            }
        }
    }
}

fn is_only_process(all: &[Stat], socket_inode: u64) -> bool {
    let mut leaf =
        all.iter().filter(|process| all.iter().all(|other| other.parent != process.number()));
    let (Some(leaf), None) = (leaf.next(), leaf.next()) else { return false };
    all.len() == 1 || {
        let socket = format!("socket:[{socket_inode}]");
        let mut files =
            fs::read_dir(format!("/proc/{}/fd", leaf.number())).into_iter().flatten().flatten();
        files.any(|file| fs::read_link(file.path()).is_ok_and(|to| to == Path::new(&socket)))
    }
}

/// Lists the live descendants by following each thread's list of children. Returns `None` if the kernel has no such
/// lists, or if a thread exits meanwhile.
fn descendants_by_parents() -> Option<Vec<Stat>> {
    let (mut found, mut parents) = (Vec::new(), vec![getpid()]);
    while let Some(parent) = parents.pop() {
        for thread in fs::read_dir(format!("/proc/{}/task", parent.as_raw_nonzero())).ok()? {
            let children = fs::read_to_string(thread.ok()?.path().join("children")).ok()?;
            for child in children.split_ascii_whitespace() {
                let child = proc::stat(Pid::from_raw(child.parse().ok()?)?)?;
                parents.push(child.pid);
                found.extend((!child.is_zombie).then_some(child));
            }
        }
    }
    Some(found)
}
