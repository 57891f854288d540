//! Applies configuration reloads, and sends the worker's current offer to the cluster.

use std::sync::Arc;

use stint_core::{Command, Offer};

use super::phase::Phase;
use super::proposals::Proposal;
use super::{Agent, share_actions};
use crate::config::warn_about_limits;

/// Tracks whether the cluster has the worker's latest offer.
#[derive(Debug, Default)]
pub(super) struct PendingOffer {
    /// The number of changes so far. The cluster ignores an offer that commits after a newer one.
    pub(super) number: u64,
    state: State,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum State {
    /// The cluster has the latest offer.
    #[default]
    Synced,
    Pending,
    InFlight,
    /// An offer is in flight, and it is already outdated.
    InFlightAndStale,
}

impl PendingOffer {
    pub(super) fn add(&mut self) {
        self.number += 1;
        self.state = match self.state {
            State::Synced | State::Pending => State::Pending,
            State::InFlight | State::InFlightAndStale => State::InFlightAndStale,
        };
    }

    pub(super) fn is_empty(&self) -> bool {
        self.state == State::Synced
    }

    /// Returns whether an offer must be sent now, and if so marks it as in flight.
    fn take(&mut self) -> bool {
        let is_due = self.state == State::Pending;
        if is_due {
            self.state = State::InFlight;
        }
        is_due
    }

    /// Records the outcome of the offer in flight.
    pub(super) fn on_result(&mut self, is_delivered: bool) {
        self.state = match self.state {
            State::InFlight if is_delivered => State::Synced,
            State::Synced => State::Synced,
            State::Pending | State::InFlight | State::InFlightAndStale => State::Pending,
        };
    }

    /// Drops the pending offer, because the next registration includes it.
    pub(super) fn forget(&mut self) {
        self.state = State::Synced;
    }
}

impl Agent {
    /// Switches to the latest configuration. Existing runs keep the one that they started with.
    pub(super) fn reconfigure(&mut self) {
        let config = self.configs.borrow_and_update().clone();
        self.context.isolator.configure(&config);
        warn_about_limits(&config, &self.context.records.cgroups);
        let rule = self.config.accepts.rule();
        let declared = self.declared.reset().into_iter();
        let declared = declared.map(|(name, action)| (name, (action, rule.clone())));
        let local =
            std::mem::replace(&mut self.actions, share_actions(&config.actions)).into_iter();
        self.previous_actions =
            declared.chain(local.map(|(name, local)| (name, (local, None)))).collect();
        self.config = config;
        self.owners.invalidate();
        self.pending_offer.add();
        self.host_facts.invalidate();
        self.retire_processes(|_| true);
    }

    /// Starts and stops watching the code of applications, after the declared actions have changed.
    pub(super) fn watch_applications(&mut self) {
        if self.config.runner.is_some() {
            return;
        }
        let all = self.declared.for_this_worker();
        let described =
            all.filter(|(name, it)| it.application.describes && !self.actions.contains_key(*name));
        let described: Vec<_> =
            described.map(|(name, it)| (name.clone(), Arc::clone(it))).collect();
        let with_reach = |(name, action): (String, Arc<_>)| {
            let reach = (self.declared.scopes().of(&name), self.owner_of(&name, &action));
            (name, action, reach)
        };
        let actions = described.into_iter().map(with_reach).collect();
        let context = self.context.configured(&self.config, self.config.accepts.rule());
        self.declared.applications.update(actions, &context, &self.code_changed);
    }

    /// Sends a changed offer within the current epoch. Registering again would start a new epoch and kill all
    /// runs.
    pub(super) fn offer(&mut self) {
        let (Phase::Registered(epoch) | Phase::Active(epoch)) = self.phase else { return };
        let may_offer = self.paused_until.is_none() && self.upgrade.has_loaded_actions();
        if !may_offer || !self.pending_offer.take() {
            return;
        }
        let offer = Offer {
            worker: self.me,
            epoch,
            number: self.pending_offer.number,
            capacity: self.config.capacity.clone(),
            actions: self.config.offers(),
            profile: Some(self.profile()),
            declared: self.declared.offer(),
        };
        self.propose(Ok(()), Proposal::Offer, Command::Offer(Box::new(offer)));
    }
}
