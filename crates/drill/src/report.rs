//! The result of a drill. Its JSON form is an interface for scripts.

use std::collections::BTreeMap;

use serde::Serialize;
use stint_text::counted;

use crate::evidence::{Outage, Probe, seconds};
use crate::html::{self, Lane};
use crate::limits::{DETAILS_MAX, OUTAGE_MIN_MS};
use crate::observer::Fault;

/// The conclusion of a drill.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// A fault happened, and no promise was seen to break.
    Passed,
    /// A promise broke.
    Broken,
    /// The outcome of some calls, jobs or ticks is unknown.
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
    pub(crate) started_at: String,
    pub(crate) duration_ms: i64,
    pub(crate) faults: Vec<Fault>,
    pub(crate) longest_outage_ms: i64,
    pub(crate) outages: Vec<Outage>,
    pub(crate) reads: u64,
    #[serde(flatten)]
    pub(crate) findings: Findings,
    pub(crate) notes: Vec<String>,
    #[serde(skip)]
    pub(crate) lanes: Vec<Lane>,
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

    pub(crate) fn verdict(&self, has_fault: bool, has_recovered: bool) -> Verdict {
        if self.checks.values().any(|check| check.is_promise && check.count > 0) {
            Verdict::Broken
        } else if !self.is_settled() || !has_recovered {
            Verdict::Inconclusive
        } else if has_fault {
            Verdict::Passed
        } else {
            Verdict::NoFault
        }
    }

    pub(crate) fn summary(&self, verdict: Verdict) -> String {
        let list = |cases: fn(&Check) -> usize| {
            let checks = self.checks.values().filter(|check| check.is_promise && cases(check) > 0);
            checks.map(|check| check.label).collect::<Vec<_>>().join(", ")
        };
        let unknown = list(|check| check.unknown);
        let summary = match verdict {
            Verdict::Passed if unknown.is_empty() => "PASSED: no promise broke".to_owned(),
            Verdict::Passed => format!("PASSED, but the drill could not rule out {unknown}"),
            Verdict::Broken => format!("BROKEN: the drill found {}", list(|check| check.count)),
            Verdict::Inconclusive if self.is_settled() => {
                "INCONCLUSIVE: calls still failed at the end".to_owned()
            }
            Verdict::Inconclusive => {
                format!("INCONCLUSIVE: the drill could not rule out {unknown}")
            }
            Verdict::NoFault => "NO FAULT: the drill saw none, so it tested no failover".to_owned(),
        };
        match self.checks.get(&CheckKind::Failed).map_or(0, |check| check.count) {
            0 => summary,
            failed => format!("{summary}; {} failed", counted(failed, "job")),
        }
    }
}

impl Report {
    /// Formats the report for a terminal. `table` formats a header and its rows.
    pub fn text(&self, table: fn(&[&str; 3], Vec<[String; 3]>) -> String) -> String {
        const EXAMPLES: usize = 3;
        let mut parts: Vec<_> = self.tables().map(|(head, rows)| table(&head, rows)).collect();
        let notable = self.findings.checks.iter();
        let notable =
            notable.filter(|(kind, check)| check.is_promise || **kind == CheckKind::Failed);
        let examples = notable.flat_map(|(_, check)| check.details.iter().take(EXAMPLES));
        let mut lines: Vec<_> =
            examples.chain(&self.notes).map(|it| stint_text::plain(it)).collect();
        lines.extend([self.totals(), self.summary.clone()]);
        parts.push(lines.join("\n"));
        parts.join("\n\n")
    }

    /// Formats the report as a page that needs no other file.
    pub fn html(&self) -> String {
        let mut body = vec![html::element("p", &format!("{}. {}", self.started_at, self.totals()))];
        body.extend(self.notes.iter().map(|note| html::element("p", note)));
        body.push(html::timeline(&self.lanes, self.duration_ms));
        let tables: String =
            self.tables().rev().map(|(head, rows)| html::table(&head, &rows)).collect();
        body.push(format!("<div class=\"tables\">{tables}</div>"));
        for check in self.findings.checks.values().filter(|check| !check.details.is_empty()) {
            body.push(html::element("h2", &format!("Examples: {}", check.label)));
            let items: String = check.details.iter().map(|it| html::element("li", it)).collect();
            body.push(format!("<ul>{items}</ul>"));
        }
        html::page(&self.summary, self.verdict == Verdict::Passed, &body.join("\n"))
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

    fn tables(&self) -> impl DoubleEndedIterator<Item = ([&'static str; 3], Vec<[String; 3]>)> {
        let faults = self.faults.iter().map(|fault| {
            let length = match fault.until_ms {
                Some(until) if until == fault.at_ms => "-".to_owned(),
                Some(until) => seconds(until - fault.at_ms),
                None => "to the end".to_owned(),
            };
            [fault.describe(), seconds(fault.at_ms), length]
        });
        let outages = Probe::ALL.map(|probe| {
            let own = self.outages.iter().filter(|outage| outage.probe == probe);
            let label = probe.label().to_owned();
            match own.max_by_key(|outage| outage.length_ms()) {
                Some(outage) => [label, seconds(outage.length_ms()), seconds(outage.at_ms)],
                None => [label, format!("under {}", seconds(OUTAGE_MIN_MS)), "-".to_owned()],
            }
        });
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
        let tables = [
            (["fault", "at", "lasted"], faults.collect()),
            (["calls", "longest outage", "at"], Vec::from(outages)),
            (["check", "found", "result"], checks.collect()),
        ];
        tables.into_iter().filter(|(_, rows)| !rows.is_empty())
    }
}
