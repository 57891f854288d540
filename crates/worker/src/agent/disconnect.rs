//! Keeps runs with a `disconnect_timeout` going after the lease has expired.
//!
//! A worker without such runs ends its epoch when the lease expires. A worker with such runs kills only the others,
//! stays in its epoch, and asks to reconnect. The guardians enforce the timeouts, so a worker that is frozen or
//! killed meanwhile cannot extend them. Exit statuses are kept until the cluster accepts or refuses the worker.
//!
//! A restored or repaired cluster refuses the reconnect, because it may have lost entries that the worker has acted on.
//! The worker then confirms its epoch again, and undoes those: it fetches all declarations, and reports the runs that only
//! the cluster still has as lost. The runs that only the worker has were killed by the resync.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use stint_core::{Command, Epoch, Exit, ExitCause, Finished, Job, LeaseId, Previous};
use stint_guardian::Boottime;
use tokio::time::Instant;

use super::Agent;
use super::claim_count::ClaimCount;
use super::phase::Phase;
use super::proposals::Proposal;
use crate::config::Config;
use crate::host::proc::RunId;

/// The agent's bookkeeping for runs that outlive the lease.
#[derive(Debug)]
pub(super) struct Disconnects {
    /// The runs with a timeout, from their claim until the cluster has their result.
    surviving: BTreeMap<LeaseId, SurvivingRun>,
    /// The active runs that are being killed because the lease or their `disconnect_timeout` has expired.
    killed: BTreeSet<LeaseId>,
    /// Lost runs that are reported as soon as none of their processes is left.
    lost: Vec<RunId>,
    /// The runs with a timeout that the last resync has listed, although their results were delivered.
    pub(super) delivered: Vec<RunId>,
    /// Whether the cluster has lost entries in this epoch, and so maybe those results.
    has_cluster_recovered: bool,
    /// The persisted claim count, with which a remote worker proves that its earlier runs have ended. `None`
    /// for a replica's worker.
    pub(super) claims: Option<Arc<ClaimCount>>,
}

#[derive(Debug)]
struct SurvivingRun {
    timeout: Duration,
    has_guardian: bool,
    /// When the agent must stop the run if it has no guardian. Set while the worker is disconnected.
    kill_at: Option<Instant>,
}

impl Disconnects {
    pub(super) fn new(config: &Config, is_remote: bool) -> Self {
        Self {
            surviving: BTreeMap::new(),
            killed: BTreeSet::new(),
            lost: Vec::new(),
            delivered: Vec::new(),
            has_cluster_recovered: false,
            claims: is_remote.then(|| ClaimCount::open(config)),
        }
    }

    /// Records a run's `disconnect_timeout`. Zero means that the run ends with the lease.
    pub(super) fn add(&mut self, lease: LeaseId, timeout: Duration, has_guardian: bool) {
        if !timeout.is_zero() {
            self.surviving.insert(lease, SurvivingRun { timeout, has_guardian, kill_at: None });
            self.claims.iter().for_each(ClaimCount::sync);
        }
    }

    /// Forgets runs whose results the cluster has received.
    pub(super) fn forget(&mut self, runs: &[Finished]) {
        for run in runs {
            self.surviving.remove(&run.lease);
        }
    }

    /// Forgets all runs at the end of an epoch.
    pub(super) fn clear(&mut self) {
        self.surviving.clear();
        self.killed.clear();
        self.lost.clear();
        self.delivered.clear();
        self.has_cluster_recovered = false;
    }

    /// Returns whether all lost runs have been reported.
    pub(super) fn is_reported(&self) -> bool {
        self.lost.is_empty() && self.killed.is_empty()
    }

    /// Returns the timeouts by lease, for a handover.
    pub(super) fn timeouts_ms(&self) -> BTreeMap<u64, u64> {
        let ms = |run: &SurvivingRun| u64::try_from(run.timeout.as_millis()).unwrap_or(u64::MAX);
        self.surviving.iter().map(|(lease, run)| (lease.0, ms(run))).collect()
    }

    pub(super) fn next_kill(&self) -> Option<Instant> {
        self.surviving.values().filter_map(|run| run.kill_at).min()
    }
}

impl Agent {
    /// Returns whether the worker should stay in this epoch after its lease has expired.
    pub(super) fn outlives_lease(&self) -> bool {
        !self.disconnects.surviving.is_empty() || matches!(self.phase, Phase::Disconnected(_))
    }

    /// Returns the proof, sent with a registration, that this worker's earlier runs have ended.
    pub(super) fn previous(&self) -> Previous {
        let recorded = self.disconnects.claims.as_deref().map(ClaimCount::at_start);
        let (recorded_epoch, recorded_claims) = recorded.unwrap_or((Epoch(0), 0));
        Previous { epoch: self.last_epoch.unwrap_or(Epoch(0)), recorded_epoch, recorded_claims }
    }

    /// Kills the runs that end with the lease, and keeps the others.
    pub(super) fn disconnect(&mut self, epoch: Epoch) {
        let ended_at = self.context.lease.expire();
        self.phase = Phase::Disconnected(epoch);
        self.renewal.at = Instant::now();
        self.retire_processes(|_| true);
        self.load.admission.lost_lease();
        let (surviving, others): (Vec<_>, Vec<_>) = self
            .inventory
            .running()
            .partition(|lease| self.disconnects.surviving.contains_key(lease));
        tracing::warn!(
            %epoch,
            kept = surviving.len(),
            killed = others.len(),
            "the worker is disconnected; runs with a disconnect_timeout continue"
        );
        for lease in others {
            self.kill_expired(lease);
        }
        let now = self.context.lease.now();
        for run in self.disconnects.surviving.values_mut().filter(|run| !run.has_guardian) {
            run.kill_at = Some(Instant::now() + ended_at.plus(run.timeout).since(now));
        }
    }

    /// Handles the cluster's acceptance of a reconnect that was sent at `sent`.
    pub(super) fn reconnected(&mut self, sent: Boottime, last_lease: LeaseId) {
        let Phase::Disconnected(epoch) = self.phase else { return self.renewed(sent) };
        self.enforce_timeouts(Instant::now());
        if self.context.lease.resume(self.lease_end(sent), last_lease) {
            tracing::info!(%epoch, "the worker has reconnected");
            self.phase = Phase::Active(epoch);
            self.disconnects.surviving.values_mut().for_each(|run| run.kill_at = None);
        }
    }

    /// Asks a cluster that has refused a reconnect whether it has lost entries. A refusal ends the epoch.
    pub(super) fn confirm_again(&mut self, epoch: Epoch) {
        if !std::mem::replace(&mut self.in_flight.is_epoch_change, true) {
            self.propose(
                Ok(()),
                Proposal::ConfirmAgain,
                Command::Confirm { worker: self.me, epoch },
            );
        }
    }

    /// Prepares to reconnect to a cluster that has lost entries, and reuses their catalog numbers.
    pub(super) fn on_confirmed_again(&mut self) {
        tracing::warn!(
            "the cluster was restored or repaired; reconnecting with the surviving runs"
        );
        self.disconnects.has_cluster_recovered = true;
        self.declared.reset();
        self.renewal.at = Instant::now();
    }

    /// Notes a run that a resync lists again, if the worker is done with it.
    pub(super) fn note_if_delivered(&mut self, job: &Job) {
        let Some(run) = job.running_attempt().filter(|_| !job.is_prefetched()) else { return };
        let is_ours = run.worker == self.me && Some(run.epoch) == self.phase.epoch();
        let is_known = self.disconnects.surviving.contains_key(&run.lease)
            || self.inventory.job(run.lease).is_some();
        if is_ours && !is_known && run.traits.disconnect_timeout.is_some() {
            self.disconnects.delivered.push(RunId { lease: run.lease, job: job.id });
        }
    }

    /// Ends the runs without a guardian whose timeout has passed, and reports lost runs that are gone.
    pub(super) fn enforce_timeouts(&mut self, now: Instant) {
        if matches!(self.phase, Phase::Disconnected(_)) {
            let is_due = |(lease, run): (&LeaseId, &mut SurvivingRun)| {
                run.kill_at.take_if(|at| *at <= now).map(|_| *lease)
            };
            for lease in
                self.disconnects.surviving.iter_mut().filter_map(is_due).collect::<Vec<_>>()
            {
                self.kill_expired(lease);
            }
        }
        if self.disconnects.has_cluster_recovered {
            self.disconnects.lost.append(&mut self.disconnects.delivered);
        }
        // The report lets another worker start the job at once.
        for run_id in
            self.disconnects.lost.extract_if(.., |run_id| !self.runs_to_sweep.contains(run_id))
        {
            let exit = Exit { cause: ExitCause::LeaseLost, code: 0, signal: None };
            self.inventory.report(run_id, exit);
        }
    }

    fn kill_expired(&mut self, lease: LeaseId) {
        self.disconnects.killed.insert(lease);
        self.inventory.order(lease, |orders| orders.is_lost = true);
    }

    /// Declines a job if its claim may have expired during a disconnect. Returns true if it was declined.
    pub(super) fn decline_if_expired(&mut self, run_id: RunId) -> bool {
        let may_have_expired = matches!(self.phase, Phase::Disconnected(_))
            || self.context.lease.predates_reconnect(run_id.lease);
        if may_have_expired {
            self.disconnects.lost.push(run_id);
        }
        may_have_expired
    }

    /// Handles the end of a run that was lost while its epoch continues. Returns false for any other run.
    pub(super) fn handle_lost_run(
        &mut self,
        run_id: RunId,
        has_exit: bool,
        was_notified: bool,
    ) -> bool {
        let was_killed = self.disconnects.killed.remove(&run_id.lease);
        if was_killed || !has_exit && !was_notified && self.outlives_lease() {
            self.disconnects.lost.push(run_id);
            return true;
        }
        if !has_exit {
            self.disconnects.surviving.remove(&run_id.lease);
        }
        false
    }
}
