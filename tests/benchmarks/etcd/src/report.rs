//! The benchmark report: medians, ratios and the raw rounds.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use serde_json::json;

use crate::machine;
use crate::round::{Load, Round, System, ms};

pub(crate) struct Report {
    disturbed_above: f64,
    pub(crate) rounds: Vec<Round>,
    pub(crate) outages: Vec<(System, Duration)>,
    /// The figures of the stint-only benchmarks, by benchmark name.
    pub(crate) stint_only: Vec<(String, BTreeMap<String, f64>)>,
}

/// One compared metric.
pub(crate) struct Metric {
    pub(crate) what: &'static str,
    pub(crate) unit: &'static str,
    digits: usize,
    of: fn(&Round) -> f64,
}

pub(crate) const METRICS: [Metric; 6] = [
    Metric { what: "rate", unit: "/s", digits: 0, of: |round| round.per_second },
    Metric { what: "p50", unit: " ms", digits: 2, of: |round| round.p50_ms },
    Metric { what: "p99", unit: " ms", digits: 2, of: |round| round.p99_ms },
    Metric {
        what: "CPU time of all members per operation",
        unit: " ms",
        digits: 3,
        of: |round| round.members_cpu_ms,
    },
    Metric {
        what: "CPU time of the load generator per operation",
        unit: " ms",
        digits: 3,
        of: |round| round.load_cpu_ms,
    },
    Metric {
        what: "bytes written by all members per operation",
        unit: "",
        digits: 0,
        of: |round| round.written_bytes,
    },
];

impl Metric {
    pub(crate) fn of(&self) -> fn(&Round) -> f64 {
        self.of
    }

    pub(crate) fn digits(&self) -> usize {
        self.digits
    }
}

impl Report {
    pub(crate) fn new(disturbed_above: f64) -> Self {
        Self { disturbed_above, rounds: Vec::new(), outages: Vec::new(), stint_only: Vec::new() }
    }

    fn is_undisturbed(&self, round: &Round) -> bool {
        round.disturbed_percent <= self.disturbed_above
    }

    /// Returns whether both systems have an undisturbed round of this load.
    pub(crate) fn is_quiet(&self, load: Load) -> bool {
        let has = |side| {
            self.rounds
                .iter()
                .any(|one| one.load == load && one.side == side && self.is_undisturbed(one))
        };
        System::BOTH.into_iter().all(has)
    }

    /// Returns the undisturbed rounds, or all rounds if either system has no undisturbed one.
    pub(crate) fn counted(&self, load: Load, side: System) -> Vec<&Round> {
        let is_quiet = self.is_quiet(load);
        let is_selected = |round: &&Round| round.load == load && round.side == side;
        let counts = |round: &&Round| !is_quiet || self.is_undisturbed(round);
        self.rounds.iter().filter(is_selected).filter(counts).collect()
    }

    pub(crate) fn median(&self, load: Load, side: System, line: &Metric) -> f64 {
        median(self.counted(load, side).into_iter().map(line.of).collect())
    }

    fn outage(&self, side: System) -> (f64, usize) {
        let times: Vec<_> = self
            .outages
            .iter()
            .filter(|(who, _)| *who == side)
            .map(|(_, took)| ms(*took))
            .collect();
        let count = times.len();
        (median(times), count)
    }

    pub(crate) fn write(&self, path: &Path) -> anyhow::Result<()> {
        let outages: Vec<_> = self
            .outages
            .iter()
            .map(|(side, took)| json!({"side": side, "ms": ms(*took)}))
            .collect();
        let stint_only: BTreeMap<_, _> = self.stint_only.iter().cloned().collect();
        let all = json!({
            "machine": machine::describe(),
            "disturbedAbovePercent": self.disturbed_above,
            "rounds": self.rounds,
            "outages": outages,
            "stint": stint_only,
        });
        let text = serde_json::to_string_pretty(&all)? + "\n";
        std::fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))
    }

    /// Formats the report as Markdown tables for the documentation.
    pub(crate) fn markdown(&self) -> String {
        let mut text = format!("On {}.\n", machine::describe());
        for load in Load::BOTH {
            let counts = System::BOTH.map(|side| self.counted(load, side).len());
            let [theirs, own] = counts;
            let quiet = if self.is_quiet(load) { "" } else { ", all of them disturbed by others" };
            let about = format!("medians of {theirs} and {own} rounds{quiet}");
            write!(
                text,
                "\n| {} ({about}) | etcd | stint | ratio |\n|---|---|---|---|\n",
                load.name()
            )
            .expect("writing to a String cannot fail");
            for line in &METRICS {
                let [theirs, own] = System::BOTH.map(|side| self.median(load, side, line));
                let (digits, unit) = (line.digits, line.unit);
                writeln!(
                    text,
                    "| {} | {theirs:.digits$}{unit} | {own:.digits$}{unit} | {:.2} |",
                    line.what,
                    own / theirs
                )
                .expect("writing to a String cannot fail");
            }
        }
        let [(theirs, count), (own, _)] = System::BOTH.map(|side| self.outage(side));
        if count > 0 {
            write!(
                text,
                "\n| `kill -9` of the leader to the next write, median of {count} | etcd | stint | ratio |\n\
                 |---|---|---|---|\n| | {theirs:.0} ms | {own:.0} ms | {:.2} |\n",
                own / theirs
            ).expect("writing to a String cannot fail");
        }
        text.push_str("\n| stint alone | figure | value |\n|---|---|---|\n");
        for (name, figures) in &self.stint_only {
            for (figure, value) in figures {
                writeln!(text, "| {name} | {figure} | {value:.3} |")
                    .expect("writing to a String cannot fail");
            }
        }
        text
    }
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    let upper = values.get(values.len() / 2).copied();
    let lower = values.get(values.len().saturating_sub(1) / 2).copied();
    lower.zip(upper).map_or(f64::NAN, |(lower, upper)| f64::midpoint(lower, upper))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round(side: System, per_second: f64, disturbed_percent: f64) -> Round {
        Round {
            load: Load::Write,
            side,
            per_second,
            p50_ms: 1.0,
            p99_ms: 2.0,
            members_cpu_ms: 0.1,
            load_cpu_ms: 0.1,
            written_bytes: 9.0,
            disturbed_percent,
        }
    }

    #[test]
    fn medians_exclude_disturbed_rounds() {
        let mut report = Report::new(5.0);
        for per_second in [10.0, 11.0, 12.0] {
            report.rounds.push(round(System::Etcd, per_second, 1.0));
            report.rounds.push(round(System::Stint, 3.0 * per_second, 1.0));
        }
        report.rounds.push(round(System::Stint, 1.0, 50.0));
        let [rate, ..] = &METRICS;
        assert_eq!(report.median(Load::Write, System::Stint, rate).to_string(), "33");
        let text = report.markdown();
        assert!(text.contains("| rate | 11/s | 33/s | 3.00 |"), "{text}");
    }

    #[test]
    fn report_flags_a_noisy_host() {
        let mut report = Report::new(5.0);
        report.rounds.push(round(System::Etcd, 10.0, 60.0));
        report.rounds.push(round(System::Stint, 20.0, 1.0));
        assert!(report.markdown().contains("disturbed by others"));
        assert_eq!(median(vec![4.0, 1.0, 2.0, 3.0]).to_string(), "2.5");
    }
}
