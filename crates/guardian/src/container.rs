//! Guards a container, which is the engine's child and would otherwise outlive the worker and its lease.
//!
//! The container is created before its guardian and started after it, so removing it is correct at any
//! moment. But the engine may be slow or down. So where permitted, the guardian kills the
//! container's first process directly, which kills all the others. It also traces that process,
//! the only way to have the kernel kill another process's child when the guardian dies. Only the engine's
//! small init is traced, not the job's processes.

use std::io::ErrorKind;
use std::os::fd::OwnedFd;

use nix::sys::ptrace::{self, Options};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid, waitpid};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::{Pid, Signal};

use crate::clock::Boottime;
use crate::engine::ContainerRef;
use crate::limits::ENGINE_PAUSE;
use crate::setup::Resources;
use crate::wire::{self, Order, ProcessExit, Report, Termination};
use crate::{proc, usage};

/// Guards the container, and returns when it is removed or at least dead.
pub(crate) fn guard(
    control: &OwnedFd,
    container: &ContainerRef,
    mut until: Boottime,
    mut resources: Resources,
) {
    let report = |report: Report| wire::send_packet(control, &report.encode(), false).ok();
    report(Report::Started(None));
    let mut init = None;
    let is_expired = loop {
        match wire::receive_packet(control, false).map(|packet| Order::decode(&packet?)) {
            Ok(Some(Order::Renew(later))) => {
                until = until.max(later);
                resources.renew(until);
            }
            Ok(Some(Order::WatchContainer(pid, started))) => {
                init = proc::stat(pid).filter(|found| found.started == started);
                report(match init.as_ref().map(trace) {
                    Some(Err(reason)) => Report::Unfenced(reason),
                    Some(Ok(())) | None => Report::Fenced,
                });
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                if until <= Boottime::now() {
                    break true;
                }
                wait(control, &resources);
                forward_signals(control, WaitPidFlag::WNOHANG);
            }
            // The worker has ordered the kill, or has died.
            Ok(_) | Err(_) => break false,
        }
    };
    // Report before killing, so that the worker does not mistake the engine's exit status for the job's own.
    let termination = Termination::Signal(Signal::KILL.as_raw());
    report(Report::Ended(ProcessExit { termination, was_signaled: !is_expired, is_expired }));
    let is_dead = init.is_some_and(|init| proc::signal(&init, Signal::KILL) || !init.is_alive());
    if is_dead {
        forward_signals(control, WaitPidFlag::empty());
    }
    while container.remove().is_err() {
        if is_dead {
            return;
        }
        forward_signals(control, WaitPidFlag::WNOHANG);
        std::thread::sleep(ENGINE_PAUSE);
    }
    report(Report::Gone);
}

/// Makes the kernel kill the process when this one dies. A process that has ended needs no tracer.
fn trace(process: &proc::Stat) -> Result<(), String> {
    let traced = nix::unistd::Pid::from_raw(process.number());
    match ptrace::seize(traced, Options::PTRACE_O_EXITKILL) {
        Err(error) if process.is_alive() => Err(std::io::Error::from(error).to_string()),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Forwards signals to the traced process. At its exit, reports its resource use and lets its parent see the exit.
fn forward_signals(control: &OwnedFd, flags: WaitPidFlag) {
    let peek = flags | WaitPidFlag::WEXITED | WaitPidFlag::WSTOPPED | WaitPidFlag::WNOWAIT;
    loop {
        let exited = match waitid(Id::All, peek | WaitPidFlag::__WALL) {
            Ok(WaitStatus::StillAlive) => return,
            Ok(WaitStatus::Exited(pid, _) | WaitStatus::Signaled(pid, ..)) => {
                Pid::from_raw(pid.as_raw())
            }
            Ok(_) | Err(_) => None,
        };
        if let Some((_, usage)) = exited.and_then(usage::reap) {
            wire::send_packet(control, &Report::Used(usage).encode(), false).ok();
            return;
        }
        match waitpid(None, Some(flags | WaitPidFlag::__WALL)) {
            Ok(WaitStatus::Stopped(pid, signal)) => ptrace::cont(pid, signal).ok(),
            Ok(WaitStatus::PtraceEvent(pid, ..)) => ptrace::cont(pid, None).ok(),
            Ok(_) | Err(_) => return,
        };
    }
}

fn wait(control: &OwnedFd, resources: &Resources) {
    let mut sources = [
        PollFd::new(control, PollFlags::IN),
        PollFd::new(&resources.timer, PollFlags::IN),
        PollFd::new(&resources.signals, PollFlags::IN),
    ];
    poll(&mut sources, None).ok();
    while let Ok(Some(_)) = resources.signals.read_signal() {}
}
