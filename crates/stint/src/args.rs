//! The command line: what can be asked of the program, and with which words.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::Duration;

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand, ValueEnum};

use crate::config::{self, Layers};
use crate::exit;

pub(crate) mod action;
pub(crate) mod action_config;
pub(crate) mod audit;
pub(crate) mod bench;
pub(crate) mod check;
pub(crate) mod cluster;
pub(crate) mod cron;
pub(crate) mod debug;
pub(crate) mod declarations;
pub(crate) mod disaster;
pub(crate) mod import;
pub(crate) mod job;
pub(crate) mod notifier;
pub(crate) mod queue;
pub(crate) mod settings;
pub(crate) mod token;
pub(crate) mod worker;

/// Where a cluster is looked for if nobody says: one replica, and those of `stint dev`.
pub(crate) const ADDRESSES: [&str; 4] =
    ["127.0.0.1:7400", "127.0.0.1:7401", "127.0.0.1:7402", "127.0.0.1:7403"];

/// The version, with the commit and its date.
pub(crate) static LONG_VERSION: LazyLock<String> =
    LazyLock::new(|| format!("{} ({})", stint_consensus::VERSION, env!("STINT_ORIGIN")));

/// A distributed job scheduler: a cluster of replicas that keeps a queue of jobs and runs them.
#[derive(Debug, Parser)]
#[command(name = "stint", version = stint_consensus::VERSION, after_help = exit::HELP, max_term_width = 100)]
#[command(long_version = LONG_VERSION.as_str())]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// What every call to a cluster needs.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Options of all calls to a cluster")]
pub(crate) struct Global {
    /// Replicas of the cluster, as host:port or https://host:port; the first that answers is used.
    #[arg(
        long,
        global = true,
        env = "STINT_ADDRESS",
        value_name = "HOST:PORT",
        value_delimiter = ',',
        default_values = ADDRESSES
    )]
    pub(crate) address: Vec<String>,
    /// The file of the CA certificate that the replicas' certificates are signed by, in PEM. With it
    /// connections are encrypted, but for addresses that begin with http://.
    #[arg(long, global = true, env = "STINT_CA", value_name = "FILE", value_parser = file())]
    pub(crate) ca: Option<PathBuf>,
    /// How results are printed. JSON has the names of the v0 API.
    #[arg(long, global = true, value_enum, value_name = "FORMAT", default_value = "table")]
    pub(crate) output: Output,
    /// How long to look for a replica that answers [default: 15s], or to wait for a job that is
    /// waited for or followed [default: until it is over].
    #[arg(long, global = true, value_name = "DURATION", value_parser = stint_declare::length)]
    pub(crate) timeout: Option<Duration>,
    /// The token that says who calls. Other users of this machine can see it where it is given as
    /// an argument: set the variable, or name a file.
    #[arg(long, global = true, env = "STINT_TOKEN", hide_env_values = true, value_name = "TOKEN")]
    pub(crate) token: Option<String>,
    /// A file that has the token, in place of the variable.
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
}

impl Global {
    /// The token, wherever it is. A file that is named wins over a variable that is just set.
    pub(crate) fn token(&self) -> Result<Option<String>, exit::Usage> {
        let Some(file) = &self.token_file else { return Ok(self.token.clone()) };
        let unreadable = |error| exit::Usage(format!("--token-file {}: {error}", file.display()));
        let text = stint_text::read(file).map_err(unreadable)?;
        Ok(Some(stint_text::word(&text).to_owned()))
    }
}

impl Cli {
    /// Reads the arguments of this process.
    pub(crate) fn read() -> Result<Self, clap::Error> {
        Self::of(std::env::args_os())
    }

    fn of(
        args: impl IntoIterator<Item = impl Into<OsString> + Clone>,
    ) -> Result<Self, clap::Error> {
        let mut command = Self::command();
        let matches = command.try_get_matches_from_mut(args)?;
        let cli = Self::from_arg_matches(&matches)?;
        // They stand anywhere in the line, so that clap itself cannot know which verbs have them.
        let is_worker = matches!(cli.command, Command::Worker(worker::Command::Run(_)));
        let is_call = !is_worker
            && !matches!(
                cli.command,
                Command::Serve(_)
                    | Command::Upgrade(_)
                    | Command::Init(_)
                    | Command::Dev(_)
                    | Command::Config(_)
                    | Command::Health(_)
                    | Command::Restore(_)
                    | Command::Repair(_)
                    | Command::Completion { .. }
                    | Command::Man(_)
                    | Command::Import(_)
                    | Command::Cluster(cluster::Command::Join(_))
                    | Command::Token(token::Command::ResetAdmin(_))
            );
        let Some((verb, matches)) = matches.subcommand().filter(|_| !is_call) else {
            return Ok(cli);
        };
        let verb = if is_worker { "worker run" } else { verb };
        for option in ["address", "ca", "output", "timeout", "token", "token_file"] {
            let is_its_own = is_worker && option == "ca";
            if !is_its_own && matches.value_source(option) == Some(ValueSource::CommandLine) {
                let message = format!(
                    "--{} is of calls to a cluster; `stint {verb}` is none",
                    option.replace('_', "-")
                );
                return Err(command.error(ErrorKind::ArgumentConflict, message));
            }
        }
        Ok(cli)
    }
}

/// How results are printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    /// For people.
    Table,
    /// For programs.
    Json,
}

/// What can be asked of the program.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run one replica of a cluster, until SIGTERM or SIGINT.
    ///
    /// A stop is graceful: running jobs get the time of `drain_limit`, leadership is handed over.
    /// A second signal ends the process at once. The environment variable `STINT_LOG` chooses what is
    /// logged, as in `STINT_LOG=info,stint_consensus=debug`; it has precedence over `log.level`.
    Serve(Serve),
    /// Switch a running replica or worker to the installed version without killing its jobs.
    ///
    /// The process checks the program at the path it was started from, executes it in place, and
    /// keeps its process ID. If the check fails, the old program keeps running and the exit code is 1.
    /// Run this on the same machine, as root or as the user of the process.
    Upgrade(crate::upgrade::Upgrade),
    /// Prepare the data directory of a NEW replica of a NEW cluster.
    ///
    /// It is done once in the life of a replica. One that has lost its disk must not be prepared
    /// again under its old id: the others would take it for the one that still has its log.
    Init(Init),
    /// Look at the configuration of a replica or a worker, without starting it.
    #[command(subcommand)]
    Config(Config),
    /// Say whether the replica on this machine can serve: the exit code is 0 if so.
    ///
    /// It asks `/readyz`, by TLS or in plain text, whichever the replica speaks, and takes at most 4 s.
    Health(Health),
    /// Run a cluster of three replicas on this machine, to try things out.
    Dev(Dev),
    /// Print what needs you, and the commands to go on. The exit code is 1 if there is something.
    ///
    /// That is what fails, is missing, late, slow, stuck or paused, dead workers, and the cluster's warnings.
    Status,
    /// Submit jobs, look at them, cancel and delete them.
    #[command(subcommand)]
    Job(job::Command),
    /// Look at the queues of actions, and pause and resume them.
    #[command(subcommand)]
    Queue(queue::Command),
    /// Look at workers, invite, drain and revoke them, or run one on this machine.
    #[command(subcommand)]
    Worker(worker::Command),
    /// Run actions by schedules.
    #[command(subcommand)]
    Cron(cron::Command),
    /// Report for a job that runs elsewhere, so that it is missed; without a name, list the checks.
    ///
    /// In a crontab: `30 2 * * * stint check old-backup -- /usr/local/bin/backup`.
    Check(check::Check),
    /// Look at the notifiers, and try them.
    #[command(subcommand)]
    Notifier(notifier::Command),
    /// Look at the actions that jobs can have.
    #[command(subcommand)]
    Action(action::Command),
    /// Make the cluster as a file says: actions, their schedules, action configs. All of it or nothing.
    ///
    /// It prints what changes, and asks on a terminal. What is so already stays as it is. It takes an
    /// administrator's token.
    Apply(declarations::Apply),
    /// Print the cluster's actions, schedules and action configs as a file for `stint apply`.
    ///
    /// It takes an administrator's token.
    Export(declarations::Export),
    /// Print what another scheduler was told as a file of actions with their schedules.
    ///
    /// It changes nothing, there or here. What has no equal stands in the file as a comment that says why.
    #[command(subcommand)]
    Import(import::Command),
    /// Set what every job of an action is told.
    #[command(subcommand)]
    ActionConfig(action_config::Command),
    /// Look at the settings of the cluster, and change them.
    #[command(subcommand)]
    Settings(settings::Command),
    /// Look at the cluster, and change who is a member of it.
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Find out what is wrong with a cluster.
    #[command(subcommand)]
    Debug(debug::Command),
    /// Print what happens to jobs, workers and crons, as it happens.
    ///
    /// A line for each event: the index of the log, the time, what happened, and to what. With
    /// `--output json` each line is one JSON object, whose `next` is where to go on with `--from`.
    Watch(Watch),
    /// See the cluster in this terminal, live: jobs, workers, queues, crons, replicas.
    ///
    /// Keys do the rest: `?` lists them, q ends it. Changes are asked about first; what the token may not
    /// do is not offered. `NO_COLOR` is honoured.
    Top(Top),
    /// Say who may call the cluster.
    #[command(subcommand)]
    Token(token::Command),
    /// Print who changed what, the newest first. It takes an administrator's token.
    Audit(audit::Audit),
    /// Write all that the cluster keeps into a file, while it works. It takes an administrator's token.
    ///
    /// Jobs, history, audit log and output as of one entry of the log; tokens only as hashes. The file
    /// is checked to its end before it gets its name. `stint restore` makes a new cluster of it.
    Backup(disaster::Backup),
    /// Prepare the data directory of a replica of a NEW cluster from a backup, in place of `stint init`.
    ///
    /// Done on each of the founders, with the same file and the same configuration, which needs a new
    /// cluster id. Jobs that ran when the backup was taken have lost their workers, and run again.
    Restore(disaster::Restore),
    /// After the loss of a majority for good: let one replica that is left go on alone.
    ///
    /// It says what there is, and what may be lost, and asks before it changes anything. It works on
    /// the data directory of a replica that does not run, and keeps a copy of it.
    Repair(disaster::Repair),
    /// Measure a cluster that runs. It makes many jobs there.
    ///
    /// Beside times and rates it says what that cost: processor time of each replica and of the load
    /// itself, and bytes that the replicas gave to their disks. It takes an administrator's token.
    Bench(bench::Bench),
    /// Print what makes a shell complete these words, as in
    /// `stint completion bash > /etc/bash_completion.d/stint`.
    Completion {
        /// Which shell.
        shell: clap_complete::Shell,
    },
    /// Print this manual as a page for `man`, as in `stint man | man -l -`.
    Man(Man),
}

/// `stint man`.
#[derive(Debug, Args)]
pub(crate) struct Man {
    /// Write the pages of all subcommands into this directory instead, such as
    /// /usr/local/share/man/man1.
    #[arg(value_name = "DIR")]
    pub(crate) dir: Option<PathBuf>,
}

/// Where the configuration of a replica comes from.
#[derive(Debug, Args)]
pub(crate) struct Layered {
    /// The configuration; deploy/stint.example.toml describes all of it.
    ///
    /// Over the file stands the environment, where `STINT_RAFT__HEARTBEAT=50ms` sets
    /// `heartbeat` in [raft]; over both stands --set.
    #[arg(long, env = "STINT_CONFIG", value_name = "FILE", value_parser = file())]
    pub(crate) config: PathBuf,
    /// Set one key of the configuration, as in `--set raft.heartbeat=50ms` or
    /// `--set worker.capacity.scan=2`. What is no TOML is taken as a text.
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    pub(crate) set: Vec<(String, String)>,
}

impl Layered {
    /// All layers, to be read.
    pub(crate) fn layers(&self) -> Result<Layers, config::Error> {
        Layers::new(&self.config, &self.set)
    }
}

/// `stint config ...`.
#[derive(Debug, Subcommand)]
pub(crate) enum Config {
    /// Say whether a replica or a worker could start with it, and if not, what is wrong and where.
    ///
    /// Certificates and the data directory are looked at; nothing is opened or changed.
    Check(Layered),
    /// Print all of it as it holds, defaults included, and where each value comes from.
    ///
    /// The environments of actions, and what is called a secret or a password, are left out.
    Show {
        #[command(flatten)]
        layered: Layered,
        /// Print what is left out otherwise.
        #[arg(long)]
        secrets: bool,
    },
}

/// `stint serve`.
#[derive(Debug, Args)]
pub(crate) struct Serve {
    #[command(flatten)]
    pub(crate) layered: Layered,
    /// Stop gracefully when standard input ends: the replica does not outlive whoever started it.
    #[arg(long, hide = true)]
    pub(crate) stop_on_stdin_eof: bool,
    /// Only check that this program can take over from the running one. `stint upgrade` uses it.
    #[arg(long, hide = true)]
    pub(crate) check_upgrade: bool,
}

/// `stint init`.
#[derive(Debug, Args)]
pub(crate) struct Init {
    #[command(flatten)]
    pub(crate) layered: Layered,
    /// Draw the cluster's first token, an administrator's, and write it to this new file, or to
    /// standard output if it is `-`. For one replica of a cluster only; it brings the token's hash
    /// to the others.
    #[arg(long, value_name = "FILE")]
    pub(crate) admin_token_file: Option<PathBuf>,
}

/// `stint health`.
#[derive(Debug, Args)]
pub(crate) struct Health {
    /// Where it listens to clients.
    #[arg(value_name = "HOST:PORT", default_value = "127.0.0.1:7400")]
    pub(crate) replica: String,
}

/// `stint dev`.
#[derive(Debug, Args)]
pub(crate) struct Dev {
    /// Keep the cluster in this directory, and go on with the one that is there. Without it the
    /// cluster lives in a temporary directory that is removed at the end.
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// The first of three consecutive ports for clients.
    #[arg(long, value_name = "PORT", default_value_t = 7401)]
    pub(crate) client_port: u16,
    /// The first of three consecutive ports for the replicas themselves.
    #[arg(long, value_name = "PORT", default_value_t = 7501)]
    pub(crate) peer_port: u16,
    /// Listen to clients on all addresses, as `docker run -p` needs it. Whoever reaches the ports can
    /// run any command here, without a token.
    #[arg(long)]
    pub(crate) expose: bool,
    /// A TOML file of [actions.NAME] tables, in place of the actions for demonstration.
    #[arg(long, value_name = "FILE")]
    pub(crate) actions: Option<PathBuf>,
    /// A directory with a file for each secret that actions and notifiers name.
    #[arg(long, value_name = "DIR")]
    pub(crate) secrets_dir: Option<PathBuf>,
    /// What each of the three workers has.
    #[arg(
        long,
        value_name = "NAME=AMOUNT",
        value_delimiter = ',',
        value_parser = amount,
        default_values = ["scan=1", "scanCheck=1"]
    )]
    pub(crate) capacity: Vec<(String, u64)>,
    /// How long a worker's lease lasts: how soon the jobs of one that was killed run elsewhere.
    #[arg(long, value_name = "DURATION", value_parser = stint_declare::length, default_value = "5s")]
    pub(crate) lease_ttl: Duration,
}

/// `stint top`.
#[derive(Debug, Args)]
pub(crate) struct Top {
    /// Print one picture as text and end, in a file or a pipe too.
    #[arg(long)]
    pub(crate) once: bool,
}

/// `stint watch`.
#[derive(Debug, Args)]
pub(crate) struct Watch {
    /// From the entry of this index of the log on, as far as it is kept [default: from now on].
    #[arg(long, value_name = "INDEX")]
    pub(crate) from: Option<u64>,
    /// Of these only: jobs, workers, crons.
    #[arg(long, value_name = "KIND", value_delimiter = ',')]
    pub(crate) kinds: Vec<String>,
}

/// Reads a path that may come from a variable, and with it the line end of the file that has set it.
pub(crate) fn file() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().map(|path| match path.to_str() {
        Some(text) => PathBuf::from(stint_text::line(text)),
        None => path,
    })
}

/// A `where` goes to the cluster as it was written, if it is one.
fn selector(text: &str) -> Result<String, stint_core::ParseSelectorError> {
    text.parse::<stint_core::Selector>().map(|_| text.to_owned())
}

/// Reads `NAME=AMOUNT`.
pub(crate) fn amount(text: &str) -> Result<(String, u64), String> {
    let (name, amount) = pair(text)?;
    let amount =
        amount.parse().map_err(|_| format!("\"{amount}\" is no amount: write {name}=1"))?;
    Ok((name, amount))
}

/// Reads `NAME=VALUE`.
pub(crate) fn pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("write it as NAME=VALUE".to_owned()),
    }
}

/// A duration goes to the cluster as it was written, if it is one; days and weeks go in hours, which
/// an earlier version reads too.
pub(crate) fn duration_text(text: &str) -> Result<String, String> {
    stint_declare::duration(text).map(|duration| duration.text().to_owned())
}

#[cfg(test)]
mod tests;
