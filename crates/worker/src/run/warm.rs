//! A process that does one job after another, because it takes long to start.
//!
//! It is started for its first job as any other, so that a program which knows nothing of this just ends. Its
//! standard input is a socket: there it writes the exit code of a job, and reads the variables of the next.
//! Its guardian, note and cgroup stay those of the first job, and what ends any run ends it.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use rustix::net::sockopt::socket_error;
use serde_json::{Map, Value};
use stint_declare::Action;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;

use super::start::Guardian;
use super::watched::{Rest, clear};
use super::{Context, Run};
use crate::guardian::wire::Order;
use crate::handover::{Files, format};
use crate::invocation::Invocation;
use crate::limits::WARM_ANSWER_BYTES_MAX;
use crate::orphans::Notes;
use crate::process::{Pipes, Told as _};

/// Tells a process that it may stay.
pub(super) const VARIABLE: &str = "STINT_REUSE";

/// What a worker has of a warm process, beside its guardian.
pub(super) struct Warm {
    /// `None` after an upgrade: the process finishes its job and gets no other.
    reuse: Option<Reuse>,
    notes: Arc<Notes>,
    socket: UnixStream,
    unsent: Vec<u8>,
    heard: Vec<u8>,
    turn: Turn,
}

/// The state needed to give a warm process another job.
struct Reuse {
    action_name: String,
    action: Arc<Action>,
    /// Of its last job.
    invocation: Invocation,
    /// Each job reads from copies of these.
    pipes: Pipes,
    /// How many jobs it was given.
    jobs: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Turn {
    Working,
    Answered,
    /// It has closed the socket: its own end will be that of the job.
    Silent,
    /// The same, and the job was still in it.
    Deaf,
}

/// Gives the job to a process that waits for one of its action.
pub(super) fn resume(run: &Run, invocation: &Invocation) -> Option<(Guardian, Warm, Pipes)> {
    loop {
        let fits = |reuse: &Reuse| reuse.action_name == run.job.spec.action;
        let (guardian, mut warm) =
            run.context.warm.take(|(_, warm)| warm.reuse.as_ref().is_some_and(fits))?;
        if let Some(reuse) = &mut warm.reuse
            && reuse.action == run.action
            && guardian.disconnect_timeout == super::disconnect_timeout(&run.attempt)
            && lasting(&reuse.invocation) == lasting(invocation)
            && guardian.process.is_unchanged()
            && let Ok(pipes) = reuse.pipes.try_clone()
        {
            warm.unsent = reuse.next_job(invocation);
            warm.heard.clear();
            warm.turn = Turn::Working;
            guardian.process.link().tell(&Order::Resume);
            return Some((guardian, warm, pipes));
        }
        end((guardian, warm));
    }
}

/// Kills one that waits. Nobody waits for that: its note stays until it is gone, and a new life of the
/// worker begins only when there are no notes.
pub(super) fn end((guardian, warm): (Guardian, Warm)) {
    guardian.process.kill();
    tokio::spawn(clear(guardian.process, Rest::Ending, warm.notes, guardian.mark));
}

/// What does not depend on the job, though it may on a secret that has changed.
fn lasting(invocation: &Invocation) -> Invocation {
    let mut lasting = invocation.clone();
    lasting.environment.retain(|name, _| !is_of_job(name));
    lasting
}

fn is_of_job(variable: &str) -> bool {
    variable.starts_with("STINT_")
}

impl Reuse {
    /// Counts another job, and returns the line that gives it to the process.
    fn next_job(&mut self, invocation: &Invocation) -> Vec<u8> {
        let former = std::mem::replace(&mut self.invocation, invocation.clone()).environment;
        let unset = former.into_keys().map(|name| (name, Value::Null));
        let set = invocation
            .environment
            .iter()
            .map(|(name, value)| (name.clone(), value.as_str().into()));
        let variables: Map<_, _> = unset.chain(set).filter(|(name, _)| is_of_job(name)).collect();
        self.jobs += 1;
        format!("{}\n", Value::Object(variables)).into_bytes()
    }
}

impl Warm {
    /// For a process that is about to start, and its standard input.
    pub(super) fn new(
        run: &Run,
        invocation: &Invocation,
        pipes: &Pipes,
    ) -> io::Result<(Self, OwnedFd)> {
        let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
        ours.set_nonblocking(true)?;
        let reuse = Reuse {
            action_name: run.job.spec.action.clone(),
            action: Arc::clone(&run.action),
            invocation: invocation.clone(),
            pipes: pipes.try_clone()?,
            jobs: 1,
        };
        let warm = Self {
            reuse: Some(reuse),
            notes: Arc::clone(&run.context.notes),
            socket: UnixStream::from_std(ours)?,
            unsent: Vec::new(),
            heard: Vec::new(),
            turn: Turn::Working,
        };
        Ok((warm, theirs.into()))
    }

    pub(super) fn save(&self, files: &mut Files) -> io::Result<format::Warm> {
        let turn = match self.turn {
            Turn::Working => format::Turn::Working,
            Turn::Answered => format::Turn::Answered,
            Turn::Silent => format::Turn::Silent,
            Turn::Deaf => format::Turn::Deaf,
        };
        let (unsent, heard) = (self.unsent.clone(), self.heard.clone());
        Ok(format::Warm { socket: files.add(&self.socket)?, unsent, heard, turn })
    }

    pub(super) fn restore(
        context: &Context,
        saved: format::Warm,
        files: &mut Files,
    ) -> io::Result<Self> {
        let format::Warm { socket, unsent, heard, turn } = saved;
        let turn = match turn {
            format::Turn::Working => Turn::Working,
            format::Turn::Answered => Turn::Answered,
            format::Turn::Silent => Turn::Silent,
            format::Turn::Deaf => Turn::Deaf,
        };
        let socket = UnixStream::from_std(files.take(socket)?.into())?;
        Ok(Self { reuse: None, notes: Arc::clone(&context.notes), socket, unsent, heard, turn })
    }

    /// The exit code of its job, or what it says in its place. Waits for ever if it says nothing, or if the
    /// process is no warm one. Nothing is lost if this is dropped.
    pub(super) async fn answer(warm: Option<&mut Self>) -> Result<u8, String> {
        if let Some(warm) = warm.filter(|warm| warm.turn == Turn::Working) {
            warm.turn = warm.exchange().await.unwrap_or(Turn::Deaf);
            if warm.turn == Turn::Answered {
                return warm.code();
            }
        }
        std::future::pending().await
    }

    async fn exchange(&mut self) -> io::Result<Turn> {
        while !self.unsent.is_empty() {
            let count = self.socket.write(&self.unsent).await?;
            self.unsent.drain(..count);
        }
        while !self.heard.contains(&b'\n') && self.heard.len() < WARM_ANSWER_BYTES_MAX {
            if self.socket.read_buf(&mut self.heard).await? == 0 {
                return Ok(Turn::Silent);
            }
        }
        Ok(Turn::Answered)
    }

    fn code(&self) -> Result<u8, String> {
        let text = String::from_utf8_lossy(&self.heard);
        text.trim().parse().map_err(|_| {
            format!("its warm process answered {text:?}: write one exit code, 0 to 255, on a line")
        })
    }

    /// Whether it has done its job, and may do one more.
    pub(super) fn takes_another(&self) -> bool {
        let has_jobs_left = |reuse: &Reuse| reuse.jobs < reuse.action.reuse;
        self.turn == Turn::Answered
            && self.code().is_ok()
            && self.reuse.as_ref().is_some_and(has_jobs_left)
    }

    /// Whether it has ended without reading its job, so that its exit code says nothing of that. The kernel
    /// tells of a socket that was closed with something in it.
    pub(super) fn has_missed_its_job(&self) -> bool {
        self.turn == Turn::Deaf
            || !self.unsent.is_empty()
            || matches!(socket_error(&self.socket), Ok(Err(_)))
    }
}
