//! Supervises an active run: sends its signals and handles its guardian's reports.

use stint_guardian::wire::Report;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::host::orphans::RunRecords;
use crate::host::proc::RunId;
use crate::host::wait::sleep_until;
use crate::limits::{
    DESCENDANTS_IDLE_TIMEOUT, DESCENDANTS_TIMEOUT, KILL_TIMEOUT, WARM_EXIT_TIMEOUT,
};
use crate::output::Activity;
use crate::output::pump::LeaseLost;
use crate::run::handle::{Descendants, Process, Stage};
use crate::run::orders::{self, Orders};
use crate::run::parking::{ParkPermit, Parking};
use crate::run::start::Guardian;
use crate::run::stop::{Due, Stop};
use crate::run::warm::Warm;
use crate::run::{Context, Lines, RunOutcome, record_leader};

/// The supervisor of an active run.
pub(super) struct Supervisor<'a> {
    process: &'a Process,
    records: &'a RunRecords,
    parking: &'a Parking,
    run_id: RunId,
}

/// The reason why supervision has paused before the end of a run.
pub(super) enum Interruption {
    Park(ParkPermit),
    /// The process has loaded its code, and waits for a request to fork or to begin.
    Loaded,
}

impl<'a> Supervisor<'a> {
    pub(super) fn of(context: &'a Context, guardian: &'a Guardian) -> Self {
        let Context { records, parking, .. } = context;
        Self { process: &guardian.process, records, parking, run_id: guardian.run_id }
    }

    /// Sends signals as they become due, until the first process exits. Returns whether the lease is still
    /// held, and the outcome.
    pub(super) async fn supervise(
        &self,
        mut warm: Option<&mut Warm>,
        stop: &mut Stop,
        orders: &mut watch::Receiver<Orders>,
        lines: &mut Lines,
    ) -> Result<(bool, RunOutcome), Interruption> {
        let mut has_lease = true;
        // The deadline for the guardian to carry out a kill.
        let mut kill_deadline = None;
        loop {
            let until = match stop.due(Instant::now()) {
                Due::Nothing(until) => until,
                Due::Terminate => {
                    // A job that has had its SIGTERM must not begin.
                    if let Some(warm) = warm.as_deref_mut().filter(|it| !it.may_begin.is_empty()) {
                        warm.skip_first_job();
                    }
                    self.process.terminate();
                    continue;
                }
                Due::Kill => {
                    self.kill(&mut kill_deadline);
                    continue;
                }
            };
            tokio::select! {
                biased;
                reply = Warm::reply(warm.as_deref_mut()) => {
                    if !warm.as_deref().is_some_and(Warm::has_loaded) {
                        return Ok((has_lease, self.outcome_of_reply(reply, stop)));
                    }
                    if kill_deadline.is_none() {
                        return Err(Interruption::Loaded);
                    }
                }
                report = self.process.next_report() => if let Some(outcome) = RunOutcome::of_report(report, self.records, self.run_id) {
                    return Ok((has_lease, outcome));
                },
                () = sleep_until(kill_deadline), if kill_deadline.is_some() => {
                    let job = self.run_id.job;
                    tracing::warn!(%job, "a guardian is unresponsive; killing its run directly");
                    return Ok((has_lease, RunOutcome::Lost));
                }
                new = orders::next(orders) => {
                    new.apply(Instant::now(), stop);
                    if new.is_lost {
                        has_lease = false;
                        self.kill(&mut kill_deadline);
                    }
                }
                permit = self.parking.requested(), if kill_deadline.is_none() => return Err(Interruption::Park(permit)),
                LeaseLost = lines.lost() => {
                    has_lease = false;
                    self.kill(&mut kill_deadline);
                }
                () = sleep_until(until) => {}
            }
        }
    }

    /// Lets the remaining processes flush their output after the first has exited. They are killed once they
    /// are briefly silent or the run must stop. Returns whether the lease is still held. Most runs leave none
    /// and return at once. A warm process that `is_exiting` after its last job may be silent for longer.
    pub(super) async fn wait_for_descendants(
        &self,
        activity: &Activity,
        is_exiting: bool,
        stop: &mut Stop,
        orders: &mut watch::Receiver<Orders>,
        lines: &mut Lines,
    ) -> (bool, Descendants) {
        let mut reads = 0;
        activity.is_quiet(&mut reads);
        let kill_at = Instant::now() + DESCENDANTS_TIMEOUT;
        let mut check_at =
            Instant::now() + if is_exiting { WARM_EXIT_TIMEOUT } else { DESCENDANTS_IDLE_TIMEOUT };
        let mut has_lease = true;
        loop {
            let now = Instant::now();
            let Due::Nothing(until) = stop.due(now) else { break };
            if now >= kill_at {
                break;
            }
            if now >= check_at {
                if activity.is_quiet(&mut reads) {
                    break;
                }
                check_at = now + DESCENDANTS_IDLE_TIMEOUT;
            }
            let until = until.map_or(check_at, |until| until.min(check_at)).min(kill_at);
            tokio::select! {
                biased;
                report = self.process.next_report() => match report {
                    Some(Report::Gone) => return (true, Descendants::Gone),
                    Some(Report::Reusable) => return (true, Descendants::Reusable),
                    None => return (true, Descendants::Unknown),
                    Some(Report::Ended(_)) => check_at = Instant::now() + DESCENDANTS_IDLE_TIMEOUT,
                    Some(_) => {}
                },
                new = orders::next(orders) => {
                    has_lease = !new.is_lost;
                    break;
                }
                LeaseLost = lines.lost() => {
                    has_lease = false;
                    break;
                }
                () = sleep_until(Some(until)) => {}
            }
        }
        self.process.kill();
        (has_lease, Descendants::Ending)
    }

    /// Waits for the processes that have outlived the first one, and sends them the signals that become due. Returns
    /// whether the lease is still held, and updates `outcome` if they were signaled. Cancel safe.
    pub(super) async fn wait_for_background(
        &self,
        outcome: &mut RunOutcome,
        stop: &mut Stop,
        orders: &mut watch::Receiver<Orders>,
        lines: &mut Lines,
    ) -> (bool, Descendants) {
        let has_lease = loop {
            if stop.is_killed() {
                break true;
            }
            let waited = tokio::select! {
                biased;
                waited = orders::until_stopped(self.until_gone(), stop, orders) => waited,
                LeaseLost = lines.lost() => Err(LeaseLost),
            };
            let Ok(waited) = waited else { break false };
            if let Some(descendants) = waited {
                if descendants == Descendants::Unknown && self.process.stage() != Stage::Empty {
                    *outcome = RunOutcome::Lost;
                }
                return (true, descendants);
            }
            if !stop.is_killed() {
                self.process.terminate();
                if let RunOutcome::Ended(end) = outcome {
                    end.was_signaled = true;
                }
            }
        };
        self.process.kill();
        (has_lease, Descendants::Ending)
    }

    /// Gives the processes that may stay a moment to write the run's last lines, as a filter does.
    pub(super) async fn wait_briefly(&self, lines: &mut Lines) -> Descendants {
        let gone = tokio::time::timeout(DESCENDANTS_IDLE_TIMEOUT, self.until_gone());
        lines.during(gone).await.unwrap_or(Descendants::Staying)
    }

    async fn until_gone(&self) -> Descendants {
        loop {
            match self.process.next_report().await {
                Some(Report::Gone) => return Descendants::Gone,
                Some(Report::Reusable) => return Descendants::Reusable,
                None => return Descendants::Unknown,
                Some(_) => {}
            }
        }
    }

    /// Pauses a warm process until its next job, and returns whether that succeeded.
    pub(super) async fn pause(&self) -> bool {
        self.process.pause(|pid| record_leader(self.records, self.run_id, pid)).await
    }

    /// Converts a warm process's reply to an outcome.
    fn outcome_of_reply(&self, reply: Result<u8, String>, stop: &Stop) -> RunOutcome {
        match reply {
            Ok(code) => RunOutcome::of_code(code.into(), stop),
            Err(reason) => {
                self.process.kill();
                RunOutcome::Failed(reason)
            }
        }
    }

    fn kill(&self, kill_deadline: &mut Option<Instant>) {
        self.process.kill();
        kill_deadline.get_or_insert_with(|| Instant::now() + KILL_TIMEOUT);
    }
}
