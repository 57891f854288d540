//! Failing actions under each kind of limit, and two independent checks that the limits held: the job
//! records, and a file that the processes append to while they run.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::support::records::unix_ms;
use crate::support::text;

pub(super) const ACTIONS: [(&str, &str); 5] = [
    ("alone", "max_running = 1"),
    ("keyed", "concurrency_key = '{param:key}'"),
    ("reads", "uses = ['database']"),
    ("writes", "uses = ['database']"),
    ("paced", "rate = '2/s'\nburst = 2"),
];
const POOL: usize = 3;
const BURST: u64 = 2;
const START_INTERVAL_MS: u64 = 500;

/// One attempt, according to one of the two sources.
#[derive(Debug)]
struct AttemptSpan<'a> {
    job: &'a Value,
    /// Start and end, in the source's own unit.
    from: u64,
    to: u64,
    /// Bounds on the time at which the rate limit admitted the attempt.
    admitted_ms: (u64, u64),
}

/// Returns the declarations of the actions, whose processes write to `file`.
pub(super) fn declarations(file: &Path) -> String {
    let script = format!(
        "at=$(date +%s%3N); beat() {{ echo $STINT_LEASE $at >> {}; }}; \
         beat; sleep 0.1; beat; sleep 0.1; beat; echo I am $STINT_JOB_ID; exit 3",
        file.display()
    );
    let actions =
        ACTIONS.map(|(name, limit)| format!("[actions.{name}]\nshell = '{script}'\n{limit}\n"));
    format!("[limits.database]\nmax_running = {POOL}\n{}", actions.concat())
}

/// Asserts that no limit was exceeded, and returns the peak concurrency under each limit from both sources.
pub(super) fn assert_held(jobs: &[Value], file: &Path) -> [BTreeMap<String, usize>; 2] {
    let mut recorded = BTreeMap::new();
    for job in jobs {
        for attempt in job["attempts"].as_array().expect("no attempts") {
            let [from, to] = ["startedAt", "endedAt"].map(|key| unix_ms(text(&attempt[key])));
            let run = AttemptSpan { job, from, to, admitted_ms: (from, from) };
            recorded.insert(attempt["lease"].to_string(), run);
        }
    }
    let mut written = BTreeMap::new();
    for (from, line) in (0..).zip(fs::read_to_string(file).expect("I/O error").lines()) {
        let (lease, at) = line.split_once(' ').expect("malformed line");
        let record = recorded.get(lease).expect("process without a record");
        // A busy machine starts processes late and in bunches, but none before its job is due.
        let (job, due) = (record.job, unix_ms(text(&record.job["scheduledAt"])).min(record.from));
        let admitted_ms = (due, at.parse().unwrap_or(u64::MAX));
        written
            .entry(lease.to_owned())
            .or_insert(AttemptSpan { job, from, to: from, admitted_ms })
            .to = from + 1;
    }
    assert!(written.len() >= jobs.len(), "only {} processes have written", written.len());
    [recorded, written].map(|runs| {
        let runs = runs.into_values();
        let (paced, others): (Vec<_>, Vec<_>) = runs.partition(|run| run.job["action"] == "paced");
        assert_rate(&paced);
        peak_concurrency(&others)
    })
}

fn peak_concurrency(runs: &[AttemptSpan<'_>]) -> BTreeMap<String, usize> {
    let limit = |run: &AttemptSpan<'_>| match text(&run.job["action"]) {
        "reads" | "writes" => ("database".to_owned(), POOL),
        "keyed" => (format!("key {}", text(&run.job["parameters"]["key"])), 1),
        action => (action.to_owned(), 1),
    };
    let mut peak = BTreeMap::new();
    for run in runs {
        let (name, max_running) = limit(run);
        let concurrent = runs.iter().filter(|other| (other.from..other.to).contains(&run.from));
        let concurrent: Vec<_> = concurrent.filter(|other| limit(other).0 == name).collect();
        assert!(concurrent.len() <= max_running, "{name}: {concurrent:?}");
        let peak = peak.entry(name).or_default();
        *peak = concurrent.len().max(*peak);
    }
    peak
}

fn assert_rate(runs: &[AttemptSpan<'_>]) {
    for from in runs.iter().map(|run| run.admitted_ms.0) {
        let later = runs.iter().filter(|run| run.admitted_ms.0 >= from);
        let mut delays: Vec<_> = later.map(|run| run.admitted_ms.1.saturating_sub(from)).collect();
        delays.sort_unstable();
        for (count, ms) in (1..).zip(delays) {
            assert!(
                count <= BURST + ms / START_INTERVAL_MS,
                "{count} started within {ms} ms after {from}"
            );
        }
    }
}
