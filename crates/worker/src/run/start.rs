//! Starts a run's guardian and process. Everything here may block on the disk.

use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use stint_core::Exit;
use stint_failpoint::failpoint;
use stint_guardian::Launch;

use super::warm::{self, Warm};
use super::{Context, Run, could_not_start, disconnect_timeout};
use crate::executors::process::{Pipes, Process};
use crate::feasible::service;
use crate::host::proc::RunId;
use crate::run::lease::Subscription;
use crate::run::result::{self, ResultFile};

/// Without a CPU cgroup, runs beyond this many start at the lowest priority. Otherwise they could starve
/// the worker if they all began to compute at once.
const NORMAL_PRIORITY_RUNS_MAX: usize = 32;

/// The lowest CPU priority.
const NICE_MAX: i32 = 19;

/// A guardian that receives the worker's lease renewals.
pub(crate) struct Guardian {
    pub(crate) process: Process,
    /// The run ID of its record. For a warm process, that of its first job.
    pub(super) run_id: RunId,
    pub(super) has_own_pids: bool,
    /// The timeout that is added to the guardian's kill deadline. That deadline never moves earlier, so the
    /// guardian can be reused only for runs with the same timeout.
    pub(super) disconnect_timeout: Duration,
    pub(super) _guarded: Subscription,
}

/// A process that has received its job.
pub(super) struct Started {
    pub(super) guardian: Guardian,
    pub(super) pipes: Pipes,
    pub(super) warm: Option<Warm>,
    pub(super) result_file: ResultFile,
}

/// The reason why a run did not start.
pub(crate) enum NotStarted {
    Failed(String),
    /// The lease has expired.
    LeaseExpired,
}

impl NotStarted {
    pub(super) fn exit(self) -> Option<Exit> {
        match self {
            Self::Failed(reason) => Some(could_not_start(reason)),
            Self::LeaseExpired => None,
        }
    }
}

impl From<String> for NotStarted {
    fn from(reason: String) -> Self {
        Self::Failed(reason)
    }
}

/// Gives the job to a warm process, or to a new one.
pub(super) fn process(run: &Run) -> Result<Started, NotStarted> {
    let Context { lease, records, program, roots, .. } = &run.context;
    let mut invocation = run.invocation().map_err(service::with_sandbox)?;
    let result_file =
        ResultFile::for_process(&records.dir, run.attempt.lease, invocation.account.as_ref())?;
    invocation.environment.insert(result::VARIABLE.to_owned(), result_file.path());
    if !lease.may_start(run.attempt.lease) {
        return Err(NotStarted::LeaseExpired);
    }
    let is_reused = run.action.reuse > 0;
    if is_reused {
        invocation.environment.insert(warm::VARIABLE.to_owned(), "1".to_owned());
        if let Some((guardian, warm, pipes)) = warm::resume(run, &invocation) {
            roots.insert(run.attempt.lease, guardian.process.guardian());
            return Ok(Started { guardian, pipes, warm: Some(warm), result_file });
        }
    }
    let no_files = |error: io::Error| format!("cannot start the guardian process: {error}");
    let (pipes, ends) = Pipes::new(run.action.merges_stderr).map_err(no_files)?;
    let warm = is_reused.then(|| Warm::new(run, &invocation, &pipes));
    let (warm, input) = warm.transpose().map_err(no_files)?.unzip();
    let files: Vec<_> = ends.into_iter().chain(input).collect();
    if !records.cgroups.weighs_cpu() && roots.count() >= NORMAL_PRIORITY_RUNS_MAX {
        invocation.confinement.nice.get_or_insert(NICE_MAX);
    }
    let launch =
        super::launch::for_process(invocation, run.attempt.lease, &records.cgroups, program)?;
    let guardian = guard(run, launch, &files)?;
    roots.insert(run.attempt.lease, guardian.process.guardian());
    Ok(Started { guardian, pipes, warm, result_file })
}

/// Records the run, and hands it to a guardian with its standard streams.
pub(crate) fn guard(
    run: &Run,
    mut launch: Launch,
    files: &[OwnedFd],
) -> Result<Guardian, NotStarted> {
    let (Context { lease, records, .. }, run_id) = (&run.context, run.run_id());
    let disconnect_timeout = disconnect_timeout(&run.attempt);
    let failed = |what: &str, error: io::Error| {
        records.end(run_id.lease);
        NotStarted::Failed(format!("{what}: {error}"))
    };
    failpoint!("worker::run::note")
        .map_err(io::Error::from)
        .and_then(|()| records.begin(run_id))
        .and_then(|()| {
            launch
                .container
                .iter()
                .try_for_each(|container_ref| records.contained(run_id, container_ref))
        })
        .map_err(|error| failed("the worker cannot record the run", error))?;
    let process = failpoint!("worker::run::guardian")
        .map_err(io::Error::from)
        .and_then(|()| spare_or_new(&run.context, &launch, disconnect_timeout))
        .map_err(|error| failed("cannot start the guardian process", error))?;
    // After a crash, this lets the worker find whatever the guardian has started.
    records
        .guarded(run_id, process.guardian())
        .map_err(|error| failed("cannot record the guardian's PID", error))?;
    let (guarded, until) =
        lease.guard(run_id, process.link(), disconnect_timeout).ok_or(NotStarted::LeaseExpired)?;
    launch.until = until;
    // A guardian starts nothing after an incomplete launch.
    failpoint!("worker::run::launch")
        .map_err(io::Error::from)
        .and_then(|()| process.launch(&launch, files))
        .map_err(|error| failed("the guardian is not responding", error))?;
    Ok(Guardian {
        process,
        run_id,
        has_own_pids: launch.has_own_pids,
        disconnect_timeout,
        _guarded: guarded,
    })
}

fn spare_or_new(context: &Context, launch: &Launch, timeout: Duration) -> io::Result<Process> {
    let fits = |spare: &Guardian| {
        launch.container.is_none()
            && spare.has_own_pids == launch.has_own_pids
            && spare.disconnect_timeout == timeout
            && spare.process.is_unchanged()
    };
    context
        .spare
        .take(fits)
        .map_or_else(|| Process::new(&context.program), |spare| Ok(spare.process))
}
