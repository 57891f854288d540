//! Arguments of `stint action-config`.

use clap::{Args, Subcommand};

use super::pair;

/// `stint action-config ...`.
#[derive(Debug, Subcommand)]
pub enum Command {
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
pub struct One {
    /// Action name.
    pub action: String,
}

/// `stint action-config put`.
#[derive(Debug, Args)]
pub struct Put {
    /// Action name.
    pub action: String,
    /// A default parameter. Can be repeated.
    #[arg(short, long = "param", value_name = "NAME=VALUE", value_parser = pair)]
    pub params: Vec<(String, String)>,
}
