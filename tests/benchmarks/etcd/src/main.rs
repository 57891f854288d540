//! Benchmarks stint against etcd on one host. Each runs three durable members and gets the same load in
//! alternating rounds. The result is the ratio between them, excluding rounds disturbed by other processes.
//!
//! stint is measured with `stint bench`, and etcd with an equivalent load generator. Start reading at
//! [`session::run`]. `tests/benchmarks/compare-etcd` builds and runs everything.

mod etcd;
mod machine;
mod plot;
mod report;
mod round;
mod session;
mod stint;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;

/// Benchmarks etcd and stint in alternating rounds and compares them.
#[derive(Debug, Parser)]
struct Args {
    /// The stint binary to measure.
    #[arg(long, value_name = "FILE", default_value = "target/release/stint")]
    stint: PathBuf,
    /// Output directory for figures.json and the plots.
    #[arg(long, value_name = "DIR", default_value = "docs/reference/benchmarks")]
    out: PathBuf,
    /// Directory for the temporary data of both clusters.
    #[arg(long, value_name = "DIR", default_value = "target")]
    data: PathBuf,
    /// Undisturbed rounds to collect for each load and system.
    #[arg(long, value_name = "COUNT", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    /// Duration of each round.
    #[arg(long, value_name = "COUNT", default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Number of concurrent clients.
    #[arg(long, value_name = "COUNT", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=1_024))]
    clients: u32,
    /// Number of leader kills for each system.
    #[arg(long, value_name = "COUNT", default_value_t = 5, value_parser = clap::value_parser!(u32).range(0..=100))]
    kills: u32,
    /// Discard a round if other processes used more than this percentage of the CPUs.
    #[arg(long, value_name = "PERCENT", default_value_t = 6.0)]
    disturbed_above: f64,
    /// The first of thirty consecutive ports to use.
    #[arg(long, value_name = "PORT", default_value_t = 26_500)]
    port: u16,
}

#[expect(clippy::print_stderr, reason = "a command-line tool reports progress on stderr")]
fn note(text: &str) {
    eprintln!("{text}");
}

#[tokio::main]
async fn main() -> ExitCode {
    match session::run(Args::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            note(&format!("beside: {error:#}"));
            ExitCode::FAILURE
        }
    }
}
