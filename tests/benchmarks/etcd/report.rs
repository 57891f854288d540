//! The benchmark report: medians, ratios and the raw rounds.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use anyhow::Context as _;
use serde_json::json;

use super::round::{Load, Round, System};
use crate::benchmarks::machine;

pub(super) struct Report {
    disturbed_above: f64,
    pub(super) rounds: Vec<Round>,
    /// The figures of the stint-only benchmarks, by benchmark name.
    pub(super) stint_only: BTreeMap<String, BTreeMap<String, f64>>,
}

/// One compared metric.
pub(super) struct Metric {
    pub(super) name: &'static str,
    pub(super) unit: &'static str,
    pub(super) digits: usize,
    pub(super) value: fn(&Round) -> f64,
}

pub(super) const METRICS: [Metric; 6] = [
    Metric { name: "rate", unit: "/s", digits: 0, value: |round| round.per_second },
    Metric { name: "p50", unit: " ms", digits: 2, value: |round| round.p50_ms },
    Metric { name: "p99", unit: " ms", digits: 2, value: |round| round.p99_ms },
    Metric {
        name: "CPU time of all members per operation",
        unit: " ms",
        digits: 3,
        value: |round| round.members_cpu_ms,
    },
    Metric {
        name: "CPU time of the load generator per operation",
        unit: " ms",
        digits: 3,
        value: |round| round.load_cpu_ms,
    },
    Metric {
        name: "bytes written by all members per operation",
        unit: "",
        digits: 0,
        value: |round| round.written_bytes,
    },
];

impl Report {
    pub(super) fn new(disturbed_above: f64) -> Self {
        Self { disturbed_above, rounds: Vec::new(), stint_only: BTreeMap::new() }
    }

    pub(super) fn is_undisturbed(&self, round: &Round) -> bool {
        round.disturbed_percent <= self.disturbed_above
    }

    /// Returns whether both systems have an undisturbed round of this load.
    pub(super) fn is_quiet(&self, load: Load) -> bool {
        let has_quiet_round = |system| {
            self.rounds.iter().any(|round| {
                round.load == load && round.system == system && self.is_undisturbed(round)
            })
        };
        System::BOTH.into_iter().all(has_quiet_round)
    }

    /// Returns the undisturbed rounds, or all rounds if either system has no undisturbed one.
    pub(super) fn usable_rounds(&self, load: Load, system: System) -> Vec<&Round> {
        let is_quiet = self.is_quiet(load);
        let is_selected = |round: &&Round| round.load == load && round.system == system;
        let counts = |round: &&Round| !is_quiet || self.is_undisturbed(round);
        self.rounds.iter().filter(is_selected).filter(counts).collect()
    }

    pub(super) fn median(&self, load: Load, system: System, metric: &Metric) -> f64 {
        median(self.usable_rounds(load, system).into_iter().map(metric.value).collect())
    }

    pub(super) fn write(&self, path: &Path) -> anyhow::Result<()> {
        let json = json!({
            "machine": machine::describe(),
            "disturbedAbovePercent": self.disturbed_above,
            "rounds": self.rounds,
            "stint": self.stint_only,
        });
        let text = serde_json::to_string_pretty(&json)? + "\n";
        std::fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))
    }

    /// Formats the report as Markdown tables for the documentation.
    pub(super) fn markdown(&self) -> String {
        let mut text = format!("On {}.\n", machine::describe());
        for load in Load::BOTH {
            let counts = System::BOTH.map(|system| self.usable_rounds(load, system).len());
            let [etcd, stint] = counts;
            let quiet = if self.is_quiet(load) { "" } else { ", all of them disturbed by others" };
            let caption = format!("medians of {etcd} and {stint} rounds{quiet}");
            write!(
                text,
                "\n| {} ({caption}) | etcd | stint | ratio |\n|---|---|---|---|\n",
                load.name()
            )
            .expect("writing to a String cannot fail");
            for metric in &METRICS {
                let [etcd, stint] = System::BOTH.map(|system| self.median(load, system, metric));
                let (digits, unit) = (metric.digits, metric.unit);
                writeln!(
                    text,
                    "| {} | {etcd:.digits$}{unit} | {stint:.digits$}{unit} | {:.2} |",
                    metric.name,
                    stint / etcd
                )
                .expect("writing to a String cannot fail");
            }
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

    fn round(system: System, per_second: f64, disturbed_percent: f64) -> Round {
        Round {
            load: Load::Write,
            system,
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
