//! Guards a run's processes: starts them, carries out the worker's orders, and kills them at the lease deadline.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt;
use std::time::{Duration, Instant};

use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::{Pid, Signal, kill_process_group, setpgid};
use rustix::time::Timespec;
use stint_pause::RetryPause;

use crate::clock::Boottime;
use crate::launch::Launch;
use crate::limits::{KILL_PAUSE_MAX, KILL_PAUSE_MIN, RELEASED_LIFETIME};
use crate::setup::Resources;
use crate::usage::Meter;
use crate::warm::WarmRun;
use crate::wire::{self, Order, ProcessExit, Report, Termination};
use crate::{descendants, exec, files, pids};

mod background;

/// Guards this run, and any further runs that the worker sends.
pub(crate) fn guard(control: OwnedFd, launch: Launch, until: Boottime, resources: Resources) {
    let mut run = GuardedRun::new(control, launch, until, resources);
    while run.start() {
        match run.resources.next(&run.control) {
            Ok(Some((launch, until))) => {
                run = GuardedRun::new(run.control, launch, until, run.resources);
            }
            Ok(None) => return,
            Err(reason) => return run.report(&Report::NotReady(reason)),
        }
    }
}

/// Guards a child that this process had before it became the guardian. The child waits until the worker sends its job.
pub(crate) fn guard_forked(
    control: OwnedFd,
    launch: Launch,
    until: Boottime,
    resources: Resources,
    child: Pid,
) {
    let mut run = GuardedRun::new(control, launch, until, resources);
    let prepared =
        files::redirect_stdio_to_null().and_then(|()| Ok(setpgid(Some(child), Some(child))?));
    if let Err(error) = prepared {
        run.report(&Report::Failed(format!(
            "the guardian cannot adopt the forked process: {error}"
        )));
    } else if run.may_start() {
        run.leader = Some(child);
        run.report(&Report::Started(None));
        run.watch();
    }
}

/// The guardian's state for one run.
struct GuardedRun {
    /// The socket to the worker.
    control: OwnedFd,
    resources: Resources,
    launch: Launch,
    until: Boottime,
    /// The inode of the run's standard input, which identifies a warm process.
    input_inode: u64,
    /// The socket to the forked child, until it executes the job's program.
    exec_socket: Option<OwnedFd>,
    /// The run's first process, which leads its own process group. `None` before it starts, and after it is
    /// reaped, when its PID may be reused.
    leader: Option<Pid>,
    /// Whether the leader was signaled on the worker's order.
    was_signaled: bool,
    /// The process group that has received SIGTERM. The other processes get it once that group is gone, so that a
    /// supervisor can stop its own children first.
    terminated_group: Option<Pid>,
    /// The run's output pipes, if its background processes may be released.
    output: Vec<OwnedFd>,
    /// Whether the lease expired before the run ended.
    is_expired: bool,
    /// Set once a warm process has finished a job.
    warm: Option<WarmRun>,
    /// Set while the run is being killed.
    killing: Option<Killing>,
    /// Whether the guardian has no children left.
    is_empty: bool,
    meter: Meter,
}

struct Killing {
    next: Instant,
    pause: RetryPause,
}

impl GuardedRun {
    fn new(control: OwnedFd, launch: Launch, until: Boottime, resources: Resources) -> Self {
        Self {
            output: if launch.leaves_background { background::open_output() } else { Vec::new() },
            terminated_group: None,
            control,
            resources,
            launch,
            until,
            input_inode: rustix::fs::fstat(rustix::stdio::stdin()).map_or(0, |found| found.st_ino),
            exec_socket: None,
            leader: None,
            was_signaled: false,
            is_expired: false,
            warm: None,
            killing: None,
            is_empty: false,
            meter: Meter::default(),
        }
    }

    /// Starts the run and waits until all of its processes are gone. Returns whether the guardian can be
    /// reused.
    fn start(&mut self) -> bool {
        // The worker may have died by now, or its lease may have expired.
        if self.may_start() {
            match exec::spawn(&self.launch, &self.resources, &self.control) {
                Ok((exec_socket, leader)) => {
                    (self.exec_socket, self.leader) = (Some(exec_socket), Some(leader));
                    return self.watch();
                }
                Err(error) => {
                    let reason = format!("the guardian cannot start its first process: {error}");
                    self.report(&Report::NotReady(reason));
                }
            }
        }
        false
    }

    /// Reads pending orders, and returns whether the job's program may start.
    fn may_start(&mut self) -> bool {
        self.handle_orders();
        self.killing.is_none() && self.until > Boottime::now()
    }

    /// Waits until all processes of the run are gone. Returns whether the guardian can be reused.
    fn watch(&mut self) -> bool {
        loop {
            self.handle_orders();
            if self.until <= Boottime::now() && self.killing.is_none() {
                self.is_expired = true;
                self.start_kill();
            }
            self.check_exec();
            self.reap();
            if self.is_empty {
                break;
            }
            if self.leader.is_none() && self.killing.is_none() {
                self.terminated_group.take_if(|group| descendants::terminate_all(Some(*group)));
            }
            self.repeat_kill(Instant::now());
            self.wait();
        }
        self.report_usage();
        if self.killing.is_none() {
            self.report(&Report::Empty);
        }
        let is_reusable = self.killing.is_none() && self.resources.reset(self.meter.has_written());
        if !is_reusable {
            self.resources.cgroup.remove();
        }
        self.report(if is_reusable { &Report::Reusable } else { &Report::Gone });
        is_reusable
    }

    /// Carries out pending orders. A closed socket means that the worker is dead, and kills the run.
    fn handle_orders(&mut self) {
        loop {
            let packet = match wire::receive_packet(&self.control, false) {
                Ok(packet) => packet,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                Err(_) => None,
            };
            match packet.as_deref().and_then(Order::decode) {
                Some(Order::Renew(until)) => {
                    // The worker uses the same clock, and never renews a lease that has expired.
                    self.until = self.until.max(until);
                    if self.killing.is_none() {
                        self.resources.renew(self.until);
                    }
                }
                Some(Order::Terminate) => self.terminate(),
                Some(Order::Kill) => {
                    self.reap_leader();
                    self.was_signaled |= self.leader.is_some();
                    self.report_leftovers();
                    self.start_kill();
                }
                Some(Order::Release) => return self.release(),
                Some(Order::Pause) => self.pause(),
                Some(Order::Resume) if self.until > Boottime::now() => {
                    self.warm.iter_mut().for_each(WarmRun::resume);
                }
                Some(
                    Order::Launch(_) | Order::Start | Order::Resume | Order::WatchContainer(..),
                ) => {}
                None => {
                    self.start_kill();
                    return;
                }
            }
        }
    }

    /// Sends SIGTERM, and SIGCONT so that a stopped process handles it.
    fn terminate(&mut self) {
        self.reap_leader();
        if let Some(leader) = self.leader {
            self.was_signaled = true;
            kill_process_group(leader, Signal::TERM).ok();
            kill_process_group(leader, Signal::CONT).ok();
            self.terminated_group = Some(leader);
        } else {
            descendants::terminate_all(None);
        }
    }

    /// Lets the background processes outlive the run, its lease and the worker. Returns when they have exited.
    fn release(&mut self) {
        if self.killing.is_none() && self.leader.is_none() && self.until > Boottime::now() {
            self.resources.renew(self.until.plus(RELEASED_LIFETIME));
            self.launch.cgroup.release();
            self.report(&Report::Gone);
            background::wait_for_all(std::mem::take(&mut self.output), &self.resources.signals);
        }
        self.start_kill();
    }

    /// Sends SIGSTOP to a warm process (one that is reused for several jobs), because it has no lease between jobs.
    fn pause(&mut self) {
        self.check_exec();
        let (inode, has_pid_namespace) = (self.input_inode, self.has_pid_namespace());
        let warm = self.warm.get_or_insert_default();
        let usage = self.leader.and_then(|_| warm.pause(inode, has_pid_namespace, &mut self.meter));
        if let Some(usage) = usage {
            self.report(&Report::Used(usage));
        }
        self.report(&Report::Paused(usage.is_some()));
    }

    /// Checks whether the forked child has executed the job's program, and reports that.
    fn check_exec(&mut self) {
        let Some((exec_socket, leader)) = self.exec_socket.as_ref().zip(self.leader) else {
            return;
        };
        let report = match wire::receive_packet(exec_socket, false) {
            // A PID from the run's namespace would mean nothing to the worker.
            Ok(None) if self.has_pid_namespace() => {
                self.exec_socket = None;
                return;
            }
            Ok(None) => Report::Started(Some(leader)),
            Ok(Some(packet)) => match Report::decode(&packet) {
                Some(failed @ (Report::Failed(_) | Report::NotReady(_))) => failed,
                _ => return,
            },
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
            Err(error) => Report::Failed(format!("cannot read the start status: {error}")),
        };
        self.exec_socket = None;
        let has_failed = matches!(report, Report::Failed(_) | Report::NotReady(_));
        self.report(&report);
        if has_failed {
            self.start_kill();
        }
    }

    /// Reaps exited children. When no child is left, the whole run is gone.
    fn reap(&mut self) {
        let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
        loop {
            let status = match waitid(Id::All, flags) {
                Ok(WaitStatus::StillAlive) | Err(nix::Error::EINTR) => return,
                Ok(status) => status,
                Err(nix::Error::ECHILD) => {
                    self.is_empty = true;
                    return;
                }
                Err(_) => return,
            };
            let Some(pid) = status.pid().and_then(|pid| Pid::from_raw(pid.as_raw())) else {
                return;
            };
            if Some(pid) == self.leader {
                self.reap_leader();
            } else {
                self.meter.reap(pid);
            }
        }
    }

    /// Reaps the leader if it has exited, and reports its status. Its descendants may still write output, so
    /// the worker decides when to kill them.
    fn reap_leader(&mut self) {
        let Some(leader) = self.leader else { return };
        let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
        let id = nix::unistd::Pid::from_raw(leader.as_raw_nonzero().get());
        if !matches!(waitid(Id::Pid(id), flags), Ok(status) if status != WaitStatus::StillAlive) {
            return;
        }
        // The leader has exited, so its start report is final. Send that first.
        self.check_exec();
        self.leader = None;
        if let Some(status) = self.meter.reap(leader) {
            self.report_usage();
            let termination = match status.signal() {
                Some(signal) => Termination::Signal(signal),
                None => Termination::Code(status.code().unwrap_or_default()),
            };
            let (was_signaled, is_expired) = (self.was_signaled, self.is_expired);
            let has_failed = termination != Termination::Code(0) && !was_signaled && !is_expired;
            if has_failed && self.launch.cgroup.has_memory_kills() {
                self.report(&Report::OutOfMemory);
            }
            self.report(&Report::Ended(ProcessExit { termination, was_signaled, is_expired }));
        }
    }

    fn report_usage(&mut self) {
        if let Some(usage) = self.meter.read_if_changed(&self.resources.cgroup) {
            self.report(&Report::Used(usage));
        }
    }

    /// Reports the processes that outlived the leader and are about to be killed.
    fn report_leftovers(&self) {
        if self.leader.is_none() && self.killing.is_none() {
            let names = descendants::names();
            if !names.is_empty() {
                self.report(&Report::Leftovers(names));
            }
        }
    }

    /// Starts killing all processes of the run.
    fn start_kill(&mut self) {
        if self.killing.is_none() {
            let mut pause = RetryPause::new(KILL_PAUSE_MIN, KILL_PAUSE_MAX);
            self.killing = Some(Killing { next: Instant::now() + pause.take(), pause });
            if self.has_pid_namespace() {
                return pids::kill_all();
            }
            // Signal the group first. That needs no kernel lock or allocation, which could wait behind tasks
            // that are blocked on a disk.
            if let Some(leader) = self.leader {
                kill_process_group(leader, Signal::KILL).ok();
            }
            if self.is_expired || self.leader.is_none() {
                descendants::kill_descendants().ok();
            }
            self.launch.cgroup.kill();
        }
    }

    /// Repeats the slower search for processes outside the group, with backoff, until none is left.
    fn repeat_kill(&mut self, now: Instant) {
        let has_pid_namespace = self.has_pid_namespace();
        let Some(killing) = self.killing.as_mut().filter(|killing| killing.next <= now) else {
            return;
        };
        if has_pid_namespace {
            pids::kill_all();
        } else {
            // If listing processes fails, the next pass retries.
            descendants::kill_descendants().ok();
            self.launch.cgroup.kill();
        }
        killing.next = Instant::now() + killing.pause.take();
    }

    /// Waits for a signal, an order, the lease deadline or the next kill pass.
    fn wait(&mut self) {
        let pause = self.killing.as_ref().map(|killing| {
            let pause = killing.next.saturating_duration_since(Instant::now());
            timespec(pause.max(Duration::from_millis(1)))
        });
        let mut sources = vec![PollFd::new(&self.resources.signals, PollFlags::IN)];
        if self.killing.is_none() {
            sources.push(PollFd::new(&self.control, PollFlags::IN));
            sources.push(PollFd::new(&self.resources.timer, PollFlags::IN));
        }
        // In a namespace the guardian reports only a failed start, and SIGCHLD follows that.
        let exec_socket = self.exec_socket.as_ref().filter(|_| !self.has_pid_namespace());
        sources.extend(exec_socket.map(|exec_socket| PollFd::new(exec_socket, PollFlags::IN)));
        poll(&mut sources, pause.as_ref()).ok();
        if sources.first().is_some_and(|signals| !signals.revents().is_empty()) {
            // A further signal ends the next wait at once.
            self.resources.signals.read_signal().ok();
        }
    }

    fn has_pid_namespace(&self) -> bool {
        self.resources.kill_timer.is_in_parent()
    }

    fn report(&self, report: &Report) {
        // Never block. A dead worker needs no report, and a stopped one reads it later.
        wire::send_packet(&self.control, &report.encode(), false).ok();
    }
}

fn timespec(span: Duration) -> Timespec {
    span.try_into().unwrap_or(Timespec { tv_sec: 1, tv_nsec: 0 })
}

#[cfg(test)]
mod tests;
