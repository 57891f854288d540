//! The parts of a run that all executors share: its inputs, guardian, orders, output and exit status.

use std::cell::RefCell;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rustix::process::Pid;
use stint_core::{Attempt, Exit, ExitCause, Job, Line};
use stint_declare::Action;
use stint_guardian::wire::{self, ProcessExit, Termination};
use tokio::sync::watch;

use crate::host::orphans::RunRecords;
use crate::host::proc::RunId;
use crate::host::wait::blocking;
use crate::limits::STOP_TIMEOUT_DEFAULT;
use crate::output::mask::Mask;
use crate::output::pump::{LeaseLost, OutputSink, Pump};

pub(crate) mod access;
pub(crate) mod code;
pub(crate) mod conclusion;
mod context;
mod directive;
pub(crate) mod disk_share;
pub(crate) mod disk_watch;
mod environment_file;
pub(crate) mod hand_back;
pub(crate) mod handle;
pub(crate) mod input;
pub(crate) mod invocation;
pub(crate) mod isolate;
pub(crate) mod jobless;
pub(crate) mod kept;
pub(crate) mod late_start;
pub(crate) mod launch;
pub(crate) mod lease;
pub(crate) mod orders;
pub(crate) mod parking;
pub(crate) mod pool;
pub(crate) mod preload;
pub(crate) mod rate_limits;
pub(crate) mod reserves;
pub(crate) mod result;
pub(crate) mod retire;
mod running;
pub(crate) mod secrets;
pub(crate) mod start;
pub(crate) mod stop;
pub(crate) mod supply;
pub(crate) mod warm;
pub(crate) mod workspace;

use conclusion::{Conclusion, ResultStore};
pub(crate) use context::{Context, Report};
use invocation::Invocation;
use lease::Lease;
use orders::Orders;
use result::ResultFile;
pub(crate) use running::Running;
pub(crate) use start::{NotStarted, guard};
use stop::Stop;

/// The inputs of one run.
pub(crate) struct RunInputs {
    pub(crate) context: Context,
    pub(crate) job: Arc<Job>,
    pub(crate) attempt: Attempt,
    pub(crate) action: Arc<Action>,
    /// The variables that let the job submit other jobs and find its workspace.
    pub(crate) access: Vec<(String, String)>,
    /// Set once the run's secrets have been read.
    pub(crate) mask: OnceLock<Mask>,
    /// The first lines of the output. Set once the process has been prepared.
    pub(crate) notes: OnceLock<Vec<String>>,
}

/// A job and the attempt that this worker has claimed.
pub(crate) struct ClaimedJob {
    pub(crate) job: Arc<Job>,
    pub(crate) attempt: Attempt,
}

impl RunInputs {
    pub(crate) fn run_id(&self) -> RunId {
        RunId { lease: self.attempt.lease, job: self.job.id }
    }

    /// Returns the team of the run's action.
    pub(crate) fn team(&self) -> Option<&str> {
        self.context.secrets.scope.team.as_deref()
    }

    pub(crate) fn sink(&self) -> OutputSink {
        let share = self.context.output_shares.of(self.team());
        OutputSink { share, ..OutputSink::of(&self.context.cluster, self.job.id, &self.attempt) }
    }

    /// Checks the operator's rule and resolves the process. Reads the disk.
    pub(crate) fn invocation(&self) -> Result<Invocation, String> {
        let checked = self.context.rule.as_ref().map(|rule| rule.check(&self.action)).transpose();
        let checked = checked.map_err(|why| format!("this worker refuses the action: {why}"))?;
        let secrets = RefCell::new(Vec::from_iter(self.token().cloned()));
        let secret = |name: &str| {
            self.context.secrets.get(name).inspect(|value| secrets.borrow_mut().push(value.clone()))
        };
        let invocation =
            Invocation::new(&self.action, &self.job, &self.attempt, &self.context.passed, &secret);
        self.mask.get_or_init(|| Mask::new(secrets.take()));
        let mut invocation = invocation?;
        if self.action.reuse > 0 || self.action.preloads {
            invocation.note_release(self.context.code_load);
        }
        self.add_variables(&mut invocation);
        if let Some(program) = checked.flatten() {
            invocation.program = program;
        }
        Ok(invocation)
    }

    /// Derives the process from `resolved`, which is that of an earlier job of the same action, without reading the disk.
    /// Returns `None` unless only the variables of the job differ.
    pub(crate) fn invocation_after(
        &self,
        previous: &Self,
        resolved: &Invocation,
    ) -> Option<Invocation> {
        let [old, new] =
            [previous, self].map(|run| {
                let mut invocation =
                    Invocation::of_job(&run.action, &run.job, &run.attempt, &|name| {
                        Ok(name.to_owned())
                    })
                    .ok()?;
                run.add_variables(&mut invocation);
                Some(invocation)
            });
        let (old, new, mut next) = (old?, new?, resolved.clone());
        let names = old.environment.keys().chain(new.environment.keys());
        for name in names.filter(|name| old.environment.get(*name) != new.environment.get(*name)) {
            match new.environment.get(name) {
                _ if !warm::is_job_variable(name) => return None,
                Some(value) => next.environment.insert(name.clone(), value.clone()),
                None => next.environment.remove(name),
            };
        }
        let is_same = old.arguments == new.arguments
            && resolved.account.is_none()
            && previous.context.code_load == self.context.code_load;
        is_same.then(|| {
            let secrets =
                previous.mask().secrets().into_iter().filter(|it| Some(it) != previous.token());
            self.mask.get_or_init(|| Mask::new(secrets.chain(self.token().cloned()).collect()));
            next
        })
    }

    fn token(&self) -> Option<&String> {
        self.access.iter().find(|(name, _)| name == access::TOKEN_VARIABLE).map(|(_, token)| token)
    }

    /// Adds the variables of the job's access.
    fn add_variables(&self, invocation: &mut Invocation) {
        for (name, value) in self.access.iter().cloned() {
            // The action's own variables take precedence.
            invocation.environment.entry(name).or_insert(value);
        }
    }

    /// Returns the mask for the secrets that [`invocation`](Self::invocation) has read.
    pub(crate) fn mask(&self) -> Mask {
        self.mask.get().cloned().unwrap_or_default()
    }

    /// Runs `work` with this run on a blocking thread.
    pub(crate) async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> T {
        let run = Arc::clone(self);
        blocking(move || work(&run)).await
    }
}

/// Collects the result of a finished run and flushes its output, with `note` as the last line. Returns `None`
/// if the lease is lost meanwhile.
pub(crate) async fn conclude(
    context: &Context,
    run_id: RunId,
    exit: Exit,
    note: Option<String>,
    result_file: ResultFile,
    lines: Lines,
    orders: &mut watch::Receiver<Orders>,
) -> Option<Exit> {
    let (store, secrets) = (ResultStore::of(context), lines.pump.output.mask().clone());
    let needs_disk = result_file.needs_disk();
    let read = move || store.conclude(run_id, exit, note, result_file, &secrets);
    let read = async { if needs_disk { blocking(read).await } else { read() } };
    let Conclusion { exit, note, result, encoding } =
        orders::unless_lease_lost(read, orders).await.ok()?;
    context.report(run_id.lease, |report| {
        (report.result, report.result_encoding) = (result.or(report.result.take()), encoding);
    });
    lines.flush(context, note, orders).await.ok().map(|()| exit)
}

/// The outcome of a run, according to its guardian.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RunOutcome {
    Ended(ProcessExit),
    /// The run could not start, for this reason.
    Failed(String),
    /// The guardian could not prepare the run, for this reason.
    NotReady(String),
    /// The guardian did not report an outcome.
    Lost,
}

impl RunOutcome {
    /// Returns the outcome for an exit code that a container engine or a warm process reported.
    pub(crate) fn of_code(code: i32, stop: &Stop) -> Self {
        let (termination, was_signaled) = (Termination::Code(code), stop.cause() != ExitCause::Own);
        Self::Ended(ProcessExit { termination, was_signaled, is_expired: false })
    }

    /// Handles a guardian's report, and returns the outcome if it ends the run.
    pub(crate) fn of_report(
        report: Option<wire::Report>,
        records: &RunRecords,
        run_id: RunId,
    ) -> Option<Self> {
        use wire::Report;
        match report {
            Some(Report::Started(pid)) => {
                if let Some(pid) = pid {
                    record_leader(records, run_id, pid);
                }
                None
            }
            Some(Report::Failed(reason)) => Some(Self::Failed(reason)),
            Some(Report::NotReady(reason)) => Some(Self::NotReady(reason)),
            Some(Report::Ended(end)) => Some(Self::Ended(end)),
            Some(
                Report::Leftovers(_)
                | Report::Empty
                | Report::Paused(_)
                | Report::OutOfMemory
                | Report::Fenced
                | Report::Unfenced(_)
                | Report::Used(_),
            ) => None,
            Some(Report::Gone | Report::Reusable) | None => Some(Self::Lost),
        }
    }

    /// Returns whether lease expiry killed the run, through its guardian or the kill timer.
    pub(crate) fn is_expired(&self, lease: &Lease) -> bool {
        match self {
            Self::Ended(end) => end.is_expired,
            Self::Failed(_) | Self::NotReady(_) => false,
            Self::Lost => lease.may_have_killed(),
        }
    }
}

/// Records the first process of a run.
pub(crate) fn record_leader(records: &RunRecords, run_id: RunId, pid: Pid) {
    if let Err(error) = records.record_leader(run_id, pid) {
        // The process can still be found by its guardian and its run ID.
        tracing::warn!(job = %run_id.job, %error, "cannot record a run's PID");
    }
}

/// Shells report death by signal as this plus the signal number.
pub(crate) const SIGNALED: i32 = 128;
pub(crate) const SIGKILL: i32 = 9;

/// Converts an outcome to an exit. The exit is attributed to the job unless the worker had signaled it.
pub(crate) fn exit(outcome: RunOutcome, stop: &Stop) -> Exit {
    let ProcessExit { termination, was_signaled, .. } = match outcome {
        RunOutcome::Ended(end) => end,
        RunOutcome::Failed(reason) | RunOutcome::NotReady(reason) => {
            return could_not_start(reason);
        }
        RunOutcome::Lost if stop.cause() == ExitCause::Own => {
            let reason = "the job started, but its exit status is unknown: its guardian was killed, which killed the job";
            return could_not_start(reason.to_owned());
        }
        RunOutcome::Lost => ProcessExit {
            termination: Termination::Signal(SIGKILL),
            was_signaled: true,
            is_expired: false,
        },
    };
    let cause = if was_signaled { stop.cause() } else { ExitCause::Own };
    match termination {
        Termination::Code(code) => Exit { cause, code, signal: None },
        Termination::Signal(signal) => {
            Exit { cause, code: SIGNALED + signal, signal: Some(signal) }
        }
    }
}

/// A run's output pump and its result.
pub(crate) struct Lines {
    pub(crate) pump: Box<Pump>,
    /// The pump's result, once it has finished.
    end: Option<Result<(), LeaseLost>>,
}

impl Lines {
    pub(crate) fn new(pump: Pump) -> Self {
        Self { pump: Box::new(pump), end: None }
    }

    /// Drives the pump, and returns only if an append shows that the lease is lost. Returns at most once.
    pub(crate) async fn lost(&mut self) -> LeaseLost {
        if self.end.is_none() {
            let end = self.pump.run().await;
            self.end = Some(end);
            if let Err(lost) = end {
                return lost;
            }
        }
        std::future::pending().await
    }

    /// Drives the pump until `work` completes.
    pub(crate) async fn during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        tokio::select! {
            done = &mut work => return done,
            LeaseLost = self.lost() => {}
        }
        work.await
    }

    /// Appends the remaining lines and then `last`, unless the lease is lost first. The last few are left in `context`,
    /// for the report of the result.
    pub(crate) async fn flush(
        mut self,
        context: &Context,
        last: Option<Line>,
        orders: &mut watch::Receiver<Orders>,
    ) -> Result<(), LeaseLost> {
        if let Some(end) = self.end {
            return end;
        }
        self.pump.close(last);
        orders::unless_lease_lost(self.pump.run(), orders).await??;
        context.report(self.pump.sink().run_id.lease, |report| {
            report.output = self.pump.last_lines.take().map(Box::new);
            report.error_line = self.pump.error_line.take();
        });
        Ok(())
    }
}

/// Returns the time until the job gets SIGTERM. A zero deadline means none, and overrides the action's
/// default.
pub(crate) fn deadline(job: &Job) -> Option<Duration> {
    job.spec
        .deadline
        .as_ref()
        .map(|deadline| deadline.span().into())
        .filter(|time: &Duration| !time.is_zero())
}

/// Returns how long this run may outlive its worker's lease. Only the committed attempt decides that.
pub(crate) fn disconnect_timeout(attempt: &Attempt) -> Duration {
    Duration::from(attempt.traits.disconnect_timeout.unwrap_or_default())
}

pub(crate) fn stop_timeout(job: &Job) -> Duration {
    job.spec.stop_timeout.as_ref().map_or(STOP_TIMEOUT_DEFAULT, |timeout| timeout.span().into())
}

pub(crate) fn could_not_start(reason: String) -> Exit {
    Exit { cause: ExitCause::CouldNotStart(reason), code: 0, signal: None }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;
    use crate::run::stop::Due;

    #[test]
    fn an_unsignaled_process_keeps_its_own_exit() {
        let now = Instant::now();
        let mut stop = Stop::new(now, Some(Duration::ZERO), Duration::ZERO);
        assert_eq!(stop.due(now), Due::Terminate);
        let end = |termination, was_signaled| {
            RunOutcome::Ended(ProcessExit { termination, was_signaled, is_expired: false })
        };
        for (end, cause, code, signal) in [
            (end(Termination::Code(3), false), ExitCause::Own, 3, None),
            (end(Termination::Code(3), true), ExitCause::Deadline, 3, None),
            (end(Termination::Signal(15), true), ExitCause::Deadline, 143, Some(15)),
            (end(Termination::Signal(11), false), ExitCause::Own, 139, Some(11)),
            (RunOutcome::Lost, ExitCause::Deadline, 137, Some(9)),
        ] {
            assert_eq!(exit(end.clone(), &stop), Exit { cause, code, signal }, "{end:?}");
        }
        let left_alone = Stop::new(now, None, Duration::ZERO);
        assert!(matches!(exit(RunOutcome::Lost, &left_alone).cause, ExitCause::CouldNotStart(_)));
    }

    #[test]
    fn a_guardian_lost_at_lease_expiry_has_no_result() {
        let lease = Lease::simulated();
        lease.begin(lease.now().plus(Duration::from_mins(1)));
        assert!(!RunOutcome::Lost.is_expired(&lease));
        lease.end();
        assert!(RunOutcome::Lost.is_expired(&lease));
    }
}
