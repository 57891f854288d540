//! The result of a drill. Its JSON form is an interface for scripts.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use stint_text::counted;

use crate::attempts::FirstAttempts;
use crate::evidence::{Outage, Probe, seconds};
use crate::html::{self, Lane, Table};
use crate::limits::{DETAILS_MAX, OUTAGE_MIN_MS};
use crate::observer::Fault;

/// A function that formats a table for a terminal.
type Format<const N: usize> = fn(&[&str; N], Vec<[String; N]>) -> String;

/// The conclusion of a drill.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// A fault happened, and no promise was seen to break.
    Passed,
    /// A promise broke.
    Broken,
    /// Callers or untouched workers suffered too much, or the cluster ended less healthy than it began.
    Failed,
    /// The outcome of some calls, jobs or ticks is unknown, or no fault has hit a replica or a canary.
    Inconclusive,
    /// The drill saw no fault, so it tested nothing.
    NoFault,
}

/// The result of a drill.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// The conclusion.
    pub verdict: Verdict,
    /// The conclusion as a sentence.
    pub summary: String,
    pub(crate) cluster: String,
    /// The client address of each replica.
    pub(crate) replicas: BTreeMap<String, String>,
    pub(crate) started_at: String,
    pub(crate) duration_ms: i64,
    pub(crate) faults: Vec<Fault>,
    pub(crate) longest_outage_ms: i64,
    pub(crate) outages: Vec<Outage>,
    pub(crate) first_attempts: BTreeMap<Probe, FirstAttempts>,
    /// The workers that lost their lease although no fault touched them.
    pub(crate) bystanders: BTreeSet<String>,
    /// Whether the text has the table of faults.
    #[serde(skip)]
    pub(crate) lists_faults: bool,
    pub(crate) reads: u64,
    #[serde(flatten)]
    pub(crate) findings: Findings,
    pub(crate) notes: Vec<String>,
    #[serde(skip)]
    pub(crate) lanes: Vec<Lane>,
}

/// What the faults have done to the cluster, apart from its promises.
pub(crate) struct Impact {
    pub(crate) has_fault: bool,
    /// Whether a fault has hit a replica, or a worker with a canary.
    pub(crate) has_tested: bool,
    pub(crate) has_recovered: bool,
    /// Why the drill fails.
    pub(crate) failure: Option<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Findings {
    pub(crate) jobs: usize,
    pub(crate) ticks: usize,
    pub(crate) runs: usize,
    pub(crate) witnessed_runs: usize,
    pub(crate) checks: BTreeMap<CheckKind, Check>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum CheckKind {
    Lost,
    Overlapping,
    Duplicated,
    DoubleTicks,
    MissingTicks,
    StaleReads,
    Repeated,
    Late,
    Failed,
}

#[derive(Debug, Default, Serialize)]
pub(crate) struct Check {
    #[serde(skip)]
    label: &'static str,
    #[serde(skip)]
    is_promise: bool,
    pub(crate) count: usize,
    pub(crate) unknown: usize,
    /// Examples, with the certain cases first.
    details: Vec<String>,
}

impl Default for Findings {
    fn default() -> Self {
        let promise = |label| Check { label, is_promise: true, ..Check::default() };
        let allowed = |label| Check { label, ..Check::default() };
        let checks = [
            (CheckKind::Lost, promise("lost jobs")),
            (CheckKind::Overlapping, promise("overlapping runs")),
            (CheckKind::Duplicated, promise("duplicated jobs")),
            (CheckKind::DoubleTicks, promise("ticks fired twice")),
            (CheckKind::MissingTicks, promise("missing ticks")),
            (CheckKind::StaleReads, promise("stale reads")),
            (CheckKind::Repeated, allowed("repeated jobs")),
            (CheckKind::Late, allowed("late jobs")),
            (CheckKind::Failed, allowed("failed jobs")),
        ];
        Self { jobs: 0, ticks: 0, runs: 0, witnessed_runs: 0, checks: checks.into() }
    }
}

impl Findings {
    pub(crate) fn add(&mut self, kind: CheckKind, detail: String) {
        let check = self.checks.entry(kind).or_default();
        check.details.insert(check.count.min(DETAILS_MAX), detail);
        check.details.truncate(DETAILS_MAX);
        check.count += 1;
    }

    pub(crate) fn add_unknown(&mut self, kind: CheckKind, detail: String) {
        let check = self.checks.entry(kind).or_default();
        check.details.push(detail);
        check.details.truncate(DETAILS_MAX);
        check.unknown += 1;
    }

    /// Returns whether the outcome of every job and tick is known.
    pub(crate) fn is_settled(&self) -> bool {
        let is_known = |kind| self.checks.get(&kind).is_none_or(|check| check.unknown == 0);
        is_known(CheckKind::Lost) && is_known(CheckKind::MissingTicks)
    }

    /// Returns the verdict, and the sentence for it.
    pub(crate) fn conclude(&self, impact: &Impact) -> (Verdict, String) {
        let list = |cases: fn(&Check) -> usize| {
            let checks = self.checks.values().filter(|check| check.is_promise && cases(check) > 0);
            checks.map(|check| check.label).collect::<Vec<_>>().join(", ")
        };
        let (broken, unknown) = (list(|check| check.count), list(|check| check.unknown));
        let inconclusive = |why: &str| (Verdict::Inconclusive, format!("INCONCLUSIVE: {why}"));
        let (verdict, summary) = match &impact.failure {
            _ if !broken.is_empty() => {
                (Verdict::Broken, format!("BROKEN: the drill found {broken}"))
            }
            Some(failure) => (Verdict::Failed, format!("FAILED: {failure}")),
            None if !self.is_settled() => {
                inconclusive(&format!("the drill could not rule out {unknown}"))
            }
            None if !impact.has_recovered => inconclusive("calls still failed at the end"),
            None if !impact.has_fault => (
                Verdict::NoFault,
                "NO FAULT: the drill saw none, so it tested no failover".to_owned(),
            ),
            None if !impact.has_tested => {
                inconclusive("no fault hit a replica or a running canary")
            }
            None if unknown.is_empty() => (Verdict::Passed, "PASSED: no promise broke".to_owned()),
            None => {
                (Verdict::Passed, format!("PASSED, but the drill could not rule out {unknown}"))
            }
        };
        match self.checks.get(&CheckKind::Failed).map_or(0, |check| check.count) {
            0 => (verdict, summary),
            failed => (verdict, format!("{summary}; {} failed", counted(failed, "job"))),
        }
    }
}

impl Report {
    /// Formats the report for a terminal.
    pub fn text(&self, narrow: Format<3>, wide: Format<6>) -> String {
        const EXAMPLES: usize = 3;
        let (faults, calls, checks) = (self.fault_table(), self.call_table(), self.check_table());
        let mut parts = Vec::new();
        if self.lists_faults && !self.faults.is_empty() {
            parts.push(narrow(&faults.0, faults.1));
        }
        parts.extend([wide(&calls.0, calls.1), narrow(&checks.0, checks.1)]);
        let notable = self.findings.checks.iter();
        let notable =
            notable.filter(|(kind, check)| check.is_promise || **kind == CheckKind::Failed);
        let examples = notable.flat_map(|(_, check)| check.details.iter().take(EXAMPLES));
        let mut lines: Vec<_> =
            examples.chain(&self.notes).map(|it| stint_text::plain(it)).collect();
        lines.extend([stint_text::plain(&self.subject()), self.totals(), self.summary.clone()]);
        parts.push(lines.join("\n"));
        parts.join("\n\n")
    }

    /// Formats the report as a page that needs no other file.
    pub fn html(&self) -> String {
        let mut body = vec![html::element("p", &format!("{}. {}", self.started_at, self.totals()))];
        body.push(html::element("p", &self.subject()));
        body.extend(self.notes.iter().map(|note| html::element("p", note)));
        body.push(html::timeline(&self.lanes, self.duration_ms));
        let (faults, calls, checks) = (self.fault_table(), self.call_table(), self.check_table());
        let tables = [html::table(&checks), html::table(&calls), html::table(&faults)].concat();
        body.push(format!("<div class=\"tables\">{tables}</div>"));
        for check in self.findings.checks.values().filter(|check| !check.details.is_empty()) {
            body.push(html::element("h2", &format!("Examples: {}", check.label)));
            let items: String = check.details.iter().map(|it| html::element("li", it)).collect();
            body.push(format!("<ul>{items}</ul>"));
        }
        html::page(&self.summary, self.verdict == Verdict::Passed, &body.join("\n"))
    }

    fn subject(&self) -> String {
        let hosts: Vec<_> = self.replicas.values().map(String::as_str).collect();
        format!("Cluster {} on {}.", self.cluster, hosts.join(", "))
    }

    fn totals(&self) -> String {
        let Findings { jobs, ticks, runs, witnessed_runs, .. } = self.findings;
        format!(
            "{}, {} and {} in {}; {witnessed_runs} of {runs} runs reported directly.",
            counted(jobs, "job"),
            counted(ticks, "tick"),
            counted(self.reads, "read"),
            seconds(self.duration_ms),
        )
    }

    fn fault_table(&self) -> Table<3> {
        let faults = self.faults.iter().map(|fault| {
            let length = match fault.until_ms {
                Some(until) if until == fault.at_ms => "-".to_owned(),
                Some(until) => seconds(until - fault.at_ms),
                None => "to the end".to_owned(),
            };
            [fault.describe(), seconds(fault.at_ms), length]
        });
        (["fault", "at", "lasted"], faults.collect())
    }

    fn call_table(&self) -> Table<6> {
        let rows = self.first_attempts.iter().map(|(probe, attempts)| {
            let own = self.outages.iter().filter(|outage| outage.probe == *probe);
            let outage = match own.max_by_key(|outage| outage.length_ms()) {
                Some(it) if it.length_ms() >= OUTAGE_MIN_MS => {
                    format!("{} at {}", seconds(it.length_ms()), seconds(it.at_ms))
                }
                Some(_) | None => format!("under {}", seconds(OUTAGE_MIN_MS)),
            };
            let [failed, slow, errors] =
                [attempts.failed, attempts.slow, attempts.errors].map(|it| attempts.share(it));
            [probe.label().to_owned(), attempts.count.to_string(), failed, slow, errors, outage]
        });
        (["first attempts", "made", "failed", "slow", "errors", "longest outage"], rows.collect())
    }

    fn check_table(&self) -> Table<3> {
        let checks = self.findings.checks.values().map(|check| {
            let result = match (check.count, check.unknown) {
                (0, 0) => "ok",
                (0, _) => "unknown",
                _ if check.is_promise => "BROKEN",
                _ => "allowed",
            };
            let found = match check.unknown {
                0 => check.count.to_string(),
                unknown => format!("{} ({unknown} unknown)", check.count),
            };
            [check.label.to_owned(), found, result.to_owned()]
        });
        (["check", "found", "result"], checks.collect())
    }
}
