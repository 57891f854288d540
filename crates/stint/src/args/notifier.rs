//! The words of `stint notifier`.

use clap::Subcommand;

/// `stint notifier ...`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// All notifiers: when each last sent something, and what is in its way.
    List,
    /// Send a test message, and wait for at most --timeout. The exit code says whether it was sent.
    Test {
        /// The notifier.
        name: String,
    },
}
