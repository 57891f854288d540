//! Arguments of `stint queue`.

use clap::Subcommand;

/// `stint queue ...`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// List each action's queue: its jobs and rates, what limits it, when it will be empty, and who paused it.
    List {
        /// Show only this action, and its concurrency keys with the largest backlogs.
        action: Option<String>,
    },
    /// Stop starting an action's jobs. Submissions are still accepted, and running jobs continue.
    ///
    /// A workflow run that has started also starts its remaining steps. `stint maintenance start` holds those too.
    Pause {
        /// Action name.
        action: String,
        /// Reason to show to other users.
        #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
        reason: String,
    },
    /// Resume a paused queue.
    Resume {
        /// Action name.
        action: String,
    },
}
