//! Cross-checks three sources: the watch, the job list and the lines that the processes wrote.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::ops::Range;
use std::path::Path;

use rustix::fs::{FlockOperation, flock};
use serde_json::Value;
use stint_checkers::{DURABILITY, History, LEASE, TRANSITIONS, check_heartbeats, check_order};
use stint_core::{CapacityMap, LeaseId};

use super::{SCHEDULED_ACTIONS, ScheduledAction, WORKERS};
use crate::support::records::{entries, final_job, tick_record, unix_ms};
use crate::support::watcher::WatchRecord;
use crate::support::{print, text};

/// A line that a run wrote.
struct RunLine<'a> {
    lease: u64,
    worker: &'a str,
    word: &'a str,
}

/// Returns all violations. The schedules were active for at least `span_ms`.
pub(super) fn violations(
    dir: &Path,
    jobs: &[Value],
    recorded: &[WatchRecord],
    span_ms: Range<u64>,
) -> Vec<String> {
    let events = recorded.iter().filter_map(|(_, event)| event.as_ref());
    let mut violations = check_order(events.map(|event| (event.index, event.number)));
    let history = History {
        entries: entries(recorded, &CapacityMap::default()),
        final_jobs: jobs.iter().map(|job| final_job("the list", job)).collect(),
        healed_at_index: Some(0),
        is_from_watch: true,
        ..History::default()
    };
    violations.extend(stint_checkers::check_history(&history, &[LEASE, TRANSITIONS, DURABILITY]));
    let ticks: usize = SCHEDULED_ACTIONS
        .iter()
        .map(|scheduled| check_ticks(scheduled, jobs, recorded, &span_ms, &mut violations))
        .sum();

    let written = fs::read_to_string(dir.join("written")).expect("no job ran");
    let mut lines_by_job: BTreeMap<&str, Vec<RunLine<'_>>> = BTreeMap::new();
    for line in written.lines() {
        let [job, lease, worker, word] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("malformed line: {line}")
        };
        let lease = lease.parse().expect("no lease");
        lines_by_job.entry(job).or_default().push(RunLine { lease, worker, word });
    }
    let workers: BTreeSet<_> = lines_by_job.values().flatten().map(|line| line.worker).collect();
    for job in jobs {
        let lines = lines_by_job.remove(text(&job["id"])).unwrap_or_default();
        violations.extend(
            check_runs(dir, job, &lines).iter().map(|violation| format!("{violation}: {job}")),
        );
    }
    violations.extend(lines_by_job.keys().map(|job| format!("job {job} ran but is not listed")));
    let runs = written.matches("begins").count();
    let interrupted = runs - written.matches("ends").count();
    if interrupted == 0 {
        violations.push("no fault interrupted a run".to_owned());
    }
    print(&format!(
        "{ticks} ticks, {} jobs, {runs} runs on {} workers, {interrupted} of them interrupted, {} events with {} gaps",
        jobs.len(),
        workers.len(),
        recorded.len(),
        recorded.iter().filter(|(_, event)| event.is_none()).count()
    ));
    violations
}

/// Checks that each tick has one job or, with `everywhere`, one job or skip reason per worker. Returns the
/// number of ticks.
fn check_ticks(
    scheduled: &ScheduledAction,
    jobs: &[Value],
    recorded: &[WatchRecord],
    span_ms: &Range<u64>,
    violations: &mut Vec<String>,
) -> usize {
    let (action, period_ms) = (scheduled.action, scheduled.period_seconds * 1_000);
    let mut outcomes: BTreeMap<u64, Vec<&str>> = BTreeMap::new();
    for job in jobs.iter().filter(|job| job["action"] == action) {
        let worker = job["pinnedWorkerID"].as_str().unwrap_or_default();
        outcomes.entry(unix_ms(text(&job["cronTick"]))).or_default().push(worker);
    }
    let events = recorded.iter().filter_map(|(_, event)| event.as_ref());
    let records =
        events.filter(|event| event.name == action).filter_map(|event| event.tick.as_ref());
    for skipped in
        records.filter(|record| !record.skip_reason.is_empty() && !record.worker_id.is_empty())
    {
        outcomes.entry(tick_record(skipped).last.as_ms()).or_default().push(&skipped.worker_id);
    }
    // Skip reasons come only from the watch, so a gap can hide some.
    let has_gap = recorded.iter().any(|(_, event)| event.is_none());
    let per_tick = if scheduled.is_everywhere { WORKERS } else { 1 };
    let expected = if has_gap { 1..=per_tick } else { per_tick..=per_tick };
    let ticks = span_ms.start.div_ceil(period_ms)..span_ms.end.div_ceil(period_ms);
    for at in ticks.clone().map(|number| number * period_ms) {
        let all = outcomes.remove(&at).unwrap_or_default();
        let distinct = all.iter().collect::<BTreeSet<_>>().len();
        if distinct != all.len() || !expected.contains(&distinct) {
            violations
                .push(format!("{action}: tick {at} has {} jobs or reasons: {all:?}", all.len()));
        }
    }
    violations.extend(
        outcomes.range(span_ms.clone()).map(|(at, _)| format!("{action}: {at} is not a tick")),
    );
    ticks.count()
}

/// Checks that a job's runs do not overlap, that each has its own lease, and that the last one finished.
fn check_runs(dir: &Path, job: &Value, lines: &[RunLine<'_>]) -> Vec<String> {
    let attempts = job["attempts"].as_array().cloned().unwrap_or_default();
    let belongs_to = |line: &RunLine<'_>, record: &Value| {
        record["lease"] == line.lease && record["workerID"] == line.worker
    };
    let started_leases = lines.iter().filter(|line| line.word == "begins").map(|line| line.lease);
    let pinned = job["pinnedWorkerID"].as_str().unwrap_or_default();
    let last = lines.last().zip(attempts.last());
    let lock = File::open(dir.join(format!("{}.lock", text(&job["id"]))));
    let is_free =
        lock.is_ok_and(|lock| flock(lock, FlockOperation::NonBlockingLockExclusive).is_ok());
    let conditions = [
        (job["status"] == "done", "the job is not done"),
        (
            lines.iter().all(|line| line.word != "overlaps"),
            "a run overlapped a process of another run",
        ),
        (
            lines.iter().all(|line| attempts.iter().any(|record| belongs_to(line, record))),
            "a run had no lease",
        ),
        (started_leases.is_sorted_by(|previous, next| previous < next), "a lease was run twice"),
        (
            pinned.is_empty() || lines.iter().all(|line| line.worker == pinned),
            "the job ran on the wrong worker",
        ),
        (
            last.is_some_and(|(line, record)| line.word == "ends" && belongs_to(line, record)),
            "the last run did not finish",
        ),
        (is_free, "a process is still alive, or none started"),
    ];
    let mut violations =
        check_heartbeats(&lines.iter().map(|line| LeaseId(line.lease)).collect::<Vec<_>>());
    violations.extend(
        conditions
            .into_iter()
            .filter(|(holds, _)| !holds)
            .map(|(_, violation)| violation.to_owned()),
    );
    violations
}
