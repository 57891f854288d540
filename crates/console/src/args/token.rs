//! Arguments of `stint token`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};

use super::Layered;

/// `stint token ...`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create a token and print it. It is shown only once.
    Create {
        /// User who owns the token. Any name works; users need not be created first.
        #[arg(long, value_name = "NAME")]
        user: String,
        /// Role that the token grants: in the whole cluster, or in the teams given with --team.
        #[arg(long, value_enum, value_name = "ROLE", required_unless_present_any = ["team", "action"])]
        role: Option<Role>,
        /// Limit the token to this team. NAME=ROLE gives it another role there than --role. Repeatable.
        #[arg(long, value_name = "NAME[=ROLE]")]
        team: Vec<String>,
        /// Let the token submit and follow jobs of this action, besides what --role and --team allow. Repeatable.
        #[arg(long, value_name = "NAME")]
        action: Vec<String>,
        /// How long the token is valid, such as 720h [default: no expiry].
        #[arg(long, value_name = "DURATION", value_parser = stint_declare::length)]
        expires_in: Option<Duration>,
        /// A note on what the token is for.
        #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
        description: String,
    },
    /// Show the user and role of the current token.
    Show,
    /// List all tokens, including expired ones, without their secrets.
    List,
    /// Revoke a token, with immediate effect on every replica.
    Revoke {
        /// Token ID, as shown by `stint token list`.
        id: String,
    },
    /// Generate an admin token on a replica's host when all others are lost.
    ///
    /// The replica need not be running; it adds the token to the cluster on its next start. Requires write
    /// access to its data directory instead of a token.
    ResetAdmin(ResetAdmin),
}

/// `stint token reset-admin`.
#[derive(Debug, Args)]
pub struct ResetAdmin {
    #[command(flatten)]
    pub layered: Layered,
    /// Write the token to this new file, or to standard output with `-`.
    #[arg(long, value_name = "FILE", default_value = "-")]
    pub admin_token_file: PathBuf,
}

/// The permissions of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, derive_more::Display)]
#[display(rename_all = "lowercase")]
pub enum Role {
    /// Read jobs, their output, workers and cluster status.
    Viewer,
    /// Also submit, cancel and delete jobs, and set capacities.
    Operator,
    /// Everything, including token management.
    Admin,
}
