//! Arguments of `stint bench`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::pair;

/// `stint bench ...`.
#[derive(Debug, Args)]
pub struct Bench {
    #[command(subcommand)]
    pub load: Command,
    /// Submit without the idempotency keys that clients generate. `--compare` implies this if the saved run had none.
    #[arg(long, global = true)]
    pub no_keys: bool,
    #[command(flatten)]
    pub result_options: ResultOptions,
}

/// Options for saving and comparing results.
#[derive(Debug, Args)]
#[command(next_help_heading = "Result options")]
pub struct ResultOptions {
    /// Save the results to this file as JSON. `-` prints them instead of the table.
    #[arg(long, global = true, value_name = "FILE")]
    pub json: Option<PathBuf>,
    /// Compare each result with the one in this saved run.
    #[arg(long, global = true, value_name = "FILE")]
    pub compare: Option<PathBuf>,
    /// Fail if a result is worse than in the saved run by more than this factor: lower throughput, higher
    /// latency, or more CPU time or bytes. Maximum latencies are ignored.
    #[arg(long, global = true, value_name = "RATIO", requires = "compare", value_parser = ratio)]
    pub fail_above: Option<f64>,
}

fn ratio(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(ratio) if ratio >= 1.0 && ratio.is_finite() => Ok(ratio),
        Ok(_) | Err(_) => Err("expected a ratio of at least 1, such as 1.2".to_owned()),
    }
}

/// The available benchmarks.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Measure submission throughput and latency.
    ///
    /// The jobs are scheduled far in the future so that none run, and are deleted afterwards.
    Submit(Load),
    /// Measure batch submission throughput.
    ///
    /// The jobs are scheduled far in the future so that none run, and are deleted afterwards.
    Batch(Batch),
    /// Measure many workers: idle cost, dispatch latency, throughput and replica failover.
    ///
    /// The workers run in this process, each on its own connection, and are revoked afterwards. They can
    /// claim other users' jobs of built-in actions, so do not run this against a production cluster.
    Workers(Workers),
    /// Measure workflows: the time per step of a chain, the rate of a fan-out, and the cost of blocked runs.
    ///
    /// Declares three workflows in the set `stint-bench-workflows`, which needs an admin token, and removes
    /// them afterwards.
    Workflows(Workflows),
    /// Measure end-to-end job throughput, from submission to completion.
    ///
    /// Times come from the job records, which are read after all jobs finish so that polling does not affect
    /// the result.
    Life {
        #[command(flatten)]
        load: Load,
        #[command(flatten)]
        job_options: JobOptions,
        /// Run a process that prints one line for each job. Declares the action `stint-bench-print`, which needs
        /// an admin token and workers that run declared actions, and removes it afterwards.
        #[arg(long, conflicts_with_all = ["action", "params"])]
        print: bool,
    },
    /// Measure the throughput of linearizable reads by job ID.
    ///
    /// Reads finished jobs, so they come from the history on disk.
    Read {
        #[command(flatten)]
        load: Load,
        /// Number of distinct jobs.
        #[arg(long, value_name = "COUNT", default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
        jobs: u32,
    },
    /// Measure how many pages of `GET /jobs` are served per second.
    List {
        #[command(flatten)]
        load: Load,
        /// Jobs per page.
        #[arg(long, value_name = "COUNT", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1_000))]
        limit: u32,
    },
    /// Measure job output throughput, from the process through the log to a follower.
    ///
    /// Each client repeatedly submits a job of --action, follows its output to the end, and checks for
    /// missing lines.
    Lines {
        #[command(flatten)]
        load: Load,
        #[command(flatten)]
        job_options: JobOptions,
    },
    /// Measure the delay between a schedule tick and the creation of its job.
    ///
    /// Each action gets a schedule that fires every second during the benchmark.
    Crons {
        /// Actions to schedule. They must not have a schedule already.
        #[arg(
            long,
            value_name = "NAME",
            value_delimiter = ',',
            default_value = "noop",
            num_args = 1..
        )]
        actions: Vec<String>,
        /// Duration in seconds.
        #[arg(long, value_name = "COUNT", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=3_600))]
        seconds: u64,
    },
    /// Measure the time from submission to running on an idle cluster, one job at a time.
    ///
    /// Times are measured at the client, so they include the delivery of the status change.
    Latency {
        /// Number of jobs.
        #[arg(long, value_name = "COUNT", default_value_t = 200)]
        count: u32,
        /// Do not delete the jobs afterwards.
        #[arg(long)]
        keep: bool,
    },
    /// Measure how long submissions are unavailable after the leader is killed.
    ///
    /// Submits jobs one at a time, kills the local leader with SIGKILL, and waits until the next job is
    /// accepted. The client uses all replicas in --address.
    Outage {
        /// The leader's process; any other is refused. `stint cluster status` shows the leader, and `stint dev` prints
        /// its PID.
        #[arg(long, value_name = "PID", value_parser = clap::value_parser!(i32).range(2..))]
        kill: i32,
    },
    /// Measure the resource use of idle replicas.
    Idle {
        /// Duration in seconds.
        #[arg(long, value_name = "COUNT", default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=3_600))]
        seconds: u64,
    },
}

impl Command {
    /// Returns the subcommand's name.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Submit(_) => "submit",
            Self::Batch(_) => "batch",
            Self::Workers(_) => "workers",
            Self::Workflows(_) => "workflows",
            Self::Life { .. } => "life",
            Self::Read { .. } => "read",
            Self::List { .. } => "list",
            Self::Lines { .. } => "lines",
            Self::Crons { .. } => "crons",
            Self::Latency { .. } => "latency",
            Self::Outage { .. } => "outage",
            Self::Idle { .. } => "idle",
        }
    }
}

/// Options that size the load.
#[derive(Debug, Clone, Copy, Args)]
pub struct Load {
    /// Number of concurrent clients, each sending one request at a time.
    #[arg(long, value_name = "COUNT", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=4_096))]
    pub clients: u32,
    /// Number of connections shared by the clients, spread evenly over the reachable replicas in --address.
    #[arg(long, value_name = "COUNT", default_value_t = 6, value_parser = clap::value_parser!(u32).range(1..=1_024))]
    pub connections: u32,
    /// Duration in seconds.
    #[arg(long, value_name = "COUNT", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    pub seconds: u64,
    /// Do not delete the jobs afterwards.
    #[arg(long)]
    pub keep: bool,
}

/// Options that describe the jobs to submit.
#[derive(Debug, Clone, Args)]
pub struct JobOptions {
    /// Action to run. The built-in `noop` starts no process; name a configured action to measure real
    /// processes.
    #[arg(long, value_name = "NAME", default_value = "noop")]
    pub action: String,
    /// A parameter for each job. Can be repeated.
    #[arg(short, long = "param", value_name = "NAME=VALUE", value_parser = pair)]
    pub params: Vec<(String, String)>,
}

/// `stint bench batch`.
#[derive(Debug, Clone, Copy, Args)]
pub struct Batch {
    /// Total number of jobs.
    #[arg(long, value_name = "COUNT", default_value_t = 200_000, value_parser = clap::value_parser!(u32).range(1..=500_000))]
    pub jobs: u32,
    /// Jobs per batch.
    #[arg(long, value_name = "COUNT", default_value_t = 10_000, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    pub size: u16,
    /// Number of batches in flight at once.
    #[arg(long, value_name = "COUNT", default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub clients: u16,
    /// Do not delete the jobs afterwards.
    #[arg(long)]
    pub keep: bool,
}

/// `stint bench workers`.
#[derive(Debug, Clone, Copy, Args)]
pub struct Workers {
    /// Number of workers.
    #[arg(long, value_name = "COUNT", default_value_t = 1_000, value_parser = clap::value_parser!(u16).range(1..=4_000))]
    pub count: u16,
    /// Worker lease duration.
    #[arg(long, value_name = "DURATION", value_parser = stint_declare::length, default_value = "10s")]
    pub lease_ttl: Duration,
    /// At the end, while every worker runs a job, kill this local replica with SIGKILL.
    #[arg(long, value_name = "PID", value_parser = clap::value_parser!(i32).range(2..))]
    pub kill: Option<i32>,
    #[command(flatten)]
    pub load: Load,
}

/// `stint bench workflows`.
#[derive(Debug, Clone, Copy, Args)]
pub struct Workflows {
    /// Number of steps in the chain.
    #[arg(long, value_name = "COUNT", default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub steps: u16,
    /// Number of items in the fan-out, and of the plain jobs that it is compared with.
    #[arg(long, value_name = "COUNT", default_value_t = 10_000, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    pub items: u16,
    /// Number of runs that wait for an approval.
    #[arg(long, value_name = "COUNT", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub blocked: u32,
    /// Duration of each idle measurement in seconds.
    #[arg(long, value_name = "COUNT", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    pub seconds: u64,
    /// Do not delete the jobs and workflows afterwards.
    #[arg(long)]
    pub keep: bool,
}
