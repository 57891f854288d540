//! Arranges faults, outages and runs in the lanes of the timeline.

use std::collections::BTreeMap;

use crate::evidence::{Outage, Probe, Run, cluster_time, rfc3339};
use crate::html::{Lane, Mark, Tone};
use crate::judge::{Judge, overlap};
use crate::limits::{DETAILS_MAX, LATE_MS};
use crate::observer::{FaultKind, Observer};

/// Returns all lanes. `origin` is the cluster time of the drill's start.
pub(crate) fn lanes(
    judge: &Judge<'_>,
    observer: &Observer,
    outages: &[Outage],
    origin: i64,
) -> Vec<Lane> {
    let mut lanes = Lanes::default();
    lanes.add_faults(observer, judge.now);
    let began = observer.leaders.first().map_or(0, |(at, _)| *at);
    for probe in Probe::ALL {
        let marks = lanes.marks("Calls", probe.label());
        marks.push(mark(began, judge.ticks.end() - origin, Tone::Working, probe.label()));
        for outage in outages.iter().filter(|outage| outage.probe == probe) {
            let title = if outage.error.is_empty() { "a slow call" } else { &outage.error };
            marks.push(mark(outage.at_ms, outage.until_ms, Tone::Disrupted, title));
        }
    }
    lanes.add_starts(judge, origin);
    let mut repeated: Vec<_> =
        judge.evidence.runs.iter().filter(|(_, runs)| runs.len() > 1).collect();
    repeated.sort_by_key(|(_, runs)| (overlap(runs).is_none(), runs.get(1).map(|run| run.started)));
    for (id, runs) in repeated.into_iter().take(DETAILS_MAX) {
        lanes.add_runs(id, runs, judge.now);
    }
    lanes.0
}

#[derive(Default)]
struct Lanes(Vec<Lane>);

impl Lanes {
    fn marks(&mut self, group: &'static str, label: &str) -> &mut Vec<Mark> {
        let is_wanted = |lane: &Lane| lane.group == group && lane.label == label;
        if !self.0.iter().any(is_wanted) {
            self.0.push(Lane { group, label: label.to_owned(), marks: Vec::new() });
        }
        &mut self.0.iter_mut().find(|lane| is_wanted(lane)).expect("added above").marks
    }

    fn add_faults(&mut self, observer: &Observer, end: i64) {
        let ends = observer.leaders.iter().skip(1).map(|(at, _)| *at).chain([end]);
        for ((from, id), until) in observer.leaders.iter().zip(ends) {
            self.marks("Leader", id).push(mark(*from, until, Tone::Leading, id));
        }
        for fault in observer.faults.iter().filter(|fault| fault.kind != FaultKind::LeaderChanged) {
            let title = fault.describe();
            let until = fault.until_ms.unwrap_or(end);
            self.marks("Faults", &title).push(mark(fault.at_ms, until, Tone::Disrupted, &title));
        }
    }

    fn add_starts(&mut self, judge: &Judge<'_>, origin: i64) {
        const GROUP: &str = "Jobs, from due to started";
        let mut ticks = BTreeMap::new();
        for (id, job) in &judge.records.jobs {
            let due = job.scheduled_at.map_or(origin, cluster_time) - origin;
            let started = job.attempts.first().and_then(|attempt| attempt.started_at);
            let until = started.map_or(judge.now, |at| cluster_time(at) - origin);
            let tone = if until - due > LATE_MS { Tone::Disrupted } else { Tone::Working };
            let marks =
                self.marks(GROUP, if job.cron_tick.is_some() { "ticks" } else { "submissions" });
            marks.push(mark(due, until, tone, id));
            if let Some(tick) = job.cron_tick.map(cluster_time)
                && let Some(other) = ticks.insert(tick, id)
            {
                let title = format!("tick {} created {other} and {id}", rfc3339(tick));
                marks.push(mark(due, until, Tone::Broken, &title));
            }
        }
        for (id, accepted) in &judge.evidence.accepted {
            if judge.lost(id).is_some() {
                self.marks(GROUP, "lost").push(mark(accepted.at, accepted.at, Tone::Broken, id));
            }
        }
    }

    fn add_runs(&mut self, id: &str, runs: &[Run], end: i64) {
        let marks = self.marks("Runs of repeated jobs", id);
        for (run, next) in runs.iter().zip(runs.iter().skip(1).map(Some).chain([None])) {
            let title = format!("lease {} on worker {}", run.lease, run.worker);
            if let Some(next) = next
                && run.ended.unwrap_or(end) > next.started
                && run.alive_until < next.started
            {
                marks.push(mark(run.alive_until, next.started, Tone::Unknown, &title));
            }
            let tone = if next.is_some() { Tone::Disrupted } else { Tone::Working };
            marks.push(mark(run.started, run.alive_until, tone, &title));
        }
        if let Some((_, later, length)) = overlap(runs) {
            marks.push(mark(
                later.started,
                later.started + length,
                Tone::Broken,
                "two runs at once",
            ));
        }
    }
}

fn mark(from: i64, until: i64, tone: Tone, title: &str) -> Mark {
    Mark { from, until, tone, title: title.to_owned() }
}
