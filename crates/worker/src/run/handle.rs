//! The worker's handle on a run's processes, which it controls through their guardian.

use std::collections::BTreeSet;
use std::io;
use std::io::ErrorKind::{BrokenPipe, ConnectionReset};
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rustix::io::retry_on_intr;
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{RecvFlags, recv};
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
use stint_guardian::wire::{self, Order, Report, Usage};
use stint_guardian::{LAUNCH_TIMEOUT, Launch};
use stint_pause::RetryPause;
use tokio::io::unix::AsyncFd;
use tokio::sync::Semaphore;

use crate::host::guardian::Program;
use crate::host::orphans::RunRecords;
use crate::host::proc::{self, RunId};
use crate::host::wait::watched;
use crate::limits::{EXIT_TIMEOUT, FORK_EXIT_PAUSE, FORK_SEARCHES_AT_ONCE_MAX, LEFTOVER_PAUSE};

/// Forked guardians share the CPU with their jobs, so under load all of them can be late together. A search for each
/// of them at once would cost the worker its lease.
static FORK_SEARCHES: Semaphore = Semaphore::const_new(FORK_SEARCHES_AT_ONCE_MAX);

/// The worker's end of the socket to a guardian.
#[derive(Debug)]
pub(crate) struct Link(AsyncFd<OwnedFd>);

impl Link {
    /// Must be called within a runtime.
    pub(crate) fn new(socket: OwnedFd) -> io::Result<Self> {
        watched(socket).map(Self)
    }
}

/// A receiver of orders and lease renewals: a guardian, or its stand-in in a simulation.
pub(crate) trait OrderSink: std::fmt::Debug + Send + Sync {
    /// Sends an order without blocking. It is dropped if the guardian's socket is full.
    fn send_order(&self, order: &Order);
}

impl OrderSink for Link {
    fn send_order(&self, order: &Order) {
        if let Err(error) = wire::send_packet(&self.0, &order.encode(), false) {
            // The task that reads this socket notices if the guardian has died.
            tracing::debug!(%error, ?order, "cannot send an order to a guardian");
        }
    }
}

/// The processes of one run. Dropping this kills them.
#[derive(Debug)]
pub(crate) struct Process {
    link: Arc<Link>,
    /// Unless it is forked, a child of this process, possibly started by the previous executable.
    guardian: Pid,
    /// Whether a preloaded process has started the guardian, which then runs as the job's user.
    is_forked: bool,
    /// False once the guardian is reaped or handed over.
    is_owned: bool,
    /// Whether the guardian has reported an OOM kill that has not been attributed to a job yet.
    is_out_of_memory: AtomicBool,
    stage: Mutex<Stage>,
    measured: Measured,
}

/// The progress of a guardian's latest run, according to the reports that have been read. It shows whether the death
/// of that guardian has affected the job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The job's program has not been executed.
    Launched,
    /// The job's program may be running. This is assumed for adopted and forked guardians.
    Started,
    /// All processes have exited.
    Empty,
}

/// The resource use of a guardian's current job. Clones share it, so that it can be read after the guardian is gone.
#[derive(Debug, Clone, Default)]
pub(crate) struct Measured(Arc<Mutex<Option<Usage>>>);

impl Measured {
    /// Adds a measurement of everything so far.
    pub(crate) fn add(&self, usage: Usage) {
        let mut known = self.0.lock();
        *known = Some(known.unwrap_or_default().max(usage));
    }

    /// Returns the job's resource use, and resets it for the next job.
    pub(crate) fn take(&self) -> Option<stint_core::Usage> {
        let Usage { cpu_us, peak_memory_bytes, read_bytes, written_bytes } =
            self.0.lock().take()?;
        Some(stint_core::Usage { cpu_us, peak_memory_bytes, read_bytes, written_bytes })
    }
}

impl Process {
    /// Starts an idle guardian. Must be called within a runtime.
    pub(crate) fn new(program: &Program) -> io::Result<Self> {
        let (ours, theirs) = wire::pair()?;
        set_socket_timeout(&ours, Timeout::Send, Some(LAUNCH_TIMEOUT))?;
        let link = Link::new(ours)?;
        let mut command = program.command();
        let guardian = command.stdin(theirs).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        Ok(Self::owned(link, Pid::from_child(&guardian)))
    }

    /// Takes over a guardian that the previous executable has started. Must be called within a runtime.
    pub(crate) fn adopt(guardian: Pid, socket: OwnedFd) -> io::Result<Self> {
        Ok(Self::owned(Link::new(socket)?, guardian))
    }

    /// Takes over a guardian that a preloaded process has started. Must be called within a runtime.
    pub(crate) fn forked(guardian: Pid, socket: OwnedFd) -> io::Result<Self> {
        let mut process = Self::adopt(guardian, socket)?;
        process.is_forked = true;
        Ok(process)
    }

    pub(crate) fn is_forked(&self) -> bool {
        self.is_forked
    }

    fn owned(link: Link, guardian: Pid) -> Self {
        Self {
            link: Arc::new(link),
            guardian,
            is_forked: false,
            is_owned: true,
            is_out_of_memory: false.into(),
            stage: Mutex::new(Stage::Started),
            measured: Measured::default(),
        }
    }

    /// Leaves the guardian running for the upgraded executable, which has a duplicate of its socket.
    pub(crate) fn release(mut self) {
        self.is_owned = false;
    }

    /// Returns the socket to the guardian.
    pub(crate) fn socket(&self) -> BorrowedFd<'_> {
        self.link.0.as_fd()
    }

    /// Returns the link for sending orders.
    pub(crate) fn link(&self) -> &Arc<Link> {
        &self.link
    }

    /// Returns the guardian's PID.
    pub(crate) fn guardian(&self) -> Pid {
        self.guardian
    }

    /// Sends the launch to the guardian, with `files` as stdout, stderr and stdin.
    pub(crate) fn launch(&self, launch: &Launch, files: &[OwnedFd]) -> io::Result<()> {
        if !self.is_forked {
            *self.stage.lock() = Stage::Launched;
        }
        match wire::launch(&self.link.0, &launch.encode(), files) {
            // The reader of the reports handles a dead guardian.
            Err(error) if matches!(error.kind(), BrokenPipe | ConnectionReset) => Ok(()),
            sent => sent,
        }
    }

    pub(crate) fn stage(&self) -> Stage {
        *self.stage.lock()
    }

    /// Returns whether the guardian is alive and has no pending report.
    pub(crate) fn is_unchanged(&self) -> bool {
        let flags = RecvFlags::PEEK | RecvFlags::DONTWAIT;
        recv(&self.link.0, &mut [0_u8; 1], flags) == Err(rustix::io::Errno::AGAIN)
    }

    /// Sends SIGTERM to the process group, and wakes it if it is stopped.
    pub(crate) fn terminate(&self) {
        self.link.send_order(&Order::Terminate);
    }

    /// Sends SIGKILL to all processes of the run.
    pub(crate) fn kill(&self) {
        self.link.send_order(&Order::Kill);
    }

    /// Pauses a warm process until its next job, and returns whether that succeeded. `started` gets the PID of the first
    /// process, if that report was still unread.
    pub(crate) async fn pause(&self, started: impl Fn(Pid)) -> bool {
        self.link.send_order(&Order::Pause);
        let reply = async {
            loop {
                match self.next_report().await {
                    Some(Report::Paused(is_paused)) => return is_paused,
                    Some(Report::Started(Some(pid))) => started(pid),
                    Some(
                        Report::Failed(_)
                        | Report::NotReady(_)
                        | Report::Ended(_)
                        | Report::Gone
                        | Report::Reusable,
                    )
                    | None => return false,
                    Some(_) => {}
                }
            }
        };
        tokio::time::timeout(EXIT_TIMEOUT, reply).await.unwrap_or(false)
    }

    /// Waits for the next report. Returns `None` if the guardian is gone, in which case processes may be
    /// left. Cancel safe.
    pub(crate) async fn next_report(&self) -> Option<Report> {
        loop {
            let Ok(mut ready) = self.link.0.readable().await else {
                // The runtime is shutting down.
                return std::future::pending().await;
            };
            match wire::receive_packet(&self.link.0, false) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => ready.clear_ready(),
                Ok(Some(packet)) => {
                    if let Some(report) = Report::decode(&packet) {
                        self.record(&report);
                        return if self.is_forked { of_forked(report) } else { Some(report) };
                    } else if self.is_forked {
                        return None;
                    }
                }
                Ok(None) | Err(_) => return None,
            }
        }
    }

    /// Keeps the facts that outlast a report.
    fn record(&self, report: &Report) {
        match report {
            Report::Started(_) => *self.stage.lock() = Stage::Started,
            Report::Empty => *self.stage.lock() = Stage::Empty,
            Report::OutOfMemory => self.is_out_of_memory.store(true, Ordering::Relaxed),
            Report::Used(usage) => self.measured.add(*usage),
            Report::Failed(_)
            | Report::NotReady(_)
            | Report::Ended(_)
            | Report::Leftovers(_)
            | Report::Gone
            | Report::Reusable
            | Report::Paused(_)
            | Report::Fenced
            | Report::Unfenced(_) => {}
        }
    }

    /// Returns whether the OOM killer has killed a process of the run, and clears the flag.
    pub(crate) fn take_out_of_memory(&self) -> bool {
        self.is_out_of_memory.swap(false, Ordering::Relaxed)
    }

    pub(crate) fn measured(&self) -> Measured {
        self.measured.clone()
    }

    /// Dismisses and reaps the guardian of a run whose processes are gone.
    pub(crate) async fn dismiss(mut self) {
        // The guardian may be waiting for another run.
        self.kill();
        // The guardian closes its socket only when it exits, so the wait below is short.
        while self.next_report().await.is_some() {}
        self.is_owned = !reap(self.guardian, WaitIdOptions::empty());
    }
}

/// Restricts the reports of a guardian that the job could have replaced. It gets no other action's run, and names no
/// process for the worker to kill.
fn of_forked(report: Report) -> Option<Report> {
    if report == Report::Reusable {
        return Some(Report::Gone);
    }
    (!matches!(report, Report::Started(_))).then_some(report)
}

/// Removes the cgroup of a forked run once its guardian has left it. Returns false if a process stays.
async fn remove_forked_cgroup(records: &RunRecords, run_id: RunId) -> bool {
    let removal = async {
        let mut pause = RetryPause::new(FORK_EXIT_PAUSE, EXIT_TIMEOUT);
        while !records.cgroups.remove(run_id.lease) {
            tokio::time::sleep(pause.take()).await;
        }
    };
    tokio::time::timeout(EXIT_TIMEOUT, removal).await.is_ok()
}

/// Kills a run without its guardian's help. Repeats until no process is found, or until the rest must be
/// stuck in the kernel or protected from this worker. Returns whether all are gone.
pub(super) fn kill_without_guardian(records: &RunRecords, run_id: RunId) -> bool {
    kill_repeatedly(run_id, || records.kill_runs(&BTreeSet::from([run_id])))
}

/// `kill` returns how many processes it has found, so only a later call shows that they are gone. Its own time does not
/// count, because on a busy host it can exceed the timeout.
fn kill_repeatedly(run_id: RunId, mut kill: impl FnMut() -> io::Result<usize>) -> bool {
    let mut waited = Duration::ZERO;
    let (mut is_kill_logged, mut is_error_logged) = (false, false);
    loop {
        match kill() {
            Ok(0) => return true,
            Ok(count) if !is_kill_logged => {
                is_kill_logged = true;
                tracing::info!(job = %run_id.job, count, "killed processes without their guardian");
            }
            Err(error) if !is_error_logged => {
                is_error_logged = true;
                tracing::error!(job = %run_id.job, %error, "cannot list processes");
            }
            Ok(_) | Err(_) => {}
        }
        if waited >= EXIT_TIMEOUT {
            tracing::warn!(job = %run_id.job, "cannot kill all processes of a run; retrying");
            return false;
        }
        std::thread::sleep(LEFTOVER_PAUSE);
        waited += LEFTOVER_PAUSE;
    }
}

impl Drop for Process {
    /// Kills the run, which must not continue unsupervised.
    fn drop(&mut self) {
        if self.is_owned {
            self.kill();
            if !self.is_forked && !reap(self.guardian, WaitIdOptions::NOHANG) {
                reap_later(self.guardian());
            }
        }
    }
}

/// Reaps the children that the previous executable left behind and did not hand over, such as idle guardians.
pub(crate) fn reap_children_except(adopted: &BTreeSet<i32>) -> io::Result<()> {
    let own = rustix::process::getpid().as_raw_nonzero().get();
    for child in proc::all()?.into_iter().filter(|process| process.parent == own) {
        if !adopted.contains(&child.number()) && !reap(child.pid, WaitIdOptions::NOHANG) {
            reap_later(child.pid);
        }
    }
    Ok(())
}

/// Returns whether the child has exited and is reaped.
fn reap(pid: Pid, options: WaitIdOptions) -> bool {
    let status = retry_on_intr(|| waitid(WaitId::Pid(pid), WaitIdOptions::EXITED | options));
    matches!(status, Ok(Some(_)))
}

/// Reaps a guardian on a new thread. The guardian takes a moment to exit, and would otherwise remain a
/// zombie.
fn reap_later(pid: Pid) {
    let wait = move || reap(pid, WaitIdOptions::empty());
    let thread = std::thread::Builder::new().name("stint-reaper".to_owned()).spawn(wait);
    if let Err(error) = thread {
        tracing::warn!(pid = pid.as_raw_nonzero(), %error, "cannot reap a guardian");
    }
}

/// Waits up to `limit` for all processes of a run to be gone, and returns whether they are. Stores the names
/// of killed leftovers in `leftovers`.
pub(crate) async fn wait_until_gone(
    process: &Process,
    limit: Duration,
    leftovers: &mut Option<String>,
) -> bool {
    let until_gone = async {
        loop {
            match process.next_report().await {
                Some(
                    Report::Started(_)
                    | Report::Failed(_)
                    | Report::NotReady(_)
                    | Report::Ended(_)
                    | Report::Empty
                    | Report::Paused(_)
                    | Report::OutOfMemory
                    | Report::Fenced
                    | Report::Unfenced(_)
                    | Report::Used(_),
                ) => {}
                Some(Report::Leftovers(names)) => *leftovers = Some(names),
                Some(Report::Gone | Report::Reusable) => return true,
                None => return false,
            }
        }
    };
    tokio::time::timeout(limit, until_gone).await.unwrap_or(false)
}

/// The state of a run's other processes after the first has exited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Descendants {
    Gone,
    /// The processes are gone, and the guardian can be reused.
    Reusable,
    /// The guardian is killing the processes.
    Ending,
    /// The processes are running, and may stay.
    Staying,
    /// The guardian has not reported.
    Unknown,
}

/// Waits until the run's processes are gone or stuck in the kernel. Returns a note about those that outlived
/// the first one.
pub(crate) async fn clean_up(
    process: Process,
    descendants: Descendants,
    records: Arc<RunRecords>,
    run_id: RunId,
) -> Option<String> {
    let mut leftovers = None;
    let is_gone = match descendants {
        Descendants::Gone | Descendants::Reusable => true,
        Descendants::Ending => wait_until_gone(&process, EXIT_TIMEOUT, &mut leftovers).await,
        Descendants::Staying | Descendants::Unknown => false,
    };
    if is_gone && !process.is_forked {
        process.dismiss().await;
        records.end(run_id.lease);
    } else if is_gone && remove_forked_cgroup(&records, run_id).await {
        records.end(run_id.lease);
    } else {
        let _permit = if process.is_forked { FORK_SEARCHES.acquire().await.ok() } else { None };
        let ending = move || kill_without_guardian(&records, run_id);
        // Only a bug can make this fail, and the agent searches again anyway.
        let are_killed = tokio::task::spawn_blocking(ending).await.unwrap_or(false);
        drop(process);
        if !are_killed {
            let names = leftovers.map_or_default(|names| format!(": {names}"));
            return Some(format!("could not kill all processes that the job left running{names}"));
        }
    }
    leftovers.map(|names| format!("killed processes that the job left running: {names}"))
}

/// Lets the background processes of a finished run stay. If the guardian does not confirm that, the run keeps its
/// record, and the agent kills them as leftovers.
pub(crate) async fn release_background(process: Process, records: &RunRecords, run_id: RunId) {
    process.link.send_order(&Order::Release);
    if wait_until_gone(&process, EXIT_TIMEOUT, &mut None).await {
        records.end(run_id.lease);
    }
}

#[cfg(test)]
mod tests {
    use stint_core::{JobId, LeaseId};

    use super::*;

    #[test]
    fn a_slow_search_does_not_count_as_stuck_processes() {
        let run_id = RunId { job: JobId::from_bytes([1; 16]), lease: LeaseId(1) };
        // The job's processes, then its guardian, then nothing.
        let mut searches =
            [(EXIT_TIMEOUT, 2), (Duration::ZERO, 1), (Duration::ZERO, 0)].into_iter();
        assert!(kill_repeatedly(run_id, || {
            let (duration, found) = searches.next().unwrap();
            std::thread::sleep(duration);
            Ok(found)
        }));
    }
}
