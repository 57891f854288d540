//! An action's membership in an application.
//!
//! The cluster has no record for an application. Its defaults are copied into its actions, and its limit is a shared
//! limit with a name that no `[limits.NAME]` table can have.

use std::collections::BTreeSet;

use stint_core::ValueRules;

use super::Action;

/// The start of the name of an application's limit.
pub const APPLICATION_LIMIT_PREFIX: &str = "application:";

/// The keys of an action that concern its application.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Membership {
    /// `None` for an action on its own.
    pub name: Option<String>,
    /// The version of the code that was deployed. Workers load their code again when it changes.
    pub code_revision: String,
    /// The words that a worker's code must list for the action, such as the fields of an argument.
    pub code_needs: BTreeSet<String>,
    /// The sizes and versions of the values that the deployed code reads.
    pub values: ValueRules,
    /// Whether a worker starts the command without a job, to ask which jobs its code can run.
    pub describes: bool,
    /// Whether its jobs may submit the application's actions.
    pub submits_own: bool,
}

impl Membership {
    pub(super) const NONE: Self = Self {
        name: None,
        code_revision: String::new(),
        code_needs: BTreeSet::new(),
        values: ValueRules { is_large: false, version: None, reads_from: None },
        describes: false,
        submits_own: true,
    };

    /// Returns the application and its revision, as in `shop@3f2a`.
    pub fn deployed(&self) -> String {
        let separator = if self.code_revision.is_empty() { "" } else { "@" };
        [self.name.as_deref().unwrap_or_default(), separator, &self.code_revision].concat()
    }
}

impl Action {
    /// Checks whether both actions belong to one application, and would start the same process.
    pub fn shares_processes_with(&self, other: &Self) -> bool {
        self.application.name.is_some()
            && self.application.name == other.application.name
            && self.application.describes == other.application.describes
            && self.command == other.command
            && self.working_dir == other.working_dir
            && self.environment == other.environment
            && self.environment_files == other.environment_files
            && self.confinement == other.confinement
            && self.merges_stderr == other.merges_stderr
            && self.reuse == other.reuse
            && self.traits.concurrency == other.traits.concurrency
            && self.preloads == other.preloads
    }

    /// Checks whether its jobs submit the application's actions as follow-ups. With `children`, they are children.
    pub fn submits_application(&self) -> bool {
        self.application.name.is_some() && self.application.submits_own && !self.traits.has_children
    }
}

/// Returns the application in a stored definition, without parsing the rest.
pub fn application_in(definition: &str) -> Option<&str> {
    let line = definition.lines().find(|line| !line.starts_with("tags = "))?;
    line.strip_prefix("application = \"")?.strip_suffix('"')
}
