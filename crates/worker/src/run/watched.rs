//! Supervises an active run: sends its signals and handles its guardian's reports.

use std::sync::Arc;

use stint_core::ExitCause;
use tokio::sync::watch;
use tokio::time::Instant;

use super::start::Guardian;
use super::warm::Warm;
use super::{Context, Finish, Lines, sleep_until};
use crate::guardian::wire::{End, Ended, Order, Report};
use crate::handover::{Parking, Ticket};
use crate::limits::{GONE_MAX, LEFT_MAX, LEFT_QUIET_MAX, OBEY_MAX};
use crate::orders::{self, Orders};
use crate::orphans::Notes;
use crate::output::Pulse;
use crate::proc::Mark;
use crate::process::{self, Process, Told as _};
use crate::pump::Lost;
use crate::stop::{Due, Stop};

/// The state of a run's other processes after the first has exited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rest {
    Gone,
    /// They are gone, and the guardian can be reused.
    Spare,
    /// The guardian is killing them.
    Ending,
    /// The guardian has not reported.
    Unknown,
}

/// The supervisor of an active run.
pub(super) struct Watched<'a> {
    process: &'a Process,
    notes: &'a Notes,
    parking: &'a Parking,
    mark: Mark,
}

impl<'a> Watched<'a> {
    pub(super) fn of(context: &'a Context, guardian: &'a Guardian) -> Self {
        let Context { notes, parking, .. } = context;
        Self { process: &guardian.process, notes, parking, mark: guardian.mark }
    }

    /// Sends signals as they become due, until the first process exits. Returns whether the lease is still
    /// held, and the outcome. Returns a ticket instead if the run is asked to park.
    pub(super) async fn supervise(
        &self,
        mut warm: Option<&mut Warm>,
        stop: &mut Stop,
        orders: &mut watch::Receiver<Orders>,
        lines: &mut Lines,
    ) -> Result<(bool, Finish), Ticket> {
        let mut is_ours = true;
        // The deadline for the guardian to carry out a kill.
        let mut dead_by = None;
        loop {
            let until = match stop.due(Instant::now()) {
                Due::Nothing(until) => until,
                Due::Terminate => {
                    self.process.terminate();
                    continue;
                }
                Due::Kill => {
                    self.kill(&mut dead_by);
                    continue;
                }
            };
            tokio::select! {
                biased;
                answer = Warm::answer(warm.as_deref_mut()) => {
                    return Ok((is_ours, self.answered(answer, stop)));
                }
                heard = self.process.heard() => if let Some(finish) = self.finish(heard) {
                    return Ok((is_ours, finish));
                },
                () = sleep_until(dead_by), if dead_by.is_some() => {
                    let job = self.mark.job;
                    tracing::warn!(%job, "a guardian is unresponsive; killing its run directly");
                    return Ok((is_ours, Finish::Lost));
                }
                new = orders::next(orders) => {
                    new.apply(Instant::now(), stop);
                    if new.is_lost {
                        is_ours = false;
                        self.kill(&mut dead_by);
                    }
                }
                ticket = self.parking.asked(), if dead_by.is_none() => return Err(ticket),
                Lost = lines.lost() => {
                    is_ours = false;
                    self.kill(&mut dead_by);
                }
                () = sleep_until(until) => {}
            }
        }
    }

    /// Lets the remaining processes flush their output after the first has exited. They are killed once they
    /// are briefly silent or the run must stop. Returns whether the lease is still held. Most runs leave none
    /// and return at once.
    pub(super) async fn wait_for_rest(
        &self,
        pulse: &Pulse,
        stop: &mut Stop,
        orders: &mut watch::Receiver<Orders>,
        lines: &mut Lines,
    ) -> (bool, Rest) {
        let mut reads = 0;
        pulse.is_quiet(&mut reads);
        let kill_at = Instant::now() + LEFT_MAX;
        let mut look_at = Instant::now() + LEFT_QUIET_MAX;
        let mut is_ours = true;
        loop {
            let now = Instant::now();
            let Due::Nothing(until) = stop.due(now) else { break };
            if now >= kill_at {
                break;
            }
            if now >= look_at {
                if pulse.is_quiet(&mut reads) {
                    break;
                }
                look_at = now + LEFT_QUIET_MAX;
            }
            let until = until.map_or(look_at, |until| until.min(look_at)).min(kill_at);
            tokio::select! {
                biased;
                heard = self.process.heard() => match heard {
                    Some(Report::Gone) => return (true, Rest::Gone),
                    Some(Report::Spare) => return (true, Rest::Spare),
                    None => return (true, Rest::Unknown),
                    Some(_) => {}
                },
                new = orders::next(orders) => {
                    is_ours = !new.is_lost;
                    break;
                }
                Lost = lines.lost() => {
                    is_ours = false;
                    break;
                }
                () = sleep_until(Some(until)) => {}
            }
        }
        self.process.kill();
        (is_ours, Rest::Ending)
    }

    /// Waits until the processes that the first one left behind have ended too. A deadline, a cancellation
    /// or a lost lease kills them at once. Returns whether the lease is still ours, and updates `finish` if
    /// they did not end by themselves.
    pub(super) async fn wait_for_background(
        &self,
        finish: &mut Finish,
        stop: &mut Stop,
        orders: &mut watch::Receiver<Orders>,
        lines: &mut Lines,
    ) -> (bool, Rest) {
        let gone = async {
            loop {
                match self.process.heard().await {
                    Some(Report::Gone) => return Rest::Gone,
                    Some(Report::Spare) => return Rest::Spare,
                    None => return Rest::Unknown,
                    Some(_) => {}
                }
            }
        };
        let waited = tokio::select! {
            biased;
            waited = orders::until_stopped(gone, stop, orders) => waited,
            Lost = lines.lost() => Err(Lost),
        };
        if let Ok(Some(rest)) = waited {
            if rest == Rest::Unknown {
                *finish = Finish::Lost;
            }
            return (true, rest);
        }
        if let Finish::Ended(end) = finish {
            end.is_by_order = true;
        }
        self.process.kill();
        (waited.is_ok(), Rest::Ending)
    }

    /// Pauses a warm process until its next job, and returns whether that succeeded.
    pub(super) async fn pause(&self) -> bool {
        self.process.link().tell(&Order::Pause);
        let answer = async {
            loop {
                let heard = self.process.heard().await;
                if let Some(Report::Paused(is_so)) = heard {
                    return is_so;
                }
                if self.finish(heard).is_some() {
                    return false;
                }
            }
        };
        tokio::time::timeout(GONE_MAX, answer).await.unwrap_or(false)
    }

    /// Converts a warm process's reply to an outcome.
    fn answered(&self, answer: Result<u8, String>, stop: &Stop) -> Finish {
        match answer {
            Ok(code) => {
                let is_by_order = stop.cause() != ExitCause::Own;
                Finish::Ended(End { how: Ended::Code(code.into()), is_by_order, is_lapsed: false })
            }
            Err(reason) => {
                self.process.kill();
                Finish::Failed(reason)
            }
        }
    }

    fn kill(&self, dead_by: &mut Option<Instant>) {
        self.process.kill();
        dead_by.get_or_insert_with(|| Instant::now() + OBEY_MAX);
    }

    /// Handles a report, and returns the outcome if it ends the run.
    fn finish(&self, heard: Option<Report>) -> Option<Finish> {
        match heard {
            Some(Report::Started(pid)) => {
                let noted = pid.map_or(Ok(()), |pid| self.notes.started(self.mark, pid));
                if let Err(error) = noted {
                    // The process can still be found by its guardian and its run ID.
                    tracing::warn!(job = %self.mark.job, %error, "cannot record a run's PID");
                }
                None
            }
            Some(Report::Failed(reason)) => Some(Finish::Failed(reason)),
            Some(Report::Ended(end)) => Some(Finish::Ended(end)),
            Some(
                Report::Left(_) | Report::Paused(_) | Report::OutOfMemory | Report::Unfenced(_),
            ) => None,
            Some(Report::Gone | Report::Spare) | None => Some(Finish::Lost),
        }
    }
}

/// Waits until the run's processes are gone or stuck in the kernel. Returns the names of those that outlived
/// the first one and were killed.
pub(super) async fn clear(
    process: Process,
    rest: Rest,
    notes: Arc<Notes>,
    mark: Mark,
) -> Option<String> {
    let mut left = None;
    let is_gone = match rest {
        Rest::Gone | Rest::Spare => true,
        Rest::Ending => process::gone(&process, GONE_MAX, &mut left).await,
        Rest::Unknown => false,
    };
    if is_gone {
        process.part().await;
        notes.end(mark.lease);
    } else {
        let ending = move || process::end_by_force(&notes, mark);
        // It fails only on a bug, and the agent searches again in any case.
        tokio::task::spawn_blocking(ending).await.ok();
        drop(process);
    }
    left
}
