//! Compares stint with etcd on one host. Each runs three durable members and gets the same load in
//! alternating rounds. Rounds that other processes disturbed are excluded from the medians.
//!
//! stint is measured with `stint bench`, and etcd with an equivalent load generator. Run this through
//! `tests/benchmarks/compare-etcd`.

mod cluster;
mod load;
mod plot;
mod report;
mod round;
mod wire;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use self::cluster::Etcd;
use self::report::Report;
use self::round::{Load, Round, System};
use super::machine::Usage;
use super::{bench, size};
use crate::support::{Cluster, Options, number, print};

/// The maximum number of attempts per requested round on a noisy host.
const TRIES: usize = 3;

/// Excludes the cost of first writes to connections and files from the measurements.
const WARM_UP_SECONDS: usize = 2;

/// The number of scheduled actions used to measure cron lateness.
const CRONS: usize = 50;

#[test]
#[ignore = "needs etcd, and takes ten minutes on an idle machine"]
fn compare_with_etcd() -> anyhow::Result<()> {
    let (dir, runtime) = (TempDir::new()?, Runtime::new()?);
    let etcd = runtime.block_on(Etcd::start(dir.path(), number("STINT_BENCHMARK_PORT", 26_500)))?;
    let stint = Cluster::start(&Options {
        actions: actions().leak(),
        worker: "declared_actions = true",
        ..Options::default()
    });
    let report = Session { runtime, etcd, stint, rounds_started: 0 }.measure()?;

    let docs = || Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/benchmarks");
    let out = std::env::var_os("STINT_BENCHMARK_OUT").map_or_else(docs, PathBuf::from);
    std::fs::create_dir_all(&out)?;
    report.write(&out.join("figures.json"))?;
    plot::draw_all(&report, &out)?;
    print(&report.markdown());
    Ok(())
}

fn cron_actions() -> Vec<String> {
    (0..CRONS).map(|n| format!("tick{n}")).collect()
}

fn actions() -> String {
    let names = cron_actions().into_iter().chain(["process".to_owned()]);
    let tables: Vec<_> =
        names.map(|name| format!("[actions.{name}]\ncommand = ['true']\n")).collect();
    tables.concat() + "[actions.lines]\ncommand = ['seq', '20000']\n"
}

/// Both clusters under comparison.
struct Session {
    runtime: Runtime,
    etcd: Etcd,
    stint: Cluster,
    rounds_started: usize,
}

impl Session {
    fn measure(mut self) -> anyhow::Result<Report> {
        for load in Load::BOTH {
            self.run_round_pair(load, WARM_UP_SECONDS)?;
        }
        let seconds = size("SECONDS", 8);
        let mut report = Report::new(number("STINT_BENCHMARK_DISTURBED_PERCENT", 6.0));
        for load in Load::BOTH {
            self.compare(load, seconds, &mut report)?;
        }
        report.stint_only = self.run_stint_only(seconds)?;
        Ok(report)
    }

    /// Runs pairs of rounds until enough of them were undisturbed.
    fn compare(&mut self, load: Load, seconds: usize, report: &mut Report) -> anyhow::Result<()> {
        let (wanted, mut undisturbed) = (size("ROUNDS", 5), 0);
        for _ in 0..wanted * TRIES {
            let pair = self.run_round_pair(load, seconds)?;
            undisturbed += usize::from(pair.iter().all(|round| report.is_undisturbed(round)));
            print(&format!("{pair:.2?}"));
            report.rounds.extend(pair);
            if undisturbed == wanted {
                return Ok(());
            }
        }
        print(&format!("only {undisturbed} of {wanted} pairs were undisturbed"));
        Ok(())
    }

    /// Measures one round on etcd and then one on stint.
    fn run_round_pair(&mut self, load: Load, seconds: usize) -> anyhow::Result<[Round; 2]> {
        self.rounds_started += 1;
        let (clients, key_prefix) = (size("CLIENTS", 64), self.rounds_started.to_string());
        let length = Duration::from_secs(seconds.try_into()?);
        let etcd =
            self.runtime.block_on(load::run(&self.etcd, load, clients, length, &key_prefix))?;

        let (command, rate) = match load {
            Load::Write => ("submit", "submitPerSecond"),
            Load::Lifecycle => ("life", "doneInAllPerSecond"),
        };
        let (clients, seconds) = (clients.to_string(), seconds.to_string());
        let before = Usage::read();
        let figures = bench(&self.stint, &[command, "--clients", &clients, "--seconds", &seconds]);
        let stint = Round {
            load,
            system: System::Stint,
            per_second: figure(&figures, rate),
            p50_ms: figure(&figures, &format!("{command}P50Ms")),
            p99_ms: figure(&figures, &format!("{command}P99Ms")),
            members_cpu_ms: figure(&figures, "cpuOfReplicasMs"),
            load_cpu_ms: figure(&figures, "cpuOfLoadMs"),
            written_bytes: figure(&figures, "writtenBytes"),
            disturbed_percent: Usage::read().disturbed_percent_since(&before),
        };
        Ok([etcd, stint])
    }

    /// Runs the benchmarks that have no etcd equivalent and returns their figures by name.
    fn run_stint_only(
        &self,
        seconds: usize,
    ) -> anyhow::Result<BTreeMap<String, BTreeMap<String, f64>>> {
        let crons = cron_actions().join(",");
        let benchmarks = [
            ("idle", "idle --seconds 20".to_owned()),
            ("latency", "latency --count 300".to_owned()),
            ("process", format!("life --action process --clients 16 --seconds {seconds}")),
            ("print", format!("life --print --clients 16 --seconds {seconds}")),
            ("read", format!("read --seconds {seconds}")),
            ("list", format!("list --clients 16 --seconds {seconds}")),
            ("lines", format!("lines --action lines --clients 3 --seconds {seconds}")),
            ("crons", format!("crons --actions {crons} --seconds {seconds}")),
            ("batch", "batch".to_owned()),
        ];
        let mut results = BTreeMap::new();
        for (name, args) in benchmarks {
            print(&format!("stint alone: {name}"));
            let args: Vec<_> = args.split(' ').collect();
            let figures: BTreeMap<String, Value> =
                serde_json::from_value(bench(&self.stint, &args))?;
            let numbers =
                figures.into_iter().filter_map(|(key, value)| Some((key, value.as_f64()?)));
            results.insert(name.to_owned(), numbers.collect());
        }
        Ok(results)
    }
}

fn figure(figures: &Value, name: &str) -> f64 {
    figures[name].as_f64().unwrap_or_else(|| panic!("{name} is missing from {figures}"))
}
