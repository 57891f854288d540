//! The commands that need a feature level above the floor.

use crate::record::{
    Bulk, Command, CronPolicy, DeclaredChange, Feature, Level, NewCron, NewJob, Rule, SecretsChange,
};

impl Command {
    /// Returns the newest feature that the cluster must support before this command may enter the log. Versions
    /// without it would fail to decode the command, or would apply it differently.
    pub fn newer_feature(&self) -> Option<Feature> {
        let shares_set = |change: &DeclaredChange| matches!(change, DeclaredChange::PutRule(rule) if matches!(**rule, Rule::Shared(_)));
        if matches!(self, Self::Secrets(change) if matches!(**change, SecretsChange::ReportLines(_)))
        {
            Some(Feature::RetiredCredentials)
        } else if matches!(self, Self::Declare(new) if new.changes.iter().any(shares_set)) {
            Some(Feature::SharedSets)
        } else if matches!(self, Self::NumberChildren { .. }) {
            Some(Feature::NumberedChildren)
        } else if matches!(self, Self::Claim { scope, .. } if !scope.lengths().is_empty()) {
            Some(Feature::QuickCalls)
        } else if self.has_encodings() {
            Some(Feature::Encodings)
        } else if self.puts_cron(CronPolicy::has_dates) {
            Some(Feature::CronDates)
        } else {
            let has_kind =
                matches!(self, Self::Fire(firings) if firings.iter().any(|it| it.kind.is_some()));
            (has_kind || self.puts_cron(|policy| policy.clone().at_level(Level::FLOOR) != *policy))
                .then_some(Feature::CronKinds)
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other commands have no encodings")]
    fn has_encodings(&self) -> bool {
        let has = |new: &NewJob| new.spec.parameters.iter().any(|all| all.encodings().count() > 0);
        match self {
            Self::Correct { .. } => true,
            Self::Submit(new) => has(new),
            Self::SubmitAll(all) => all.iter().any(has),
            Self::Bulk(bulk) => matches!(&**bulk, Bulk::Retry(all) if all.iter().any(has)),
            Self::Finish { runs, .. } => runs.iter().any(|run| run.result_encoding.is_some()),
            _ => false,
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other commands have no policy")]
    fn puts_cron(&self, has: impl Fn(&CronPolicy) -> bool) -> bool {
        let is_new = |new: &NewCron| has(&new.policy);
        let puts =
            |change: &DeclaredChange| matches!(change, DeclaredChange::PutCron(new) if is_new(new));
        match self {
            Self::PutCron(new) => is_new(new),
            Self::Declare(new) => new.changes.iter().any(puts),
            _ => false,
        }
    }
}
