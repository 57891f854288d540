//! Generates actions, as workers offer them and jobs files declare them.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::{
    ActionName, ActionOffer, ActionTraits, Backoff, DISCONNECT_TIMEOUT_MAX, Declaration,
    Declarations, JobOptions, OnWorkerLoss, limits,
};

use super::Generator;
use super::workflows::workflow_name;
use crate::plan::Feature;

/// The actions with a process. Workers offer all but the last, which exists only while it is declared.
pub(crate) const PROCESSES: [&str; 5] = ["scan", "once", "slow", "sleep", "unheard"];

impl Generator<'_> {
    pub(super) fn process_action(&self) -> ActionName {
        self.named(if self.one_in(4) { "scan" } else { self.one_of(&PROCESSES) }).into()
    }

    pub(super) fn action(&self) -> ActionName {
        if self.has_fresh_names
            && let Some(action) = self.state().declared_actions().take(2_000).nth(self.index(2_000))
        {
            return action.name.clone();
        }
        if self.uses(Feature::Workflows, 2) {
            return workflow_name(self.one_of(&[0, 0, 0, 1])).into();
        }
        self.process_action()
    }

    /// Returns the actions of a worker's own file. Workers may disagree about an action.
    pub(super) fn offered_actions(&self) -> BTreeMap<ActionName, ActionOffer> {
        let names = PROCESSES[..4].iter().filter(|_| !self.one_in(6));
        let mut all: BTreeMap<_, _> =
            names.map(|name| (self.named(name).into(), self.action_offer())).collect();
        if self.is_stretched() {
            let (count_max, bytes_max) =
                (limits::ACTIONS_PER_WORKER_MAX - 4, limits::OFFERS_BYTES_MAX);
            let offer = ActionOffer { traits: self.traits(), ..ActionOffer::default() };
            for own in all.values_mut() {
                own.clone_from(&offer);
            }
            let names = self.words(count_max, limits::NAME_BYTES_MAX, bytes_max - 1_024);
            all.extend(names.into_iter().map(|name| (name.into(), offer.clone())));
        }
        all
    }

    pub(super) fn action_offer(&self) -> ActionOffer {
        let defaults = self.maybe(5, || JobOptions {
            capacity_map: Some(self.capacity(1)),
            deadline: self.timeout(),
            stop_timeout: self.timeout(),
            retries: Some(self.positive(2, limits::RETRIES_MAX).get()),
        });
        let mut offer = ActionOffer {
            traits: self.traits(),
            description: self.text(limits::OFFERS_BYTES_MAX / 8),
            tags: self.tags(),
            defaults: defaults.unwrap_or_default(),
            declarations: self.maybe(4, || self.declarations()).unwrap_or_default(),
            placement: self.placement(),
            workflow: None,
            trigger: None,
            values: stint_core::ValueRules::default(),
        };
        // The naive model does not describe the limits on an offer.
        if let Some(capacity) = &mut offer.defaults.capacity_map {
            let valid = |(name, amount): (&str, u64)| (name.to_owned(), amount.min(1));
            *capacity = capacity.iter().map(valid).collect();
        }
        offer
    }

    pub(super) fn tags(&self) -> BTreeSet<String> {
        let has_tags = self.one_in(4);
        let count = if has_tags { self.one_of(&[1, ActionOffer::TAGS_MAX]) } else { 0 };
        (0..count).map(|number| format!("t{number}")).collect()
    }

    fn traits(&self) -> ActionTraits {
        let backoff = self.maybe(3, || Backoff {
            first: self.span(),
            factor_percent: self.positive(400, limits::BACKOFF_FACTOR_MAX).get().max(100),
            max: self.maybe(2, || self.span()),
            jitter_percent: self.one_of(&[0, 50, 100]),
        });
        let timeout = || self.span().min(DISCONNECT_TIMEOUT_MAX);
        ActionTraits {
            on_worker_loss: self.maybe(5, || OnWorkerLoss::Abandon).unwrap_or_default(),
            backoff: backoff.unwrap_or_default(),
            has_children: self.one_in(2),
            disconnect_timeout: self.uses(Feature::Disconnects, 3).then(timeout),
            ..ActionTraits::default()
        }
    }

    pub(super) fn declarations(&self) -> Declarations {
        let mut parameters = BTreeMap::from([("a".to_owned(), self.declaration())]);
        if self.is_stretched() {
            let names = self.words(limits::DECLARATIONS_MAX - 1, limits::NAME_BYTES_MAX, 1 << 20);
            let bytes = limits::OFFERS_BYTES_MAX / 2 / names.len().max(2);
            let own = Declaration { default: Some(self.text(bytes)), ..Declaration::default() };
            parameters.extend(names.into_iter().map(|name| (name, own.clone())));
        }
        Declarations { parameters, is_closed: self.one_in(4) }
    }

    fn declaration(&self) -> Declaration {
        let plain = Declaration {
            default: self.maybe(2, || "z".to_owned()),
            bytes_max: self.maybe(2, || 1),
            ..Declaration::default()
        };
        if !self.has(Feature::Constraints) {
            return plain;
        }
        let mut values = self.maybe(2, || vec!["b".to_owned(), "z".to_owned()]).unwrap_or_default();
        if self.is_stretched() {
            values.extend(self.words(8_192, limits::NAME_BYTES_MAX, limits::OFFERS_BYTES_MAX / 2));
        }
        Declaration {
            description: self.text(1_024),
            is_required: self.one_in(6),
            minimum: self.maybe(8, || self.one_of(&[0, i64::MIN])),
            maximum: self.maybe(8, || self.one_of(&[5, i64::MAX])),
            values,
            pattern: self.maybe(4, || ".*".to_owned()),
            ..plain
        }
    }
}
