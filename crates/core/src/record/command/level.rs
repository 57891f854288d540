//! The commands that need a feature level above the floor.

use crate::record::{Command, DeclaredChange, Feature, Level, NewCron, Rule, SecretsChange};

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
        } else {
            self.has_cron_kind().then_some(Feature::CronKinds)
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other commands have no policy")]
    fn has_cron_kind(&self) -> bool {
        let is_new = |new: &NewCron| new.policy.clone().at_level(Level::FLOOR) != new.policy;
        let puts =
            |change: &DeclaredChange| matches!(change, DeclaredChange::PutCron(new) if is_new(new));
        match self {
            Self::Fire(firings) => firings.iter().any(|firing| firing.kind.is_some()),
            Self::PutCron(new) => is_new(new),
            Self::Declare(new) => new.changes.iter().any(puts),
            _ => false,
        }
    }
}
