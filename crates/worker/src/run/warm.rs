//! Warm processes, which run one job after another to save their startup time.
//!
//! The first job starts normally, so a program that does not know the protocol just exits. Standard input is
//! a socket, where the process writes each job's exit code and reads the next job's variables. It keeps the
//! guardian, run record and cgroup of its first job, and is fenced like any other run.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use rustix::net::sockopt::socket_error;
use serde_json::{Map, Value};
use stint_core::ActionName;
use stint_declare::Action;
use stint_guardian::wire::Order;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;

use super::handle::{Descendants, clean_up};
use super::start::Guardian;
use super::{Context, RunInputs};
use crate::handover::Files;
use crate::handover::format::{self, WarmState};
use crate::host::orphans::RunRecords;
use crate::limits::WARM_REPLY_BYTES_MAX;
use crate::output::Pipes;
use crate::run::handle::OrderSink as _;
use crate::run::invocation::Invocation;

/// The variable that tells a process that it may be reused.
pub(crate) const VARIABLE: &str = "STINT_REUSE";

/// The worker's connection to a warm process.
pub(crate) struct Warm {
    /// `None` after an upgrade: the process finishes its job and gets no other.
    reuse: Option<Reuse>,
    records: Arc<RunRecords>,
    socket: UnixStream,
    unsent: Vec<u8>,
    received: Vec<u8>,
    state: WarmState,
}

/// The state needed to give a warm process another job.
struct Reuse {
    action_name: ActionName,
    action: Arc<Action>,
    /// The invocation of its last job.
    invocation: Invocation,
    /// The output pipes. Each job reads from duplicates of them.
    pipes: Pipes,
    /// The number of jobs that the process has been given.
    jobs: u32,
}

/// Gives the job to an idle warm process of its action, if one matches.
pub(crate) fn resume(run: &RunInputs, invocation: &Invocation) -> Option<(Guardian, Warm, Pipes)> {
    loop {
        let is_same_action = |reuse: &Reuse| reuse.action_name == run.job.spec.action;
        let (guardian, mut warm) =
            run.context.warm.take(|(_, warm)| warm.reuse.as_ref().is_some_and(is_same_action))?;
        if let Some(reuse) = &mut warm.reuse
            && reuse.action == run.action
            && guardian.disconnect_timeout == super::disconnect_timeout(&run.attempt)
            && without_job_variables(&reuse.invocation) == without_job_variables(invocation)
            && guardian.process.is_unchanged()
            && let Ok(pipes) = reuse.pipes.try_clone()
        {
            warm.unsent = reuse.next_job(invocation);
            warm.received.clear();
            warm.state = WarmState::Working;
            guardian.process.link().send_order(&Order::Resume);
            return Some((guardian, warm, pipes));
        }
        end((guardian, warm));
    }
}

/// Kills an idle warm process in the background. That is safe because its record stays until it is gone, and
/// a new epoch starts only when no records are left.
pub(crate) fn end((guardian, warm): (Guardian, Warm)) {
    guardian.process.kill();
    tokio::spawn(clean_up(guardian.process, Descendants::Ending, warm.records, guardian.run_id));
}

/// Returns the invocation without per-job variables. It still changes when a secret does.
fn without_job_variables(invocation: &Invocation) -> Invocation {
    let mut common = invocation.clone();
    common.environment.retain(|name, _| !is_job_variable(name));
    common
}

fn is_job_variable(variable: &str) -> bool {
    variable.starts_with("STINT_")
}

impl Reuse {
    /// Counts another job, and returns the line that gives it to the process.
    fn next_job(&mut self, invocation: &Invocation) -> Vec<u8> {
        let previous = std::mem::replace(&mut self.invocation, invocation.clone()).environment;
        let unset = previous.into_keys().map(|name| (name, Value::Null));
        let set = invocation
            .environment
            .iter()
            .map(|(name, value)| (name.clone(), value.as_str().into()));
        let variables: Map<_, _> =
            unset.chain(set).filter(|(name, _)| is_job_variable(name)).collect();
        self.jobs += 1;
        format!("{}\n", Value::Object(variables)).into_bytes()
    }
}

impl Warm {
    /// Creates the connection for a new process, and returns its standard input too.
    pub(crate) fn new(
        run: &RunInputs,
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
            records: Arc::clone(&run.context.records),
            socket: UnixStream::from_std(ours)?,
            unsent: Vec::new(),
            received: Vec::new(),
            state: WarmState::Working,
        };
        Ok((warm, theirs.into()))
    }

    pub(crate) fn save(&self, files: &mut Files) -> io::Result<format::Warm> {
        let (unsent, received) = (self.unsent.clone(), self.received.clone());
        Ok(format::Warm { socket: files.add(&self.socket)?, unsent, received, state: self.state })
    }

    pub(crate) fn restore(
        context: &Context,
        saved: format::Warm,
        files: &mut Files,
    ) -> io::Result<Self> {
        let format::Warm { socket, unsent, received, state } = saved;
        let socket = UnixStream::from_std(files.take(socket)?.into())?;
        Ok(Self {
            reuse: None,
            records: Arc::clone(&context.records),
            socket,
            unsent,
            received,
            state,
        })
    }

    /// Waits for the job's exit code, or an error for an invalid reply. Waits forever if there is no reply or
    /// no warm process. Cancel safe.
    pub(crate) async fn reply(warm: Option<&mut Self>) -> Result<u8, String> {
        if let Some(warm) = warm.filter(|warm| warm.state == WarmState::Working) {
            warm.state = warm.exchange().await.unwrap_or(WarmState::ClosedUnread);
            if warm.state == WarmState::Replied {
                return warm.code();
            }
        }
        std::future::pending().await
    }

    async fn exchange(&mut self) -> io::Result<WarmState> {
        while !self.unsent.is_empty() {
            let count = self.socket.write(&self.unsent).await?;
            self.unsent.drain(..count);
        }
        while !self.received.contains(&b'\n') && self.received.len() < WARM_REPLY_BYTES_MAX {
            if self.socket.read_buf(&mut self.received).await? == 0 {
                return Ok(WarmState::ClosedWithoutReply);
            }
        }
        Ok(WarmState::Replied)
    }

    fn code(&self) -> Result<u8, String> {
        let text = String::from_utf8_lossy(&self.received);
        text.trim().parse().map_err(|_| {
            format!("the warm process answered {text:?}: write one exit code, 0 to 255, on a line")
        })
    }

    /// Returns whether the process has finished its job and may run another.
    pub(crate) fn can_run_another(&self) -> bool {
        let has_jobs_left = |reuse: &Reuse| reuse.jobs < reuse.action.reuse;
        self.state == WarmState::Replied
            && self.code().is_ok()
            && self.reuse.as_ref().is_some_and(has_jobs_left)
    }

    /// Returns whether the process exited without reading its job, in which case its exit code is not the
    /// job's. The kernel reports an error when a socket is closed with unread data.
    pub(crate) fn has_missed_its_job(&self) -> bool {
        self.state == WarmState::ClosedUnread
            || !self.unsent.is_empty()
            || matches!(socket_error(&self.socket), Ok(Err(_)))
    }
}
