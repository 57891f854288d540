//! The commands that need a feature level above the floor.

use crate::record::{
    ActionOffer, BackfillChange, Bulk, Command, DeclaredChange, ExitCause, Feature, KeyPart,
    MembersChange, NewJob, Rule, ValueRules, Workflow,
};

impl Command {
    /// Returns the newest feature that the cluster must support before this command may enter the log. Versions
    /// without it would fail to decode the command, or would apply it differently.
    pub fn newer_feature(&self) -> Option<Feature> {
        if matches!(self, Self::Update { .. }) || self.new_jobs().iter().any(needs_lasting_work) {
            return Some(Feature::LastingWork);
        }
        if self.new_jobs().iter().any(|job| job.replace().is_some()) {
            return Some(Feature::Debouncing);
        }
        if matches!(self, Self::Decide { decision, .. } if decision.result.is_some())
            || self.has_offer(needs_outside_events)
        {
            return Some(Feature::OutsideEvents);
        }
        if let Self::ReportWaits(_) = self {
            return Some(Feature::StoredWaits);
        }
        if matches!(self, Self::ReportLateStart { .. })
            || matches!(self, Self::Declare(new) if new.changes.iter().any(needs_key_turns))
        {
            return Some(Feature::KeyTurns);
        }
        if let Self::Members(change) = self
            && let MembersChange::Assign { .. } | MembersChange::Forget { .. } = **change
        {
            return Some(Feature::Takeovers);
        }
        if let Self::Backfill(change) = self
            && let BackfillChange::Dismiss { from, to, .. } = **change
        {
            return from.or(to).map(|_| Feature::PeriodOutcomes);
        }
        let is_new_report = matches!(self, Self::Finish { runs, claim, .. }
            if claim.is_some() || runs.iter().any(|run| run.exit.cause == ExitCause::Interrupted));
        if is_new_report || self.has_offer(|it| it.traits.is_shared()) {
            return Some(Feature::SharedProcesses);
        }
        self.has_offer(has_value_rules).then_some(Feature::LargeValues)
    }

    fn new_jobs(&self) -> &[NewJob] {
        if let Self::Submit(job) = self {
            std::slice::from_ref(job)
        } else if let Self::SubmitAll(jobs) = self {
            jobs
        } else if let Self::Bulk(bulk) = self
            && let Bulk::Retry(jobs) = &**bulk
        {
            jobs
        } else {
            &[]
        }
    }

    /// Checks whether it declares or offers an action that matches.
    fn has_offer(&self, matches: fn(&ActionOffer) -> bool) -> bool {
        if let Self::Declare(new) = self {
            new.changes
                .iter()
                .any(|it| matches!(it, DeclaredChange::PutAction { offer, .. } if matches(offer)))
        } else if let Self::Register(new) = self {
            new.actions.values().any(matches)
        } else {
            matches!(self, Self::Offer(new) if new.actions.values().any(matches))
        }
    }
}

fn has_value_rules(offer: &ActionOffer) -> bool {
    let mut steps = offer.workflow.iter().flat_map(|it| it.steps());
    offer.values != ValueRules::default() || steps.any(|it| !it.encodings.is_empty())
}

fn needs_key_turns(change: &DeclaredChange) -> bool {
    let DeclaredChange::PutRule(rule) = change else { return false };
    rule.per_key().is_some_and(|it| {
        let has_field = it.key.iter().any(|part| matches!(part, KeyPart::Field(_)));
        has_field || it.rate.is_some() || it.is_ordered || matches!(**rule, Rule::Pool(..))
    })
}

fn needs_lasting_work(job: &NewJob) -> bool {
    job.extra.as_ref().is_some_and(|extra| extra.is_restricted || extra.returns_to.is_some())
}

fn needs_outside_events(offer: &ActionOffer) -> bool {
    let reads_approval = |graph: &Workflow| {
        let mut steps = graph.steps().iter().enumerate();
        steps.any(|(index, step)| step.only_waits() && graph.is_result_read(index))
    };
    offer.trigger.is_some() || offer.workflow.as_deref().is_some_and(reads_approval)
}
