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

use super::Run;
use super::start::Guardian;
use super::watched::{Rest, clear};
use crate::guardian::wire::Order;
use crate::invocation::Invocation;
use crate::limits::WARM_ANSWER_BYTES_MAX;
use crate::orphans::Notes;
use crate::process::{Pipes, Told as _};

/// Tells a process that it may stay.
pub(super) const VARIABLE: &str = "STINT_REUSE";

/// What a worker has of a warm process, beside its guardian.
pub(super) struct Warm {
    action_name: String,
    action: Arc<Action>,
    /// Of its last job.
    invocation: Invocation,
    /// Each job reads from copies of these.
    pipes: Pipes,
    notes: Arc<Notes>,
    socket: UnixStream,
    /// How many jobs it was given.
    jobs: u32,
    unsent: Vec<u8>,
    heard: Vec<u8>,
    turn: Turn,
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
        let (guardian, mut warm) =
            run.context.warm.take(|(_, warm)| warm.action_name == run.job.spec.action)?;
        if warm.action == run.action
            && lasting(&warm.invocation) == lasting(invocation)
            && guardian.process.is_unchanged()
            && let Ok(pipes) = warm.pipes.try_clone()
        {
            warm.give(invocation);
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

impl Warm {
    /// For a process that is about to start, and its standard input.
    pub(super) fn new(
        run: &Run,
        invocation: &Invocation,
        pipes: &Pipes,
    ) -> io::Result<(Self, OwnedFd)> {
        let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
        ours.set_nonblocking(true)?;
        let warm = Self {
            action_name: run.job.spec.action.clone(),
            action: Arc::clone(&run.action),
            invocation: invocation.clone(),
            pipes: pipes.try_clone()?,
            notes: Arc::clone(&run.context.notes),
            socket: UnixStream::from_std(ours)?,
            jobs: 1,
            unsent: Vec::new(),
            heard: Vec::new(),
            turn: Turn::Working,
        };
        Ok((warm, theirs.into()))
    }

    fn give(&mut self, invocation: &Invocation) {
        let former = std::mem::replace(&mut self.invocation, invocation.clone()).environment;
        let unset = former.into_keys().map(|name| (name, Value::Null));
        let set = invocation
            .environment
            .iter()
            .map(|(name, value)| (name.clone(), value.as_str().into()));
        let variables: Map<_, _> = unset.chain(set).filter(|(name, _)| is_of_job(name)).collect();
        self.unsent = format!("{}\n", Value::Object(variables)).into_bytes();
        self.heard.clear();
        self.jobs += 1;
        self.turn = Turn::Working;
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
        self.turn == Turn::Answered && self.code().is_ok() && self.jobs < self.action.reuse
    }

    /// Whether it has ended without reading its job, so that its exit code says nothing of that. The kernel
    /// tells of a socket that was closed with something in it.
    pub(super) fn has_missed_its_job(&self) -> bool {
        self.turn == Turn::Deaf
            || !self.unsent.is_empty()
            || matches!(socket_error(&self.socket), Ok(Err(_)))
    }
}
