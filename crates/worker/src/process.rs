//! One run's processes, as their worker sees them: it talks to their guardian.

use std::collections::BTreeSet;
use std::io;
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rustix::io::retry_on_intr;
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{RecvFlags, recv};
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
use tokio::io::unix::AsyncFd;

use crate::guardian::launch::Launch;
use crate::guardian::program::Program;
use crate::guardian::wire::{self, Order, Report};
use crate::limits::{GONE_MAX, LAUNCH_MAX, LEFTOVER_PAUSE};
use crate::orphans::Notes;
use crate::proc::{self, Mark};

/// What a run's processes write to.
#[derive(Debug)]
pub(crate) struct Pipes {
    pub(crate) out: OwnedFd,
    /// `None` if both write to the same.
    pub(crate) err: Option<OwnedFd>,
}

impl Pipes {
    /// New ones, and their ends for standard output and error.
    pub(crate) fn new(merges_stderr: bool) -> io::Result<(Self, [OwnedFd; 2])> {
        let (out, to_out) = io::pipe()?;
        let (err, to_err) = if merges_stderr {
            (None, to_out.try_clone()?)
        } else {
            let (err, to_err) = io::pipe()?;
            (Some(err.into()), to_err)
        };
        Ok((Self { out: out.into(), err }, [to_out.into(), to_err.into()]))
    }

    pub(crate) fn try_clone(&self) -> io::Result<Self> {
        let err = self.err.as_ref().map(OwnedFd::try_clone).transpose()?;
        Ok(Self { out: self.out.try_clone()?, err })
    }
}

/// The worker's end of what it and a guardian say to each other.
#[derive(Debug)]
pub(crate) struct Link(AsyncFd<OwnedFd>);

impl Link {
    /// Needs a runtime around it.
    pub(crate) fn new(socket: OwnedFd) -> io::Result<Self> {
        watched(socket).map(Self)
    }
}

/// Who is told of a lease and of orders: a guardian, or what stands for one.
pub(crate) trait Told: std::fmt::Debug + Send + Sync {
    /// Says it, if there is room: one that does not listen holds up nobody.
    fn tell(&self, order: &Order);
}

impl Told for Link {
    fn tell(&self, order: &Order) {
        if let Err(error) = wire::put(&self.0, &order.encode(), false) {
            // Its end is seen by who listens to it.
            tracing::debug!(%error, ?order, "a guardian does not listen");
        }
    }
}

/// The processes of one run. Dropping this has them killed.
#[derive(Debug)]
pub(crate) struct Process {
    link: Arc<Link>,
    /// A child of this process, possibly started by the previous program.
    guardian: Pid,
    /// False once the guardian is reaped or handed over.
    is_owned: bool,
    /// The guardian has reported a kill for lack of memory, and no job has been failed for it yet.
    is_out_of_memory: AtomicBool,
}

impl Process {
    /// Starts a guardian, with nothing to guard yet. Needs a runtime around it.
    pub(crate) fn new(program: &Program) -> io::Result<Self> {
        let (ours, theirs) = wire::pair()?;
        set_socket_timeout(&ours, Timeout::Send, Some(LAUNCH_MAX))?;
        let link = Arc::new(Link::new(ours)?);
        let mut command = program.command();
        let guardian = command.stdin(theirs).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        Ok(Self {
            link,
            guardian: Pid::from_child(&guardian),
            is_owned: true,
            is_out_of_memory: AtomicBool::new(false),
        })
    }

    /// Takes over a guardian that the previous program has started. Needs a runtime around it.
    pub(crate) fn adopt(guardian: Pid, socket: OwnedFd) -> io::Result<Self> {
        Ok(Self {
            link: Arc::new(Link::new(socket)?),
            guardian,
            is_owned: true,
            is_out_of_memory: AtomicBool::new(false),
        })
    }

    /// Leaves the guardian running for the next program, which has a duplicate of its socket.
    pub(crate) fn release(mut self) {
        self.is_owned = false;
    }

    /// Returns the socket to the guardian.
    pub(crate) fn socket(&self) -> BorrowedFd<'_> {
        self.link.0.as_fd()
    }

    /// Who listens to the guardian's worker.
    pub(crate) fn link(&self) -> &Arc<Link> {
        &self.link
    }

    /// The guardian.
    pub(crate) fn guardian(&self) -> Pid {
        self.guardian
    }

    /// Has the guardian start what it is to guard, with these as its output, errors and input.
    pub(crate) fn launch(&self, launch: &Launch, files: &[OwnedFd]) -> io::Result<()> {
        wire::launch(&self.link.0, &launch.encode(), files)
    }

    /// Whether the guardian is there and has nothing to say.
    pub(crate) fn is_unchanged(&self) -> bool {
        let look = RecvFlags::PEEK | RecvFlags::DONTWAIT;
        recv(&self.link.0, &mut [0_u8; 1], look) == Err(rustix::io::Errno::AGAIN)
    }

    /// Sends SIGTERM to the group, and wakes it if it is stopped, so that it can obey.
    pub(crate) fn terminate(&self) {
        self.link.tell(&Order::Terminate);
    }

    /// Sends SIGKILL to everything.
    pub(crate) fn kill(&self) {
        self.link.tell(&Order::Kill);
    }

    /// What happens next to the run; nothing if its guardian is gone, and may have left anything. Nothing
    /// is lost if this is dropped.
    pub(crate) async fn heard(&self) -> Option<Report> {
        loop {
            let Ok(mut ready) = self.link.0.readable().await else {
                // The runtime is going down.
                return std::future::pending().await;
            };
            match wire::take(&self.link.0, false) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => ready.clear_ready(),
                Ok(Some(packet)) => {
                    if let Some(report) = Report::decode(&packet) {
                        self.is_out_of_memory
                            .fetch_or(report == Report::OutOfMemory, Ordering::Relaxed);
                        return Some(report);
                    }
                }
                Ok(None) | Err(_) => return None,
            }
        }
    }

    /// Returns whether the kernel has killed a process of the run for lack of memory, and resets that.
    pub(crate) fn take_out_of_memory(&self) -> bool {
        self.is_out_of_memory.swap(false, Ordering::Relaxed)
    }

    /// Lets go of the guardian of a run that is gone.
    pub(crate) async fn part(mut self) {
        // It may wait for another run.
        self.kill();
        // When its end is closed, it is as good as dead.
        while self.heard().await.is_some() {}
        self.is_owned = !reap(self.guardian, WaitIdOptions::empty());
    }
}

/// Ends a run whose guardian does not: looks for what belongs to it and kills that, until nothing
/// is found, or for so long that only the kernel can be what holds it up.
pub(crate) fn end_by_force(notes: &Notes, mark: Mark) {
    let give_up_at = Instant::now() + GONE_MAX;
    let marks = BTreeSet::from([mark]);
    loop {
        match notes.end_runs(&marks) {
            Ok(0) => return,
            Ok(count) => tracing::info!(job = %mark.job, count, "killed without their guardian"),
            Err(error) => {
                tracing::error!(job = %mark.job, %error, "processes cannot be searched for");
            }
        }
        if Instant::now() >= give_up_at {
            return;
        }
        std::thread::sleep(LEFTOVER_PAUSE);
    }
}

impl Drop for Process {
    /// A run that nobody waits for must not live on.
    fn drop(&mut self) {
        if self.is_owned {
            self.kill();
            if !reap(self.guardian, WaitIdOptions::NOHANG) {
                reap_later(self.guardian());
            }
        }
    }
}

/// Reaps the children that the previous program left behind and did not hand over, such as idle guardians.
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

/// Waits on a thread of its own for a guardian that nobody else waits for: it takes a moment to
/// end, and would stay in the process table for as long as its worker lives.
fn reap_later(pid: Pid) {
    let wait = move || reap(pid, WaitIdOptions::empty());
    let thread = std::thread::Builder::new().name("stint-reaper".to_owned()).spawn(wait);
    if let Err(error) = thread {
        tracing::warn!(pid = pid.as_raw_nonzero(), %error, "a guardian stays as a zombie");
    }
}

#[expect(
    deprecated,
    reason = "its successor is unsafe, for files that change their number or \
    close early; an OwnedFd does neither"
)]
pub(crate) fn watched(file: OwnedFd) -> io::Result<AsyncFd<OwnedFd>> {
    AsyncFd::with_interest(file, tokio::io::Interest::READABLE)
}

/// Waits for the end of a run for no longer than this; whether it has come. Takes note of what the run
/// has left.
pub(crate) async fn gone(process: &Process, limit: Duration, left: &mut Option<String>) -> bool {
    let until_gone = async {
        loop {
            match process.heard().await {
                Some(
                    Report::Started(_)
                    | Report::Failed(_)
                    | Report::Ended(_)
                    | Report::Paused(_)
                    | Report::OutOfMemory
                    | Report::Unfenced(_),
                ) => {}
                Some(Report::Left(names)) => *left = Some(names),
                Some(Report::Gone | Report::Spare) => return true,
                None => return false,
            }
        }
    };
    tokio::time::timeout(limit, until_gone).await.unwrap_or(false)
}
