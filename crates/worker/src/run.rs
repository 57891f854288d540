//! One run of a job's command, from its claim to how it ended.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use stint_core::{Attempt, Exit, ExitCause, Job, Line, Stream, Timeout};
use stint_declare::Action;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use crate::access::{self, Given};
use crate::container;
use crate::guardian::wire::{End, Ended};
use crate::invocation::Invocation;
use crate::lease::Lease;
use crate::limits::STOP_TIMEOUT_DEFAULT;
use crate::orders::{self, Orders};
use crate::output::Output;
use crate::proc::Mark;
use crate::pump::{Channel, Lost, pump};
use crate::result::Slot;
use crate::stop::Stop;

mod context;
mod pool;
mod start;
mod warm;
mod watched;

pub(crate) use context::Context;
use start::Started;
pub(crate) use start::{NotStarted, guard};
use warm::Warm;
use watched::{Rest, Watched, clear};

/// What is to be run, and with what.
pub(crate) struct Run {
    pub(crate) context: Context,
    pub(crate) job: Arc<Job>,
    pub(crate) attempt: Attempt,
    pub(crate) action: Arc<Action>,
    /// The variables with which it submits jobs.
    access: Vec<(String, String)>,
}

/// Runs the command of `action` for `job` under `attempt`, its lease. Returns when the process is
/// gone or waits for another job, and its output is in the log; nothing if the lease was lost.
pub(crate) async fn command(
    context: Context,
    (job, attempt): (Arc<Job>, Attempt),
    action: Arc<Action>,
    mut orders: watch::Receiver<Orders>,
) -> Option<Exit> {
    let mut standing = *orders.borrow_and_update();
    let mut access = Vec::new();
    if standing == Orders::default() && attempt.traits.has_children {
        match access::give(&context.cluster, job.id, &attempt, &mut orders).await {
            Given::Access(given) => access.extend(given.by(context.ca.as_deref()).variables()),
            Given::Lost => return None,
            Given::NotWanted(new) => standing = new,
            Given::Failed(reason) => return Some(could_not_start(reason)),
        }
    }
    if standing != Orders::default() {
        return standing.before_it_began();
    }
    let run = Arc::new(Run { context, job, attempt, action, access });
    let exit = match &run.action.container {
        Some(wanted) => Box::pin(container::run(&run, wanted, &mut orders)).await,
        None => as_process(&run, &mut orders).await,
    };
    exit.unwrap_or_else(NotStarted::exit)
}

async fn as_process(
    run: &Arc<Run>,
    orders: &mut watch::Receiver<Orders>,
) -> Result<Option<Exit>, NotStarted> {
    let Run { context, job, action, .. } = &**run;
    let Context { lease, notes, spare, warm: waiting, .. } = context;
    let (spare_round, warm_round) = (spare.round(), waiting.round());
    // It takes files, the user database and a new process, all of which may keep it waiting.
    let Started { guardian, pipes, mut warm, slot } = run.blocking(start::process).await?;
    let output = Output::new(pipes, action.output, job.line_count)
        .map_err(|error| format!("cannot read its output: {error}"))?;
    let (close, closed) = oneshot::channel();
    let pulse = output.pulse();
    let mut lines = Lines::new(pump(run.channel(), output, job.line_count, closed));
    let mut stop = Stop::new(Instant::now(), deadline(job), stop_timeout(job));
    let mark = guardian.mark;
    let watched = Watched { process: &guardian.process, notes, mark };
    let (mut is_ours, mut end) =
        watched.supervise(warm.as_mut(), &mut stop, orders, &mut lines).await;
    let mut is_lapsed = end.is_lapsed(lease);
    let is_undisturbed = is_ours && stop.cause() == ExitCause::Own;
    let is_missed = is_undisturbed && warm.as_ref().is_some_and(Warm::has_missed_its_job);
    let is_paused =
        is_undisturbed && warm.as_ref().is_some_and(Warm::takes_another) && watched.pause().await;
    let (mut left, mut stays) = (None, None);
    // One that does not stay learns so by the end of its input.
    if let Some(warm) = warm.filter(|_| is_paused) {
        stays = Some((guardian, warm));
    } else {
        let rest;
        (is_ours, rest) = match end {
            Finish::Ended(_) if action.waits_for_background && is_undisturbed && !is_lapsed => {
                let waited =
                    watched.wait_for_background(&mut end, &mut stop, orders, &mut lines).await;
                // The guardian does not report whether the end of the lease killed them.
                is_lapsed = waited.1 != Rest::Spare && lease.may_have_killed();
                waited
            }
            Finish::Ended(_) if is_ours => {
                watched.wait_for_rest(&pulse, &mut stop, orders, &mut lines).await
            }
            Finish::Ended(_) | Finish::Failed(_) => (is_ours, Rest::Ending),
            Finish::Lost => (is_ours, Rest::Unknown),
        };
        // An order that is still on its way must not meet another run.
        if rest == Rest::Spare && is_undisturbed {
            notes.end(mark.lease);
            spare.put(spare_round, guardian);
        } else {
            left = lines.during(clear(guardian.process, rest, Arc::clone(notes), mark)).await;
        }
    }
    if is_missed {
        end = Finish::Failed("its warm process ended without reading this job".to_owned());
    }
    let left =
        left.map(|names| format!("killed what the job had left behind when it ended: {names}"));
    // What was killed because the lease was over is nobody's result.
    if !is_ours || is_lapsed {
        return Ok(None);
    }
    let exit = run.conclude((exit(end, &stop), left), slot, (lines, close), orders).await;
    // Only now its pipes are empty.
    match stays {
        Some(stays) if exit.is_some() => {
            notes.keep(mark.lease);
            waiting.put(warm_round, stays);
        }
        Some(stays) => warm::end(stays),
        None => {}
    }
    Ok(exit)
}

impl Run {
    pub(crate) fn mark(&self) -> Mark {
        Mark { lease: self.attempt.lease, job: self.job.id }
    }

    pub(crate) fn channel(&self) -> Channel {
        Channel::of(&self.context.cluster, self.job.id, &self.attempt)
    }

    /// What it is started with. Asks the disk.
    pub(crate) fn invocation(&self) -> Result<Invocation, String> {
        let mut invocation =
            Invocation::new(&self.action, &self.job, &self.attempt, &self.context.secrets)?;
        for (name, value) in self.access.iter().cloned() {
            // What an operator has written stays.
            invocation.environment.entry(name).or_insert(value);
        }
        Ok(invocation)
    }

    /// Does what may wait for a disk on a thread for that.
    pub(crate) async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> T {
        let run = Arc::clone(self);
        match tokio::task::spawn_blocking(move || work(&run)).await {
            Ok(done) => done,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime is going down.
            Err(_) => std::future::pending().await,
        }
    }

    /// Takes the result of a run that is over, and carries the rest of its lines, with `note` as the last.
    /// Nothing if the lease is lost meanwhile.
    pub(crate) async fn conclude(
        self: &Arc<Self>,
        (mut exit, mut note): (Exit, Option<String>),
        slot: Slot,
        (lines, close): (Lines, oneshot::Sender<Option<Line>>),
        orders: &mut watch::Receiver<Orders>,
    ) -> Option<Exit> {
        if slot.is_used() {
            let read =
                self.blocking(move |run| slot.read(run.context.results_dir.as_deref(), run.mark()));
            match orders::unless_lost(read, orders).await.ok()? {
                Ok(result) => self.context.put_result(self.attempt.lease, result),
                // Whoever waits for the result must not take the job for done.
                Err(why) if exit.cause == ExitCause::Own && exit.code == 0 => {
                    exit = could_not_start(format!("it ran, but its result {why}"));
                }
                Err(why) => note = note.or(Some(format!("its result {why}"))),
            }
        }
        // That the receiver is gone means that the lease is lost.
        close.send(note.map(|text| Line { stream: Stream::Note, text })).ok();
        lines.flush(orders).await.ok().map(|()| exit)
    }
}

/// How a run finished, as its guardian says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Finish {
    Ended(End),
    /// It was never started, and why.
    Failed(String),
    /// Its guardian does not say.
    Lost,
}

impl Finish {
    /// Whether it was the end of the lease that ended the run, by its guardian or by the kernel.
    pub(crate) fn is_lapsed(&self, lease: &Lease) -> bool {
        match self {
            Self::Ended(end) => end.is_lapsed,
            Self::Failed(_) => false,
            Self::Lost => lease.may_have_killed(),
        }
    }
}

/// What shells return for a command that a signal has ended: this and the signal's number.
pub(crate) const SIGNALED: i32 = 128;
pub(crate) const SIGKILL: i32 = 9;

/// How a run ended, and what made it: its own doing, unless it was sent a signal before.
pub(crate) fn exit(finish: Finish, stop: &Stop) -> Exit {
    let End { how, is_by_order, .. } = match finish {
        Finish::Ended(end) => end,
        Finish::Failed(reason) => return could_not_start(reason),
        Finish::Lost if stop.cause() == ExitCause::Own => {
            let reason =
                "it was started, but not seen to end: its guardian was killed, and so was it";
            return could_not_start(reason.to_owned());
        }
        Finish::Lost => End { how: Ended::Signal(SIGKILL), is_by_order: true, is_lapsed: false },
    };
    let cause = if is_by_order { stop.cause() } else { ExitCause::Own };
    match how {
        Ended::Code(code) => Exit { cause, code, signal: None },
        Ended::Signal(signal) => Exit { cause, code: SIGNALED + signal, signal: Some(signal) },
    }
}

/// The output of a run on its way to the log.
pub(crate) struct Lines {
    pump: Pin<Box<dyn Future<Output = Result<(), Lost>> + Send>>,
    /// How the pump ended, once it has.
    end: Option<Result<(), Lost>>,
}

impl Lines {
    /// Has what `pump` reads carried.
    pub(crate) fn new(pump: impl Future<Output = Result<(), Lost>> + Send + 'static) -> Self {
        Self { pump: Box::pin(pump), end: None }
    }

    /// Carries lines, and returns if that shows that the lease is lost. Says so once.
    pub(crate) async fn lost(&mut self) -> Lost {
        if self.end.is_none() {
            let end = self.pump.as_mut().await;
            self.end = Some(end);
            if let Err(lost) = end {
                return lost;
            }
        }
        std::future::pending().await
    }

    /// Carries lines until `work` is done.
    pub(crate) async fn during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        tokio::select! {
            done = &mut work => return done,
            Lost = self.lost() => {}
        }
        work.await
    }

    /// Carries the rest of the lines, unless the lease is lost first.
    pub(crate) async fn flush(self, orders: &mut watch::Receiver<Orders>) -> Result<(), Lost> {
        if let Some(end) = self.end {
            return end;
        }
        orders::unless_lost(self.pump, orders).await?
    }
}

/// When the job's process gets SIGTERM. A deadline of no length is how a submission says that it
/// wants none, whatever its action has for others.
pub(crate) fn deadline(job: &Job) -> Option<Duration> {
    job.spec.deadline.as_ref().map(span).filter(|deadline| !deadline.is_zero())
}

pub(crate) fn stop_timeout(job: &Job) -> Duration {
    job.spec.stop_timeout.as_ref().map_or(STOP_TIMEOUT_DEFAULT, span)
}

fn span(timeout: &Timeout) -> Duration {
    Duration::from_millis(timeout.span().as_ms())
}

pub(crate) fn could_not_start(reason: String) -> Exit {
    Exit { cause: ExitCause::CouldNotStart(reason), code: 0, signal: None }
}

/// Waits for an instant; for ever if there is none.
pub(crate) async fn sleep_until(instant: Option<Instant>) {
    match instant {
        Some(instant) => tokio::time::sleep_until(instant).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stop::Due;

    #[test]
    fn a_process_that_has_ended_by_itself_keeps_its_own_result() {
        let now = Instant::now();
        let mut stop = Stop::new(now, Some(Duration::ZERO), Duration::ZERO);
        assert_eq!(stop.due(now), Due::Terminate);
        let end = |how, is_by_order| Finish::Ended(End { how, is_by_order, is_lapsed: false });
        for (end, cause, code, signal) in [
            (end(Ended::Code(3), false), ExitCause::Own, 3, None),
            (end(Ended::Code(3), true), ExitCause::Deadline, 3, None),
            (end(Ended::Signal(15), true), ExitCause::Deadline, 143, Some(15)),
            (end(Ended::Signal(11), false), ExitCause::Own, 139, Some(11)),
            (Finish::Lost, ExitCause::Deadline, 137, Some(9)),
        ] {
            assert_eq!(exit(end.clone(), &stop), Exit { cause, code, signal }, "{end:?}");
        }
        let left_alone = Stop::new(now, None, Duration::ZERO);
        assert!(matches!(exit(Finish::Lost, &left_alone).cause, ExitCause::CouldNotStart(_)));
    }

    #[test]
    fn a_run_whose_guardian_was_killed_at_the_end_of_the_lease_has_no_result() {
        let lease = Lease::simulated();
        lease.begin(lease.now().plus(Duration::from_mins(1)));
        assert!(!Finish::Lost.is_lapsed(&lease));
        lease.end();
        assert!(Finish::Lost.is_lapsed(&lease));
    }
}
