//! Preloaded processes, which load an action's code once and fork a process for each concurrent job.
//!
//! The first job starts normally, so a failed import is that job's failure, and a program that does not know the protocol
//! just runs it. A process that reports that it has loaded keeps that job's guardian, record and cgroup.
//!
//! Only an ancestor can reap a process and find all its descendants. The preloaded process therefore forks twice, and
//! the process in between executes the guardian. That guardian runs as the job's user, so the worker does not rely on
//! it: the worker manages the cgroup itself and takes process IDs only from the kernel, and the guardian of the
//! preloaded process, which outlives all forks, enforces the same lease on all of them.

use std::fs::File;
use std::io::{self, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::io::retry_on_intr;
use rustix::net::sockopt::{Timeout, set_socket_passcred, set_socket_timeout};
use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, recvmsg};
use rustix::process::{Pid, setpriority_process};
use stint_core::LeaseId;
use stint_declare::Action;
use stint_guardian::cgroup::Group;
use stint_guardian::wire::{self, Report};
use stint_guardian::{LAUNCH_TIMEOUT, Launch, protocol_hash};
use tokio::sync::Semaphore;

use super::handle::{Process, kill_without_guardian};
use super::retire::Retiring;
use super::start::Guardian;
use super::warm::Origin;
use super::{Context, RunInputs, disconnect_timeout, launch};
use crate::handover::{Files, format};
use crate::host::proc::{self, RunId};
use crate::limits::{FORK_ANCESTORS_MAX, FORKS_AT_ONCE_MAX};

/// The variable that tells a process that it may load its code and fork.
pub(crate) const VARIABLE: &str = "STINT_PRELOAD";

/// Marks the record and cgroup of the first fork, because the preloaded process keeps those of the job's lease. No
/// lease is that high.
const FIRST_FORK: u64 = 1 << 63;

/// A preloaded process. Each of its forks holds a reference, and it is retired with the last one.
pub(crate) struct Preloaded {
    /// `None` after a handover.
    guardian: Mutex<Option<Guardian>>,
    /// `None` after an upgrade: the forks finish their jobs, and there are no new ones.
    pub(crate) forker: Option<Forker>,
    retiring: Arc<Retiring>,
}

/// The state needed to request forks.
pub(crate) struct Forker {
    socket: OwnedFd,
    guardian: Pid,
    /// The first job and its invocation, from which forks inherit their settings.
    pub(crate) origin: Origin,
    pub(crate) permits: Semaphore,
    /// The stdout and stderr of a load without a job, until the first job shows them.
    pub(crate) load_output: Mutex<[Vec<u8>; 2]>,
}

/// Returns whether the action's process may fork others. Without a cgroup, all of them would share one `pids` limit.
pub(crate) fn is_enabled(context: &Context, action: &Action) -> bool {
    action.preloads && !context.records.cgroups.missing_controllers(&action.confinement).pids
}

impl Preloaded {
    pub(crate) fn new(context: &Context, guardian: Guardian, forker: Option<Forker>) -> Arc<Self> {
        context.records.keep(guardian.run_id.lease);
        guardian.subscription.detach();
        let retiring = Arc::clone(&context.retiring);
        Arc::new(Self { guardian: Mutex::new(Some(guardian)), forker, retiring })
    }

    pub(crate) fn save(&self, files: &mut Files) -> io::Result<format::Guardian> {
        self.guardian.lock().as_ref().ok_or(io::ErrorKind::NotFound)?.save(files)
    }

    /// Leaves the guardian running for the upgraded executable.
    pub(crate) fn release(&self) {
        if let Some(guardian) = self.guardian.lock().take() {
            guardian.process.release();
        }
    }
}

impl Drop for Preloaded {
    fn drop(&mut self) {
        if let Some(guardian) = self.guardian.get_mut().take() {
            self.retiring.add(guardian, None);
        }
    }
}

impl Forker {
    pub(crate) fn new(origin: Origin, socket: OwnedFd, guardian: Pid) -> Self {
        let permits = Semaphore::new(FORKS_AT_ONCE_MAX.into());
        Self { socket, guardian, origin, permits, load_output: Mutex::default() }
    }

    /// Like [`fork`](Self::fork), for the job that has started the preloaded process.
    pub(crate) fn fork_first(&self, run: &RunInputs, files: &[OwnedFd]) -> io::Result<Guardian> {
        let RunId { lease, job } = run.run_id();
        parent_cgroup(&run.context, &run.action, lease).create()?;
        self.fork(run, RunId { lease: LeaseId(lease.0 | FIRST_FORK), job }, files)
    }

    /// Returns the guardian of a new process that waits for its job, with `files` as stdout, stderr and stdin. Blocks.
    pub(crate) fn fork(
        &self,
        run: &RunInputs,
        run_id: RunId,
        files: &[OwnedFd],
    ) -> io::Result<Guardian> {
        let records = &run.context.records;
        records
            .begin(run_id)
            .and_then(|()| self.request(run, files))
            .and_then(|process| guard(run, run_id, process, files))
            .inspect_err(|_| {
                kill_without_guardian(records, run_id);
            })
    }

    /// Requests the process that becomes the guardian.
    fn request(&self, run: &RunInputs, files: &[OwnedFd]) -> io::Result<Process> {
        let (ours, theirs) = wire::pair()?;
        for direction in [Timeout::Send, Timeout::Recv] {
            set_socket_timeout(&ours, direction, Some(LAUNCH_TIMEOUT))?;
        }
        set_socket_passcred(&ours, true)?;
        let program = File::open(run.context.program.path())?;
        let mut sent = vec![theirs.as_fd(), program.as_fd()];
        sent.extend(files.iter().map(OwnedFd::as_fd));
        wire::send_with_files(&self.socket, b"F", &sent)?;
        drop(theirs);
        let pid = sender(ours.as_fd())?;
        set_socket_passcred(&ours, false)?;
        let parent = |pid: &Pid| Pid::from_raw(proc::stat(*pid)?.parent);
        let mut ancestors = std::iter::successors(parent(&pid), parent).take(FORK_ANCESTORS_MAX);
        if !ancestors.any(|ancestor| ancestor == self.guardian) {
            return Err(io::Error::other("the answer is not from a fork of the preloaded process"));
        }
        Process::forked(pid, ours)
    }
}

/// Confines a forked process, and waits until it has become the guardian of the job's process.
fn guard(
    run: &RunInputs,
    run_id: RunId,
    process: Process,
    files: &[OwnedFd],
) -> io::Result<Guardian> {
    let Context { lease, records, roots, .. } = &run.context;
    let (pid, disconnect_timeout) = (process.guardian(), disconnect_timeout(&run.attempt));
    records.record_guardian(run_id, pid)?;
    // The guardian is in the job's cgroup, because the job could run anything in its place.
    let group = cgroup(&run.context, &run.action, run_id.lease, 1);
    group.create()?;
    group.admit(pid)?;
    if let (None, Some(nice)) = (run.action.confinement.nice, launch::default_nice(&run.context)) {
        setpriority_process(Some(pid), nice)?;
    }
    // The process reads this packet itself, so it must precede all renewals.
    wire::send_packet(process.socket(), protocol_hash().as_bytes(), true)?;
    let (subscription, until) = lease
        .guard(run_id, process.link(), disconnect_timeout)
        .filter(|_| lease.may_start(run.attempt.lease))
        .ok_or_else(|| io::Error::other("the lease has expired"))?;
    process.launch(&Launch { until, ..Launch::default() }, files)?;
    let report = wire::receive_packet(process.socket(), true)?;
    match report.as_deref().and_then(Report::decode) {
        Some(Report::Started(_)) => {}
        Some(Report::Failed(reason) | Report::NotReady(reason)) => {
            return Err(io::Error::other(reason));
        }
        _ => return Err(io::Error::other("the forked process did not execute the guardian")),
    }
    roots.insert(run.attempt.lease, pid);
    Ok(Guardian {
        process,
        run_id,
        has_pid_namespace: false,
        disconnect_timeout,
        subscription,
        preloaded: None,
        cgroup: None,
    })
}

/// Describes the cgroup of a preloaded process. A fork counts against its limit until it is moved.
pub(super) fn parent_cgroup(context: &Context, action: &Action, lease: LeaseId) -> Group {
    cgroup(context, action, lease, FORKS_AT_ONCE_MAX)
}

/// Describes a cgroup that has the action's limits, and space for `extra_pids` processes that are not the job's.
fn cgroup(context: &Context, action: &Action, lease: LeaseId, extra_pids: u8) -> Group {
    let mut confinement = action.confinement.clone();
    confinement.pids = confinement.pids.map(|count| count.saturating_add(extra_pids.into()));
    context.records.cgroups.group(lease, &confinement)
}

/// Receives a packet, and returns its sender's ID in this process's namespace.
fn sender(socket: BorrowedFd<'_>) -> io::Result<Pid> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmCredentials(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let flags = RecvFlags::CMSG_CLOEXEC;
    let received =
        retry_on_intr(|| recvmsg(socket, &mut [IoSliceMut::new(&mut [0])], &mut control, flags));
    // At end of file, the credentials are not valid.
    if received.is_ok_and(|received| received.bytes > 0)
        && let Some(RecvAncillaryMessage::ScmCredentials(credentials)) = control.drain().next()
    {
        return Ok(credentials.pid);
    }
    Err(io::Error::other("the preloaded process did not fork"))
}
