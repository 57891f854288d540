//! Collects all metrics for a scrape. Their help texts are in `families.txt`.

use std::collections::BTreeMap;

use stint_consensus::LatencyHistogram;
use stint_consensus::{ClusterStatus, RaftStats, WarningKind};
use stint_core::{State, Timestamp};

use super::health::HealthMetrics;
use super::jobs::{ActionMetrics, Jobs};
use super::page::{Labels, Page};
use super::process::{Process, number};
use super::recent::RecentRuns;
use super::{Metrics, workers};
use crate::VERSION;

/// The samples that count problems, by family.
pub(crate) type Gauges = BTreeMap<&'static str, Vec<(Labels, usize)>>;

impl Metrics {
    /// Renders all metrics. The cost does not depend on the number of jobs.
    pub(crate) async fn text(&self, status: &ClusterStatus, problems: Gauges) -> String {
        let recent = RecentRuns::read(&self.replica).await;
        self.render(status, problems, &recent)
    }

    fn render(&self, status: &ClusterStatus, problems: Gauges, recent: &RecentRuns) -> String {
        let now = self.replica.now();
        let own_id = self.replica.id();
        let measures = self.replica.stats();
        let mut page = Page::default();
        raft(&mut page, status, &measures);
        log(&mut page, status, &measures);
        disk(&mut page, status);
        let mut jobs = self.jobs.lock();
        self.replica.scan_state(|state| {
            jobs.register_actions(state);
            cluster(&mut page, state, now, &mut jobs);
            workers::all(&mut page, state);
            workers::local_worker(&mut page, state, own_id, now);
        });
        counted(&mut page, &jobs);
        drop(jobs);
        self.replica.scan_state(HealthMetrics::from_state).write(&mut page);
        for (family, samples) in problems {
            page.each(family, samples.into_iter().map(|(labels, count)| (labels, number(count))));
        }
        recent.write(&mut page);
        self.requests(&mut page);
        process(&mut page);
        page.text()
    }

    fn requests(&self, page: &mut Page) {
        let route = |route: &str| ("route", route.to_owned());
        let counts = self.requests.counts().into_iter();
        let counts = counts.map(|(to, code, n)| (vec![route(to), ("code", code)], number(n)));
        page.each("stint_requests", counts);
        let times = self.requests.times().into_iter();
        page.times("stint_request_seconds", times.map(|(to, times)| (vec![route(to)], times)));
        page.one("stint_connections", number(self.connections.open()));
        page.one("stint_connections_refused", number(self.connections.refused()));
    }
}

/// Adds this replica's Raft state.
fn raft(page: &mut Page, status: &ClusterStatus, measures: &RaftStats) {
    let flag = |is: bool| if is { 1.0 } else { 0.0 };
    // Only the leader reports on other members, to avoid duplicate series.
    let is_leader = status.leader == Some(status.id);
    let lags = status.members.iter().filter_map(|member| {
        let lag = member.lag.filter(|_| is_leader && member.id != status.id)?;
        Some((member.id.to_string(), number(lag)))
    });
    let reachable = status.members.iter().filter_map(|member| {
        let is = member.is_reachable.filter(|_| is_leader || member.id == status.id)?;
        Some((member.id.to_string(), flag(is)))
    });
    let voters = status.members.iter().filter(|member| member.is_voter).count();
    let silence = status.outage.map_or(0.0, |silence| silence.duration.as_secs_f64());
    page.by("stint_build_info", "version", [(VERSION.to_owned(), 1.0)]);
    page.one("stint_raft_is_leader", flag(is_leader));
    page.one("stint_raft_has_leader", flag(status.leader.is_some()));
    page.one("stint_raft_leader_silence_seconds", silence);
    page.one("stint_raft_term", number(status.term));
    page.one("stint_raft_voters", number(voters));
    let has_rival = status.warnings.iter().any(|it| it.kind == WarningKind::RivalCluster);
    page.one("stint_second_cluster", flag(has_rival));
    page.one("stint_raft_leader_changes", number(measures.leader_changes));
    page.by("stint_raft_member_lag_entries", "member", lags);
    page.by("stint_raft_member_reachable", "member", reachable);
}

/// Adds the metrics of the log and of proposals.
fn log(page: &mut Page, status: &ClusterStatus, measures: &RaftStats) {
    page.one("stint_log_last_index", number(status.last_log_index));
    page.one("stint_log_committed_index", number(status.committed_index));
    page.one("stint_log_applied_index", number(status.applied_index));
    page.one("stint_log_checkpoint_index", number(measures.checkpoint_index));
    page.one("stint_log_purged_index", number(measures.purged_index));
    page.times("stint_log_commit_seconds", [(Vec::new(), measures.commits.clone())]);
    page.times("stint_proposal_seconds", [(Vec::new(), measures.proposals.clone())]);
    page.one("stint_proposals_failed", number(measures.proposals_failed));
}

/// Adds disk and memory use, and the number of warnings.
fn disk(page: &mut Page, status: &ClusterStatus) {
    let disk = status.disk;
    let own = status.members.iter().find(|member| member.id == status.id);
    let memory = own.and_then(|own| own.condition.as_ref()?.memory);
    let own = status.warnings.iter().filter(|one| one.kind != WarningKind::RefusedWorker);
    page.one("stint_warnings", number(own.count()));
    page.one("stint_memory_used_bytes", memory.map(|memory| number(memory.used_bytes)));
    page.one("stint_memory_limit_bytes", memory.map(|memory| number(memory.limit_bytes)));
    page.one("stint_disk_free_bytes", disk.map(|disk| number(disk.free_bytes)));
    page.one("stint_disk_size_bytes", disk.map(|disk| number(disk.total_bytes)));
    let files = disk.into_iter().flat_map(|disk| {
        let (log, state, output) = (disk.log_bytes, disk.state_bytes, disk.output_bytes);
        let files = [("log", log), ("state", state), ("output", output)];
        files.map(|(file, bytes)| (file.to_owned(), number(bytes)))
    });
    page.by("stint_disk_file_bytes", "file", files);
}

/// Adds gauges of the applied cluster state.
fn cluster(page: &mut Page, state: &State, now: Timestamp, jobs: &mut Jobs) {
    let mut due: BTreeMap<String, (f64, f64, f64)> =
        jobs.by_action.keys().map(|action| (action.clone(), (0.0, 0.0, 0.0))).collect();
    for (action, count, since) in state.due_by_action() {
        let age = seconds_between(since, now);
        // Register the action, so that its series stay present when its queue is empty.
        jobs.for_action(action);
        let (sum, oldest, startable) = due.entry(jobs.name(action).to_owned()).or_default();
        *sum += number(count);
        *startable += number(state.startable_count(action));
        *oldest = oldest.max(age);
    }
    let ages = due.iter().map(|(action, (_, age, _))| (action.clone(), *age));
    let counts = due.iter().map(|(action, (count, ..))| (action.clone(), *count));
    page.by("stint_jobs_due", "action", counts);
    page.by("stint_jobs_due_age_seconds", "action", ages);
    page.by(
        "stint_jobs_startable",
        "action",
        due.iter().map(|(action, it)| (action.clone(), it.2)),
    );
    page.one("stint_restore_pending", if state.restore().is_some() { 1.0 } else { 0.0 });
    let planned = state.maintenances().filter(|it| !it.is_restore());
    let held = planned.flat_map(|it| state.held_counts(it));
    let held: BTreeMap<_, _> =
        held.map(|(action, _)| (jobs.name(action).to_owned(), 1.0)).collect();
    page.by("stint_queue_in_maintenance", "action", held);
    let mut unresolved: BTreeMap<_, _> = due.into_keys().map(|action| (action, 0.0)).collect();
    for (action, count) in state.unresolved_counts() {
        jobs.for_action(action);
        *unresolved.entry(jobs.name(action).to_owned()).or_default() += number(*count);
    }
    page.by("stint_jobs_unresolved", "action", unresolved);
    page.one("stint_jobs_scheduled", number(state.later_count()));
    page.one("stint_jobs_live", number(state.jobs().len()));
    page.one("stint_crons", number(state.crons().len()));
}

/// Adds the job counters.
fn counted(page: &mut Page, jobs: &Jobs) {
    let all =
        || jobs.by_action.iter().map(|(action, metrics)| (("action", action.clone()), metrics));
    let count = |field: fn(&ActionMetrics) -> u64| {
        all().map(move |(label, all)| (vec![label], number(field(all))))
    };
    let by_label = |label_name: &'static str,
                    field: fn(&ActionMetrics) -> &BTreeMap<&'static str, u64>| {
        all().flat_map(move |(label, all)| {
            let counts = field(all).iter();
            counts.map(move |(is, n)| {
                (vec![label.clone(), (label_name, (*is).to_owned())], number(*n))
            })
        })
    };
    let times = |field: fn(&ActionMetrics) -> &LatencyHistogram| {
        let all = all().map(move |(label, all)| (vec![label], field(all).read()));
        all.filter(|(_, times)| times.count > 0)
    };
    page.each("stint_jobs_submitted", count(|all| all.submitted));
    page.each("stint_jobs_retried", count(|all| all.retried));
    page.each("stint_jobs_ended", by_label("status", |all| &all.ended));
    page.each("stint_jobs_failed", count(|all| all.failed));
    page.each("stint_claims", count(|all| all.claimed));
    page.each("stint_runs", by_label("end", |all| &all.runs));
    page.times("stint_run_seconds", times(|all| &all.run_times));
    page.times("stint_claim_wait_seconds", times(|all| &all.waits));
    let cpu_us = count(|all| all.cpu_us);
    page.each("stint_run_cpu_seconds", cpu_us.map(|(labels, micros)| (labels, micros / 1e6)));
    page.each("stint_run_read_bytes", count(|all| all.read_bytes));
    page.each("stint_run_written_bytes", count(|all| all.written_bytes));
    page.each("stint_output_lines", count(|all| all.lines));
    page.one("stint_jobs_compacted", number(jobs.compacted));
    page.one("stint_events_missed", number(jobs.missed));
    // Only for actions that have or had a cron.
    let is_ticking = |all: &ActionMetrics| all.ticks.fired > 0 || !all.ticks.skipped.is_empty();
    let fired = all().filter(|(_, all)| is_ticking(all));
    let fired = fired.map(|(label, all)| (vec![label], number(all.ticks.fired)));
    page.each("stint_cron_ticks_fired", fired);
    page.each("stint_cron_ticks_skipped", by_label("reason", |all| &all.ticks.skipped));
    page.times("stint_cron_lateness_seconds", times(|all| &all.ticks.lateness));
}

fn process(page: &mut Page) {
    let process = Process::read();
    page.one("process_cpu_seconds", process.cpu_seconds);
    page.one("process_resident_memory_bytes", process.resident_bytes);
    page.one("process_start_time_seconds", process.start_seconds);
    page.one("process_open_fds", process.open_files);
    page.one("process_max_fds", process.open_files_max);
}

pub(super) fn seconds_between(from: Timestamp, to: Timestamp) -> f64 {
    std::time::Duration::from_millis(to.as_ms().saturating_sub(from.as_ms())).as_secs_f64()
}
