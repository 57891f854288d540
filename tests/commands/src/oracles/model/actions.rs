//! Models how actions and action configs fill in what a job omits.

use std::collections::BTreeSet;

use stint_core::{
    ActionOffer, DefaultedField, DefaultedFields, JobSpec, NewJob, Offer, Parameters, Refusal,
    Reply, WorkerStatus,
};

use super::{Answer, Model, capacity_limits};

impl Model {
    pub(super) fn offer(&mut self, new: &Offer) -> Answer {
        let w = self.live_worker(new.worker, new.epoch)?;
        if self.workers[w].offer_number >= new.number {
            return Ok(Reply::Ok);
        }
        capacity_limits(self.level, &new.capacity)?;
        self.workers[w].offer_number = new.number;
        self.workers[w].profile.clone_from(&new.profile);
        self.workers[w].actions = new.actions.clone().into();
        self.workers[w].declared.clone_from(&new.declared);
        self.workers[w].capacity_declared = new.capacity.clone();
        self.emit_worker_changed(w);
        Ok(Reply::Ok)
    }

    /// Returns the declared action, or else a worker's offer. Live workers take precedence, then the lowest
    /// id.
    pub(super) fn offered(&self, action: &str) -> Option<ActionOffer> {
        if let Some(declared) = self.declared.actions.iter().find(|one| one.name == action) {
            return Some(declared.offer.clone());
        }
        let offering = self.workers.iter().filter(|worker| worker.actions.contains_key(action));
        let best = offering.min_by_key(|w| (w.status != WorkerStatus::Running, w.id));
        best.map(|worker| worker.actions[action].clone())
    }

    /// Returns a new job's spec and retries, and which parts came from defaults.
    pub(super) fn with_defaults(
        &self,
        new: &NewJob,
    ) -> Result<(JobSpec, u32, BTreeSet<String>, DefaultedFields), Refusal> {
        let mut spec = new.spec.clone();
        let (parameters, mut from_config) = self.merged_parameters(&new.spec);
        spec.parameters = parameters;
        let offer = self.offered(&spec.action).unwrap_or_default();
        let mut all = spec.parameters.clone().unwrap_or_default();
        for (name, declared) in &offer.declarations.parameters {
            if let (Some(default), false) = (&declared.default, all.contains_key(name)) {
                from_config.insert(name.clone());
                all.insert(name.clone(), default.clone());
                spec.parameters = Some(all.clone());
            }
        }
        Self::as_declared(&spec.action, &offer, &all)?;
        let (spec, retries, defaulted) = self.with_options(spec, new.retries);
        Ok((spec, retries, from_config, defaulted))
    }

    /// Fills in the action's options, and returns which those are.
    pub(super) fn with_options(
        &self,
        mut spec: JobSpec,
        retries: Option<u32>,
    ) -> (JobSpec, u32, DefaultedFields) {
        let offer = self.offered(&spec.action).unwrap_or_default();
        let mut defaulted = DefaultedFields::default();
        for (what, is_missing) in [
            (
                DefaultedField::Deadline,
                spec.deadline.is_none() && offer.defaults.deadline.is_some(),
            ),
            (
                DefaultedField::StopTimeout,
                spec.stop_timeout.is_none() && offer.defaults.stop_timeout.is_some(),
            ),
            (
                DefaultedField::CapacityMap,
                spec.capacity_map.is_none() && offer.defaults.capacity_map.is_some(),
            ),
            (
                DefaultedField::Retries,
                retries.is_none() && (offer.defaults.retries.is_some() || self.level >= 10),
            ),
        ] {
            if is_missing {
                defaulted.insert(what);
            }
        }
        let defaults = offer.defaults;
        spec.deadline = spec.deadline.or(defaults.deadline);
        spec.stop_timeout = spec.stop_timeout.or(defaults.stop_timeout);
        spec.capacity_map = spec.capacity_map.or(defaults.capacity_map);
        (spec, retries.or(defaults.retries).unwrap_or(0), defaulted)
    }

    /// Checks the kinds of parameter declarations that the simulation uses.
    pub(super) fn as_declared(
        action: &str,
        offer: &ActionOffer,
        all: &Parameters,
    ) -> Result<(), Refusal> {
        let declared = &offer.declarations;
        let problem = |(name, value): (&str, &str)| match declared.parameters.get(name) {
            Some(rule)
                if rule.bytes_max.is_some_and(|max| {
                    value.len() > usize::try_from(max).expect("a small number")
                }) =>
            {
                let most = rule.bytes_max.unwrap_or_default();
                Some((0, name.to_owned(), format!("has {} bytes, more than {most}", value.len())))
            }
            None if declared.is_closed => {
                Some((1, name.to_owned(), "is not declared by this action".to_owned()))
            }
            Some(_) | None => None,
        };
        // Invalid values are reported before undeclared parameters.
        match all.iter().filter_map(problem).min() {
            Some((_, parameter, problem)) => {
                Err(Refusal::BadParameter { action: action.to_owned(), parameter, problem })
            }
            None => Ok(()),
        }
    }
}
