//! Command line definition. The doc comments here and in the submodules are the `--help` text.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

use crate::{exit, version};

pub mod action;
pub mod action_config;
pub mod audit;
pub mod bench;
pub mod check;
pub mod cluster;
pub mod completion;
pub mod context;
pub mod cron;
pub mod debug;
pub mod declarations;
mod global;
mod help;
pub mod import;
pub mod job;
pub mod job_options;
pub mod maintenance;
pub mod notifier;
pub mod queue;
pub mod recovery;
pub mod secret;
pub mod settings;
pub mod setup;
pub mod team;
pub mod token;
pub mod worker;

pub use global::{DEFAULT_ADDRESSES, Global, Output};

/// A distributed job scheduler with a replicated queue.
#[derive(Debug, Parser)]
#[command(name = "stint", version = version::NUMBER, after_help = exit::HELP, max_term_width = 100)]
#[command(long_version = version::long())]
pub struct Cli {
    #[command(flatten)]
    pub global: Global,
    #[command(subcommand)]
    pub command: Command,
}

impl Cli {
    /// Parses this process's arguments.
    pub fn from_env() -> Result<Self, clap::Error> {
        Self::from_args(std::env::args_os())
    }

    fn from_args(
        args: impl IntoIterator<Item = impl Into<OsString> + Clone>,
    ) -> Result<Self, clap::Error> {
        let mut command = Self::command();
        let args: Vec<OsString> = args.into_iter().map(Into::into).collect();
        let matches = command
            .try_get_matches_from_mut(&args)
            .map_err(|error| help::with_groups(error, Self::command(), &args))?;
        let mut cli = Self::from_arg_matches(&matches)?;
        // Global options are accepted anywhere, so clap cannot reject them for subcommands that ignore them.
        let is_worker = matches!(cli.command, Command::Worker(worker::Command::Run(_)));
        let calls_cluster = !is_worker
            && !matches!(
                cli.command,
                Command::Serve(_)
                    | Command::Login(_)
                    | Command::Context(_)
                    | Command::Upgrade(Upgrade { check: false, .. })
                    | Command::Init(_)
                    | Command::Dev(_)
                    | Command::Config(_)
                    | Command::Health(_)
                    | Command::Restore(_)
                    | Command::Repair(_)
                    | Command::Completion { .. }
                    | Command::Man(_)
                    | Command::Schema
                    | Command::Import(_)
                    | Command::Worker(
                        worker::Command::RemoveContainers { .. } | worker::Command::Join(_)
                    )
                    | Command::Cluster(
                        cluster::Command::Create(_)
                            | cluster::Command::Join(_)
                            | cluster::Command::Readdress(_)
                    )
                    | Command::Token(token::Command::ResetAdmin(_))
            );
        let Some((name, matches)) = matches.subcommand().filter(|_| !calls_cluster) else {
            cli.global.sources = Some(global::OptionSources::from_matches(&matches));
            return Ok(cli);
        };
        let name = if is_worker { "worker run" } else { name };
        for option in ["address", "ca", "context", "output", "timeout", "token", "token_file"] {
            let is_supported = match name {
                "worker run" => option == "ca",
                "login" => !matches!(option, "address" | "context" | "output"),
                "context" => option == "output",
                "dev" => option == "output" && matches.get_flag("drill"),
                _ => {
                    option == "output"
                        && matches!(matches.subcommand_name(), Some("create" | "join"))
                }
            };
            if !is_supported && matches.value_source(option) == Some(ValueSource::CommandLine) {
                let message = format!(
                    "--{} only applies to commands that call a cluster, and `stint {name}` does \
                     not",
                    option.replace('_', "-")
                );
                let message = if name == "login" {
                    format!(
                        "--{option} does not apply here; use: stint login HOST:PORT --name NAME"
                    )
                } else {
                    message
                };
                return Err(command.error(ErrorKind::ArgumentConflict, message));
            }
        }
        Ok(cli)
    }
}

/// Top-level subcommands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a replica until SIGTERM or SIGINT.
    ///
    /// At a stop, running jobs get `worker.finish_limit` to finish. The rest get SIGTERM and up to
    /// `worker.drain_limit` to exit, and run again. Leadership is then transferred. A second signal exits
    /// immediately. `STINT_LOG` sets the log filter and overrides `log.level`, for example
    /// `STINT_LOG=info,stint_consensus=debug`.
    Serve(Serve),
    /// Switch a running replica or worker to the installed version without killing its jobs.
    ///
    /// The process checks the program at the path it was started from, executes it in place, and
    /// keeps its process ID. If the check fails, the old program keeps running and the exit code is 1.
    /// Run this on the same host, as root or as the user of the process.
    Upgrade(Upgrade),
    /// Initialize the data directory of a NEW replica in a NEW cluster.
    ///
    /// Run this once per replica. Never initialize a replica that lost its disk under its old ID: the other
    /// replicas would assume that it still has its log.
    Init(Init),
    /// Validate or print the configuration of a replica or worker without starting it.
    #[command(subcommand)]
    Config(Config),
    /// Check whether the local replica is ready. Exits with 0 if it is.
    ///
    /// Requests `/readyz` over TLS or plain HTTP, whichever the replica uses. Takes at most 4 s.
    Health(Health),
    /// Run a local three-replica cluster for development.
    Dev(Dev),
    /// Save the address, CA certificate and token of a cluster as the current context.
    ///
    /// Later commands and the client libraries then need no options. The token comes from --token-file or
    /// `STINT_TOKEN`, or else from single sign-on or a prompt. It is checked before anything is saved.
    Login(context::Login),
    /// Diagnose single sign-on.
    #[command(subcommand)]
    Sso(context::SsoCommand),
    /// List, switch and delete the contexts that `stint login` has saved.
    #[command(subcommand)]
    Context(context::Command),
    /// Show what needs attention, with suggested commands. Exits with 1 if anything does.
    ///
    /// Reports failing, missing, late, slow, stuck and paused work, unresolved failures, dead workers, and cluster
    /// warnings.
    Status {
        /// Also exit with 1 for a forecast, such as a disk that will soon be full.
        #[arg(long)]
        strict: bool,
    },
    /// Submit, inspect, retry, cancel and delete jobs.
    #[command(subcommand)]
    Job(job::Command),
    /// List, pause and resume action queues.
    #[command(subcommand)]
    Queue(queue::Command),
    /// Hold jobs and silence their alarms for a time.
    #[command(subcommand)]
    Maintenance(maintenance::Command),
    /// List, invite, drain and revoke workers, or run one on this host.
    #[command(subcommand)]
    Worker(worker::Command),
    /// Run actions on a schedule.
    #[command(subcommand, visible_alias = "schedule")]
    Cron(cron::Command),
    /// Report the status of a job that runs outside stint. Without a name, list all checks.
    ///
    /// Example crontab entry: `30 2 * * * stint check old-backup -- /usr/local/bin/backup`.
    Check(check::Check),
    /// List and test notifiers.
    #[command(subcommand)]
    Notifier(notifier::Command),
    /// Show the quotas of teams.
    #[command(subcommand)]
    Team(team::Command),
    /// List and inspect the actions that jobs can run.
    #[command(subcommand)]
    Action(action::Command),
    /// Apply a file of actions, schedules and action configs to the cluster, atomically.
    ///
    /// Prints the changes and, on a terminal, asks for confirmation. Requires an admin token.
    Apply(declarations::Apply),
    /// Print the cluster's actions, schedules and action configs as a file for `stint apply`.
    ///
    /// Requires an admin token.
    Export(declarations::Export),
    /// List, show and roll back the changes that `stint apply` has made.
    #[command(subcommand)]
    Revision(declarations::RevisionCommand),
    /// Print the JSON Schema of a jobs file, for editors.
    Schema,
    /// Convert a crontab, systemd timer, Kubernetes cron job or Dkron job to a stint file.
    ///
    /// Prints the file and changes nothing. Anything that cannot be converted becomes a comment that explains
    /// why.
    #[command(subcommand)]
    Import(import::Command),
    /// Manage the default parameters of an action's jobs.
    #[command(subcommand)]
    ActionConfig(action_config::Command),
    /// Store encrypted values for `{secret:NAME}` in the cluster.
    #[command(subcommand)]
    Secret(secret::Command),
    /// Show and change cluster settings.
    #[command(subcommand)]
    Settings(settings::Command),
    /// Show cluster status and manage replicas.
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Collect diagnostics.
    #[command(subcommand)]
    Debug(debug::Command),
    /// Stream job, worker and schedule events.
    ///
    /// Prints one line per event: log index, time, event type and subject. With `--output json` each line is
    /// a JSON object; pass its `next` field to `--from` to resume.
    Watch(Watch),
    /// Show a live view of jobs, workers, queues, schedules and replicas.
    ///
    /// Press ? for the key bindings and q to quit. Changes ask for confirmation, and operations that the
    /// token does not allow are hidden. Respects `NO_COLOR`.
    Top(Top),
    /// Manage API tokens.
    #[command(subcommand)]
    Token(token::Command),
    /// Show the audit log, newest first. Requires an admin token.
    Audit(audit::Audit),
    /// Back up a running cluster to a file. Requires an admin token.
    ///
    /// The backup is a consistent snapshot of jobs, history, the audit log and job output. Tokens are stored
    /// only as hashes. The file is verified before it gets its final name. Restore it with
    /// `stint cluster create --from-backup`. For scheduled backups, declare [cluster.backup] in a jobs file.
    Backup(recovery::Backup),
    /// Initialize a replica of a NEW cluster from a backup, instead of `stint init`.
    ///
    /// Run this on every initial member, with the same backup and the same cluster configuration, which must
    /// have a new cluster ID. Jobs that were running at the time of the backup run again.
    Restore(recovery::Restore),
    /// Recover from the permanent loss of a majority by making one surviving replica the only member.
    ///
    /// Shows what the replica has and what may be lost, then asks for confirmation. The replica must be
    /// stopped, and no majority of its cluster may answer. A copy of its data directory is kept.
    Repair(recovery::Repair),
    /// Benchmark a running cluster. This creates many jobs.
    ///
    /// Reports latency and throughput, the CPU time of each replica and of the load generator, and the bytes
    /// that the replicas wrote to disk. Requires an admin token.
    Bench(bench::Bench),
    /// Print a shell completion script.
    ///
    /// Example: `stint completion bash > /etc/bash_completion.d/stint`. In bash, zsh and fish, it also completes
    /// action names from the cluster.
    Completion {
        /// The shell to generate the script for.
        shell: clap_complete::Shell,
        /// Print the action names that complete the last of these words instead. The scripts use it.
        #[arg(last = true, hide = true)]
        words: Vec<String>,
    },
    /// Print the man page, for example `stint man | man -l -`.
    Man(Man),
}

/// `stint man`.
#[derive(Debug, Args)]
pub struct Man {
    /// Write the pages of all subcommands to this directory instead, such as /usr/local/share/man/man1.
    #[arg(value_name = "DIR")]
    pub dir: Option<PathBuf>,
}

/// Options that select a configuration file and override its keys.
#[derive(Debug, Args)]
pub struct Layered {
    /// Configuration file. deploy/stint.example.toml describes every key.
    ///
    /// Environment variables override the file (`STINT_RAFT__HEARTBEAT=50ms` sets `heartbeat` in `[raft]`), and
    /// --set overrides both.
    #[arg(long, env = "STINT_CONFIG", value_name = "FILE", value_parser = path_parser())]
    pub config: PathBuf,
    /// Override one configuration key, such as `--set raft.heartbeat=50ms` or `--set worker.capacity.scan=2`.
    /// A value that is not valid TOML is treated as a string.
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    pub set: Vec<(String, String)>,
}

/// `stint config ...`.
#[derive(Debug, Subcommand)]
pub enum Config {
    /// Validate the configuration of a replica or worker and report errors with their location.
    ///
    /// Also checks the certificates and the data directory. Changes nothing.
    Check(Layered),
    /// Print the effective configuration, including defaults and the source of each value.
    ///
    /// Action environments and keys with "secret" or "password" in their name are hidden.
    Show {
        #[command(flatten)]
        layered: Layered,
        /// Also print the hidden values.
        #[arg(long)]
        secrets: bool,
    },
}

/// `stint serve`.
#[derive(Debug, Args)]
pub struct Serve {
    #[command(flatten)]
    pub layered: Layered,
    /// Shut down gracefully when standard input closes, so that the replica exits with its parent.
    #[arg(long, hide = true)]
    pub stop_on_stdin_eof: bool,
    /// Only check that this program can take over from the running one. `stint upgrade` uses it.
    #[arg(long, hide = true)]
    pub check_upgrade: bool,
}

/// `stint init`.
#[derive(Debug, Args)]
pub struct Init {
    #[command(flatten)]
    pub layered: Layered,
    /// Generate the cluster's first admin token and write it to this new file, or to standard output with
    /// `-`. Use this on one replica only; it replicates the token's hash to the others.
    #[arg(long, value_name = "FILE")]
    pub admin_token_file: Option<PathBuf>,
}

/// `stint health`.
#[derive(Debug, Args)]
pub struct Health {
    /// The replica's client address, or a remote worker's `machine.health_address`.
    #[arg(value_name = "HOST:PORT", default_value = "127.0.0.1:7400")]
    pub replica: String,
}

/// `stint dev`.
#[derive(Debug, Args)]
pub struct Dev {
    /// Apply this jobs file, or a directory of them, at the start and whenever it is saved, and print each
    /// job's outcome. A mistake is reported and leaves the last good version running.
    #[arg(long, value_name = "FILE")]
    pub apply: Option<PathBuf>,
    /// Store the cluster in this directory, or resume the one already there. By default, a temporary
    /// directory is used and removed on exit.
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// The first of three consecutive ports for clients.
    #[arg(long, value_name = "PORT", default_value_t = 7401)]
    pub client_port: u16,
    /// The first of three consecutive ports for traffic between replicas.
    #[arg(long, value_name = "PORT", default_value_t = 7501)]
    pub peer_port: u16,
    /// Listen for clients on all addresses, as `docker run -p` requires. Anyone who can reach the ports can
    /// then run any command on this host without a token.
    #[arg(long)]
    pub expose: bool,
    /// A TOML file of [actions.NAME] tables to use instead of the demo actions.
    #[arg(long, value_name = "FILE")]
    pub actions: Option<PathBuf>,
    /// A directory with one file for each secret that actions and notifiers refer to.
    #[arg(long, value_name = "DIR")]
    pub secrets_dir: Option<PathBuf>,
    /// The capacity of each of the three workers.
    #[arg(
        long,
        value_name = "NAME=AMOUNT",
        value_delimiter = ',',
        value_parser = amount,
        default_values = ["scan=1", "scanCheck=1"]
    )]
    pub capacity: Vec<(String, u64)>,
    /// Worker lease duration, which determines how soon a killed worker's jobs run elsewhere.
    #[arg(long, value_name = "DURATION", value_parser = stint_declare::length, default_value = "5s")]
    pub lease_ttl: Duration,
    /// Kill, pause and partition the leader during a failover drill, print the verdict and exit.
    #[arg(long, conflicts_with_all = ["apply", "data_dir", "expose"])]
    pub drill: bool,
    /// With --drill, also write the report as one HTML file with a timeline.
    #[arg(long, value_name = "FILE", requires = "drill")]
    pub report: Option<PathBuf>,
}

/// `stint top`.
#[derive(Debug, Args)]
pub struct Top {
    /// Print one snapshot as plain text and exit. Works in files and pipes.
    #[arg(long)]
    pub once: bool,
}

/// `stint watch`.
#[derive(Debug, Args)]
pub struct Watch {
    /// Start at this log index, if it is still retained [default: now].
    #[arg(long, value_name = "INDEX")]
    pub from: Option<u64>,
    /// Only show these kinds of events: jobs, workers, crons.
    #[arg(long, value_name = "KIND", value_delimiter = ',')]
    pub kinds: Vec<String>,
}

/// Parses a path, dropping a trailing line ending left by an environment file.
pub fn path_parser() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().map(|path| match path.to_str() {
        Some(text) => PathBuf::from(stint_text::line(text)),
        None => path,
    })
}

/// Validates a `where` condition and returns it unchanged for the cluster.
fn selector(text: &str) -> Result<String, stint_core::ParseSelectorError> {
    text.parse::<stint_core::Selector>().map(|_| text.to_owned())
}

/// Parses `NAME=AMOUNT`.
pub fn amount(text: &str) -> Result<(String, u64), String> {
    let (name, amount) = pair(text)?;
    let amount = amount.parse().map_err(|_| {
        format!("invalid amount \"{amount}\": expected a whole number, as in {name}=1")
    })?;
    Ok((name, amount))
}

/// Parses `NAME=VALUE`.
pub fn pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("expected NAME=VALUE".to_owned()),
    }
}

/// Validates a duration and returns its text. Days and weeks are converted to hours.
pub fn duration_text(text: &str) -> Result<String, String> {
    stint_declare::duration(text).map(|duration| duration.text().to_owned())
}

/// `stint upgrade`.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub struct Upgrade {
    /// The systemd unit to upgrade, such as `stint` or `stint-worker`.
    #[arg(long, value_name = "NAME")]
    pub unit: Option<String>,
    /// The process ID of `stint serve` or `stint worker run`.
    #[arg(long, value_name = "PID")]
    pub pid: Option<u32>,
    /// Change nothing, and list the actions, schedules and workers of the cluster that an upgrade to this
    /// program affects, with what to do. Exits with 1 if there are any. Runs on any host.
    #[arg(long)]
    pub check: bool,
}

#[cfg(test)]
mod tests;
