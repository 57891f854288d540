//! The guardian of one run: a small process that ends the run when its worker's lease is over.
//!
//! A worker can be killed, stopped or frozen; then its jobs must end all the same before another
//! worker starts them. So each run has a process of its own between the worker and the job. It
//! holds the end of the lease on the boot-time clock, hears of renewals from the worker, and kills
//! the run at the deadline, at the worker's death, or by its order. Where the machine allows it, it is
//! the first process of a PID namespace, which the kernel ends with it (`pids`); elsewhere it is the
//! run's subreaper, and finds whatever the run has forked (`hunt`). If it is stopped itself, the kernel
//! sees to the end of the lease (`fuse`). It has no part in the run's output, and is a small program
//! (`program`); a fork of it becomes the job's program (`stage`). To start it costs more than a short job
//! does, so after a run that has ended by itself it takes another. A `container` is guarded in its own way.
//!
//! It must not be late because a disk hangs, which may be why the lease was lost. So it waits for
//! no file: it logs nothing, on the way to the kill there is nothing that may wait, and where no
//! fuse kills in its place it keeps itself in memory (`memory`).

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

use crate::clock::Boottime;
use crate::limits::{CGROUP_PAUSE, CGROUP_TRIES, HUNT_PAUSE_MAX, HUNT_PAUSE_MIN};

mod begin;
mod container;
pub(crate) mod engine;
mod fuse;
mod hunt;
mod inherited;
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

/// What this program is started as to be a guardian. It is no name of a replica's: who kills those by
/// name does not kill the guardians of their runs.
pub(crate) const GUARDIAN: &str = "run-guardian";

/// Guards a run, if this process was started by a worker for that; to be called before anything else,
/// so that these processes stay small and start at once.
pub fn role() -> Option<ExitCode> {
    play(false)
}

/// `is_small` is whether this is the program that is nothing else.
fn play(is_small: bool) -> Option<ExitCode> {
    (std::env::args_os().next()? == GUARDIAN).then(|| guard(is_small))
}

/// All that the small program of guardians does.
pub fn guardian() -> ExitCode {
    play(true).unwrap_or_else(usage)
}

fn usage() -> ExitCode {
    let text = b"a worker of stint starts this for each of its runs; nobody else\n";
    rustix::io::write(rustix::stdio::stderr(), text).ok();
    ExitCode::from(64)
}

/// The other end of our standard input, which becomes nothing.
fn control() -> io::Result<OwnedFd> {
    let control = rustix::io::fcntl_dupfd_cloexec(rustix::stdio::stdin(), 3)?;
    rustix::net::sockopt::socket_type(&control)?;
    let_go_of_files()?;
    Ok(control)
}

/// Has nothing in the place of its standard files.
fn let_go_of_files() -> io::Result<()> {
    let nothing = rustix::fs::open("/dev/null", OFlags::RDWR, Mode::empty())?;
    rustix::stdio::dup2_stdin(&nothing)?;
    rustix::stdio::dup2_stdout(&nothing)?;
    Ok(rustix::stdio::dup2_stderr(&nothing)?)
}

fn guard(is_small: bool) -> ExitCode {
    let Ok(control) = control() else { return usage() };
    if std::env::args_os().nth(1).is_none_or(|form| form != *program::form()) {
        let reason = "its guardian is of another build than its worker".to_owned();
        wire::put(&control, &Report::Failed(reason).encode(), false).ok();
        return ExitCode::from(65);
    }
    // The file that it was started from is a number.
    rustix::thread::set_name(c"run-guardian").ok();
    let closed = inherited::close_all_except(&control)
        .map_err(|error| format!("its guardian cannot close inherited files: {error}"));
    let reason = match closed.and_then(|()| begin::hear(&control, None)) {
        Ok(None) => return begin::try_out(&control, is_small),
        Ok(Some((launch, until))) => match begin::prepare(&launch, until) {
            Ok(Some(prepared)) => {
                // The large program is too large for that, and a namespace ends without any page of its
                // guardian's (`fuse`).
                if is_small && !launch.has_own_pids {
                    memory::keep();
                }
                match &launch.container {
                    Some(named) => container::guard(&control, named, until, prepared),
                    None => one_after_another(Run::new(control, launch, until, prepared)),
                }
                return ExitCode::SUCCESS;
            }
            Ok(None) => return ExitCode::SUCCESS,
            Err(reason) => {
                launch.cgroup.remove();
                format!("its guardian cannot {reason}")
            }
        },
        Err(reason) => reason,
    };
    wire::put(&control, &Report::Failed(reason).encode(), false).ok();
    ExitCode::FAILURE
}

/// Guards this run, and those that the worker has after it.
fn one_after_another(mut run: Run) {
    while run.begin() {
        match run.prepared.next(&run.control) {
            Ok(Some((launch, until))) => run = Run::new(run.control, launch, until, run.prepared),
            Ok(None) => return,
            Err(reason) => return run.report(&Report::Failed(reason)),
        }
    }
}

/// A run that is watched over.
struct Run {
    /// To the worker.
    control: OwnedFd,
    prepared: Prepared,
    launch: Launch,
    until: Boottime,
    /// Of its standard input, by which a warm process is told from others.
    input_inode: u64,
    /// To the process until it has become the job's program.
    stage: Option<OwnedFd>,
    /// The first process of the run, which leads a process group of its own; nothing before it has
    /// started and after it was reaped, when its number may be another's.
    leader: Option<Pid>,
    /// The leader was sent a signal by order of the worker.
    is_by_order: bool,
    /// The lease was over before the run was.
    is_lapsed: bool,
    /// Everything is being killed.
    ending: Option<Ending>,
    /// There is no child any more.
    is_empty: bool,
}

struct Ending {
    next: Instant,
    pause: Duration,
}

impl Run {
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

    /// Starts the run, and returns when nothing of it is left: whether this guardian takes another.
    fn begin(&mut self) -> bool {
        // The worker may be gone by now, or its lease over.
        if self.may_begin() {
            match stage::spawn(&self.launch) {
                Ok((stage, leader)) => {
                    (self.stage, self.leader) = (Some(stage), Some(leader));
                    return self.watch();
                }
                Err(error) => {
                    let reason = format!("its guardian cannot start its first process: {error}");
                    self.report(&Report::Failed(reason));
                }
            }
        }
        self.launch.cgroup.remove();
        false
    }

    /// Hears the worker, and says whether the job's program may begin.
    fn may_begin(&mut self) -> bool {
        self.hear();
        self.ending.is_none() && self.until > Boottime::now()
    }

    /// Returns when nothing of the run is left: whether this guardian takes another.
    fn watch(&mut self) -> bool {
        loop {
            self.hear();
            if self.until <= Boottime::now() && self.ending.is_none() {
                self.is_lapsed = true;
                self.end();
            }
            self.hear_stage();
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
            // The kernel is still taking its last process apart.
            poll(&mut [], Some(&timespec(CGROUP_PAUSE))).ok();
        }
        let is_spare = self.ending.is_none() && self.prepared.leave();
        self.report(if is_spare { &Report::Spare } else { &Report::Gone });
        is_spare
    }

    /// Obeys the worker. That it is gone is an order, too.
    fn hear(&mut self) {
        loop {
            let packet = match wire::take(&self.control, false) {
                Ok(packet) => packet,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                Err(_) => None,
            };
            match packet.as_deref().and_then(Order::decode) {
                Some(Order::Renew(until)) => {
                    // A worker renews nothing that is over by its own clock, which is ours.
                    self.until = self.until.max(until);
                    if self.ending.is_none() {
                        self.prepared.renew(self.until);
                    }
                }
                Some(Order::Terminate) => self.terminate(),
                Some(Order::Kill) => {
                    self.see_end();
                    self.is_by_order |= self.leader.is_some();
                    self.tell_of_rest();
                    self.end();
                }
                Some(Order::Pause) => self.pause(),
                Some(Order::Resume) if self.until > Boottime::now() => {
                    hunt::signal_descendants(Signal::CONT);
                }
                Some(Order::Launch(_) | Order::Start | Order::Resume | Order::Hold(..)) => {}
                None => {
                    self.end();
                    return;
                }
            }
        }
    }

    /// SIGTERM, and SIGCONT so that a stopped process can obey; unless it has ended by itself.
    fn terminate(&mut self) {
        self.see_end();
        if let Some(leader) = self.leader {
            self.is_by_order = true;
            kill_process_group(leader, Signal::TERM).ok();
            kill_process_group(leader, Signal::CONT).ok();
        }
    }

    /// Stops a warm process: between two jobs it has no lease under which it could act.
    fn pause(&mut self) {
        self.hear_stage();
        let is_alone = self.leader.is_some() && hunt::is_alone(self.input_inode);
        if is_alone {
            hunt::signal_descendants(Signal::STOP);
        }
        self.report(&Report::Paused(is_alone));
    }

    /// Hears whether the first process has become the job's program.
    fn hear_stage(&mut self) {
        let Some((stage, leader)) = self.stage.as_ref().zip(self.leader) else { return };
        let report = match wire::take(stage, false) {
            // The worker knows no numbers of this run's own.
            Ok(None) => Report::Started(Some(leader).filter(|_| !self.has_own_pids())),
            Ok(Some(packet)) => match Report::decode(&packet) {
                Some(failed @ Report::Failed(_)) => failed,
                _ => return,
            },
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
            Err(error) => Report::Failed(format!("its start cannot be watched: {error}")),
        };
        self.stage = None;
        let has_failed = matches!(report, Report::Failed(_));
        self.report(&report);
        if has_failed {
            self.end();
        }
    }

    /// Takes note of children that have ended. When there is none, nothing of the run is left.
    fn reap(&mut self) {
        let look = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
        loop {
            let status = match waitid(Id::All, look) {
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
                self.see_end();
            } else {
                rustix::process::waitpid(Some(pid), rustix::process::WaitOptions::NOHANG).ok();
            }
        }
    }

    /// If the leader has ended, says how. What it has left may have something to write yet: when that
    /// has gone on for long enough is for the worker to say.
    fn see_end(&mut self) {
        let Some(leader) = self.leader else { return };
        let look = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
        let id = nix::unistd::Pid::from_raw(leader.as_raw_nonzero().get());
        if !matches!(waitid(Id::Pid(id), look), Ok(status) if status != WaitStatus::StillAlive) {
            return;
        }
        // It is over, so that nothing more will be said of its start.
        self.hear_stage();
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

    /// Names what goes on though the leader has ended, and is killed now.
    fn tell_of_rest(&self) {
        if self.leader.is_none() && self.ending.is_none() {
            let names = hunt::names();
            if !names.is_empty() {
                self.report(&Report::Left(names));
            }
        }
    }

    /// Begins to kill everything.
    fn end(&mut self) {
        if self.ending.is_none() {
            let pause = HUNT_PAUSE_MIN;
            self.ending = Some(Ending { next: Instant::now() + pause, pause });
            if self.has_own_pids() {
                return pids::kill_all();
            }
            // First what takes no lock and no memory of the kernel's, for which others may wait that
            // wait for a disk.
            if let Some(leader) = self.leader {
                kill_process_group(leader, Signal::KILL).ok();
            }
            if self.is_lapsed || self.leader.is_none() {
                hunt::kill_descendants().ok();
            }
            self.launch.cgroup.kill();
        }
    }

    /// What did not end with its group is slower to find, and is looked for until there is nothing.
    fn kill_again(&mut self, now: Instant) {
        let has_own_pids = self.has_own_pids();
        let Some(ending) = self.ending.as_mut().filter(|ending| ending.next <= now) else { return };
        ending.pause = (ending.pause * 2).min(HUNT_PAUSE_MAX);
        if has_own_pids {
            pids::kill_all();
        } else {
            // If processes cannot be listed now, there is another time.
            hunt::kill_descendants().ok();
            self.launch.cgroup.kill();
        }
        ending.next = Instant::now() + ending.pause;
    }

    /// Waits until there is something to do.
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
        self.prepared.fuse.is_outside()
    }

    fn report(&self, report: &Report) {
        // A worker that is gone does not hear; one that is stopped will.
        wire::put(&self.control, &report.encode(), false).ok();
    }
}

/// Has the timer fire then.
pub(crate) fn arm(timer: &OwnedFd, at: Boottime) -> rustix::io::Result<()> {
    let never = Timespec { tv_sec: 0, tv_nsec: 0 };
    let once = Itimerspec { it_interval: never, it_value: at.to_timespec() };
    timerfd_settime(timer, TimerfdTimerFlags::ABSTIME, &once).map(drop)
}

fn timespec(span: Duration) -> Timespec {
    span.try_into().unwrap_or(Timespec { tv_sec: 1, tv_nsec: 0 })
}
