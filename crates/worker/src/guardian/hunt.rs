//! Killing what has left the process group of its run, however it did.
//!
//! A guardian is the subreaper of its run: whose parent has ended becomes its child. So all that
//! descends from the run descends from the guardian, whatever session, group, environment or
//! cgroup it has given itself; and once the guardian has no child, nothing of the run is left.

use std::path::Path;
use std::{fs, io};

use rustix::process::{Pid, Signal, getpid};

use crate::limits::{HUNT_PASSES_MAX, LEFT_NAMED_MAX};
use crate::proc::{self, Stat};

/// Kills all that descends from this process.
///
/// They are stopped first, until a look finds none that runs: whoever is stopped forks no more,
/// and does not make room for others to fork as one would that is killed.
pub(super) fn kill_descendants() -> io::Result<()> {
    let me = getpid();
    for _ in 0..HUNT_PASSES_MAX {
        let running = living(me)?.into_iter().filter(|process| !process.is_stopped);
        if running.filter(|process| proc::signal(process, Signal::STOP)).count() == 0 {
            break;
        }
    }
    for process in living(me)? {
        proc::signal(&process, Signal::KILL);
    }
    Ok(())
}

/// What descends from this process, each as its name and number; of many not all.
pub(super) fn names() -> String {
    let rest = living(getpid()).unwrap_or_default();
    let shown = rest.iter().take(LEFT_NAMED_MAX).filter_map(|process| {
        let name = proc::name(process.pid)?;
        Some(format!("{name} ({})", process.number()))
    });
    let mut names: Vec<_> = shown.collect();
    if rest.len() > LEFT_NAMED_MAX {
        names.push(format!("and {} more", rest.len() - LEFT_NAMED_MAX));
    }
    names.join(", ")
}

/// Whether a warm process has left no others. It is the one that has this socket open, and what has started
/// it, such as a shell, may wait for it.
pub(super) fn is_alone(socket_inode: u64) -> bool {
    let all = living(getpid()).unwrap_or_default();
    let mut last = all.iter().filter(|one| all.iter().all(|other| other.parent != one.number()));
    let (Some(last), None) = (last.next(), last.next()) else { return false };
    all.len() == 1 || {
        let socket = format!("socket:[{socket_inode}]");
        let mut files =
            fs::read_dir(format!("/proc/{}/fd", last.number())).into_iter().flatten().flatten();
        files.any(|file| fs::read_link(file.path()).is_ok_and(|to| to == Path::new(&socket)))
    }
}

/// Sends a signal to all that descends from this process.
pub(super) fn signal_descendants(signal: Signal) {
    for process in living(getpid()).unwrap_or_default() {
        proc::signal(&process, signal);
    }
}

fn living(ancestor: Pid) -> io::Result<Vec<Stat>> {
    let found = proc::descendants(&proc::all()?, ancestor);
    Ok(found.into_iter().filter(|process| !process.is_zombie).collect())
}
