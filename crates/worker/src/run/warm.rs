//! Warm processes, which run one job after another to save their startup time.
//!
//! The first job starts normally, so a program that does not know the protocol just exits. Standard input is
//! a socket, where the process writes each job's exit code and reads the next job's variables. It keeps the
//! guardian, run record and cgroup of its first job, and is fenced like any other run.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rustix::net::sockopt::socket_error;
use stint_core::ActionName;
use stint_declare::Action;
use stint_guardian::wire::Order;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::task::JoinSet;

use super::retire::Retiring;
use super::start::Guardian;
use super::{Context, RunInputs};
use crate::handover::Files;
use crate::handover::format::{self, WarmState};
use crate::host::proc;
use crate::limits::{INLINE_RESULT_BYTES_MAX, WARM_REPLY_BYTES_MAX};
use crate::output::Pipes;
use crate::run::handle::OrderSink as _;
use crate::run::invocation::Invocation;

/// The variable that tells a process that it may be reused.
pub(crate) const VARIABLE: &str = "STINT_REUSE";

/// The variable with the size of the largest result that a process may put in its reply, instead of the file.
pub(crate) const INLINE_VARIABLE: &str = "STINT_INLINE_RESULT_BYTES";

/// The variable that asks a process to send [`READY`] before its first job, and to wait for a newline or [`SKIP`].
pub(crate) const READY_VARIABLE: &str = "STINT_READY";

/// The reply of a process that has loaded its code.
const READY: &[u8] = b"ready\n";

/// The order not to run the first job, and the reply to it.
const SKIP: &[u8] = b"skip\n";

/// The reply of a process that has loaded its code and can fork.
pub(super) const PRELOADED: &[u8] = b"preloaded\n";

/// The worker's connection to a process that is warm, preloading or forked.
pub(crate) struct Warm {
    /// `None` after an upgrade: the process finishes its job and gets no other.
    reuse: Option<Reuse>,
    retiring: Arc<Retiring>,
    socket: UnixStream,
    unsent: Vec<u8>,
    /// The task that decides whether the first job begins, if any. `unsent` waits for it.
    pub(crate) may_begin: JoinSet<bool>,
    received: Vec<u8>,
    state: WarmState,
}

/// The state needed to give a warm process another job.
struct Reuse {
    action_name: ActionName,
    origin: Origin,
    /// The output pipes.
    pipes: Pipes,
    /// The number of jobs that the process has been given.
    jobs: u32,
    /// The newest PID on the host before the current job, if that is known and the job is not the first.
    last_pid: Option<u32>,
}

/// The settings that a process has started with.
pub(crate) struct Origin {
    team: Option<String>,
    action: Arc<Action>,
    disconnect_timeout: Duration,
    workspace: Option<PathBuf>,
    /// The invocation of its last job.
    pub(crate) invocation: Invocation,
}

impl Origin {
    pub(crate) fn new(
        context: &Context,
        action: &Arc<Action>,
        disconnect_timeout: Duration,
        invocation: Invocation,
    ) -> Self {
        let (team, workspace) = (context.secrets.scope.team.clone(), context.workspace.clone());
        Self { team, action: Arc::clone(action), disconnect_timeout, workspace, invocation }
    }

    pub(crate) fn of(run: &RunInputs, invocation: Invocation) -> Self {
        Self::new(&run.context, &run.action, super::disconnect_timeout(&run.attempt), invocation)
    }

    /// Returns whether a new process for this run would get the same settings.
    pub(crate) fn fits(&self, run: &RunInputs, invocation: &Invocation) -> bool {
        (self.is_shared_with(run) || self.action == run.action)
            && self.disconnect_timeout == super::disconnect_timeout(&run.attempt)
            && without_job_variables(&self.invocation) == without_job_variables(invocation)
    }

    fn is_shared_with(&self, run: &RunInputs) -> bool {
        self.action.shares_processes_with(&run.action)
            && self.team.as_deref() == run.team()
            && self.disconnect_timeout == super::disconnect_timeout(&run.attempt)
    }
}

/// Takes an idle warm process of the job's action or application.
pub(crate) fn take_idle(run: &RunInputs) -> Option<(Guardian, Warm)> {
    let is_own = |it: &Reuse| {
        (it.action_name == run.job.spec.action || it.origin.is_shared_with(run))
            && it.origin.workspace == run.context.workspace
    };
    run.context.warm.take(|(_, warm)| warm.reuse.as_ref().is_some_and(is_own))
}

/// Gives the job to an idle warm process, or retires the process if it does not match.
pub(crate) fn resume(
    run: &RunInputs,
    invocation: &Invocation,
    (guardian, mut warm): (Guardian, Warm),
) -> Option<(Guardian, Warm, Pipes)> {
    if let Some(reuse) = &mut warm.reuse
        && reuse.origin.fits(run, invocation)
        && guardian.process.is_unchanged()
    {
        reuse.last_pid = proc::last_pid();
        let (line, pipes) = (reuse.next_job(invocation.clone()), reuse.pipes.clone());
        warm.send(line);
        guardian.process.link().send_order(&Order::Resume);
        run.context.roots.insert(run.attempt.lease, guardian.process.guardian());
        return Some((guardian, warm, pipes));
    }
    retire((guardian, warm));
    None
}

/// Closes the input of an idle warm process, and lets it exit in the background.
pub(crate) fn retire((guardian, warm): (Guardian, Warm)) {
    warm.retiring.add(guardian, warm.reuse.map(|reuse| reuse.pipes));
}

/// Returns the invocation without per-job variables. It still changes when a secret or a hidden path does.
fn without_job_variables(invocation: &Invocation) -> impl PartialEq {
    let Invocation {
        name,
        program,
        arguments,
        environment,
        working_dir,
        account,
        confinement,
        isolation,
        release,
    } = invocation;
    let common: Vec<_> = environment.iter().filter(|(name, _)| !is_job_variable(name)).collect();
    (name, program, arguments, common, working_dir, account, confinement, isolation, release)
}

pub(super) fn is_job_variable(variable: &str) -> bool {
    variable.starts_with("STINT_")
}

impl Reuse {
    /// Counts another job, and returns the line that gives it to the process.
    fn next_job(&mut self, invocation: Invocation) -> Vec<u8> {
        let previous = std::mem::replace(&mut self.origin.invocation, invocation).environment;
        let unset = previous.keys().map(|name| (name, None));
        let set =
            self.origin.invocation.environment.iter().map(|(name, value)| (name, Some(value)));
        let variables: BTreeMap<_, _> =
            unset.chain(set).filter(|(name, _)| is_job_variable(name)).collect();
        let mut line = serde_json::to_vec(&variables).expect("the keys are text");
        line.push(b'\n');
        self.jobs += 1;
        line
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
            origin: Origin::of(run, invocation.clone()),
            pipes: pipes.clone(),
            jobs: 1,
            last_pid: None,
        };
        let warm = Self {
            reuse: Some(reuse),
            retiring: Arc::clone(&run.context.retiring),
            socket: UnixStream::from_std(ours)?,
            unsent: Vec::new(),
            may_begin: JoinSet::new(),
            received: Vec::new(),
            state: WarmState::Working,
        };
        Ok((warm, theirs.into()))
    }

    /// Like [`new`](Self::new), for a process that has the variables of `inherited` and reads its first job.
    pub(crate) fn forked(
        run: &RunInputs,
        inherited: &Invocation,
        invocation: &Invocation,
        pipes: &Pipes,
    ) -> io::Result<(Self, OwnedFd)> {
        let (mut warm, input) = Self::new(run, inherited, pipes)?;
        if let Some(reuse) = &mut warm.reuse {
            reuse.jobs = 0;
            warm.unsent = reuse.next_job(invocation.clone());
        }
        Ok((warm, input))
    }

    /// Returns the invocation of the process's last job.
    pub(crate) fn invocation(&self) -> Option<&Invocation> {
        self.reuse.as_ref().map(|reuse| &reuse.origin.invocation)
    }

    /// Gives the next job to a process that has not been stopped, and returns its pipes.
    pub(crate) fn proceed(&mut self, invocation: Invocation) -> Option<Pipes> {
        let reuse = self.reuse.as_mut()?;
        let (line, pipes) = (reuse.next_job(invocation), reuse.pipes.clone());
        self.send(line);
        Some(pipes)
    }

    /// Returns whether the job certainly has left no process behind, because none was created.
    pub(crate) fn is_alone(&self) -> bool {
        self.reuse
            .as_ref()
            .and_then(|reuse| reuse.last_pid)
            .is_some_and(|pid| Some(pid) == proc::last_pid())
    }

    pub(crate) fn clone_socket(&self) -> io::Result<OwnedFd> {
        self.socket.as_fd().try_clone_to_owned()
    }

    pub(crate) fn has_replied(&self) -> bool {
        self.state == WarmState::Replied
    }

    /// Returns whether the reply says that the code is loaded, instead of ending the job.
    pub(crate) fn has_loaded(&self) -> bool {
        self.received == PRELOADED || self.is_ready()
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.received == READY
    }

    pub(crate) fn has_skipped(&self) -> bool {
        self.received == SKIP
    }

    /// Tells a process that is ready to wait for another job instead.
    pub(crate) fn skip_first_job(&mut self) {
        self.may_begin = JoinSet::new();
        self.send(SKIP.to_vec());
    }

    /// Tells a process that has loaded to run its job itself.
    pub(crate) fn begin_first_job(&mut self) {
        self.send(b"\n".to_vec());
    }

    fn send(&mut self, line: Vec<u8>) {
        (self.unsent, self.state) = (line, WarmState::Working);
        self.received.clear();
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
            retiring: Arc::clone(&context.retiring),
            socket,
            unsent,
            may_begin: JoinSet::new(),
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
        if self.may_begin.join_next().await.is_some_and(|it| !it.unwrap_or(false)) {
            self.skip_first_job();
        }
        while !self.unsent.is_empty() {
            let count = self.socket.write(&self.unsent).await?;
            self.unsent.drain(..count);
        }
        while !self.received.contains(&b'\n') && self.received.len() < self.reply_bytes_max() {
            if self.socket.read_buf(&mut self.received).await? == 0 {
                return Ok(WarmState::ClosedWithoutReply);
            }
        }
        Ok(WarmState::Replied)
    }

    fn reply_bytes_max(&self) -> usize {
        let has_result = self.received.contains(&b'=');
        WARM_REPLY_BYTES_MAX + if has_result { INLINE_RESULT_BYTES_MAX } else { 0 }
    }

    /// Splits a reply that has the form `CODE=RESULT`.
    fn code_and_result(&self) -> Option<(u8, &str)> {
        let line = str::from_utf8(&self.received).ok()?.strip_suffix('\n')?;
        let (code, result) = line.split_once('=')?;
        (result.len() <= INLINE_RESULT_BYTES_MAX).then_some((code.parse().ok()?, result))
    }

    /// Returns the result that the process has put in its reply.
    pub(crate) fn inline_result(&self) -> Option<String> {
        self.code_and_result().map(|(_, result)| result.to_owned())
    }

    fn code(&self) -> Result<u8, String> {
        if self.has_skipped() {
            return Ok(0);
        }
        if let Some((code, _)) = self.code_and_result() {
            return Ok(code);
        }
        let start = self.received.get(..WARM_REPLY_BYTES_MAX).unwrap_or(&self.received);
        let text = String::from_utf8_lossy(start);
        text.trim().parse().map_err(|_| {
            // A credential that is cut short would not be masked.
            let shown =
                if text.ends_with('\n') { format!("{text:?}") } else { "too much".to_owned() };
            format!("the warm process answered {shown}: write one exit code, 0 to 255, on a line")
        })
    }

    /// Returns whether the process has finished its job and may run another.
    pub(crate) fn can_run_another(&self) -> bool {
        let has_jobs_left = |reuse: &Reuse| reuse.jobs < reuse.origin.action.reuse;
        self.has_replied() && self.code().is_ok() && self.reuse.as_ref().is_some_and(has_jobs_left)
    }

    /// Returns whether the process exited without reading its job, in which case its exit code is not the
    /// job's. The kernel reports an error when a socket is closed with unread data.
    pub(crate) fn has_missed_its_job(&self) -> bool {
        self.state == WarmState::ClosedUnread
            || !self.unsent.is_empty()
            || matches!(socket_error(&self.socket), Ok(Err(_)))
    }
}
