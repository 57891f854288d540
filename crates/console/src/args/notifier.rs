//! Arguments of `stint notifier`.

use clap::Subcommand;

/// `stint notifier ...`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// List notifiers with their last delivery and any problems.
    List,
    /// Send a test message and wait up to --timeout. Exits with 0 if it was sent.
    Test {
        /// Notifier name.
        name: String,
    },
}
