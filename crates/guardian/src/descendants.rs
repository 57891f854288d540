//! Finds and kills a run's descendants, even those that have left its process group.
//!
//! The guardian is the run's subreaper, so orphans become its children. Every process of the run therefore
//! descends from the guardian, whatever its session, group, environment or cgroup. Once the guardian has no
//! children, the run is gone.

use std::io;

use rustix::process::{Pid, Signal, getpid};

use crate::limits::{DESCENDANTS_LISTED_MAX, STOP_PASSES_MAX};
use crate::proc::{self, Stat};

/// Kills all descendants of this process.
///
/// Sends SIGSTOP first, repeating until none is running. A stopped process cannot fork, and unlike a killed
/// one it does not free a PID that another process could use to fork.
pub(crate) fn kill_descendants() -> io::Result<()> {
    let me = getpid();
    for _ in 0..STOP_PASSES_MAX {
        let running = live_descendants(me)?.into_iter().filter(|process| !process.is_stopped);
        if running.filter(|process| proc::signal(process, Signal::STOP)).count() == 0 {
            break;
        }
    }
    for process in live_descendants(me)? {
        proc::signal(&process, Signal::KILL);
    }
    Ok(())
}

/// Sends SIGTERM and SIGCONT to all descendants, unless one is still in the process group `unless_in`. Returns whether
/// it did.
pub(crate) fn terminate_all(unless_in: Option<Pid>) -> bool {
    let processes = live_descendants(getpid()).unwrap_or_default();
    if unless_in
        .is_some_and(|group| processes.iter().any(|it| it.group == group.as_raw_nonzero().get()))
    {
        return false;
    }
    for process in &processes {
        proc::signal(process, Signal::TERM);
        proc::signal(process, Signal::CONT);
    }
    true
}

/// Lists the first few descendants by name and PID.
pub(crate) fn names() -> String {
    let processes = live_descendants(getpid()).unwrap_or_default();
    let shown = processes.iter().take(DESCENDANTS_LISTED_MAX).filter_map(|process| {
        let name = proc::name(process.pid)?;
        Some(format!("{name} ({})", process.number()))
    });
    let mut names: Vec<_> = shown.collect();
    if processes.len() > DESCENDANTS_LISTED_MAX {
        names.push(format!("and {} more", processes.len() - DESCENDANTS_LISTED_MAX));
    }
    names.join(", ")
}

pub(crate) fn live_descendants(ancestor: Pid) -> io::Result<Vec<Stat>> {
    let found = proc::descendants(&proc::all_except(Some(ancestor))?, ancestor);
    Ok(found.into_iter().filter(|process| !process.is_zombie).collect())
}
