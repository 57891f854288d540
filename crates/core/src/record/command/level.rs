//! The commands that need a feature level above the floor.

use crate::record::{Command, Feature, SecretsChange};

impl Command {
    /// Returns the newest feature that the cluster must support before this command may enter the log. Versions
    /// without it would fail to decode the command, or would apply it differently.
    pub fn newer_feature(&self) -> Option<Feature> {
        let reports_lines = matches!(self, Self::Secrets(change) if matches!(**change, SecretsChange::ReportLines(_)));
        reports_lines.then_some(Feature::RetiredCredentials)
    }
}
