//! Supervises a started process until it ends, including across an upgrade.

use std::sync::Arc;

use stint_core::{Exit, ExitCause, JobResult};
use stint_guardian::wire::{ProcessExit, Termination};
use tokio::sync::watch;

use super::fork::{self, Loading};
use super::supervisor::{Interruption, Supervisor};
use crate::handover::Files;
use crate::handover::format::{self, Background};
use crate::host::service;
use crate::output::progress;
use crate::run::hand_back;
use crate::run::handle::{Descendants, Process, Stage, clean_up, release_background};
use crate::run::orders::Orders;
use crate::run::parking::ParkPermit;
use crate::run::pool::Generation;
use crate::run::stop::Stop;
use crate::run::supply::Ticket;
use crate::run::warm::{self, Warm};
use crate::run::{Context, RunOutcome, Running, SIGKILL, conclude, exit};

/// The failure reason for a job that the kernel's OOM killer has killed.
const OUT_OF_MEMORY: &str = "out of memory: the kernel killed the job at the action's `memory` limit, or because the host ran low on memory";

/// The failure reason for a job that the worker has killed to free memory.
const EVICTED: &str =
    "out of memory: the host was running out of memory, so the worker killed its largest job";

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
}

impl Finished {
    /// Returns whether the guardian died before the job's program was executed, and not on the worker's order.
    fn is_lost_before_start(&self, process: &Process) -> bool {
        self.outcome == RunOutcome::Lost
            && self.ended_by_itself
            && process.stage() == Stage::Launched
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
        let is_unstarted = finished.is_lost_before_start(&self.running.guardian.process);
        let Self { context, running, warm, stop, ticket, may_hand_back, .. } = self;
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
                records.remove_record(run_id.lease);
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
        drop(input_files);
        // A kill at lease expiry is not the job's result.
        if !finished.has_lease || finished.is_expired {
            return None;
        }
        if is_unstarted {
            let (exit, note) = hand_back::after_lost_guardian(may_hand_back);
            return conclude(context, job_run_id, exit, note, result_file, lines, orders).await;
        }
        let mut exit = exit(finished.outcome, &stop);
        context.report(job_run_id.lease, |report| {
            report.usage = usage;
            // A failed job's result is shown as its reason. A result that the job wrote itself takes precedence.
            report.result = out_of_memory.map(|reason| Arc::new(JobResult::Inline(reason.into())));
        });
        let cause = out_of_memory.map(str::to_owned).or_else(|| sandbox_note(&mut exit));
        let note = leftovers.into_iter().chain(cause).reduce(|a, b| format!("{a}; {b}"));
        let exit = conclude(context, job_run_id, exit, note, result_file, lines, orders).await;
        // Release them only now, because the guardian then discards what is in the pipes.
        if let Some(guardian) = staying.filter(|_| exit.is_some()) {
            release_background(guardian.process, records, run_id).await;
        }
        let is_reusable = reusable.is_some();
        // Pool the warm process only now that its pipes are empty.
        match reusable {
            Some(reusable) if exit.is_some() => {
                records.keep(run_id.lease);
                context.warm.put(warm_generation, reusable);
            }
            Some(reusable) => {
                // The job may run again elsewhere, so its process gets no time to exit.
                reusable.0.process.kill();
                warm::retire(reusable);
            }
            None => {}
        }
        if let Some(ticket) = ticket.filter(|_| finished.ended_by_itself) {
            ticket.finish(usage, is_reusable);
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
            RunOutcome::Failed(_) => return false,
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
        let (has_lease, outcome) = self.wait_for_first_process(orders).await?;
        self.loading = None;
        let lease = &self.context.lease;
        let is_expired = outcome.is_expired(lease);
        let ended_by_itself = has_lease && self.stop.cause() == ExitCause::Own;
        let mut finished =
            Finished { outcome, has_lease, is_expired, descendants: None, ended_by_itself };
        if let Some(text) = self.warm.as_ref().and_then(Warm::inline_result) {
            self.running.result_file.inline = Some(text);
        }
        let warm = self.warm.as_ref().filter(|_| ended_by_itself);
        let has_missed_job = warm.is_some_and(Warm::has_missed_its_job);
        let supervisor = Supervisor::of(self.context, &self.running.guardian);
        let is_reusable = warm.is_some_and(Warm::can_run_another);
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
                RunOutcome::Ended(_) | RunOutcome::Failed(_) => (has_lease, Descendants::Ending),
                RunOutcome::Lost => (has_lease, Descendants::Unknown),
            };
            (finished.has_lease, finished.descendants) = (has_lease, Some(descendants));
        }
        if has_missed_job {
            let reason = "the warm process exited without reading this job";
            finished.outcome = RunOutcome::Failed(reason.to_owned());
        }
        Some(finished)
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
                Err(Interruption::Preloaded) => Box::pin(self.move_to_fork()).await,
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
        warm.decline_forks();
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
