//! The words of `stint check`.

use std::ffi::OsString;

use clap::{ArgGroup, Args};

/// `stint check`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("what").requires("name")))]
pub(crate) struct Check {
    /// A check that `stint apply` has declared. By itself it reports a success.
    pub(crate) name: Option<String>,
    /// Report that its job has started.
    #[arg(long, group = "what")]
    pub(crate) start: bool,
    /// Report that its job has failed.
    #[arg(long, group = "what")]
    pub(crate) fail: bool,
    /// Report how its job has ended, as in `--exit-code $?`: 0 is a success, any other a failure.
    #[arg(long, group = "what", value_name = "CODE")]
    pub(crate) exit_code: Option<u8>,
    /// Print a new URL at which it reports without a token; the former one stops working. It takes an
    /// administrator's token.
    #[arg(long, group = "what")]
    pub(crate) url: bool,
    /// Run this, and report its start and its end. It runs even if the cluster is away; its output and its
    /// exit code are passed on.
    #[arg(last = true, group = "what")]
    pub(crate) command: Vec<OsString>,
}
