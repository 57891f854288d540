//! The worker's epochs. An epoch starts with a registration, is kept alive by renewals, and ends with the
//! lease.

use std::io;
use std::time::Duration;

use stint_core::{Command, Disconnect, Epoch, Incarnation, LeaseId, Refusal, Registration, Span};
use stint_failpoint::failpoint;
use stint_guardian::Boottime;
use stint_worker_api::renewal_wait;
use tokio::time::Instant;

use super::proposals::Proposal;
use super::series::HeldSeries;
use super::{Agent, InFlight, Search, SearchResult};
use crate::limits::{
    BACKOFF_MAX, LEASE_MARGIN_DIVISOR, LEFTOVER_LOG_INTERVAL, REGISTRATION_RETRY_PAUSE,
    RENEWALS_IN_FLIGHT_MAX, RENEWALS_PER_LEASE, SWEEP_PAUSE, SWEEP_PAUSE_FACTOR,
};

/// The worker's registration state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// Processes of an earlier epoch may still run. The worker registers only after they are gone.
    CleaningUp,
    /// No jobs are running, and the worker is not registered yet.
    Unregistered,
    /// The worker is registered, but has not yet confirmed that the processes of earlier epochs are gone.
    Registered(Epoch),
    /// The worker has confirmed its registration and may claim jobs.
    Active(Epoch),
    /// The lease has expired, but runs with a `disconnect_timeout` continue.
    Disconnected(Epoch),
}

impl Phase {
    pub(super) fn epoch(self) -> Option<Epoch> {
        match self {
            Self::CleaningUp | Self::Unregistered => None,
            Self::Registered(epoch) | Self::Active(epoch) | Self::Disconnected(epoch) => {
                Some(epoch)
            }
        }
    }
}

/// One registration, shared by all of its retries.
#[derive(Debug, Clone, Copy)]
pub(super) struct PendingRegistration {
    incarnation: Incarnation,
    /// When it was first proposed. Any retry may be the one that commits and starts the lease, so the lease
    /// is counted from this earliest time.
    sent: Boottime,
}

/// The state of lease renewal.
#[derive(Debug)]
pub(super) struct Renewal {
    /// When the next renewal is due.
    pub(super) at: Instant,
    /// Whether the lease of this epoch has begun.
    has_begun: bool,
    /// When the cluster first refused the registration because the previous epoch still had a lease.
    in_use_since: Option<Instant>,
}

impl Renewal {
    pub(super) fn new() -> Self {
        Self { at: Instant::now(), has_begun: false, in_use_since: None }
    }
}

impl Agent {
    /// Registers, confirms or renews, whichever is due.
    pub(super) fn maintain_epoch(&mut self, now: Instant) {
        match self.phase {
            Phase::CleaningUp => {}
            Phase::Unregistered => self.register(now),
            Phase::Registered(epoch) => {
                self.renew(now, epoch);
                self.confirm(epoch);
            }
            Phase::Active(epoch) | Phase::Disconnected(epoch) => self.renew(now, epoch),
        }
    }

    /// Ends the epoch, because the cluster may have reassigned its jobs. All runs are killed, and the worker
    /// registers again once they are gone.
    pub(super) fn end_epoch(&mut self, why: &str) {
        if let Some(epoch) = self.phase.epoch() {
            self.last_epoch = Some(epoch);
            let runs = self.inventory.running().count();
            tracing::warn!(%epoch, runs, why, "the worker's epoch ended; killing its runs");
            self.load.admission.lost_lease();
        }
        self.context.lease.end();
        self.retire_processes(|_| true);
        self.inventory.order_all(|orders| orders.is_lost = true);
        self.inventory.forget_all();
        self.series = HeldSeries::default();
        self.disconnects.clear();
        self.is_drain_overdue = false;
        self.proposals.abort_all();
        self.in_flight = InFlight::default();
        self.phase = Phase::CleaningUp;
        self.pending_registration = None;
        // After disaster recovery, a cluster that has lost entries reuses lease IDs and catalog numbers.
        self.last_lease = LeaseId::default();
        if self.cluster().host().is_none() {
            self.declared.reset();
        }
        self.pending_offer.forget();
        self.renewal.has_begun = false;
        self.runs_to_sweep.clear();
        self.search_at = Instant::now();
    }

    /// Ends the epoch or disconnects if the lease has expired. A late expiry event from an earlier epoch has
    /// no effect, since only the current lease is checked.
    pub(super) fn check_lease(&mut self) {
        if !self.renewal.has_begun || self.context.lease.is_valid() {
            return;
        }
        match self.phase {
            Phase::Active(epoch) if self.outlives_lease() => self.disconnect(epoch),
            Phase::Registered(_) | Phase::Active(_) => {
                self.end_epoch("the lease could not be renewed in time");
            }
            Phase::CleaningUp | Phase::Unregistered | Phase::Disconnected(_) => {}
        }
    }

    fn register(&mut self, now: Instant) {
        let is_leaving = self.is_leaving() || self.fatal_error.is_some();
        if is_leaving || self.in_flight.is_epoch_change || self.paused_until.is_some() {
            return;
        }
        let pending_registration = match self
            .pending_registration
            .map_or_else(|| new_registration(self.context.lease.now()), Ok)
        {
            Ok(pending_registration) => {
                if self.pending_registration.replace(pending_registration).is_none() {
                    self.pending_offer.forget();
                }
                pending_registration
            }
            Err(error) => {
                tracing::error!(%error, "cannot generate an incarnation ID; retrying");
                self.paused_until = now.checked_add(BACKOFF_MAX);
                return;
            }
        };
        self.in_flight.is_epoch_change = true;
        let registration = Registration {
            worker: self.me,
            incarnation: pending_registration.incarnation,
            capacity: self.config.capacity.clone(),
            actions: self.config.offers(),
            profile: Some(self.profile()),
            ttl: Span::from(self.config.ttl),
            previous: self.previous(),
        };
        let injected = failpoint!("worker::life::register");
        self.propose(injected, Proposal::Register, Command::Register(registration));
    }

    /// Schedules another registration after a refusal.
    pub(super) fn on_registration_refused(&mut self, refusal: &Refusal) {
        let now = Instant::now();
        self.pending_registration = None;
        // After a crash this is expected, and ends when the lease of the previous process expires.
        let is_expected = matches!(refusal, Refusal::WorkerInUse(_))
            && now < *self.renewal.in_use_since.get_or_insert(now) + 2 * self.config.ttl;
        if is_expected {
            tracing::warn!(%refusal, "waiting for the previous lease to expire");
        } else {
            tracing::error!(%refusal, "the cluster refused the registration; retrying");
        }
        self.paused_until =
            now.checked_add(if is_expected { BACKOFF_MAX } else { REGISTRATION_RETRY_PAUSE });
    }

    /// Handles a committed registration.
    pub(super) fn on_registered(&mut self, epoch: Epoch) {
        tracing::info!(worker = %self.me, %epoch, "the worker is registered");
        self.phase = Phase::Registered(epoch);
        self.renewal.in_use_since = None;
        self.declared.invalidate();
        if self.declared.offer().is_some() {
            // A registration does not include the declared actions.
            self.pending_offer.add();
        }
        self.renewal.has_begun = false;
        self.renewal.at = Instant::now();
        // After a slow registration, the rest of the lease could end under a new job. The lease then begins with
        // the first renewal, which is safe because nothing has run yet.
        if let Some(PendingRegistration { sent, .. }) = self.pending_registration.take()
            && let Some(pause) =
                self.renewal_pause().checked_sub(self.context.lease.now().since(sent))
        {
            self.renewed(sent);
            self.renewal.at += pause;
        }
    }

    /// Confirms the registration once the cluster knows which declared actions this worker runs. Before that,
    /// an `everywhere` tick would silently skip the worker.
    fn confirm(&mut self, epoch: Epoch) {
        let has_offered = self.declared.is_known() && self.pending_offer.is_empty();
        if has_offered && !self.in_flight.is_epoch_change && self.paused_until.is_none() {
            self.in_flight.is_epoch_change = true;
            let injected = failpoint!("worker::life::confirm");
            self.propose(injected, Proposal::Confirm, Command::Confirm { worker: self.me, epoch });
        }
    }

    fn renew(&mut self, now: Instant, epoch: Epoch) {
        if self.renewal_due().is_some_and(|at| at <= now) {
            self.renewal.at = now + self.renewal_pause();
            self.in_flight.renewals += 1;
            let (worker, sent) = (self.me, self.context.lease.now());
            let (proposal, command) = if self.phase == Phase::Disconnected(epoch) {
                (
                    Proposal::Reconnect { sent },
                    Command::Disconnect(Disconnect::Reconnect { worker, epoch }),
                )
            } else {
                (Proposal::Renew { sent }, Command::Heartbeat { worker, epoch })
            };
            self.propose(failpoint!("worker::life::renew"), proposal, command);
        }
    }

    /// Returns when the lease ends after a renewal that was sent at `sent`.
    pub(super) fn lease_end(&self, sent: Boottime) -> Boottime {
        let margin = self.config.ttl / LEASE_MARGIN_DIVISOR;
        sent.plus(self.config.ttl.saturating_sub(margin))
    }

    /// Handles a committed renewal that was sent at `sent`.
    pub(super) fn renewed(&mut self, sent: Boottime) {
        let until = self.lease_end(sent);
        if self.renewal.has_begun {
            self.context.lease.renew(until);
        } else if until > self.context.lease.now() {
            self.context.lease.begin(until);
            self.renewal.has_begun = true;
        }
    }

    /// Aligns the renewals of remote workers: those answered together renew together next time, so their
    /// replica wakes only once. This never delays a renewal.
    pub(super) fn align_renewals(&mut self) {
        if self.cluster().host().is_none() {
            let pause = self.renewal_pause().saturating_sub(renewal_wait(self.config.ttl));
            self.renewal.at = self.renewal.at.min(Instant::now() + pause);
        }
    }

    pub(super) fn renewal_due(&self) -> Option<Instant> {
        let is_below_limit = self.in_flight.renewals < RENEWALS_IN_FLIGHT_MAX;
        (self.phase.epoch().is_some() && is_below_limit).then_some(self.renewal.at)
    }

    fn renewal_pause(&self) -> Duration {
        self.config.ttl / RENEWALS_PER_LEASE
    }

    /// Starts a search for leftover processes, if one is due.
    pub(super) fn search(&mut self, now: Instant) {
        if self.search_due().is_none_or(|at| at > now) {
            return;
        }
        let records = std::sync::Arc::clone(&self.context.records);
        let search = if self.phase == Phase::CleaningUp {
            Search::Leftovers
        } else {
            Search::Escaped(self.runs_to_sweep.clone())
        };
        if self.context.runner.is_some() {
            // Simulated runs have no processes.
            self.searches
                .spawn(async { SearchResult { search, found: Ok(0), took: Duration::ZERO } });
            return;
        }
        self.searches.spawn_blocking(move || {
            let start = Instant::now();
            let found = match &search {
                Search::Leftovers => records.kill_leftovers(),
                Search::Escaped(run_ids) => records.kill_runs(run_ids),
            };
            SearchResult { search, found, took: start.elapsed() }
        });
    }

    pub(super) fn search_due(&self) -> Option<Instant> {
        let is_needed = if self.phase == Phase::CleaningUp {
            self.runs.is_empty()
        } else {
            !self.runs_to_sweep.is_empty()
        };
        (is_needed && self.searches.is_empty()).then_some(self.search_at)
    }

    pub(super) fn on_search_result(&mut self, result: SearchResult) {
        if matches!(result.found, Ok(0)) {
            self.search_pause.reset();
            self.leftovers_logged_at = None;
        }
        let pause = match (result.search, result.found) {
            (Search::Leftovers, Ok(0)) => {
                if self.phase == Phase::CleaningUp && self.runs.is_empty() {
                    self.phase = Phase::Unregistered;
                }
                Duration::ZERO
            }
            (Search::Escaped(run_ids), Ok(0)) => {
                self.runs_to_sweep.retain(|run_id| !run_ids.contains(run_id));
                SWEEP_PAUSE.max(result.took * SWEEP_PAUSE_FACTOR)
            }
            (search, Ok(count)) => {
                self.log_leftovers(count, &search);
                self.search_pause.take()
            }
            (search, Err(error)) => {
                tracing::error!(%error, ?search, "cannot list processes; retrying");
                BACKOFF_MAX
            }
        };
        self.search_at = Instant::now() + pause;
    }

    /// Logs leftover processes, with a rate limit: one that is stuck on a dead disk can stay indefinitely.
    fn log_leftovers(&mut self, count: usize, search: &Search) {
        let is_due =
            self.leftovers_logged_at.is_none_or(|at| at.elapsed() >= LEFTOVER_LOG_INTERVAL);
        if is_due {
            tracing::info!(count, ?search, "killed leftover processes");
            self.leftovers_logged_at = Some(Instant::now());
        }
    }
}

fn new_registration(sent: Boottime) -> io::Result<PendingRegistration> {
    let mut bytes = [0; 8];
    getrandom::fill(&mut bytes)?;
    let incarnation = Incarnation(u64::from_ne_bytes(bytes));
    Ok(PendingRegistration { incarnation, sent })
}
