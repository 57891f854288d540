//! Arguments of `stint queue`.

use clap::Subcommand;

/// `stint queue ...`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// List each action's queue: waiting and running jobs, and who paused it and why.
    List,
    /// Stop starting an action's jobs. Submissions are still accepted, and running jobs continue.
    ///
    /// A workflow run that has started also starts its remaining steps. `stint maintenance start` holds those too.
    Pause {
        /// Action name.
        action: String,
        /// Reason to show to other users.
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
    /// Resume a paused queue.
    Resume {
        /// Action name.
        action: String,
    },
}
