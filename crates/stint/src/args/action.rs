//! Arguments of `stint action`.

use clap::{Args, Subcommand};

use super::{Layered, pair};

/// `stint action ...`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List the actions that the cluster's workers offer.
    List,
    /// Show an action's parameters and job defaults.
    Show {
        /// Action name.
        name: String,
    },
    /// Check the actions of a local configuration file, without a cluster.
    ///
    /// Without NAME, checks all actions. With NAME, shows the command line, environment and user that a job
    /// with the given parameters would have, or why such a job is invalid.
    Check(Check),
}

/// `stint action check`.
#[derive(Debug, Args)]
pub(crate) struct Check {
    #[command(flatten)]
    pub(crate) layered: Layered,
    /// Action name.
    pub(crate) name: Option<String>,
    /// A job parameter. Can be repeated.
    #[arg(short, long = "param", value_name = "NAME=VALUE", value_parser = pair, requires = "name")]
    pub(crate) params: Vec<(String, String)>,
}
