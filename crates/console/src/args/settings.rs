//! Arguments of `stint settings`.

use clap::{Args, Subcommand};

use super::duration_text;

/// `stint settings ...`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Show the cluster settings.
    Get,
    /// Change the given settings and keep the others.
    Set(Set),
}

/// `stint settings set`.
#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
pub struct Set {
    /// Whether old jobs are removed from the history.
    #[arg(long = "job-history-compaction", value_name = "BOOL")]
    pub compaction: Option<bool>,
    /// Maximum number of finished jobs to keep. 0 means no limit.
    #[arg(long = "job-history-to-keep", value_name = "COUNT")]
    pub to_keep: Option<u64>,
    /// How long to keep finished jobs. 0 means no limit.
    #[arg(long = "job-history-max-age", value_name = "DURATION", value_parser = duration_text)]
    pub max_age: Option<String>,
    /// How long a remote worker can be offline before it is removed. New clusters use 7d.
    #[arg(long, value_name = "DURATION", value_parser = duration_text)]
    pub forget_workers_after: Option<String>,
}
