//! Supervises a started process until it ends, including across an upgrade.

use std::sync::Arc;
use std::time::Duration;

use stint_core::{Exit, ExitCause, JobResult, LeaseId, Usage};
use stint_guardian::wire::{ProcessExit, Termination};
use tokio::sync::watch;
use tokio::time::Instant;

use super::fork::{self, Loading};
use super::supervisor::{Interruption, Supervisor};
use crate::handover::Files;
use crate::handover::format::{self, Background};
use crate::host::service;
use crate::output::progress;
use crate::run::hand_back;
use crate::run::handle::{Descendants, Process, Stage, clean_up, release_background};
use crate::run::kept::Idle;
use crate::run::orders::Orders;
use crate::run::parking::ParkPermit;
use crate::run::pool::Generation;
use crate::run::stop::Stop;
use crate::run::supply::Ticket;
use crate::run::warm::{self, Warm};
use crate::run::{Context, RunInputs, RunOutcome, Running, SIGKILL, conclude, exit, late_start};

/// The failure reason for a job that the kernel's OOM killer has killed.
const OUT_OF_MEMORY: &str = "out of memory: the kernel killed the job at the action's `memory` limit, or because the host ran low on memory";

/// The failure reason for a job that the worker has killed to free memory.
const EVICTED: &str =
    "out of memory: the host was running out of memory, so the worker killed its largest job";

const MISSED_JOB: &str = "the warm process exited without reading this job";

/// A process that is running a job.
pub(crate) struct ProcessRun<'a> {
    pub(crate) context: &'a Context,
    pub(crate) running: Running,
    pub(crate) warm: Option<Warm>,
    pub(crate) stop: Stop,
    pub(crate) background: Background,
    pub(crate) ticket: Option<Ticket>,
    /// Set while the first process may still offer forks.
    pub(crate) loading: Option<Box<Loading>>,
    /// Whether the job may return to the queue if it does not start.
    pub(crate) may_hand_back: bool,
    /// `None` after an upgrade.
    pub(crate) inputs: Option<&'a Arc<RunInputs>>,
    /// The earlier jobs of the process that its guardian has not measured.
    pub(crate) earlier: Vec<LeaseId>,
}

/// The state of a run after its first process has exited, or a warm process has replied.
struct Finished {
    outcome: RunOutcome,
    /// Whether the worker still holds the lease.
    has_lease: bool,
    /// Whether lease expiry killed the run.
    is_expired: bool,
    /// `None` for a warm process that waits for another job.
    descendants: Option<Descendants>,
    /// Whether the first process ended without any order from the worker.
    ended_by_itself: bool,
    link: Link,
}

/// The state of a process at the boundary between two jobs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Link {
    None,
    /// It goes on to the next job without being stopped.
    Kept,
    /// It exited after the previous job, and never read this one.
    Broken,
    /// The worker made it skip its first job.
    Skipped,
}

impl Link {
    fn at_reply(warm: Option<&Warm>) -> Self {
        if warm.is_some_and(Warm::has_skipped) { Self::Skipped } else { Self::None }
    }

    fn exit(self, outcome: RunOutcome, stop: &Stop) -> Exit {
        let is_too_late = self == Self::Skipped && stop.cause() == ExitCause::Own;
        if is_too_late { late_start::GIVEN_BACK } else { exit(outcome, stop) }
    }
}

impl Finished {
    /// Returns why the job never started, if its process was gone before that, and not on the worker's order.
    fn lost_before_start(&self, process: &Process) -> Option<&'static str> {
        let is_lost = self.outcome == RunOutcome::Lost
            && self.ended_by_itself
            && process.stage() == Stage::Launched;
        if self.link == Link::Broken {
            Some(MISSED_JOB)
        } else {
            is_lost.then_some(hand_back::LOST_GUARDIAN)
        }
    }
}

impl ProcessRun<'_> {
    /// Returns when the process is gone or waits for another job, and its output is in the log. Returns `None` if
    /// the lease is lost or the run is handed over.
    pub(crate) async fn follow(
        mut self,
        spare_generation: Generation,
        warm_generation: Generation,
        orders: &mut watch::Receiver<Orders>,
    ) -> Option<Exit> {
        let Some(mut finished) = self.wait_until_finished(orders).await else {
            self.running.release();
            return None;
        };
        let out_of_memory = self.take_out_of_memory(&mut finished.outcome).then_some(OUT_OF_MEMORY);
        let unstarted = finished.lost_before_start(&self.running.guardian.process);
        let Self {
            context, running, warm, stop, ticket, may_hand_back, inputs, mut earlier, ..
        } = self;
        let Running { run_id: job_run_id, guardian, mut lines, result_file, input_files } = running;
        let (records, run_id) = (&context.records, guardian.run_id);
        let (mut leftovers, mut reusable, mut staying) = (None, None, None);
        let is_evicted = context.roots.is_evicted(job_run_id.lease);
        let out_of_memory = is_evicted.then_some(EVICTED).or(out_of_memory);
        let measured = guardian.process.measured();
        // Take this now, because a reused guardian may start its next job at once.
        let mut usage = measured.take();
        match finished.descendants {
            None => reusable = warm.map(|warm| (guardian, warm)),
            // Reuse the guardian only if it got no orders, because one still in flight could hit the next
            // run.
            Some(Descendants::Reusable)
                if finished.ended_by_itself && stop.cause() == ExitCause::Own =>
            {
                guardian.end_run(records);
                context.spare.put(spare_generation, guardian);
            }
            Some(Descendants::Staying) => staying = Some(guardian),
            Some(descendants) => {
                leftovers = lines
                    .during(clean_up(guardian.process, descendants, Arc::clone(records), run_id))
                    .await;
                usage = measured.take().or(usage);
            }
        }
        let kept = inputs.filter(|_| finished.link == Link::Kept).zip(Some(input_files));
        // A kill at lease expiry is not the job's result.
        if !finished.has_lease || finished.is_expired {
            return None;
        }
        let unstarted = if let RunOutcome::NotReady(reason) = &finished.outcome {
            Some(hand_back::after_fault(context, job_run_id.job, reason.clone()))
        } else {
            unstarted.map(|reason| {
                hand_back::after_lost_process(context, job_run_id.job, reason, may_hand_back)
            })
        };
        if let Some((exit, note)) = unstarted {
            return conclude(context, job_run_id, exit, note, result_file, lines, orders).await;
        }
        let mut exit = finished.link.exit(finished.outcome, &stop);
        report_usage(context, job_run_id.lease, usage, &mut earlier, out_of_memory);
        let cause = out_of_memory.map(str::to_owned).or_else(|| sandbox_note(&mut exit));
        let note = leftovers.into_iter().chain(cause).reduce(|a, b| format!("{a}; {b}"));
        let exit = conclude(context, job_run_id, exit, note, result_file, lines, orders).await;
        // Release them only now, because the guardian then discards what is in the pipes.
        if let Some(guardian) = staying.filter(|_| exit.is_some()) {
            release_background(guardian.process, records, run_id).await;
        }
        if let Some(lost) = reusable.take_if(|_| exit.is_none()) {
            // The job may run again elsewhere, so its process gets no time to exit.
            lost.0.process.kill();
            warm::retire(lost);
        }
        // Pass the warm process on only now that its pipes are empty.
        if let Some(process) = reusable {
            let idle = Idle { process, generation: warm_generation, ticket, earlier };
            idle.pass_on(context, kept, usage);
        } else if let Some(ticket) = ticket.filter(|_| finished.ended_by_itself) {
            ticket.finish(usage, false);
        }
        exit
    }

    /// Returns whether the OOM killer has ended the run. It may have killed a forked guardian too, which is in the run's
    /// cgroup.
    fn take_out_of_memory(&self, outcome: &mut RunOutcome) -> bool {
        let guardian = &self.running.guardian;
        if !guardian.process.is_forked() {
            return guardian.process.take_out_of_memory();
        }
        let termination = Termination::Signal(SIGKILL);
        let end = match outcome {
            RunOutcome::Ended(end) => *end,
            RunOutcome::Lost => ProcessExit { termination, was_signaled: false, is_expired: false },
            RunOutcome::Failed(_) | RunOutcome::NotReady(_) => return false,
        };
        let is_killed = end.termination != Termination::Code(0)
            && self.stop.cause() == ExitCause::Own
            && self.context.records.cgroups.has_memory_kills(guardian.run_id.lease);
        if is_killed {
            *outcome = RunOutcome::Ended(end);
        }
        is_killed
    }

    /// Waits for the first process and any background processes. Returns `None` if the run is handed over.
    async fn wait_until_finished(
        &mut self,
        orders: &mut watch::Receiver<Orders>,
    ) -> Option<Finished> {
        let started_at = Instant::now();
        let (has_lease, outcome) = self.wait_for_first_process(orders).await?;
        self.report_time(started_at.elapsed());
        self.loading = None;
        let lease = &self.context.lease;
        let is_expired = outcome.is_expired(lease);
        let ended_by_itself = has_lease && self.stop.cause() == ExitCause::Own;
        let mut finished = Finished {
            outcome,
            has_lease,
            is_expired,
            descendants: None,
            ended_by_itself,
            link: Link::at_reply(self.warm.as_ref()),
        };
        if let Some(text) = self.warm.as_ref().and_then(Warm::inline_result) {
            self.running.result_file.inline = Some(text);
        }
        let warm = self.warm.as_ref().filter(|_| ended_by_itself);
        let is_reusable = warm.is_some_and(Warm::can_run_another);
        if is_reusable && self.may_keep_process() {
            return Some(Finished { link: Link::Kept, ..finished });
        }
        let has_missed_job = warm.is_some_and(Warm::has_missed_its_job);
        let supervisor = Supervisor::of(self.context, &self.running.guardian);
        self.ticket.iter().for_each(|ticket| ticket.set_returning(is_reusable));
        if !(is_reusable && supervisor.pause().await) {
            self.ticket.iter().for_each(|ticket| ticket.set_returning(false));
            // Closing its input tells a warm process to exit.
            let is_exiting = self.warm.take().is_some_and(|warm| warm.has_replied());
            // While the run is being stopped, every process gets the whole stop timeout.
            let waits = !matches!(self.background, Background::Kill | Background::Leave)
                || !ended_by_itself;
            let is_live = has_lease && !is_expired;
            let (has_lease, descendants) = match finished.outcome {
                RunOutcome::Ended(end) if waits && is_live && !has_missed_job => {
                    self.background = match end.termination {
                        Termination::Code(code) => Background::AfterCode(code),
                        Termination::Signal(signal) => Background::AfterSignal(signal),
                    };
                    let waited =
                        self.wait_for_background_processes(&mut finished.outcome, orders).await?;
                    // The guardian does not report whether lease expiry killed the background processes.
                    finished.is_expired =
                        waited.1 != Descendants::Reusable && lease.may_have_killed();
                    waited
                }
                RunOutcome::Ended(_) if is_live && self.background == Background::Leave => {
                    (true, supervisor.wait_briefly(&mut self.running.lines).await)
                }
                RunOutcome::Ended(_) if has_lease => {
                    let lines = &mut self.running.lines;
                    let activity = lines.pump.output.activity();
                    supervisor
                        .wait_for_descendants(&activity, is_exiting, &mut self.stop, orders, lines)
                        .await
                }
                RunOutcome::Ended(_) | RunOutcome::Failed(_) | RunOutcome::NotReady(_) => {
                    (has_lease, Descendants::Ending)
                }
                RunOutcome::Lost => (has_lease, Descendants::Unknown),
            };
            (finished.has_lease, finished.descendants) = (has_lease, Some(descendants));
        }
        if has_missed_job {
            if self.may_hand_back && !self.earlier.is_empty() {
                finished.link = Link::Broken;
            }
            finished.outcome = RunOutcome::Failed(MISSED_JOB.to_owned());
        }
        Some(finished)
    }

    /// Tells the agent how long a warm process took. Series do not speed up jobs that each start a process.
    fn report_time(&self, took: Duration) {
        let Some(RunInputs { context, job, attempt, action, .. }) = self.inputs.map(Arc::as_ref)
        else {
            return;
        };
        if action.reuse > 1 && attempt.traits.disconnect_timeout.is_none() {
            context.report(attempt.lease, |report| {
                report.process_time = Some((job.spec.action.clone(), took));
            });
        }
    }

    /// Returns whether the next job of a series can have the process as it is.
    fn may_keep_process(&self) -> bool {
        self.inputs.is_some_and(|run| run.job.inputs().next().is_none())
            && self.context.report(self.running.run_id.lease, |report| report.has_successor)
            && self.warm.as_ref().is_some_and(Warm::is_alone)
    }

    async fn wait_for_first_process(
        &mut self,
        orders: &mut watch::Receiver<Orders>,
    ) -> Option<(bool, RunOutcome)> {
        let termination = loop {
            match self.background {
                Background::AfterCode(code) => break Termination::Code(code),
                Background::AfterSignal(signal) => break Termination::Signal(signal),
                Background::Kill | Background::Wait | Background::Leave => {}
            }
            let Running { guardian, lines, .. } = &mut self.running;
            let supervisor = Supervisor::of(self.context, guardian);
            match supervisor.supervise(self.warm.as_mut(), &mut self.stop, orders, lines).await {
                Ok(ended) => return Some(ended),
                Err(Interruption::Park(permit)) => self.park(permit).await?,
                Err(Interruption::Loaded) if self.warm.as_ref().is_some_and(Warm::is_ready) => {
                    self.ask_to_begin();
                }
                Err(Interruption::Loaded) => Box::pin(self.move_to_fork()).await,
            }
        };
        let was_signaled = self.stop.cause() != ExitCause::Own;
        Some((
            true,
            RunOutcome::Ended(ProcessExit { termination, was_signaled, is_expired: false }),
        ))
    }

    /// Moves the job from its preloaded process to a fork. If that fails, or after an upgrade, the process runs the job.
    async fn move_to_fork(&mut self) {
        let Some(warm) = &mut self.warm else { return };
        // A job that has had its SIGTERM must not begin. The process is killed at the stop timeout.
        if self.stop.cause() != ExitCause::Own {
            return;
        }
        if let Some((loading, ticket)) = self.loading.take().zip(self.ticket.as_ref()) {
            let run = Arc::clone(&loading.run);
            match loading.fork(&mut self.running.guardian, warm).await {
                Ok(preloaded) => return ticket.share(self.context, &preloaded),
                Err(error) => fork::log_failure(&run, &error),
            }
            ticket.give_up_preload();
        }
        warm.begin_first_job();
    }

    /// Lets a process that is ready run its first job, or skip it.
    fn ask_to_begin(&mut self) {
        self.loading = None;
        let Some(warm) = &mut self.warm else { return };
        warm.begin_first_job();
        if self.stop.cause() != ExitCause::Own {
            warm.skip_first_job();
        } else if let Some(run) = self.inputs
            && let Some(since) = run.context.rated_since
        {
            let answer =
                late_start::may_begin(&run.context, run.attempt.epoch, run.run_id(), since);
            warm.may_begin.spawn(answer);
        }
    }

    async fn wait_for_background_processes(
        &mut self,
        outcome: &mut RunOutcome,
        orders: &mut watch::Receiver<Orders>,
    ) -> Option<(bool, Descendants)> {
        loop {
            let Running { guardian, lines, .. } = &mut self.running;
            let supervisor = Supervisor::of(self.context, guardian);
            let is_stopping = self.stop.cause() != ExitCause::Own;
            let report = progress::report_background(
                lines.pump.sink().clone(),
                exit(outcome.clone(), &self.stop).code,
            );
            let permit = tokio::select! {
                biased;
                never = report, if !is_stopping => match never {},
                permit = self.context.parking.requested() => permit,
                waited = supervisor.wait_for_background(outcome, &mut self.stop, orders, lines) => {
                    return Some(waited);
                }
            };
            self.park(permit).await?;
        }
    }

    /// Saves the run and waits. Returns `None` if it is handed over.
    async fn park(&mut self, permit: ParkPermit) -> Option<()> {
        let run_id = self.running.run_id;
        let save = |files: &mut Files| {
            let guarded = self.running.save(files)?;
            let warm = self.warm.as_ref().map(|warm| warm.save(files)).transpose()?;
            Ok(format::Work::Process { guarded, warm, background: self.background })
        };
        (!permit.park(run_id, &self.stop, save).await).then_some(())
    }
}

/// Reports what a run has used. The `earlier` runs that were measured with it each get the same share.
fn report_usage(
    context: &Context,
    lease: LeaseId,
    usage: Option<Usage>,
    earlier: &mut Vec<LeaseId>,
    out_of_memory: Option<&str>,
) {
    let runs = u64::try_from(earlier.len() + 1).unwrap_or(1);
    context.report(lease, |report| {
        if let Some(all) = usage {
            let [cpu_us, read_bytes, written_bytes] =
                [all.cpu_us, all.read_bytes, all.written_bytes].map(|it| it / runs);
            report.usage = Some(Usage { cpu_us, read_bytes, written_bytes, ..all });
            report.measured_with = std::mem::take(earlier);
        }
        // A failed job's result is shown as its reason. A result that the job wrote itself takes precedence.
        report.result = out_of_memory.map(|reason| Arc::new(JobResult::Inline(reason.into())));
    });
}

/// Names the worker's sandbox in the reason of a job that could not start, or returns a note for one that failed.
fn sandbox_note(exit: &mut Exit) -> Option<String> {
    if let ExitCause::CouldNotStart(reason) = &mut exit.cause {
        *reason = service::with_sandbox(std::mem::take(reason));
    }
    let unit = service::sandbox().filter(|_| exit.cause == ExitCause::Own && exit.code != 0)?;
    Some(format!(
        "this job ran in the sandbox of {unit}, which hides or protects most files and forbids sudo; if it \
         needs the real host, run it on stint-host-worker"
    ))
}
