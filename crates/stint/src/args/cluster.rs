//! Arguments of `stint cluster`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use stint_client::Timestamp;

use super::{Layered, duration_text};
use crate::local::ago;

/// `stint cluster ...`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show the replicas, the leader and replication lag.
    Status,
    /// Show recent counts of submitted, finished and waiting jobs, in 30-second intervals.
    ///
    /// The responding replica keeps them in memory, so they reset when it restarts.
    Statistics {
        /// Since a time, such as 2026-03-04T05:06:07Z, or within a duration, such as 2h. The last 8h are
        /// kept.
        #[arg(long, value_name = "TIME", value_parser = ago, default_value = "10m")]
        since: Timestamp,
    },
    /// Create an invitation for one new replica. Requires an admin token.
    ///
    /// Only the invitation goes to standard output. Keep it secret: anyone who has it can join once.
    Invite {
        /// How long the invitation is valid, at most 168h.
        #[arg(long, value_name = "DURATION", value_parser = duration_text, default_value = "1h")]
        expires_in: String,
    },
    /// Join a NEW replica on this machine to a running cluster. Start it afterwards with `stint serve`.
    ///
    /// Initializes the data directory. The replica starts as a learner and becomes a voter when it has caught
    /// up. It is safe to repeat the command with the same invitation and directory.
    Join(Join),
    /// Remove a live or dead replica. Its ID is never reused. Requires an admin token.
    ///
    /// Its running jobs restart elsewhere when its lease expires, so drain a live replica first. The removed
    /// replica logs the reason and exits.
    Remove {
        /// Replica ID (12 hexadecimal digits).
        id: String,
    },
    /// Transfer leadership to a replica. Requires an admin token.
    TransferLeader {
        /// Replica ID (12 hexadecimal digits).
        id: String,
    },
}

/// `stint cluster join`.
#[derive(Debug, Args)]
pub(crate) struct Join {
    #[command(flatten)]
    pub(crate) layered: Layered,
    /// The invitation. Arguments are visible to other users of this machine, so prefer the environment
    /// variable or --invitation-file.
    #[arg(
        long,
        env = "STINT_INVITATION",
        hide_env_values = true,
        value_name = "INVITATION",
        required_unless_present = "invitation_file"
    )]
    pub(crate) invitation: Option<String>,
    /// Read the invitation from this file, or from standard input with `-`.
    #[arg(long, value_name = "FILE")]
    pub(crate) invitation_file: Option<PathBuf>,
}
