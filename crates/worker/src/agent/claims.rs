//! Decides when to claim, and how many jobs.
//!
//! Normally the worker asks for work and claims when the dispatcher makes an offer. But jobs that wait for a capacity
//! or a limit are only offered after a result has been committed, so each would cost two consecutive commits. If jobs
//! were left in the queue at its last claim, the worker therefore adds a claim to the entry with its results.
//! The log decides as always, and the worst outcome is a claim that gets nothing.
//!
//! Under a limit of four, the first of four short jobs would still take a commit for itself, and the others would wait
//! for it. So its result waits a moment, and all four share one commit.
//! A result from the middle of a series frees no slot, so it waits longer and takes no claim with it.
//! The results of a shared process wait up to a round trip for the rest of their claim. Only one report is in flight, so
//! two halves would take turns, and each would wait a round trip for the other.
//!
//! An idle worker leaves a *standing* claim with the leader, which shares the commit of the next submission.

use std::time::Duration;

use stint_core::{ClaimScope, Command, Exemption};
use stint_failpoint::failpoint;
use stint_worker_api::Want;
use tokio::time::Instant;

use super::Agent;
use super::claim_tracker::{ClaimHints, ClaimState, ReceivedWork};
use super::phase::Phase;
use super::proposals::Proposal;
use crate::limits::{CLAIM_STREAK_MAX, RESULT_DELAY_MAX, SERIES_RESULT_DELAY_MAX, STANDING_PAUSE};

/// The worker's share of the waiting jobs, according to an offer.
#[derive(Debug, Clone, Copy)]
pub(super) struct Share {
    pub(super) max: u32,
    /// Whether it consists of the jobs that a busy worker does not hold back.
    pub(super) is_exempt: bool,
}

impl Agent {
    /// Claims the offered jobs, or tells the dispatcher which kind of work the worker can take.
    pub(super) fn claim(&mut self, now: Instant) {
        if let Some(scope) = self.begin_claim(now, false)
            && let Some(epoch) = self.phase.epoch()
        {
            let claim = Command::Claim { worker: self.me, epoch, scope };
            self.propose(failpoint!("worker::work::claim"), Proposal::Claim, claim);
            return;
        }
        let Some(free_slots) = self.claimable(now) else { return };
        if free_slots > 0 && self.stand(now) {
            return;
        }
        let want = if free_slots > 0 {
            Want::Jobs
        } else if let Some(exemption) = self.exemption(now, u32::MAX) {
            Want::Exempt { has_first_runs: exemption.first_runs_max > 0 }
        } else {
            Want::Notifications
        };
        if self.work_request.replace(want) != Some(want) {
            self.cluster().want(want);
        }
    }

    /// Leaves a standing claim if the worker is idle, and returns whether it did. A remote worker does that once after each
    /// job, so that a thousand idle ones cause no traffic.
    fn stand(&mut self, now: Instant) -> bool {
        let hints = &self.in_flight.claim.hints;
        let has_worked = hints.work != ReceivedWork::Nothing;
        // A claim that has ended early was ended by an offer, which is on its way.
        let has_expired = self.in_flight.stood_at.is_none_or(|at| now >= at + STANDING_PAUSE);
        let is_useful = self.cluster().host().map_or(has_worked, |host| {
            (has_worked || has_expired) && host.is_leader() && host.disk_hangs_for().is_none()
        });
        let is_idle = self.inventory.is_idle() && !hints.has_backlog && !self.expects_jobs();
        let Some(epoch) = self.phase.epoch().filter(|_| is_useful && is_idle) else { return false };
        let hints = ClaimHints { share: Some(1), unfilled: 1, ..ClaimHints::default() };
        self.in_flight.claim.begin(ClaimScope::up_to(1), hints, true, now);
        self.in_flight.stood_at = Some(now);
        self.work_request = Some(Want::Jobs);
        self.propose_standing(epoch, Command::claim(self.me, epoch, 1));
        true
    }

    /// Returns whether results should wait for the current claim, so that the next claim can accompany them.
    pub(super) fn awaits_claim(&self) -> bool {
        self.in_flight.claim.hints.had_backlog && self.expects_jobs()
    }

    /// Returns whether the last claim may still deliver jobs.
    pub(super) fn expects_jobs(&self) -> bool {
        self.in_flight.claim.state != ClaimState::Settled
    }

    /// Stops waiting for the jobs of the last claim, because its reply or some updates were lost.
    pub(super) fn stop_counting_jobs(&mut self, now: Instant) {
        self.in_flight.claim.stop_counting(now + self.config.ttl);
    }

    /// Returns whether results should wait for other short runs, and records when that wait ends.
    pub(super) fn delays_results(&mut self, now: Instant) -> bool {
        let hints = &self.in_flight.claim.hints;
        let round_trip = self.in_flight.round_trip;
        let delay_max = if self.is_within_series(now) {
            SERIES_RESULT_DELAY_MAX
        } else if hints.has_backlog && self.inventory.expects_more_rows(now, round_trip) {
            round_trip
        } else if hints.has_backlog
            && hints.unfilled > 0
            && self.inventory.expects_more_results(now)
        {
            RESULT_DELAY_MAX
        } else {
            Duration::ZERO
        };
        let latest = now + delay_max;
        let due = self.in_flight.results_due.map_or(latest, |due| due.min(latest));
        let delays = now < due;
        self.in_flight.results_due = delays.then_some(due);
        delays
    }

    /// Returns whether a claim may accompany the results that are reported now. If it always did, the worker would keep
    /// a cluster-wide limit to itself, and starve the jobs under that limit that only other workers can run.
    pub(super) fn continues_streak(&mut self, now: Instant) -> bool {
        let continues = self.in_flight.streak_ends_at.is_some_and(|end| now < end);
        if !continues {
            self.in_flight.streak_ends_at = Some(now + CLAIM_STREAK_MAX);
        }
        continues
    }

    /// Returns the claim to propose now, if any, and records that it is in flight.
    pub(super) fn begin_claim(
        &mut self,
        now: Instant,
        follows_results: bool,
    ) -> Option<ClaimScope> {
        // An offer can overtake the end of the standing claim.
        if let ClaimState::Sent { is_standing: true, .. } = self.in_flight.claim.state {
            return None;
        }
        let offered = self.offered.take();
        // The free slots are only known once the jobs of the last claim have arrived.
        if self.expects_jobs() {
            return None;
        }
        let ClaimHints { share, has_backlog, .. } = self.in_flight.claim.hints;
        let share = offered.map(|it| it.max).or(share.filter(|_| follows_results && has_backlog))?;
        let max = share.min(self.claimable(now)?);
        if offered.is_none() && max == 0 {
            return None;
        }
        let scope = match offered.filter(|it| it.is_exempt).and_then(|_| self.exemption(now, share))
        {
            Some(exemption) => ClaimScope::Exempt(exemption),
            None => ClaimScope::Any { max, lengths: self.short_actions.lengths(now) },
        };
        let hints = ClaimHints {
            share: Some(share),
            unfilled: max,
            had_backlog: has_backlog,
            ..ClaimHints::default()
        };
        self.in_flight.claim.begin(scope.clone(), hints, false, now);
        // An offer that is on its way would be for the same jobs.
        self.work_request = None;
        Some(scope)
    }

    /// Returns the jobs that the worker takes even while it is busy, up to `max`, or `None` if it takes none.
    fn exemption(&self, now: Instant, max: u32) -> Option<Exemption> {
        let free_slots = self.inventory.free_slots(self.config.runs_max);
        let exemption = self.load.admission.exemption(now, free_slots)?;
        Some(Exemption { max: exemption.max.min(max), ..exemption })
    }

    /// Returns the number of free slots, or `None` if the worker may not claim now.
    fn claimable(&self, now: Instant) -> Option<u32> {
        let is_blocked = !matches!(self.phase, Phase::Active(_))
            || self.in_flight.claim.is_sent()
            || self.paused_until.is_some()
            || self.is_leaving();
        if is_blocked || !self.upgrade.may_claim() || !self.context.lease.is_valid() {
            return None;
        }
        let slots = self.load.admission.slots(now).unwrap_or(0);
        let free_slots = self.inventory.free_slots(self.config.runs_max).min(slots);
        // The series of short jobs are claimed and reported together, which saves most of their log entries.
        let free_slots = u32::try_from(free_slots).unwrap_or(u32::MAX);
        (!self.series.has_open(now))
            .then(|| free_slots.min(self.series_max(now).unwrap_or(u32::MAX)))
    }

    /// Returns how many series the cores can take, unless claims are working off other jobs.
    fn series_max(&self, now: Instant) -> Option<u32> {
        let hints = &self.in_flight.claim.hints;
        let per_core = self
            .short_actions
            .series_per_core(now)
            .filter(|_| hints.work == ReceivedWork::ShortJobs || !hints.has_backlog)?;
        Some(per_core.saturating_mul(u32::try_from(self.load.admission.cores).ok()?))
    }
}
