//! Applies configuration reloads, and sends the worker's current offer to the cluster.

use stint_core::{Command, Offer};

use crate::worker::warn_of_limits;

use super::answers::Ask;
use super::life::Life;
use super::{Agent, shared};

/// Tracks whether the cluster has the worker's latest offer.
#[derive(Debug, Default)]
pub(super) struct Untold {
    /// The number of changes so far. The cluster ignores an offer that commits after a newer one.
    pub(super) number: u64,
    state: State,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum State {
    /// The cluster has the latest offer.
    #[default]
    Told,
    Untold,
    UnderWay,
    /// An offer is in flight, and it is already outdated.
    UnderWayAndMore,
}

impl Untold {
    pub(super) fn add(&mut self) {
        self.number += 1;
        self.state = match self.state {
            State::Told | State::Untold => State::Untold,
            State::UnderWay | State::UnderWayAndMore => State::UnderWayAndMore,
        };
    }

    pub(super) fn is_empty(&self) -> bool {
        self.state == State::Told
    }

    /// Returns whether an offer must be sent now, and if so marks it as in flight.
    fn take(&mut self) -> bool {
        let is_due = self.state == State::Untold;
        if is_due {
            self.state = State::UnderWay;
        }
        is_due
    }

    /// Records the outcome of the offer in flight.
    pub(super) fn answered(&mut self, has_arrived: bool) {
        self.state = match self.state {
            State::UnderWay if has_arrived => State::Told,
            State::Told => State::Told,
            State::Untold | State::UnderWay | State::UnderWayAndMore => State::Untold,
        };
    }

    /// Drops the pending offer, because the next registration includes it.
    pub(super) fn forget(&mut self) {
        self.state = State::Told;
    }
}

impl Agent {
    /// Switches to the latest configuration. Existing runs keep the one that they started with.
    pub(super) fn reconfigure(&mut self) {
        let config = self.configs.borrow_and_update().clone();
        warn_of_limits(&config, &self.context.notes.cgroups);
        let rule = self.config.accepts.rule();
        let declared = self.declared.begin_anew().into_iter();
        let declared = declared.map(|(name, action)| (name, (action, rule.clone())));
        let own = std::mem::replace(&mut self.actions, shared(&config.actions)).into_iter();
        self.former_actions = declared.chain(own.map(|(name, own)| (name, (own, None)))).collect();
        self.config = config;
        self.untold.add();
        self.findings.doubt();
        self.context.cool();
    }

    /// Sends a changed offer within the current epoch. Registering again would start a new epoch and kill all
    /// runs.
    pub(super) fn offer(&mut self) {
        let (Life::Arrived(epoch) | Life::Living(epoch)) = self.life else { return };
        let may_offer = self.paused_until.is_none() && self.upgrade.knows_its_actions();
        if !may_offer || !self.untold.take() {
            return;
        }
        let offer = Offer {
            worker: self.me,
            epoch,
            number: self.untold.number,
            capacity: self.config.capacity.clone(),
            actions: self.config.offers(),
            profile: Some(self.profile()),
            declared: self.declared.offer(),
        };
        self.propose(Ok(()), Ask::Offer, Command::Offer(Box::new(offer)));
    }
}
