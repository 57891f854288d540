//! Arguments of `stint check`.

use std::ffi::OsString;

use clap::{ArgGroup, Args};

/// `stint check`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("what").requires("name")))]
pub struct Check {
    /// A check declared with `stint apply`. Without other options, reports a success.
    pub name: Option<String>,
    /// Report that the job has started.
    #[arg(long, group = "what")]
    pub start: bool,
    /// Report that the job has failed.
    #[arg(long, group = "what")]
    pub fail: bool,
    /// Report the job's exit code, as in `--exit-code $?`. Any code but 0 is a failure.
    #[arg(long, group = "what", value_name = "CODE")]
    pub exit_code: Option<u8>,
    /// Print a new URL for reporting without a token. The previous URL stops working. Requires an admin
    /// token.
    #[arg(long, group = "what")]
    pub url: bool,
    /// Run this command and report its start and end. It runs even if the cluster is unreachable, and its
    /// output and exit code are passed through.
    #[arg(last = true, group = "what")]
    pub command: Vec<OsString>,
}
