//! The commands that need a feature level above the floor.

use crate::record::{Command, Feature};

impl Command {
    /// Returns the newest feature that the cluster must support before this command may enter the log. Versions
    /// without it would fail to decode the command, or would apply it differently.
    pub const fn newer_feature(&self) -> Option<Feature> {
        match self {
            Self::Update { .. } => Some(Feature::LastingWork),
            _ => None,
        }
    }
}
