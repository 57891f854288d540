//! Sends the agent's proposals and handles their results.

use std::sync::Arc;

use stint_core::{Command, Epoch, Finished, Refusal, Reply};
use stint_failpoint::Injected;
use stint_guardian::Boottime;
use stint_worker_api::{Error, Host, renewal_wait};
use tokio::time::Instant;

use super::Agent;
use super::phase::Phase;
use crate::limits::{RENEWAL_TRIES_PER_LEASE, SERIES_RESULT_DELAY_MAX};

/// The kind of a proposal.
#[derive(Debug)]
pub(super) enum Proposal {
    Register,
    Confirm,
    /// A confirmation by a disconnected worker.
    ConfirmAgain,
    Renew {
        sent: Boottime,
    },
    Reconnect {
        sent: Boottime,
    },
    Claim,
    Finish {
        runs: Vec<Finished>,
        has_claim: bool,
        sent: Instant,
    },
    Offer,
    Leave,
}

impl Proposal {
    const fn has_claim(&self) -> bool {
        matches!(self, Self::Claim | Self::Finish { has_claim: true, .. })
    }
}

/// The result of a proposal.
pub(super) struct ProposalResult {
    /// The epoch in which it was proposed.
    pub(super) epoch: Option<Epoch>,
    pub(super) proposal: Proposal,
    pub(super) result: Result<Result<Reply, Refusal>, Error>,
}

impl Agent {
    /// Proposes `command` in the background, unless the caller's failpoint has injected an error.
    pub(super) fn propose(
        &mut self,
        injected: Result<(), Injected>,
        proposal: Proposal,
        command: Command,
    ) {
        let (cluster, epoch) = (Arc::clone(self.cluster()), self.phase.epoch());
        let is_withheld = self.must_withhold(&proposal);
        let claims = self.disconnects.claims.clone().filter(|_| proposal.has_claim());
        self.proposals.spawn(async move {
            if let Some((claims, epoch)) = claims.zip(epoch) {
                claims.add(epoch).await;
            }
            let result = match injected {
                Ok(()) if is_withheld => {
                    Err(Error::Unavailable("the replica's disk is hung".to_owned()))
                }
                Ok(()) => cluster.propose(command).await,
                Err(why) => Err(Error::Unavailable(why.to_string())),
            };
            ProposalResult { epoch, proposal, result }
        });
    }

    /// Leaves a claim with the leader. It is counted only afterwards, because most never enter the log.
    pub(super) fn propose_standing(&mut self, epoch: Epoch, claim: Command) {
        let (cluster, claims) = (Arc::clone(self.cluster()), self.disconnects.claims.clone());
        self.proposals.spawn(async move {
            let result = cluster.stand(claim).await;
            if let Some(claims) = claims.filter(|_| result != Ok(Ok(Reply::Ok))) {
                claims.add(epoch).await;
            }
            ProposalResult { epoch: Some(epoch), proposal: Proposal::Claim, result }
        });
    }

    /// Returns whether to withhold a proposal because the replica's disk hangs. The replica can still follow
    /// the log from memory, but runs need the disk to start and finish. So the worker stops claiming, and
    /// after one lease TTL it stops renewing, which releases its jobs.
    pub(super) fn must_withhold(&self, proposal: &Proposal) -> bool {
        self.cluster().host().and_then(Host::disk_hangs_for).is_some_and(|hangs| match proposal {
            Proposal::Register | Proposal::Claim => true,
            Proposal::Renew { .. } | Proposal::Reconnect { .. } => hangs >= self.config.ttl,
            Proposal::Confirm
            | Proposal::ConfirmAgain
            | Proposal::Finish { .. }
            | Proposal::Offer
            | Proposal::Leave => false,
        })
    }

    pub(super) fn on_proposal_result(&mut self, answer: ProposalResult) {
        if answer.epoch != self.phase.epoch() || self.phase == Phase::CleaningUp {
            // The result belongs to an earlier epoch.
            return;
        }
        match answer.proposal {
            Proposal::Register | Proposal::Confirm | Proposal::ConfirmAgain | Proposal::Leave => {
                self.in_flight.is_epoch_change = false;
            }
            Proposal::Renew { .. } | Proposal::Reconnect { .. } => self.in_flight.renewals -= 1,
            Proposal::Finish { .. } => self.in_flight.is_finish = false,
            Proposal::Claim | Proposal::Offer => {}
        }
        if answer.proposal.has_claim() {
            self.in_flight.claim.on_answer(match answer.result {
                Ok(Ok(Reply::Claimed { count } | Reply::Finished { claimed: count, .. })) => count,
                _ => 0,
            });
        }
        match answer.result {
            Ok(Ok(reply)) => self.on_accepted(answer.proposal, &reply),
            // The cluster has declared the worker dead. Only the answer to a reconnect says whether that is final.
            Ok(Err(refusal @ Refusal::StaleEpoch { .. }))
                if self.outlives_lease()
                    && !matches!(
                        answer.proposal,
                        Proposal::Reconnect { .. } | Proposal::ConfirmAgain | Proposal::Leave
                    ) =>
            {
                self.on_failed(answer.proposal, &Error::Unavailable(refusal.to_string()));
            }
            Ok(Err(refusal)) => self.on_refused(&answer.proposal, &refusal),
            Err(error) => self.on_failed(answer.proposal, &error),
        }
    }

    fn on_accepted(&mut self, proposal: Proposal, reply: &Reply) {
        self.paused_until = None;
        self.backoff.reset();
        match proposal {
            Proposal::Register => {
                if let Reply::Registered { epoch } = reply {
                    self.on_registered(*epoch);
                }
            }
            Proposal::Confirm => {
                if let Phase::Registered(epoch) = self.phase {
                    self.phase = Phase::Active(epoch);
                }
            }
            Proposal::ConfirmAgain => self.on_confirmed_again(),
            Proposal::Renew { sent } => {
                let latency = self.context.lease.now().since(sent);
                self.load.admission.renewed(latency, renewal_wait(self.config.ttl));
                self.renewed(sent);
                self.upgrade.renewed(sent);
                self.align_renewals();
            }
            Proposal::Reconnect { sent } => {
                if let Reply::Reconnected { last_lease } = reply {
                    self.reconnected(sent, *last_lease);
                }
            }
            // The claimed jobs arrive as updates.
            Proposal::Claim => {}
            Proposal::Finish { runs, sent, .. } => {
                self.in_flight.round_trip = sent.elapsed().min(SERIES_RESULT_DELAY_MAX);
                self.inventory.forget(&runs);
                self.disconnects.forget(&runs);
                if let Reply::Finished { runs: results, .. } = reply {
                    for refusal in results.iter().filter_map(|answer| answer.as_ref().err()) {
                        // Either a duplicate after a lost response, or the lease has expired.
                        tracing::debug!(%refusal, "a result was refused");
                    }
                }
            }
            Proposal::Offer => {
                self.pending_offer.on_result(true);
                tracing::info!(worker = %self.me, "the cluster accepted the worker's offer");
            }
            Proposal::Leave => self.on_left(),
        }
    }

    fn on_refused(&mut self, proposal: &Proposal, refusal: &Refusal) {
        match (proposal, refusal) {
            (Proposal::Register, _) => self.on_registration_refused(refusal),
            (Proposal::Leave, _) => self.on_left(),
            (Proposal::Reconnect { .. }, Refusal::StaleEpoch { epoch, .. }) => {
                self.confirm_again(*epoch);
            }
            (Proposal::Claim, Refusal::NotConfirmed(_)) => {
                self.phase = self.phase.epoch().map_or(self.phase, Phase::Registered);
            }
            (Proposal::Offer, Refusal::OverLimit { .. }) => {
                self.pending_offer.on_result(true);
                tracing::error!(%refusal, "the cluster refused the worker's offer");
            }
            (
                Proposal::Confirm
                | Proposal::ConfirmAgain
                | Proposal::Renew { .. }
                | Proposal::Reconnect { .. }
                | Proposal::Claim
                | Proposal::Finish { .. }
                | Proposal::Offer,
                _,
            ) => {
                self.end_epoch(&refusal.to_string());
            }
        }
    }

    /// Handles a proposal with an unknown outcome. All of the worker's commands are safe to retry, and
    /// claimed jobs arrive as updates either way.
    fn on_failed(&mut self, proposal: Proposal, error: &Error) {
        if !error.is_transient() {
            self.on_fatal_error(error.clone());
            return;
        }
        tracing::debug!(?proposal, %error, "a worker proposal failed; retrying");
        let now = Instant::now();
        if proposal.has_claim() {
            self.stop_counting_jobs(now);
        }
        match proposal {
            Proposal::Renew { .. } | Proposal::Reconnect { .. } => {
                // Renewals ignore the backoff, because the lease keeps running out.
                let next = now + self.config.ttl / RENEWAL_TRIES_PER_LEASE;
                self.renewal.at = self.renewal.at.min(next);
                return;
            }
            Proposal::Finish { runs, .. } => self.inventory.requeue(runs),
            Proposal::Offer => self.pending_offer.on_result(false),
            Proposal::Claim
            | Proposal::Register
            | Proposal::Confirm
            | Proposal::ConfirmAgain
            | Proposal::Leave => {}
        }
        self.paused_until = now.checked_add(self.backoff.take());
    }
}
