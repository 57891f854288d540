//! The workers that wait for an offer, longest first.
//!
//! Were all of them told that a job is due, a thousand claims would enter the log for it. So a claim is offered to
//! a worker that would get something which is not on offer to another. An offer is a hint: the log decides, and
//! the replica never claims for a worker, which may be frozen.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::limits::CLAIM_MAX;
use stint_core::{JobId, State, WorkerId};
use stint_work::Want;
use tokio::time::Instant;

use super::races::Races;
use crate::limits::{OFFER_PATIENCE, OFFERS_MAX, SHARE_MIN};

/// One attachment of a worker to a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SeatId {
    pub(super) worker: WorkerId,
    pub(super) number: u64,
}

/// A place in the line.
type Ticket = u64;

#[derive(Default)]
pub(super) struct Lineup {
    waiting: BTreeMap<Ticket, (SeatId, Want)>,
    tickets: BTreeMap<SeatId, Ticket>,
    last_ticket: Ticket,
    /// Those of whom something has changed since it was seen that there is nothing for them.
    stirred: BTreeSet<Ticket>,
    /// Actions whose jobs may be for anybody in the line.
    open: BTreeSet<String>,
    is_all_open: bool,
    offers: BTreeMap<SeatId, Offer>,
    pub(super) races: Races,
}

struct Offer {
    lapse_at: Instant,
    jobs: Vec<JobId>,
}

/// One look at the line.
struct Round<'a> {
    state: &'a State,
    /// How many jobs an offer is for; `None` where there is nobody to share with.
    share: Option<usize>,
    /// Jobs on offer, or left to other replicas, that still wait.
    promised: BTreeSet<JobId>,
    /// How many more workers may be found that would get something.
    finds: usize,
    chosen: BTreeMap<SeatId, Vec<JobId>>,
}

impl Lineup {
    /// Its last offer is dealt with.
    pub(super) fn join(&mut self, seat: SeatId, want: Want) {
        self.remove(seat);
        self.last_ticket += 1;
        self.waiting.insert(self.last_ticket, (seat, want));
        self.tickets.insert(seat, self.last_ticket);
        self.stirred.insert(self.last_ticket);
    }

    pub(super) fn remove(&mut self, seat: SeatId) {
        self.offers.remove(&seat);
        if let Some(ticket) = self.tickets.remove(&seat) {
            self.waiting.remove(&ticket);
            self.stirred.remove(&ticket);
        }
    }

    pub(super) fn stir(&mut self, seat: SeatId) {
        self.stirred.extend(self.tickets.get(&seat));
    }

    pub(super) fn open(&mut self, action: &str) {
        if !self.waiting.is_empty() && !self.open.contains(action) {
            self.open.insert(action.to_owned());
        }
    }

    pub(super) fn open_all(&mut self) {
        self.is_all_open = true;
    }

    pub(super) fn heads_an_offer(&self, job: JobId) -> bool {
        self.offers.values().any(|offer| offer.jobs.first() == Some(&job))
    }

    pub(super) fn lapse_at(&self) -> Option<Instant> {
        self.offers.values().map(|offer| offer.lapse_at).chain(self.races.lapse_at()).min()
    }

    /// Who is offered how many jobs. Nobody is forgotten: a worker stays stirred, and an action open, until a look
    /// has found nothing.
    pub(super) fn offer(
        &mut self,
        state: &State,
        now: Instant,
        is_ready: impl Fn(SeatId) -> bool,
    ) -> Vec<(SeatId, u32)> {
        self.offers.retain(|_, offer| offer.lapse_at > now);
        self.races.lapse(now);
        let mut round = self.round(state);
        let due = if self.is_all_open {
            state.due_count()
        } else {
            self.open.iter().map(|action| state.due_count_of(action)).sum()
        };
        let mut has_more = false;
        for waiter in self.waiting.values().take_while(|_| due > 0) {
            has_more |= round.is_over() || round.look(*waiter, &is_ready);
            if round.is_over() {
                break;
            }
        }
        if !has_more {
            (self.open, self.is_all_open) = (BTreeSet::new(), false);
        }
        self.stirred.retain(|ticket| {
            let waiter = self.waiting.get(ticket).filter(|_| state.due_count() > 0);
            waiter.is_some_and(|waiter| round.is_over() || round.look(*waiter, &is_ready))
        });
        let max = round.share.and_then(|share| u32::try_from(share).ok()).unwrap_or(CLAIM_MAX);
        let made = round.chosen.into_iter().map(|(seat, jobs)| {
            self.remove(seat);
            self.offers.insert(seat, Offer { lapse_at: now + OFFER_PATIENCE, jobs });
            (seat, max)
        });
        made.collect()
    }

    fn round<'a>(&self, state: &'a State) -> Round<'a> {
        let takers = self.waiting.len() + self.offers.len();
        let most = usize::try_from(CLAIM_MAX).unwrap_or(usize::MAX);
        let waits = |job: &JobId| state.job(*job).is_some_and(|job| !job.status.is_running());
        Round {
            state,
            share: (takers > 1).then(|| (state.due_count() / takers).clamp(SHARE_MIN, most)),
            promised: self
                .offers
                .values()
                .flat_map(|offer| &offer.jobs)
                .chain(self.races.ceded())
                .copied()
                .filter(waits)
                .collect(),
            finds: OFFERS_MAX.saturating_sub(self.offers.len()),
            chosen: BTreeMap::new(),
        }
    }
}

impl Round<'_> {
    fn is_over(&self) -> bool {
        self.finds == 0 || self.promised.len() >= self.state.due_count()
    }

    /// Whether the worker would get something. It is chosen unless all of that is on offer to others.
    fn look(&mut self, (seat, want): (SeatId, Want), is_ready: impl Fn(SeatId) -> bool) -> bool {
        if self.chosen.contains_key(&seat) {
            return true;
        }
        let share = self.share.unwrap_or(1);
        let max = if want == Want::Jobs { self.promised.len() + share } else { 0 };
        let mut jobs = self.state.would_get(seat.worker, max);
        if jobs.is_empty() || !is_ready(seat) {
            return false;
        }
        self.finds -= 1;
        jobs.retain(|job| !self.promised.contains(job));
        jobs.truncate(share);
        if !jobs.is_empty() {
            self.promised.extend(&jobs);
            self.chosen.insert(seat, jobs);
        }
        true
    }
}
