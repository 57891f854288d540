//! Starts an application's command without a job, and reads its description. The protocol is in
//! `docs/reference/applications.md`.
//!
//! The process is guarded like a run. If it can fork, it stays as the preloaded process, so the code is loaded once.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use stint_declare::Action;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::unix::pipe::Receiver;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::handover::format::HeldBytes;
use crate::host::wait::blocking;
use crate::limits::{
    CODE_ERROR_CHARS_MAX, CODE_LOAD_TIMEOUT, CODE_LOADS_AT_ONCE_MAX, CODE_OUTPUT_BYTES_MAX,
    CODE_OUTPUT_WAIT, DESCRIPTION_BYTES_MAX, WARM_EXIT_TIMEOUT,
};
use crate::output::mask::Mask;
use crate::output::{Pipes, pipes};
use crate::run::invocation::Invocation;
use crate::run::jobless::{self, Jobless};
use crate::run::preload::{self, Forker, Preloaded};
use crate::run::warm::{Origin, PRELOADED};
use crate::run::{Context, launch};

/// The variable that asks a process for its description.
const VARIABLE: &str = "STINT_DESCRIBE";

static LOADS: Semaphore = Semaphore::const_new(CODE_LOADS_AT_ONCE_MAX);

/// A program's description of itself.
#[derive(Debug, Deserialize)]
pub(super) struct Description {
    /// `None` accepts every action, and an action without names accepts any parameters.
    pub(super) actions: Option<BTreeMap<String, Option<ParameterNames>>>,
    /// The words that the code has for the `code_needs` of each action.
    #[serde(default)]
    pub(super) has: BTreeMap<String, BTreeSet<String>>,
    /// Whether the code reads its parameters from a file if they do not fit its environment.
    #[serde(default)]
    pub(super) large_values: bool,
    #[serde(default)]
    pub(super) files: Vec<PathBuf>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct ParameterNames {
    pub(super) required: BTreeSet<String>,
    pub(super) optional: BTreeSet<String>,
}

impl ParameterNames {
    pub(super) fn contains(&self, name: &str) -> bool {
        self.required.contains(name) || self.optional.contains(name)
    }
}

/// A process that is loading its code. Dropping it retires the process.
struct Loader {
    process: Arc<Preloaded>,
    socket: UnixStream,
    pipes: Pipes,
}

/// Returns the description, or the reason why there is none. Cancel safe.
pub(super) async fn run(context: &Context, action: &Arc<Action>) -> Result<Description, String> {
    let _permit = LOADS.acquire().await;
    // The process belongs to no job, even if a job has asked for it.
    let context = &mut context.clone();
    context.workspace = None;
    let starting = {
        let context = context.clone();
        let action = Arc::clone(action);
        move || {
            let (invocation, mask) = jobless::resolve(&context, &action)?;
            let loader = start(&context, &action, invocation).map_err(|error| error.to_string())?;
            Ok::<_, String>((loader, mask))
        }
    };
    let (Loader { process, socket, pipes }, mask) = blocking(starting).await?;
    let mut tails = [Vec::new(), Vec::new()];
    let reply = {
        let [out, err] = &mut tails;
        let mut reading = Box::pin(async {
            tokio::join!(read_tail(Some(pipes.out), &mask, out), read_tail(pipes.err, &mask, err));
        });
        let replying = read_reply(socket, preload::is_enabled(context, action));
        let mut replying = Box::pin(timeout(CODE_LOAD_TIMEOUT, replying));
        tokio::select! {
            () = &mut reading => replying.await,
            reply = &mut replying => {
                // A program may close its socket before it prints the reason.
                let wait = if matches!(reply, Ok(Ok(_))) { CODE_OUTPUT_WAIT } else { WARM_EXIT_TIMEOUT };
                timeout(wait, reading).await.ok();
                reply
            }
        }
    };
    let reply = reply.map_err(|_| format!("no answer after {} s", CODE_LOAD_TIMEOUT.as_secs()))?;
    let (description, can_fork) = reply.map_err(|error| {
        let output = String::from_utf8_lossy(&tails.concat()).into_owned();
        tracing::warn!(output, "a program did not describe its application");
        // Node.js and Go print a stack after the error.
        let mut lines =
            output.lines().filter(|line| line.starts_with(|c: char| !c.is_whitespace()));
        let last = lines.clone().rfind(|line| line.contains(": ")).or_else(|| lines.next_back());
        let reason = match last {
            Some(line) if error.kind() == io::ErrorKind::UnexpectedEof => line.to_owned(),
            Some(_) | None => mask.text(&error.to_string()),
        };
        reason.chars().filter(|c| !c.is_control()).take(CODE_ERROR_CHARS_MAX).collect::<String>()
    })?;
    if can_fork && let Some(forker) = &process.forker {
        *forker.load_output.lock() = tails;
        let disconnect_timeout = action.offer().disconnect_timeout(None);
        context
            .supply("", action, disconnect_timeout.map_or_default(Duration::from))
            .share(context, &process);
    }
    Ok(description)
}

/// Starts the process under a guardian. Blocks.
fn start(context: &Context, action: &Arc<Action>, invocation: Invocation) -> io::Result<Loader> {
    let (Context { records, program, .. }, run_id) = (context, jobless::new_run_id()?);
    let mut launch =
        launch::for_process(invocation.clone(), run_id.lease, &records.cgroups, program)
            .map_err(io::Error::other)?;
    launch.environment.insert(VARIABLE.to_owned(), "1".to_owned());
    if preload::is_enabled(context, action) {
        launch.environment.insert(preload::VARIABLE.to_owned(), "1".to_owned());
        launch.cgroup = preload::parent_cgroup(context, action, run_id.lease);
    }
    let Jobless { guardian, socket, pipes } = jobless::start(context, action, run_id, launch)?;
    let origin = Origin::new(context, action, guardian.disconnect_timeout, invocation);
    let forker =
        socket.try_clone().map(|it| Forker::new(origin, it.into(), guardian.process.guardian()));
    Ok(Loader { process: Preloaded::new(context, guardian, forker.ok()), socket, pipes })
}

/// Returns the description, and whether the process offers forks.
async fn read_reply(socket: UnixStream, may_fork: bool) -> io::Result<(Description, bool)> {
    let socket = tokio::net::UnixStream::from_std(socket)?;
    let mut reader = BufReader::new(socket.take(DESCRIPTION_BYTES_MAX));
    let mut line = Vec::new();
    if reader.read_until(b'\n', &mut line).await? == 0 {
        let reason = "the program exited without a description";
        return Err(io::Error::new(io::ErrorKind::UnexpectedEof, reason));
    }
    let description = serde_json::from_slice(&line)
        .map_err(|error| io::Error::other(format!("its description is invalid: {error}")))?;
    line.clear();
    if may_fork {
        reader.read_until(b'\n', &mut line).await?;
    }
    Ok((description, line == PRELOADED))
}

/// Keeps the masked end of a pipe's data in `tail`, until the pipe closes.
async fn read_tail(pipe: Option<Arc<Receiver>>, mask: &Mask, tail: &mut Vec<u8>) {
    let Some(pipe) = pipe else { return };
    let mut held = HeldBytes::default();
    let mut chunk = vec![0; CODE_OUTPUT_BYTES_MAX];
    let mut keep = |bytes: Vec<u8>| {
        tail.extend(bytes);
        tail.drain(..tail.len().saturating_sub(CODE_OUTPUT_BYTES_MAX));
    };
    while let Ok(count @ 1..) = pipes::read(&pipe, &mut chunk).await {
        keep(mask.push(&mut held, chunk.get(..count).unwrap_or_default()));
    }
    keep(mask.finish(held, &[]));
}
