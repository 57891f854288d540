//! Compares the evidence with the cluster's records. It is pure, and counts a case as unknown unless it can prove it.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use stint_client::{is_over, v0};

use crate::evidence::{Evidence, Run, TICK_NAME, cluster_time, rfc3339, seconds};
use crate::limits::{BEAT_MS, LATE_MS, TICK_SECONDS, TOLERANCE_MS};
use crate::records::Records;
use crate::report::{CheckKind as Kind, Findings};

pub(crate) struct Judge<'a> {
    pub(crate) evidence: &'a Evidence,
    /// Empty if the cluster did not respond after the load.
    pub(crate) records: &'a Records,
    /// The cluster times of the first tick and of the end of the load.
    pub(crate) ticks: RangeInclusive<i64>,
    pub(crate) now: i64,
}

impl Judge<'_> {
    pub(crate) fn findings(&self) -> Findings {
        let mut found = Findings::default();
        let mut by_name: BTreeMap<&str, usize> = BTreeMap::new();
        let mut by_tick: BTreeMap<i64, usize> = BTreeMap::new();
        let Evidence { accepted, runs, stale_reads, .. } = self.evidence;
        let ids: BTreeSet<_> =
            accepted.keys().chain(runs.keys()).chain(self.records.jobs.keys()).collect();
        for id in ids {
            let job = self.records.jobs.get(id);
            let runs = runs.get(id).map_or(&[][..], Vec::as_slice);
            let tick = runs.first().and_then(|run| run.tick);
            let name = runs.first().map(|run| &run.name);
            if let Some(tick) = tick.or_else(|| job?.cron_tick.map(cluster_time)) {
                if tick > *self.ticks.end() {
                    continue;
                }
                *by_tick.entry(tick).or_default() += 1;
            } else if let Some(name) =
                name.or_else(|| job?.parameters.as_ref()?.entries.get("name"))
            {
                *by_name.entry(name).or_default() += 1;
            }
            found.jobs += 1;
            self.check_outcome(&mut found, id, runs);
            self.check_runs(&mut found, id, runs);
            self.check_delay(&mut found, id, runs);
        }
        for (name, jobs) in by_name {
            if jobs > 1 && name != TICK_NAME {
                found.add(Kind::Duplicated, format!("submission {name} created {jobs} jobs"));
            }
        }
        if runs.is_empty() {
            found.add_unknown(Kind::Overlapping, "no canary reported to the drill".to_owned());
        }
        if self.records.jobs.is_empty() {
            for kind in [
                Kind::Duplicated,
                Kind::DoubleTicks,
                Kind::MissingTicks,
                Kind::Repeated,
                Kind::Failed,
            ] {
                found.checks.entry(kind).or_default().unknown += 1;
            }
        }
        self.check_ticks(&mut found, &by_tick);
        for (id, at) in stale_reads {
            let detail = format!("a read of job {id} at {} was out of date", seconds(*at));
            if self.records.jobs.contains_key(id) {
                found.add(Kind::StaleReads, detail);
            } else if !self.records.missing.contains(id) {
                found.add_unknown(Kind::StaleReads, detail);
            }
        }
        found
    }

    /// Returns how a job was lost, if it certainly was.
    pub(crate) fn lost(&self, id: &str) -> Option<&'static str> {
        let Some(job) = self.records.jobs.get(id) else {
            let is_lost = self.records.missing.contains(id) && !self.records.is_compacted;
            return is_lost.then_some("no longer exists");
        };
        match job.status.as_str() {
            "worker_dead" | "worker_shutdown" if is_over(job) => {
                Some("did not run again after losing its worker")
            }
            "done" if job.result.is_none() && !self.is_completed(id) => {
                Some("is recorded as done, but did not complete")
            }
            _ => None,
        }
    }

    fn is_completed(&self, id: &str) -> bool {
        self.evidence.runs.get(id).is_some_and(|runs| runs.iter().any(|run| run.is_completed))
    }

    fn check_outcome(&self, found: &mut Findings, id: &str, runs: &[Run]) {
        if let Some(how) = self.lost(id) {
            return found.add(Kind::Lost, format!("job {id} {how}"));
        }
        let Some(job) = self.records.jobs.get(id) else {
            if !self.records.missing.contains(id) {
                found.add_unknown(Kind::Lost, format!("job {id} could not be read"));
            } else if !self.is_completed(id) {
                found.add_unknown(
                    Kind::Lost,
                    format!("job {id} may have been removed by retention"),
                );
            }
            return;
        };
        let last = job.attempts.last();
        let status = &job.status;
        if !is_over(job) {
            // A long canary need not finish, once it has run for long enough to reveal an overlap.
            let is_alive = |run: &Run| {
                last.is_some_and(|last| last.lease == run.lease && last.ended_at.is_none())
                    && run.ended.is_none()
                    && run.alive_until - run.started >= 2 * BEAT_MS
                    && self.now - run.alive_until <= 2 * BEAT_MS
            };
            if !runs.iter().any(is_alive) {
                let detail = format!("job {id} is still {status}. {}", job.wait_reason);
                found.add_unknown(Kind::Lost, detail.trim_end_matches(". ").to_owned());
            }
        } else if status != "done" {
            let reason = last.map_or("it never ran", |attempt| &attempt.reason);
            found.add(Kind::Failed, format!("job {id} ended as {status}: {reason}"));
        }
    }

    fn check_runs(&self, found: &mut Findings, id: &str, runs: &[Run]) {
        let attempts = self.records.jobs.get(id).map_or(&[][..], |job| &job.attempts);
        let printed = self.records.started.get(id);
        let has_started = |attempt: &v0::Attempt| {
            attempt.exit_code.is_some() || printed.is_some_and(|it| it.contains(&attempt.lease))
        };
        // A stopping worker delivers all output, so without any it has returned the job unstarted.
        let silent: Vec<_> = attempts
            .iter()
            .filter(|attempt| runs.iter().all(|run| run.lease != attempt.lease))
            .filter(|it| has_started(it) || printed.is_none() || it.end != "worker_shutdown")
            .collect();
        let certain = runs.len() + silent.iter().filter(|attempt| has_started(attempt)).count();
        found.runs += certain;
        found.witnessed_runs += runs.len();
        if runs.len() + silent.len() < 2 {
            return;
        }
        let cause = attempts.first().map_or("no record", |attempt| &attempt.end);
        if certain > 1 {
            found.add(Kind::Repeated, format!("job {id} started {certain} times ({cause})"));
        } else {
            found.add_unknown(Kind::Repeated, format!("job {id} may have started twice ({cause})"));
        }
        let leases: BTreeSet<_> = runs.iter().map(|run| run.lease).collect();
        let success = attempts.iter().find(|it| it.end == "exited" && it.exit_code == Some(0));
        let last = leases.iter().copied().chain(attempts.iter().map(|it| it.lease)).max();
        if leases.len() < runs.len() {
            found.add(Kind::Duplicated, format!("job {id} ran twice under one lease"));
        } else if success.is_some_and(|success| Some(success.lease) < last) {
            found.add(Kind::Duplicated, format!("job {id} ran again after its recorded success"));
        }
        let has_ended = |earlier: &Run, later: &Run| {
            earlier.ended.is_some_and(|at| at <= later.started + TOLERANCE_MS)
        };
        if let Some((earlier, later, length)) = overlap(runs) {
            let workers = format!("{} and {}", earlier.worker, later.worker);
            found.add(
                Kind::Overlapping,
                format!("job {id} ran on {workers} for {}", seconds(length)),
            );
        } else if !silent.is_empty() || !runs.is_sorted_by(has_ended) {
            let detail = format!("job {id} has a run whose start or end the drill did not see");
            found.add_unknown(Kind::Overlapping, detail);
        }
    }

    fn check_delay(&self, found: &mut Findings, id: &str, runs: &[Run]) {
        let recorded = self.records.jobs.get(id).and_then(|job| {
            Some(cluster_time(job.attempts.first()?.started_at?) - cluster_time(job.scheduled_at?))
        });
        let seen = runs.first().zip(self.evidence.accepted.get(id));
        match seen.map(|(run, accepted)| run.started - accepted.at).max(recorded) {
            Some(delay) if delay > LATE_MS => {
                found.add(Kind::Late, format!("job {id} started after {}", seconds(delay)));
            }
            Some(_) => {}
            None => found.add_unknown(Kind::Late, format!("job {id} has no known start")),
        }
    }

    fn check_ticks(&self, found: &mut Findings, jobs: &BTreeMap<i64, usize>) {
        let mut skips_left = self.records.skipped_ticks;
        let all =
            std::iter::successors(Some(*self.ticks.start()), |at| Some(at + TICK_SECONDS * 1_000));
        for tick in all.take_while(|tick| self.ticks.contains(tick)) {
            found.ticks += 1;
            let count = jobs.get(&tick).copied().unwrap_or_default();
            let detail = format!("tick {} has {count} jobs", rfc3339(tick));
            let unknown = || format!("tick {} has no known job", rfc3339(tick));
            match count {
                1 => {}
                0 if tick >= self.records.next_tick => {
                    found.add_unknown(Kind::MissingTicks, unknown());
                }
                0 if skips_left > 0 => skips_left -= 1,
                0 if self.records.is_compacted => found.add_unknown(Kind::MissingTicks, unknown()),
                0 => found.add(Kind::MissingTicks, detail),
                _ => found.add(Kind::DoubleTicks, detail),
            }
        }
    }
}

/// Finds two runs that were certainly alive together, and returns them with the length of that time.
pub(crate) fn overlap(runs: &[Run]) -> Option<(&Run, &Run, i64)> {
    runs.iter().enumerate().find_map(|(index, later)| {
        let earlier = runs.iter().take(index).max_by_key(|run| run.alive_until)?;
        let length = earlier.alive_until.min(later.alive_until) - later.started;
        (length > TOLERANCE_MS).then_some((earlier, later, length))
    })
}
