//! Arguments of `stint action-config`.

use clap::{Args, Subcommand};

use super::pair;

/// `stint action-config ...`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List all action configs.
    List,
    /// Show an action's config.
    Get(One),
    /// Set the default parameters of an action's jobs, replacing the previous ones.
    ///
    /// A job's own parameters take precedence. Jobs that were already submitted are not affected.
    Put(Put),
    /// Delete an action's config.
    Delete(One),
}

/// Selects one action config.
#[derive(Debug, Args)]
pub(crate) struct One {
    /// Action name.
    pub(crate) action: String,
}

/// `stint action-config put`.
#[derive(Debug, Args)]
pub(crate) struct Put {
    /// Action name.
    pub(crate) action: String,
    /// A default parameter. Can be repeated.
    #[arg(short, long = "param", value_name = "NAME=VALUE", value_parser = pair)]
    pub(crate) params: Vec<(String, String)>,
}
