//! Supervises a started process until it ends, including across an upgrade.

use std::sync::Arc;

use stint_core::{Exit, ExitCause, JobResult};
use stint_guardian::wire::{End, Ended};
use tokio::sync::watch;

use super::watched::Watched;
use crate::handover::Files;
use crate::handover::format::{self, Background};
use crate::host::service;
use crate::run::handle::{Descendants, clear};
use crate::run::orders::Orders;
use crate::run::parking::Ticket;
use crate::run::pool::Generation;
use crate::run::stop::Stop;
use crate::run::warm::{self, Warm};
use crate::run::{Context, RunOutcome, Running, conclude, exit};

/// The failure reason for a job that the kernel's OOM killer has killed.
const OUT_OF_MEMORY: &str = "out of memory: the kernel killed the job at the action's `memory` limit, or because the host ran low on memory";

/// The failure reason for a job that the worker has killed to free memory.
const EVICTED: &str =
    "out of memory: the host was running out of memory, so the worker killed its largest job";

/// A process that is running a job.
pub(crate) struct Followed<'a> {
    pub(crate) context: &'a Context,
    pub(crate) running: Running,
    pub(crate) warm: Option<Warm>,
    pub(crate) stop: Stop,
    pub(crate) background: Background,
}

/// The state of a run after its first process has exited, or a warm process has replied.
struct Finished {
    finish: RunOutcome,
    /// Whether the worker still holds the lease.
    has_lease: bool,
    /// Whether lease expiry killed the run.
    is_lapsed: bool,
    /// `None` for a warm process that waits for another job.
    rest: Option<Descendants>,
    /// Whether the first process ended without any order from the worker.
    is_undisturbed: bool,
}

impl Followed<'_> {
    /// Returns when the process is gone or waits for another job, and its output is in the log. Returns `None` if
    /// the lease is lost or the run is handed over.
    pub(crate) async fn follow(
        mut self,
        spare_generation: Generation,
        warm_generation: Generation,
        orders: &mut watch::Receiver<Orders>,
    ) -> Option<Exit> {
        let Some(finished) = self.until_finished(orders).await else {
            self.running.release();
            return None;
        };
        let Self { context, running, warm, stop, .. } = self;
        let Running { run_id: job_run_id, guardian, mut lines, result_file } = running;
        let (records, run_id) = (&context.records, guardian.run_id);
        let (mut left, mut reusable) = (None, None);
        let out_of_memory = guardian.process.take_out_of_memory().then_some(OUT_OF_MEMORY);
        let is_evicted = context.roots.is_evicted(job_run_id.lease);
        let out_of_memory = is_evicted.then_some(EVICTED).or(out_of_memory);
        match finished.rest {
            None => reusable = warm.map(|warm| (guardian, warm)),
            // Reuse the guardian only if it got no orders, because one still in flight could hit the next
            // run.
            Some(Descendants::Spare) if finished.is_undisturbed => {
                records.end(run_id.lease);
                context.spare.put(spare_generation, guardian);
            }
            Some(rest) => {
                left =
                    lines.during(clear(guardian.process, rest, Arc::clone(records), run_id)).await;
            }
        }
        let left = left.map(|names| format!("killed processes that the job left running: {names}"));
        // A kill at lease expiry is not the job's result.
        if !finished.has_lease || finished.is_lapsed {
            return None;
        }
        let mut exit = exit(finished.finish, &stop);
        if let Some(reason) = out_of_memory {
            // A failed job's result is shown as its reason. A result that the job wrote itself takes
            // precedence.
            context.put_result(job_run_id.lease, JobResult::Inline(reason.into()));
        }
        let cause = out_of_memory.map(str::to_owned).or_else(|| blame_sandbox(&mut exit));
        let note = left.into_iter().chain(cause).reduce(|a, b| format!("{a}; {b}"));
        let exit = conclude(context, job_run_id, exit, note, result_file, lines, orders).await;
        // Pool the warm process only now that its pipes are empty.
        match reusable {
            Some(reusable) if exit.is_some() => {
                records.keep(run_id.lease);
                context.warm.put(warm_generation, reusable);
            }
            Some(reusable) => warm::end(reusable),
            None => {}
        }
        exit
    }

    /// Waits for the first process and any background processes. Returns `None` if the run is handed over.
    async fn until_finished(&mut self, orders: &mut watch::Receiver<Orders>) -> Option<Finished> {
        let (has_lease, finish) = self.until_first_ends(orders).await?;
        let lease = &self.context.lease;
        let is_lapsed = finish.is_lapsed(lease);
        let is_undisturbed = has_lease && self.stop.cause() == ExitCause::Own;
        let mut finished = Finished { finish, has_lease, is_lapsed, rest: None, is_undisturbed };
        let warm = self.warm.as_ref().filter(|_| is_undisturbed);
        let is_missed = warm.is_some_and(Warm::has_missed_its_job);
        let watched = Watched::of(self.context, &self.running.guardian);
        if !(warm.is_some_and(Warm::takes_another) && watched.pause().await) {
            // Closing its input tells a warm process to exit.
            self.warm = None;
            let waits = self.background != Background::Kill && is_undisturbed && !is_lapsed;
            let (has_lease, rest) = match finished.finish {
                RunOutcome::Ended(end) if waits && !is_missed => {
                    self.background = match end.how {
                        Ended::Code(code) => Background::AfterCode(code),
                        Ended::Signal(signal) => Background::AfterSignal(signal),
                    };
                    let waited = self.until_background_ends(&mut finished.finish, orders).await?;
                    // The guardian does not report whether lease expiry killed the background processes.
                    finished.is_lapsed = waited.1 != Descendants::Spare && lease.may_have_killed();
                    waited
                }
                RunOutcome::Ended(_) if has_lease => {
                    let lines = &mut self.running.lines;
                    let activity = lines.pump.output.activity();
                    watched.wait_for_rest(&activity, &mut self.stop, orders, lines).await
                }
                RunOutcome::Ended(_) | RunOutcome::Failed(_) => (has_lease, Descendants::Ending),
                RunOutcome::Lost => (has_lease, Descendants::Unknown),
            };
            (finished.has_lease, finished.rest) = (has_lease, Some(rest));
        }
        if is_missed {
            let reason = "the warm process exited without reading this job";
            finished.finish = RunOutcome::Failed(reason.to_owned());
        }
        Some(finished)
    }

    async fn until_first_ends(
        &mut self,
        orders: &mut watch::Receiver<Orders>,
    ) -> Option<(bool, RunOutcome)> {
        let how = loop {
            match self.background {
                Background::AfterCode(code) => break Ended::Code(code),
                Background::AfterSignal(signal) => break Ended::Signal(signal),
                Background::Kill | Background::Wait => {}
            }
            let Running { guardian, lines, .. } = &mut self.running;
            let watched = Watched::of(self.context, guardian);
            match watched.supervise(self.warm.as_mut(), &mut self.stop, orders, lines).await {
                Ok(ended) => return Some(ended),
                Err(ticket) => self.park(ticket).await?,
            }
        };
        Some((true, RunOutcome::Ended(End { how, is_by_order: false, is_lapsed: false })))
    }

    async fn until_background_ends(
        &mut self,
        finish: &mut RunOutcome,
        orders: &mut watch::Receiver<Orders>,
    ) -> Option<(bool, Descendants)> {
        loop {
            let Running { guardian, lines, .. } = &mut self.running;
            let watched = Watched::of(self.context, guardian);
            let ticket = tokio::select! {
                biased;
                ticket = self.context.parking.asked() => ticket,
                waited = watched.wait_for_background(finish, &mut self.stop, orders, lines) => {
                    return Some(waited);
                }
            };
            self.park(ticket).await?;
        }
    }

    /// Saves the run and waits. Returns `None` if it is handed over.
    async fn park(&mut self, ticket: Ticket) -> Option<()> {
        let run_id = self.running.run_id;
        let save = |files: &mut Files| {
            let guarded = self.running.save(files)?;
            let warm = self.warm.as_ref().map(|warm| warm.save(files)).transpose()?;
            Ok(format::Work::Process { guarded, warm, background: self.background })
        };
        (!ticket.park(run_id, &self.stop, save).await).then_some(())
    }
}

/// Names the worker's sandbox in the reason of a job that could not start, or returns a note for one that failed.
fn blame_sandbox(exit: &mut Exit) -> Option<String> {
    if let ExitCause::CouldNotStart(reason) = &mut exit.cause {
        *reason = service::with_sandbox(std::mem::take(reason));
    }
    let unit = service::sandbox().filter(|_| exit.cause == ExitCause::Own && exit.code != 0)?;
    Some(format!(
        "this job ran in the sandbox of {unit}, which hides or protects most files and forbids sudo; if it \
         needs the real host, run it on stint-host-worker"
    ))
}
