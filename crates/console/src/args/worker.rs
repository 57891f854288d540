//! Arguments of `stint worker`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::{amount, duration_text, selector};

/// `stint worker ...`.
#[derive(Debug, Subcommand)]
pub enum Command {
    #[command(flatten)]
    Call(Call),
    /// Make this host a remote worker and write its configuration. Start it afterwards.
    ///
    /// It is safe to repeat the command with the same invitation.
    Join(super::setup::JoinWorker),
    /// Run a remote worker on this host until SIGTERM or SIGINT.
    ///
    /// The first start needs an invitation from `stint worker invite`, or `machine.secret_file`.
    Run(RunWorker),
    /// Remove the containers that a stopped worker or replica has left running.
    ///
    /// The packaged units run this whenever they stop. If the worker still runs, its container jobs fail.
    RemoveContainers {
        /// The data directory of the worker or replica.
        data_dir: PathBuf,
    },
}

/// The subcommands that call a cluster's API.
#[derive(Debug, Subcommand)]
pub enum Call {
    /// List workers with their labels, capacity and usage.
    ///
    /// Worker warnings and rejected connections are printed to standard error.
    List(List),
    /// Print the command that joins another host as a worker. Requires an admin token.
    Invite(Invite),
    /// Revoke a remote worker immediately and permanently. Requires an admin token.
    ///
    /// Its jobs are stopped and run elsewhere. To let them finish, drain it first.
    Revoke {
        /// The worker's host name or ID.
        id: String,
    },
    /// Let the remote workers of a backup connect to the restored cluster. Requires an admin token.
    ///
    /// They keep their IDs, labels and capacity, and stop their earlier jobs before they take new ones. First
    /// stop the previous cluster, and revoke the workers that must not return.
    Readmit,
    /// Confirm that the host of a dead worker is powered off. Requires an admin token.
    ///
    /// Its jobs stop waiting for their `disconnect_timeout`. If the host is only unreachable, these jobs can
    /// then run twice at the same time.
    ConfirmOff {
        /// The worker's host name or ID.
        id: String,
    },
    /// Show a worker's capacity and usage, or override its configured capacity with NAME=AMOUNT.
    Capacity {
        /// The worker's host name or ID.
        id: String,
        /// The new capacity. Names that are not listed are removed.
        #[arg(value_name = "NAME=AMOUNT", value_delimiter = ',', value_parser = amount)]
        capacity: Vec<(String, u64)>,
        /// Remove all capacity, so that the worker only runs jobs that need none.
        #[arg(long, conflicts_with = "capacity")]
        none: bool,
    },
    /// Stop giving jobs to a worker, even after it restarts.
    ///
    /// Running jobs continue until they finish or --limit expires. So do the workflow runs whose workspace is on
    /// this worker.
    Drain {
        /// The worker's host name or ID.
        id: String,
        /// Stop jobs that are still running after this long. They run again elsewhere.
        #[arg(long, value_name = "DURATION", value_parser = duration_text)]
        limit: Option<String>,
        /// Wait until the worker is idle and no run needs a workspace on it, up to --timeout.
        #[arg(long)]
        wait: bool,
    },
    /// Let a drained worker take jobs again.
    Resume {
        /// The worker's host name or ID.
        id: String,
    },
}

/// `stint worker list`.
#[derive(Debug, Args)]
pub struct List {
    /// Only workers whose labels match, such as "gpu && zone != us".
    #[arg(long = "where", value_name = "CONDITION", value_parser = selector)]
    pub selector: Option<String>,
    /// Only workers with this status.
    #[arg(long, value_parser = ["running", "dead", "shutdown"])]
    pub status: Option<String>,
    /// Maximum number of workers. 0 means all.
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    pub limit: u64,
    /// Start after this worker ID, to get the next page.
    #[arg(long, value_name = "ID")]
    pub after: Option<String>,
}

/// `stint worker invite`.
#[derive(Debug, Args)]
pub struct Invite {
    /// Labels for the workers that join, such as zone=eu,gpu. Workers cannot override them.
    #[arg(long, alias = "label", value_name = "NAME[=VALUE]", value_delimiter = ',', num_args = 1..)]
    pub labels: Vec<String>,
    /// Number of workers that can join with the invitation.
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub uses: u32,
    /// How long the invitation is valid, at most 366d. Workers that have joined are not affected.
    #[arg(long, alias = "expires-in", value_name = "DURATION", default_value = "1h", value_parser = duration_text)]
    pub expires: String,
}

/// `stint worker run`.
#[derive(Debug, Args)]
pub struct RunWorker {
    /// Configuration file, described in deploy/worker.example.toml. Without one, the worker runs all actions
    /// declared in the cluster.
    #[arg(long, env = "STINT_CONFIG", value_name = "FILE", value_parser = super::path_parser())]
    pub config: Option<PathBuf>,
    /// Invitation from `stint worker invite`, needed for the first start. Arguments are visible to other
    /// users of this host, so pass a multi-use invitation in the environment variable or a file.
    #[arg(long, env = "STINT_INVITATION", hide_env_values = true, value_name = "TEXT")]
    pub invitation: Option<String>,
    /// Read the invitation from this file, or from standard input with `-`.
    #[arg(long, value_name = "FILE")]
    pub invitation_file: Option<PathBuf>,
    /// Directory for the worker's identity [default: /var/lib/stint-worker for root, otherwise
    /// ~/.local/state/stint-worker].
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    #[arg(from_global)]
    pub ca: Option<PathBuf>,
    /// Connect to replicas on other hosts without TLS. Only use this on a private network.
    #[arg(long)]
    pub insecure_plain_text: bool,
    /// Override one configuration key, such as `--set worker.labels.zone=eu`.
    #[arg(long, value_name = "KEY=VALUE", value_parser = super::pair)]
    pub set: Vec<(String, String)>,
    /// Shut down gracefully when standard input closes, so that the worker exits with its parent.
    #[arg(long, hide = true)]
    pub stop_on_stdin_eof: bool,
    /// Only check that this program can take over from the running one. `stint upgrade` uses it.
    #[arg(long, hide = true)]
    pub check_upgrade: bool,
}
