//! The words of `stint worker`.

use clap::{Args, Subcommand};

use super::{amount, duration_text, selector};

/// `stint worker ...`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    #[command(flatten)]
    Call(Call),
    /// Run jobs on this machine as a worker without a vote, until SIGTERM or SIGINT.
    ///
    /// The first start needs what `stint worker invite` prints.
    Run(crate::machine::Run),
}

/// Those that are calls to a cluster.
#[derive(Debug, Subcommand)]
pub(crate) enum Call {
    /// Workers with their labels, their capacity and what is in use.
    ///
    /// Their warnings, and machines that were turned away, follow on standard error.
    List(List),
    /// Print the command that makes another machine a worker. It takes an administrator's token.
    Invite(Invite),
    /// Shut out a worker without a vote, at once and for good. It takes an administrator's token.
    ///
    /// Its jobs are stopped and run elsewhere. To let them finish, drain it first.
    Revoke {
        /// The worker's id: 12 hexadecimal digits.
        id: String,
    },
    /// State that the host of a dead worker is off. Requires an administrator's token.
    ///
    /// Its jobs stop waiting for their `disconnect_timeout`. If the host is only unreachable, these jobs can
    /// then run twice at the same time.
    ConfirmOff {
        /// The worker's id: 12 hexadecimal digits.
        id: String,
    },
    /// What a worker has and what is in use; with NAME=AMOUNT set what it has, in place of what its
    /// configuration says.
    Capacity {
        /// The worker's id: 12 hexadecimal digits.
        id: String,
        /// What it has from now on; what is not named it has not.
        #[arg(value_name = "NAME=AMOUNT", value_delimiter = ',', value_parser = amount)]
        capacity: Vec<(String, u64)>,
        /// It has nothing from now on, and runs only jobs that take nothing.
        #[arg(long, conflicts_with = "capacity")]
        none: bool,
    },
    /// Have a worker take no more jobs, also when it has started anew.
    ///
    /// What it runs goes on to its end, unless there is a limit.
    Drain {
        /// The worker's id: 12 hexadecimal digits.
        id: String,
        /// Stop what it still runs after so long; others run it again.
        #[arg(long, value_name = "DURATION", value_parser = duration_text)]
        limit: Option<String>,
        /// Wait until it runs nothing, for at most --timeout.
        #[arg(long)]
        wait: bool,
    },
    /// Have a worker take jobs again.
    Resume {
        /// The worker's id: 12 hexadecimal digits.
        id: String,
    },
}

/// `stint worker list`.
#[derive(Debug, Args)]
pub(crate) struct List {
    /// Only those whose labels match, as in "gpu && zone != us".
    #[arg(long = "where", value_name = "CONDITION", value_parser = selector)]
    pub(crate) selector: Option<String>,
    /// Only those with this status.
    #[arg(long, value_parser = ["running", "dead", "shutdown"])]
    pub(crate) status: Option<String>,
    /// At most so many; 0 is all.
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    pub(crate) limit: u64,
    /// Only those after this id: the next page.
    #[arg(long, value_name = "ID")]
    pub(crate) after: Option<String>,
}

/// `stint worker invite`.
#[derive(Debug, Args)]
pub(crate) struct Invite {
    /// Labels of the workers that join with it, as in zone=eu,gpu. They cannot override these.
    #[arg(long, alias = "label", value_name = "NAME[=VALUE]", value_delimiter = ',', num_args = 1..)]
    pub(crate) labels: Vec<String>,
    /// How many machines can join with it.
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) uses: u32,
    /// How long it is good for, at most 366d. Workers that have joined stay.
    #[arg(long, alias = "expires-in", value_name = "DURATION", default_value = "1h", value_parser = duration_text)]
    pub(crate) expires: String,
}
