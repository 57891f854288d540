//! Sends the agent's proposals and handles their results.

use std::sync::Arc;

use stint_core::{Command, Epoch, Finished, Refusal, Reply};
use stint_failpoint::Injected;
use stint_work::{Error, Host, renewal_wait};
use tokio::time::Instant;

use crate::clock::Boottime;
use crate::limits::{PAUSE_MAX, PAUSE_MIN, RENEWAL_TRIES_PER_LEASE};

use super::Agent;
use super::life::Life;

/// The kind of a proposal.
#[derive(Debug)]
pub(super) enum Ask {
    Register,
    Confirm,
    Renew { sent: Boottime },
    Reconnect { sent: Boottime },
    Claim,
    Finish(Vec<Finished>),
    Offer,
    Leave,
}

/// The result of a proposal.
pub(super) struct Answer {
    /// The epoch in which it was proposed.
    epoch: Option<Epoch>,
    ask: Ask,
    result: Result<Result<Reply, Refusal>, Error>,
}

impl Agent {
    /// Proposes `command` in the background, unless the caller's failpoint has injected an error.
    pub(super) fn propose(&mut self, place: Result<(), Injected>, ask: Ask, command: Command) {
        let (cluster, epoch) = (Arc::clone(self.cluster()), self.life.epoch());
        let is_unfit = self.is_unfit_for(&ask);
        let claims = self.disconnects.claims.clone().filter(|_| matches!(ask, Ask::Claim));
        self.proposals.spawn(async move {
            if let Some((claims, epoch)) = claims.zip(epoch) {
                claims.add(epoch).await;
            }
            let result = match place {
                Ok(()) if is_unfit => {
                    Err(Error::Unavailable("the replica's disk is hung".to_owned()))
                }
                Ok(()) => cluster.propose(command).await,
                Err(why) => Err(Error::Unavailable(why.to_string())),
            };
            Answer { epoch, ask, result }
        });
    }

    /// Returns whether to withhold a proposal because the replica's disk hangs. The replica can still follow
    /// the log from memory, but runs need the disk to start and finish. So the worker stops claiming, and
    /// after one lease TTL it stops renewing, which releases its jobs.
    fn is_unfit_for(&self, ask: &Ask) -> bool {
        self.cluster().host().and_then(Host::disk_hangs_for).is_some_and(|hangs| match ask {
            Ask::Register | Ask::Claim => true,
            Ask::Renew { .. } | Ask::Reconnect { .. } => hangs >= self.config.ttl,
            Ask::Confirm | Ask::Finish(_) | Ask::Offer | Ask::Leave => false,
        })
    }

    pub(super) fn hear_answer(&mut self, answer: Answer) {
        if answer.epoch != self.life.epoch() || self.life == Life::Settling {
            // The result belongs to an earlier epoch.
            return;
        }
        match answer.ask {
            Ask::Register | Ask::Confirm | Ask::Leave => self.in_flight.is_life = false,
            Ask::Renew { .. } | Ask::Reconnect { .. } => self.in_flight.renewals -= 1,
            Ask::Claim => self.in_flight.is_claim = false,
            Ask::Finish(_) => self.in_flight.is_finish = false,
            Ask::Offer => {}
        }
        match answer.result {
            Ok(Ok(reply)) => self.accepted(answer.ask, &reply),
            // The cluster has declared the worker dead. Only the answer to a reconnect says whether that is final.
            Ok(Err(refusal @ Refusal::StaleEpoch { .. }))
                if self.outlives_lease()
                    && !matches!(answer.ask, Ask::Reconnect { .. } | Ask::Leave) =>
            {
                self.failed(answer.ask, &Error::Unavailable(refusal.to_string()));
            }
            Ok(Err(refusal)) => self.refused(&answer.ask, &refusal),
            Err(error) => self.failed(answer.ask, &error),
        }
    }

    fn accepted(&mut self, ask: Ask, reply: &Reply) {
        (self.paused_until, self.pause) = (None, PAUSE_MIN);
        match ask {
            Ask::Register => {
                if let Reply::Registered { epoch } = reply {
                    self.arrived(*epoch);
                }
            }
            Ask::Confirm => {
                if let Life::Arrived(epoch) = self.life {
                    self.life = Life::Living(epoch);
                }
            }
            Ask::Renew { sent } => {
                let latency = self.context.lease.now().since(sent);
                self.load.admission.renewed(latency, renewal_wait(self.config.ttl));
                self.renewed(sent);
                self.upgrade.renewed(sent);
                self.fall_into_step();
            }
            Ask::Reconnect { sent } => {
                if let Reply::Reconnected { last_lease } = reply {
                    self.reconnected(sent, *last_lease);
                }
            }
            // The claimed jobs arrive as updates.
            Ask::Claim => {}
            Ask::Finish(runs) => {
                self.inventory.forget(&runs);
                self.disconnects.forget(&runs);
                if let Reply::Finished(answers) = reply {
                    for refusal in answers.iter().filter_map(|answer| answer.as_ref().err()) {
                        // Either a duplicate after a lost response, or the lease has expired.
                        tracing::debug!(%refusal, "a result was refused");
                    }
                }
            }
            Ask::Offer => {
                self.untold.answered(true);
                tracing::info!(worker = %self.me, "the cluster accepted the worker's offer");
            }
            Ask::Leave => self.left(),
        }
    }

    fn refused(&mut self, ask: &Ask, refusal: &Refusal) {
        match (ask, refusal) {
            (Ask::Register, _) => self.not_registered(refusal),
            (Ask::Leave, _) => self.left(),
            (Ask::Claim, Refusal::NotConfirmed(_)) => {
                self.life = self.life.epoch().map_or(self.life, Life::Arrived);
            }
            (Ask::Offer, Refusal::OverLimit { .. }) => {
                self.untold.answered(true);
                tracing::error!(%refusal, "the cluster refused the worker's offer");
            }
            (
                Ask::Confirm
                | Ask::Renew { .. }
                | Ask::Reconnect { .. }
                | Ask::Claim
                | Ask::Finish(_)
                | Ask::Offer,
                _,
            ) => {
                self.end_life(&refusal.to_string());
            }
        }
    }

    /// Handles a proposal with an unknown outcome. All of the worker's commands are safe to retry, and
    /// claimed jobs arrive as updates either way.
    fn failed(&mut self, ask: Ask, error: &Error) {
        if !matches!(error, Error::Unavailable(_)) {
            self.hear_stop(error.clone());
            return;
        }
        tracing::debug!(?ask, %error, "a worker proposal failed; retrying");
        let now = Instant::now();
        match ask {
            Ask::Renew { .. } | Ask::Reconnect { .. } => {
                // Renewals ignore the backoff, because the lease keeps running out.
                let next = now + self.config.ttl / RENEWAL_TRIES_PER_LEASE;
                self.renewal.at = self.renewal.at.min(next);
                return;
            }
            Ask::Finish(runs) => self.inventory.put_back(runs),
            Ask::Offer => self.untold.answered(false),
            Ask::Register | Ask::Confirm | Ask::Claim | Ask::Leave => {}
        }
        self.paused_until = now.checked_add(self.pause);
        self.pause = (self.pause * 2).min(PAUSE_MAX);
    }
}
