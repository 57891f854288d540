//! The queue of workers that wait for an offer, longest waiting first.
//!
//! Notifying all workers of a due job would put a thousand claims into the log. Instead a claim is offered to
//! one worker that would get a job not already offered to another. An offer is only a hint: the log decides,
//! and the worker itself must claim, because it may be frozen.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::limits::CLAIM_MAX;
use stint_core::{Exemption, JobId, State, WorkerId};
use stint_worker_api::{Update, Want};
use tokio::time::Instant;

use super::races::Races;
use crate::limits::{OFFER_TIMEOUT, OFFERS_MAX, SHARE_MIN};

/// Identifies one session of a worker on a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SessionId {
    pub(super) worker: WorkerId,
    pub(super) number: u64,
}

/// A position in the queue.
type Ticket = u64;

#[derive(Default)]
pub(super) struct OfferQueue {
    waiting: BTreeMap<Ticket, (SessionId, Want)>,
    tickets: BTreeMap<SessionId, Ticket>,
    last_ticket: Ticket,
    /// The waiting workers whose state has changed since a check last found no job for them.
    changed: BTreeSet<Ticket>,
    /// The actions whose jobs may be available to any waiting worker.
    open: BTreeSet<String>,
    is_all_open: bool,
    offers: BTreeMap<SessionId, Offer>,
    pub(super) races: Races,
}

struct Offer {
    expires_at: Instant,
    jobs: Vec<JobId>,
}

/// One pass over the queue.
struct Round<'a> {
    state: &'a State,
    /// The number of jobs per offer, or `None` if there is only one worker.
    share: Option<usize>,
    /// The waiting jobs that are already offered or left to other replicas.
    promised: BTreeSet<JobId>,
    /// How many more eligible workers this pass may find.
    searches_left: usize,
    /// The jobs for each selected worker, and whether it gets only exempt ones.
    chosen: BTreeMap<SessionId, (Vec<JobId>, bool)>,
}

impl OfferQueue {
    /// Adds a worker to the end of the queue, and closes its previous offer.
    pub(super) fn join(&mut self, session: SessionId, want: Want) {
        self.remove(session);
        self.last_ticket += 1;
        self.waiting.insert(self.last_ticket, (session, want));
        self.tickets.insert(session, self.last_ticket);
        self.changed.insert(self.last_ticket);
    }

    pub(super) fn remove(&mut self, session: SessionId) {
        self.offers.remove(&session);
        if let Some(ticket) = self.tickets.remove(&session) {
            self.waiting.remove(&ticket);
            self.changed.remove(&ticket);
        }
    }

    pub(super) fn want_of(&self, session: SessionId) -> Option<Want> {
        self.waiting.get(self.tickets.get(&session)?).map(|(_, want)| *want)
    }

    /// Lists the workers that wait for any job, longest waiting first.
    pub(super) fn wanting_jobs(&self) -> impl Iterator<Item = SessionId> {
        self.waiting.values().filter(|(_, want)| *want == Want::Jobs).map(|(session, _)| *session)
    }

    pub(super) fn mark_changed(&mut self, session: SessionId) {
        self.changed.extend(self.tickets.get(&session));
    }

    pub(super) fn open(&mut self, action: &str) {
        if !self.waiting.is_empty() && !self.open.contains(action) {
            self.open.insert(action.to_owned());
        }
    }

    pub(super) fn open_all(&mut self) {
        self.is_all_open = true;
    }

    pub(super) fn is_first_in_offer(&self, job: JobId) -> bool {
        self.offers.values().any(|offer| offer.jobs.first() == Some(&job))
    }

    pub(super) fn expires_at(&self) -> Option<Instant> {
        self.offers.values().map(|offer| offer.expires_at).chain(self.races.expires_at()).min()
    }

    /// Returns the workers to make offers to, each with its offer. A changed worker or open action is
    /// checked again until a pass finds nothing, so no wakeup is lost.
    pub(super) fn offer(
        &mut self,
        state: &State,
        now: Instant,
        is_ready: impl Fn(SessionId) -> bool,
    ) -> Vec<(SessionId, Update)> {
        self.offers.retain(|_, offer| offer.expires_at > now);
        self.races.expire(now);
        let mut round = self.round(state);
        let due = if self.is_all_open {
            state.due_count()
        } else {
            self.open.iter().map(|action| state.due_count_of(action)).sum()
        };
        let mut has_more = false;
        for waiter in self.waiting.values().take_while(|_| due > 0) {
            has_more |= round.is_exhausted() || round.consider(*waiter, &is_ready);
            if round.is_exhausted() {
                break;
            }
        }
        if !has_more {
            (self.open, self.is_all_open) = (BTreeSet::new(), false);
        }
        self.changed.retain(|ticket| {
            let waiter = self.waiting.get(ticket).filter(|_| state.due_count() > 0);
            waiter.is_some_and(|waiter| round.is_exhausted() || round.consider(*waiter, &is_ready))
        });
        let max = round.share.and_then(|share| u32::try_from(share).ok()).unwrap_or(CLAIM_MAX);
        let made = round.chosen.into_iter().map(|(session, (jobs, is_exempt))| {
            self.remove(session);
            self.offers.insert(session, Offer { expires_at: now + OFFER_TIMEOUT, jobs });
            (session, Update::Offered { max, is_exempt })
        });
        made.collect()
    }

    fn round<'a>(&self, state: &'a State) -> Round<'a> {
        let workers = self.waiting.len() + self.offers.len();
        let most = usize::try_from(CLAIM_MAX).unwrap_or(usize::MAX);
        let waits = |job: &JobId| state.job(*job).is_some_and(|job| !job.status.is_running());
        Round {
            state,
            share: (workers > 1).then(|| (state.due_count() / workers).clamp(SHARE_MIN, most)),
            promised: self
                .offers
                .values()
                .flat_map(|offer| &offer.jobs)
                .chain(self.races.ceded())
                .copied()
                .filter(waits)
                .collect(),
            searches_left: OFFERS_MAX.saturating_sub(self.offers.len()),
            chosen: BTreeMap::new(),
        }
    }
}

impl Round<'_> {
    fn is_exhausted(&self) -> bool {
        self.searches_left == 0 || self.promised.len() >= self.state.due_count()
    }

    /// Returns whether the worker would get a job. Selects it unless all those jobs are offered to others.
    fn consider(
        &mut self,
        (session, want): (SessionId, Want),
        is_ready: impl Fn(SessionId) -> bool,
    ) -> bool {
        if self.chosen.contains_key(&session) {
            return true;
        }
        let share = self.share.unwrap_or(1);
        let (max, worker) = (self.promised.len() + share, session.worker);
        let (mut jobs, is_exempt) = match want {
            Want::Jobs => (self.state.would_get(worker, max), false),
            Want::Exempt { has_first_runs } => {
                let max = u32::try_from(max).unwrap_or(u32::MAX);
                let first_runs_max = if has_first_runs { max } else { 0 };
                (self.state.would_get_exempt(worker, Exemption { max, first_runs_max }), true)
            }
            Want::Notifications => (self.state.would_get(worker, 0), false),
        };
        if jobs.is_empty() || !is_ready(session) {
            return false;
        }
        self.searches_left -= 1;
        jobs.retain(|job| !self.promised.contains(job));
        jobs.truncate(share);
        if !jobs.is_empty() {
            self.promised.extend(&jobs);
            self.chosen.insert(session, (jobs, is_exempt));
        }
        true
    }
}
