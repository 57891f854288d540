//! Guarding a container, which is the engine's child and would outlive worker and lease.
//!
//! It exists before its guardian does and is started after that, so that removing it is right at any moment.
//! An engine may be slow or dead just then. So where it may, the guardian holds the container's first
//! process, whose end is that of all the others, and kills it itself. It also becomes the tracer of that
//! process: only so the kernel kills the child of another when we die. That process is the engine's small
//! init; the job's own are not traced.

use std::io::ErrorKind;
use std::os::fd::OwnedFd;

use nix::sys::ptrace::{self, Options};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use super::begin::Prepared;
use super::engine::Named;
use super::wire::{self, End, Ended, Order, Report};
use crate::clock::Boottime;
use crate::limits::ENGINE_PAUSE;
use crate::proc;

/// Returns when the container is gone, or at least dead.
pub(super) fn guard(
    control: &OwnedFd,
    container: &Named,
    mut until: Boottime,
    mut prepared: Prepared,
) {
    let report = |report: Report| wire::put(control, &report.encode(), false).ok();
    report(Report::Started(None));
    let mut held = None;
    let is_lapsed = loop {
        match wire::take(control, false).map(|packet| Order::decode(&packet?)) {
            Ok(Some(Order::Renew(later))) => {
                until = until.max(later);
                prepared.renew(until);
            }
            Ok(Some(Order::Hold(pid, started))) => {
                held = hold(pid, started);
                if let Some(reason) = held.as_ref().and_then(|_| trace(pid, started).err()) {
                    report(Report::Unfenced(reason));
                }
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                if until <= Boottime::now() {
                    break true;
                }
                wait(control, &prepared);
                pass_on(WaitPidFlag::WNOHANG);
            }
            // The order to kill, or the end of the worker.
            Ok(_) | Err(_) => break false,
        }
    };
    // First, so that the worker does not take what the engine tells it for the job's own end.
    let how = Ended::Signal(Signal::KILL.as_raw());
    report(Report::Ended(End { how, is_by_order: !is_lapsed, is_lapsed }));
    let is_dead = held.is_some_and(|held| {
        matches!(pidfd_send_signal(held, Signal::KILL), Ok(()) | Err(rustix::io::Errno::SRCH))
    });
    if is_dead {
        pass_on(WaitPidFlag::empty());
    }
    while container.remove().is_err() {
        if is_dead {
            return;
        }
        pass_on(WaitPidFlag::WNOHANG);
        std::thread::sleep(ENGINE_PAUSE);
    }
    report(Report::Gone);
}

/// That very process, unless it has ended.
fn hold(pid: Pid, started: u64) -> Option<OwnedFd> {
    let held = pidfd_open(pid, PidfdFlags::empty()).ok()?;
    proc::stat(pid).filter(|found| found.started == started)?;
    Some(held)
}

/// Makes the kernel kill the process when this one dies. A process that has ended needs no tracer.
fn trace(pid: Pid, started: u64) -> Result<(), String> {
    let traced = nix::unistd::Pid::from_raw(pid.as_raw_nonzero().get());
    let is_alive = || proc::stat(pid).is_some_and(|it| it.started == started && !it.is_zombie);
    match ptrace::seize(traced, Options::PTRACE_O_EXITKILL) {
        Err(error) if is_alive() => Err(std::io::Error::from(error).to_string()),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Lets the traced process have its signals, and its parent hear of its end.
fn pass_on(flags: WaitPidFlag) {
    loop {
        match waitpid(None, Some(flags | WaitPidFlag::__WALL)) {
            Ok(WaitStatus::Stopped(pid, signal)) => ptrace::cont(pid, signal).ok(),
            Ok(WaitStatus::PtraceEvent(pid, ..)) => ptrace::cont(pid, None).ok(),
            Ok(_) | Err(_) => return,
        };
    }
}

fn wait(control: &OwnedFd, prepared: &Prepared) {
    let mut sources = [
        PollFd::new(control, PollFlags::IN),
        PollFd::new(&prepared.timer, PollFlags::IN),
        PollFd::new(&prepared.signals, PollFlags::IN),
    ];
    poll(&mut sources, None).ok();
    while let Ok(Some(_)) = prepared.signals.read_signal() {}
}
