//! The guardian: a small process per run that kills the run when the worker's lease expires.
//!
//! A worker can be killed, stopped or frozen, and its jobs must still end before another worker starts them.
//! So a guardian sits between the worker and each job. It keeps the lease deadline on the boot-time clock and
//! receives renewals from the worker. It kills the run at the deadline, when the worker dies, or on the
//! worker's order.
//!
//! Where permitted, the guardian is PID 1 of a PID namespace, so the kernel kills the run when the guardian
//! dies (`pids`). Elsewhere it is the run's subreaper and finds every descendant (`descendants`). If the
//! guardian itself is stopped, a kernel timer enforces the deadline (`kill_timer`). Containers need another
//! approach (`container`).
//!
//! The guardian is a small executable (`program`) and does not handle the run's output. It forks to execute
//! the job's program (`stage`). Starting it costs more than a short job, so it is reused after a run that
//! ended on its own.
//!
//! A hung disk may be why the lease was lost, so it must not delay the kill. The guardian therefore never
//! logs and makes no blocking call before the kill. Without a PID namespace the kill timer cannot kill the
//! run, so the guardian also locks itself in memory (`memory`).

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitCode, ExitStatus};
use std::time::{Duration, Instant};

use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{Mode, OFlags};
use rustix::process::{Pid, Signal, kill_process_group};
use rustix::time::{Itimerspec, TimerfdTimerFlags, Timespec, timerfd_settime};

use crate::host::clock::Boottime;
use crate::limits::{CGROUP_PAUSE, CGROUP_TRIES, KILL_PAUSE_MAX, KILL_PAUSE_MIN};

mod begin;
mod container;
mod descendants;
pub(crate) mod engine;
mod inherited;
mod kill_timer;
pub(crate) mod launch;
mod memory;
mod pids;
pub(crate) mod program;
mod stage;
#[cfg(test)]
mod tests;
pub(crate) mod wire;

use begin::Prepared;
use launch::Launch;
use wire::{End, Ended, Order, Report};

/// The `argv[0]` of a guardian. It differs from the replica's name, so killing replicas by name spares
/// guardians.
pub(crate) const GUARDIAN: &str = "run-guardian";

/// Runs the guardian if a worker started this process as one. Call it first in `main`, so that guardians stay
/// small and start quickly.
pub fn role() -> Option<ExitCode> {
    run_if_guardian(false)
}

/// Runs the guardian if `argv[0]` asks for it. `is_small` is true in the dedicated executable.
fn run_if_guardian(is_small: bool) -> Option<ExitCode> {
    (std::env::args_os().next()? == GUARDIAN).then(|| guard(is_small))
}

/// The `main` function of the dedicated guardian executable.
pub fn guardian() -> ExitCode {
    run_if_guardian(true).unwrap_or_else(usage)
}

fn usage() -> ExitCode {
    let text = b"this program is started by stint workers; do not run it directly\n";
    rustix::io::write(rustix::stdio::stderr(), text).ok();
    ExitCode::from(64)
}

/// Takes the control socket from standard input, and redirects the standard streams to `/dev/null`.
fn control() -> io::Result<OwnedFd> {
    let control = rustix::io::fcntl_dupfd_cloexec(rustix::stdio::stdin(), 3)?;
    rustix::net::sockopt::socket_type(&control)?;
    redirect_stdio_to_null()?;
    Ok(control)
}

/// Redirects the standard streams to `/dev/null`.
fn redirect_stdio_to_null() -> io::Result<()> {
    let null = rustix::fs::open("/dev/null", OFlags::RDWR, Mode::empty())?;
    rustix::stdio::dup2_stdin(&null)?;
    rustix::stdio::dup2_stdout(&null)?;
    Ok(rustix::stdio::dup2_stderr(&null)?)
}

fn guard(is_small: bool) -> ExitCode {
    let Ok(control) = control() else { return usage() };
    if std::env::args_os()
        .nth(1)
        .is_none_or(|protocol_hash| protocol_hash != *program::protocol_hash())
    {
        let reason = "the guardian and the worker are from different builds".to_owned();
        wire::send_packet(&control, &Report::Failed(reason).encode(), false).ok();
        return ExitCode::from(65);
    }
    // The guardian was executed as `/proc/self/fd/N`, so its process name would otherwise be a number.
    rustix::thread::set_name(c"run-guardian").ok();
    let closed = inherited::close_all_except(&control)
        .map_err(|error| format!("the guardian cannot close inherited files: {error}"));
    let reason = match closed.and_then(|()| begin::receive_launch(&control, None)) {
        Ok(None) => return begin::probe(&control, is_small),
        Ok(Some((launch, until))) => match begin::prepare(&launch, until) {
            Ok(Some(prepared)) => {
                // The main executable is too large to lock. With a PID namespace no lock is needed, because
                // the kill timer works even if the guardian is paged out.
                if is_small && !launch.has_own_pids {
                    memory::lock();
                }
                match &launch.container {
                    Some(named) => container::guard(&control, named, until, prepared),
                    None => guard_runs(GuardedRun::new(control, launch, until, prepared)),
                }
                return ExitCode::SUCCESS;
            }
            Ok(None) => return ExitCode::SUCCESS,
            Err(reason) => {
                launch.cgroup.remove();
                format!("the guardian cannot {reason}")
            }
        },
        Err(reason) => reason,
    };
    wire::send_packet(&control, &Report::Failed(reason).encode(), false).ok();
    ExitCode::FAILURE
}

/// Guards this run, and any further runs that the worker sends.
fn guard_runs(mut run: GuardedRun) {
    while run.begin() {
        match run.prepared.next(&run.control) {
            Ok(Some((launch, until))) => {
                run = GuardedRun::new(run.control, launch, until, run.prepared);
            }
            Ok(None) => return,
            Err(reason) => return run.report(&Report::Failed(reason)),
        }
    }
}

/// The guardian's state for one run.
struct GuardedRun {
    /// The socket to the worker.
    control: OwnedFd,
    prepared: Prepared,
    launch: Launch,
    until: Boottime,
    /// The inode of the run's standard input, which identifies a warm process.
    input_inode: u64,
    /// The socket to the forked child, until it executes the job's program.
    stage: Option<OwnedFd>,
    /// The run's first process, which leads its own process group. `None` before it starts, and after it is
    /// reaped, when its PID may be reused.
    leader: Option<Pid>,
    /// Whether the leader was signaled on the worker's order.
    is_by_order: bool,
    /// Whether the lease expired before the run ended.
    is_lapsed: bool,
    /// Set while the run is being killed.
    ending: Option<Ending>,
    /// Whether the guardian has no children left.
    is_empty: bool,
}

struct Ending {
    next: Instant,
    pause: Duration,
}

impl GuardedRun {
    fn new(control: OwnedFd, launch: Launch, until: Boottime, prepared: Prepared) -> Self {
        Self {
            control,
            prepared,
            launch,
            until,
            input_inode: rustix::fs::fstat(rustix::stdio::stdin()).map_or(0, |found| found.st_ino),
            stage: None,
            leader: None,
            is_by_order: false,
            is_lapsed: false,
            ending: None,
            is_empty: false,
        }
    }

    /// Starts the run and waits until all of its processes are gone. Returns whether the guardian can be
    /// reused.
    fn begin(&mut self) -> bool {
        // The worker may have died by now, or its lease may have expired.
        if self.may_begin() {
            match stage::spawn(&self.launch) {
                Ok((stage, leader)) => {
                    (self.stage, self.leader) = (Some(stage), Some(leader));
                    return self.watch();
                }
                Err(error) => {
                    let reason = format!("the guardian cannot start its first process: {error}");
                    self.report(&Report::Failed(reason));
                }
            }
        }
        self.launch.cgroup.remove();
        false
    }

    /// Reads pending orders, and returns whether the job's program may start.
    fn may_begin(&mut self) -> bool {
        self.handle_orders();
        self.ending.is_none() && self.until > Boottime::now()
    }

    /// Waits until all processes of the run are gone. Returns whether the guardian can be reused.
    fn watch(&mut self) -> bool {
        loop {
            self.handle_orders();
            if self.until <= Boottime::now() && self.ending.is_none() {
                self.is_lapsed = true;
                self.end();
            }
            self.check_exec();
            self.reap();
            if self.is_empty {
                break;
            }
            self.kill_again(Instant::now());
            self.wait();
        }
        for _ in 0..CGROUP_TRIES {
            if self.launch.cgroup.remove() {
                break;
            }
            // The kernel is still tearing down the last process.
            poll(&mut [], Some(&timespec(CGROUP_PAUSE))).ok();
        }
        let is_spare = self.ending.is_none() && self.prepared.leave();
        self.report(if is_spare { &Report::Spare } else { &Report::Gone });
        is_spare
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
                    if self.ending.is_none() {
                        self.prepared.renew(self.until);
                    }
                }
                Some(Order::Terminate) => self.terminate(),
                Some(Order::Kill) => {
                    self.reap_leader();
                    self.is_by_order |= self.leader.is_some();
                    self.report_leftovers();
                    self.end();
                }
                Some(Order::Pause) => self.pause(),
                Some(Order::Resume) if self.until > Boottime::now() => {
                    descendants::signal_descendants(Signal::CONT);
                }
                Some(Order::Launch(_) | Order::Start | Order::Resume | Order::Hold(..)) => {}
                None => {
                    self.end();
                    return;
                }
            }
        }
    }

    /// Sends SIGTERM, and SIGCONT so that a stopped process handles it. Does nothing if the leader has
    /// exited.
    fn terminate(&mut self) {
        self.reap_leader();
        if let Some(leader) = self.leader {
            self.is_by_order = true;
            kill_process_group(leader, Signal::TERM).ok();
            kill_process_group(leader, Signal::CONT).ok();
        }
    }

    /// Stops a warm process. It has no lease between jobs, so it must not run then.
    fn pause(&mut self) {
        self.check_exec();
        let is_alone = self.leader.is_some() && descendants::is_alone(self.input_inode);
        if is_alone {
            descendants::signal_descendants(Signal::STOP);
        }
        self.report(&Report::Paused(is_alone));
    }

    /// Checks whether the forked child has executed the job's program, and reports that.
    fn check_exec(&mut self) {
        let Some((stage, leader)) = self.stage.as_ref().zip(self.leader) else { return };
        let report = match wire::receive_packet(stage, false) {
            // A PID from the run's namespace would mean nothing to the worker.
            Ok(None) => Report::Started(Some(leader).filter(|_| !self.has_own_pids())),
            Ok(Some(packet)) => match Report::decode(&packet) {
                Some(failed @ Report::Failed(_)) => failed,
                _ => return,
            },
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
            Err(error) => Report::Failed(format!("cannot read the start status: {error}")),
        };
        self.stage = None;
        let has_failed = matches!(report, Report::Failed(_));
        self.report(&report);
        if has_failed {
            self.end();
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
                rustix::process::waitpid(Some(pid), rustix::process::WaitOptions::NOHANG).ok();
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
        let options = rustix::process::WaitOptions::NOHANG;
        let status = rustix::process::waitpid(Some(leader), options).ok().flatten();
        self.leader = None;
        if let Some((_, status)) = status {
            let status = ExitStatus::from_raw(status.as_raw());
            let how = match status.signal() {
                Some(signal) => Ended::Signal(signal),
                None => Ended::Code(status.code().unwrap_or_default()),
            };
            let (is_by_order, is_lapsed) = (self.is_by_order, self.is_lapsed);
            let has_failed = how != Ended::Code(0) && !is_by_order && !is_lapsed;
            if has_failed && self.launch.cgroup.has_memory_kills() {
                self.report(&Report::OutOfMemory);
            }
            self.report(&Report::Ended(End { how, is_by_order, is_lapsed }));
        }
    }

    /// Reports the processes that outlived the leader and are about to be killed.
    fn report_leftovers(&self) {
        if self.leader.is_none() && self.ending.is_none() {
            let names = descendants::names();
            if !names.is_empty() {
                self.report(&Report::Left(names));
            }
        }
    }

    /// Starts killing all processes of the run.
    fn end(&mut self) {
        if self.ending.is_none() {
            let pause = KILL_PAUSE_MIN;
            self.ending = Some(Ending { next: Instant::now() + pause, pause });
            if self.has_own_pids() {
                return pids::kill_all();
            }
            // Signal the group first. That needs no kernel lock or allocation, which could wait behind tasks
            // that are blocked on a disk.
            if let Some(leader) = self.leader {
                kill_process_group(leader, Signal::KILL).ok();
            }
            if self.is_lapsed || self.leader.is_none() {
                descendants::kill_descendants().ok();
            }
            self.launch.cgroup.kill();
        }
    }

    /// Repeats the slower search for processes outside the group, with backoff, until none is left.
    fn kill_again(&mut self, now: Instant) {
        let has_own_pids = self.has_own_pids();
        let Some(ending) = self.ending.as_mut().filter(|ending| ending.next <= now) else { return };
        ending.pause = (ending.pause * 2).min(KILL_PAUSE_MAX);
        if has_own_pids {
            pids::kill_all();
        } else {
            // If listing processes fails, the next pass retries.
            descendants::kill_descendants().ok();
            self.launch.cgroup.kill();
        }
        ending.next = Instant::now() + ending.pause;
    }

    /// Waits for a signal, an order, the lease deadline or the next kill pass.
    fn wait(&mut self) {
        let pause = self.ending.as_ref().map(|ending| {
            let pause = ending.next.saturating_duration_since(Instant::now());
            timespec(pause.max(Duration::from_millis(1)))
        });
        let mut sources = vec![PollFd::new(&self.prepared.signals, PollFlags::IN)];
        if self.ending.is_none() {
            sources.push(PollFd::new(&self.control, PollFlags::IN));
            sources.push(PollFd::new(&self.prepared.timer, PollFlags::IN));
        }
        sources.extend(self.stage.as_ref().map(|stage| PollFd::new(stage, PollFlags::IN)));
        poll(&mut sources, pause.as_ref()).ok();
        while let Ok(Some(_)) = self.prepared.signals.read_signal() {}
    }

    fn has_own_pids(&self) -> bool {
        self.prepared.kill_timer.is_in_parent()
    }

    fn report(&self, report: &Report) {
        // Never block. A dead worker needs no report, and a stopped one reads it later.
        wire::send_packet(&self.control, &report.encode(), false).ok();
    }
}

/// Arms the timer to fire once at `at`.
pub(crate) fn arm(timer: &OwnedFd, at: Boottime) -> rustix::io::Result<()> {
    let never = Timespec { tv_sec: 0, tv_nsec: 0 };
    let once = Itimerspec { it_interval: never, it_value: at.to_timespec() };
    timerfd_settime(timer, TimerfdTimerFlags::ABSTIME, &once).map(drop)
}

fn timespec(span: Duration) -> Timespec {
    span.try_into().unwrap_or(Timespec { tv_sec: 1, tv_nsec: 0 })
}
