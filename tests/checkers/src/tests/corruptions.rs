//! Corruptions of a valid history, each with the checker that must detect it.

use std::sync::Arc;
use std::time::Duration;

use stint_core::{
    AttemptEnd, CapacityMap, Event, Job, LeaseId, LineBatch, Status, Timestamp, WorkerStatus,
};

use super::valid::SLOT;
use super::{rules, stale_reads, steps};
use crate::{
    BOUNDS, CAPACITY, CallKind, CallResult, DURABILITY, FENCING, Guarantee, History, LEASE, LIMITS,
    LOG_CONSISTENCY, NOTIFICATIONS, OUTPUT, READS, RESULTS, STEPS, TICKS, TRANSITIONS,
};

/// A description, the responsible checker, the corruption, and a fragment of the expected violation.
pub(super) type Corruption = (&'static str, Guarantee, fn(&mut History), &'static str);

pub(super) const CORRUPTIONS: &[Corruption] = &[
    ("an accepted job is lost", DURABILITY, lose_job, "is not in the log"),
    ("one submission creates two jobs", DURABILITY, submit_twice, "created two jobs"),
    ("a job is accepted before it is committed", DURABILITY, accept_early, "does not match job"),
    ("a job has no submission", DURABILITY, forget_calls, "no client submitted"),
    ("a replica loses a job", DURABILITY, lose_job_on_replica, "on two"),
    ("a replica has a different final status", DURABILITY, change_final_status, "on two"),
    ("a job has a different key", DURABILITY, change_key, "maps to a different job"),
    ("a finished job changes", DURABILITY, change_finished_record, "finished job differ"),
    ("a job fails unexpectedly", DURABILITY, fail_jobs, "unexpected final status"),
    ("a rejected request cancels a job", DURABILITY, reject_all_calls, "unexpected final status"),
    (
        "a rejected submission creates a job",
        DURABILITY,
        reject_all_calls,
        "was rejected but created",
    ),
    ("a deleted job still exists", DURABILITY, undelete, "deleted job still exists"),
    ("a job has two leases", LEASE, two_leases, "has two leases"),
    ("a finished job has a lease", LEASE, keep_lease_after_finish, "is done, and has 1 leases"),
    ("a worker's runs differ from its jobs", LEASE, forget_runs, "but its jobs hold"),
    ("a lease is granted twice", LEASE, grant_lease_twice, "was granted after"),
    ("a lease was never granted", LEASE, ungranted_lease, "was never granted"),
    ("output under a stale lease is accepted", LEASE, stale_lines, "its lease is"),
    ("a lease expires early", LEASE, early_expiry, "expired after"),
    ("a result differs from its run", RESULTS, change_exit_code, "has exit code"),
    ("a result is logged before its run ends", RESULTS, early_result, "run is Some(ObservedRun"),
    ("a run outlives its expired lease", RESULTS, outlive_lease, "its lease expired"),
    ("a run is logged as not started", RESULTS, log_as_not_started, "logged as not started"),
    ("too many jobs run", LIMITS, rules::exceed_max_running, "max_running of"),
    ("too many jobs run for one key", LIMITS, rules::exceed_per_key_limit, "max_running_per_key"),
    ("jobs start too fast", LIMITS, rules::exceed_rate, "the rate"),
    ("a failure has no notification", NOTIFICATIONS, rules::drop_notification, "were not notified"),
    (
        "a notification has no failure",
        NOTIFICATIONS,
        rules::fake_notification,
        "matches no failure",
    ),
    ("a step is released twice", STEPS, steps::release_twice, "released twice"),
    ("a step runs without a release", STEPS, steps::drop_release, "without being released"),
    ("a step stays blocked", STEPS, steps::drop_release, "still blocked"),
    ("a step is released early", STEPS, steps::drop_predecessor_end, "before its predecessors"),
    ("a run ends before a step", STEPS, steps::drop_predecessor_end, "ended before its step"),
    ("a step runs after a failure", STEPS, steps::fail_predecessor, "despite UpstreamFailed"),
    ("a run succeeds despite a failure", STEPS, steps::fail_predecessor, "it is done, but"),
    ("a step is skipped without a reason", STEPS, steps::drop_reason, "no valid reason"),
    ("a step has the wrong reason", STEPS, steps::change_reason, "no valid reason"),
    ("two runs overlap", FENCING, overlap, "overlap"),
    ("a run never ends and another begins", FENCING, overlap_endless_run, "overlap"),
    ("a run begins before its claim", FENCING, run_early, "had no lease"),
    ("a lease is run twice", FENCING, run_twice, "was run twice"),
    ("a tick is missing", TICKS, skip_tick, "was next"),
    ("a tick is recorded twice", TICKS, tick_twice, "was next"),
    ("a tick fires early", TICKS, tick_early, "too early"),
    ("a cron job belongs to no tick", TICKS, drop_tick_records, "belongs to no tick"),
    ("a tick has no job", TICKS, tick_without_job, "exactly one job"),
    ("a cron is deleted with undecided ticks", TICKS, delay_cron_deletion, "undecided tick"),
    ("a worker exceeds its capacity", CAPACITY, exceed_capacity, "(total "),
    ("a usage counter is wrong", CAPACITY, miscount, "(total "),
    ("a read is stale", READS, stale_reads::stale_read, "matches no version"),
    ("a read goes back in time", READS, stale_reads::swap_reads, "matches no version"),
    ("a read returns uncommitted data", READS, stale_reads::early_read, "matches no version"),
    (
        "a read has the wrong timestamp",
        READS,
        stale_reads::change_read_timestamp,
        "matches no version",
    ),
    ("a cancellation has no effect", READS, stale_reads::ignore_cancel, "matches no version"),
    ("an existing job is not found", READS, stale_reads::not_found, "matches no version"),
    ("a read has the wrong status", READS, stale_reads::change_read_status, "matches no version"),
    (
        "a resurrected job is not canceled",
        READS,
        stale_reads::clear_cancel_flag,
        "matches no version",
    ),
    ("a job is canceled without a request", READS, forget_calls, "no client asked"),
    ("the state exceeds a size limit", BOUNDS, exceed_size_limit, "entry"),
    ("finished jobs stay in the state", BOUNDS, leak_state, "bytes remain"),
    ("an oversized request is accepted", BOUNDS, accept_oversized, "Oversized"),
    ("a page is too long", BOUNDS, long_page, "Page"),
    ("an entry is missing", LOG_CONSISTENCY, lose_entry, "follows"),
    ("the term decreases", LOG_CONSISTENCY, decrease_term, "has term"),
    (
        "one wrong clock sets the log time",
        LOG_CONSISTENCY,
        advance_log_time,
        "no more than one clock",
    ),
    ("the log time decreases", LOG_CONSISTENCY, decrease_log_time, "time went back"),
    ("a finished job runs again", TRANSITIONS, run_again, "became running after done"),
    (
        "a new job is already running",
        TRANSITIONS,
        submit_as_running,
        "became running after nothing",
    ),
    ("a line is missing", OUTPUT, lose_line, "has 1 lines, then"),
    ("lines are reordered", OUTPUT, swap_lines, "expected line number"),
    ("a replica loses a line", OUTPUT, lose_final_line, "has different lines"),
    ("a replica has a different line", OUTPUT, change_line, "has different lines"),
];

/// Modifies the events of every entry.
pub(super) fn edit_events(history: &mut History, mut change: impl FnMut(&mut Vec<Event>)) {
    for entry in history.entries.values_mut() {
        let mut events = entry.events.to_vec();
        change(&mut events);
        entry.events = events.into();
    }
}

pub(super) fn modified(job: &Arc<Job>, change: impl FnOnce(&mut Job)) -> Arc<Job> {
    let mut job = Job::clone(job);
    change(&mut job);
    Arc::new(job)
}

fn lose_job(history: &mut History) {
    edit_events(history, |events| events.retain(|event| !matches!(event, Event::Submitted(_))));
}

fn submit_twice(history: &mut History) {
    edit_events(history, |events| {
        let duplicate = events.iter().find_map(|event| match event {
            Event::Submitted(job) if job.extra().cron.is_none() => Some(modified(job, |job| {
                job.id = job.id.derive(job.created_at, "again");
                job.retry_from = job.id;
            })),
            _ => None,
        });
        events.extend(duplicate.map(Event::Submitted));
    });
}

fn accept_early(history: &mut History) {
    for call in &mut history.calls {
        (call.started, call.ended) = (Duration::ZERO, Duration::ZERO);
    }
}

fn forget_calls(history: &mut History) {
    history.calls.clear();
}

fn lose_job_on_replica(history: &mut History) {
    history.final_jobs.retain(|job| job.host != "two");
}

fn change_final_status(history: &mut History) {
    for job in history.final_jobs.iter_mut().filter(|job| job.host == "two") {
        job.status = Some("running".to_owned());
    }
}

fn change_key(history: &mut History) {
    history.final_jobs.iter_mut().for_each(|job| job.key = Some("bob-1".to_owned()));
}

fn change_finished_record(history: &mut History) {
    let all = history.final_jobs.iter_mut();
    all.for_each(|job| job.record = Some(format!("{} on {}", job.job, job.host)));
}

fn fail_jobs(history: &mut History) {
    history.final_jobs.iter_mut().for_each(|job| job.status = Some("error".to_owned()));
}

fn reject_all_calls(history: &mut History) {
    history.calls.iter_mut().for_each(|call| call.result = CallResult::Rejected(503));
}

fn undelete(history: &mut History) {
    let deleted =
        history.final_jobs.iter_mut().filter(|job| job.status.as_deref() == Some("deleted"));
    deleted.for_each(|job| job.status = Some("done".to_owned()));
}

fn keep_lease_after_finish(history: &mut History) {
    edit_events(history, |events| {
        for event in events {
            if let Event::Ended(job) = event {
                *job = modified(job, |job| {
                    job.extra_mut().attempts.iter_mut().for_each(|attempt| attempt.end = None);
                });
            }
        }
    });
}

fn forget_runs(history: &mut History) {
    for worker_state in history.entries.values_mut().flat_map(|entry| entry.workers.iter_mut()) {
        worker_state.usage.as_mut().expect("usage is recorded").1.clear();
    }
}

fn two_leases(history: &mut History) {
    for entry in history.entries.values_mut() {
        if let Some(held_lease) = entry.leases.first().cloned() {
            entry.leases.push(held_lease);
        }
    }
}

fn grant_lease_twice(history: &mut History) {
    edit_events(history, |events| {
        let duplicate = events.iter().find(|event| matches!(event, Event::Claimed(_))).cloned();
        events.extend(duplicate);
    });
}

fn ungranted_lease(history: &mut History) {
    for held_lease in history.entries.values_mut().flat_map(|entry| entry.leases.iter_mut()) {
        held_lease.lease = LeaseId(77);
    }
}

fn stale_lines(history: &mut History) {
    edit_events(history, |events| {
        for event in events {
            if let Event::LinesAppended { lines: LineBatch::Plain(lines), .. } = event {
                for line in lines {
                    line.text = "0 0".to_owned();
                }
            }
        }
    });
}

fn early_expiry(history: &mut History) {
    let entry = history.entries.values_mut().nth(3).expect("an entry");
    entry.workers.iter_mut().for_each(|worker_state| worker_state.status = WorkerStatus::Dead);
}

fn change_exit_code(history: &mut History) {
    history.runs.iter_mut().for_each(|run| run.code = Some(7));
}

fn early_result(history: &mut History) {
    history.runs.iter_mut().for_each(|run| run.ended = None);
}

fn outlive_lease(history: &mut History) {
    replace_attempt_results(history, &AttemptEnd::WorkerDead);
    for worker_state in history.entries.values_mut().flat_map(|entry| entry.workers.iter_mut()) {
        worker_state.status = WorkerStatus::Dead;
    }
    early_result(history);
}

fn log_as_not_started(history: &mut History) {
    replace_attempt_results(history, &AttemptEnd::CouldNotStart("there is no file".to_owned()));
}

/// Replaces the result of every attempt of each ended job.
fn replace_attempt_results(history: &mut History, end: &AttemptEnd) {
    edit_events(history, |events| {
        for event in events {
            if let Event::Ended(job) = event {
                *job = modified(job, |job| {
                    for attempt in &mut job.extra_mut().attempts {
                        attempt.end = attempt.end.take().map(|(at, _)| (at, end.clone()));
                    }
                });
            }
        }
    });
}

fn overlap(history: &mut History) {
    let mut next = history.runs.first().expect("a run").clone();
    (next.lease, next.started) = (LeaseId(99), next.started + Duration::from_micros(1));
    history.runs.push(next);
}

fn overlap_endless_run(history: &mut History) {
    let first = history.runs.first_mut().expect("a run");
    let mut next = first.clone();
    (next.lease, next.started) = (LeaseId(99), next.started + Duration::from_secs(100));
    first.ended = None;
    history.runs.push(next);
}

fn run_early(history: &mut History) {
    history.runs.iter_mut().for_each(|run| run.started = Duration::ZERO);
}

fn run_twice(history: &mut History) {
    let duplicate = history.runs.first().expect("a run").clone();
    history.runs.push(duplicate);
}

fn skip_tick(history: &mut History) {
    let mut is_first = true;
    edit_events(history, |events| {
        let before = events.len();
        if is_first {
            events.retain(|event| !matches!(event, Event::CronTicked(_)));
        }
        is_first &= before == events.len();
    });
}

fn tick_twice(history: &mut History) {
    edit_events(history, |events| {
        let duplicate = events.iter().find(|event| matches!(event, Event::CronTicked(_))).cloned();
        events.extend(duplicate);
    });
}

fn tick_early(history: &mut History) {
    for entry in history.entries.values_mut() {
        entry.time = Timestamp::from_ms(1);
    }
}

fn drop_tick_records(history: &mut History) {
    edit_events(history, |events| events.retain(|event| !matches!(event, Event::CronTicked(_))));
}

fn tick_without_job(history: &mut History) {
    edit_events(history, |events| events.retain(|event| !matches!(event, Event::Submitted(_))));
}

/// Delays each cron deletion by a minute, so that the cron is deleted with undecided ticks.
fn delay_cron_deletion(history: &mut History) {
    for entry in history.entries.values_mut() {
        if entry.events.iter().any(|event| matches!(event, Event::CronDeleted(_))) {
            entry.time = Timestamp::from_ms(entry.time.as_ms() + 60_000);
        }
    }
}

fn exceed_capacity(history: &mut History) {
    for worker_state in history.entries.values_mut().flat_map(|entry| entry.workers.iter_mut()) {
        worker_state.capacity = CapacityMap::default();
    }
}

fn miscount(history: &mut History) {
    for worker_state in history.entries.values_mut().flat_map(|entry| entry.workers.iter_mut()) {
        worker_state.usage.as_mut().expect("usage is recorded").0 =
            [(SLOT.to_owned(), 7)].into_iter().collect();
    }
}

fn exceed_size_limit(history: &mut History) {
    history.entries.values_mut().for_each(|entry| entry.sizes.tick_records = 51);
}

fn leak_state(history: &mut History) {
    history.entries.values_mut().for_each(|entry| entry.sizes.debug_bytes = 1 << 20);
}

fn accept_oversized(history: &mut History) {
    let mut call = history.calls.first().expect("a call").clone();
    (call.kind, call.result) = (CallKind::Oversized, CallResult::Success(None));
    history.calls.push(call);
}

fn long_page(history: &mut History) {
    let mut call = history.calls.first().expect("a call").clone();
    (call.kind, call.result) = (CallKind::Page(10), CallResult::Listed(11));
    history.calls.push(call);
}

fn lose_entry(history: &mut History) {
    history.entries.remove(&3);
}

fn decrease_term(history: &mut History) {
    history.entries.values_mut().take(3).for_each(|entry| entry.term = 9);
}

fn decrease_log_time(history: &mut History) {
    let first = history.entries.values_mut().next().expect("an entry");
    first.time = Timestamp::from_ms(u64::MAX);
}

fn advance_log_time(history: &mut History) {
    let last = history.entries.values_mut().next_back().expect("an entry");
    last.time = Timestamp::from_ms(last.time.as_ms() + 60_000);
}

fn run_again(history: &mut History) {
    edit_events(history, |events| {
        let duplicate = events.iter().find_map(|event| match event {
            Event::Ended(job) if job.status == Status::Done => {
                Some(modified(job, |job| job.status = Status::Running))
            }
            _ => None,
        });
        events.extend(duplicate.map(Event::Claimed));
    });
}

fn submit_as_running(history: &mut History) {
    edit_events(history, |events| {
        for event in events {
            if let Event::Submitted(job) = event {
                *job = modified(job, |job| job.status = Status::Running);
            }
        }
    });
}

fn lose_line(history: &mut History) {
    edit_events(history, |events| {
        for event in events {
            if let Event::LinesAppended { lines: LineBatch::Plain(lines), first: 0, .. } = event {
                lines.pop();
            }
        }
    });
}

fn swap_lines(history: &mut History) {
    edit_events(history, |events| {
        for event in events {
            if let Event::LinesAppended { lines: LineBatch::Plain(lines), .. } = event {
                lines.reverse();
            }
        }
    });
}

fn lose_final_line(history: &mut History) {
    for job in history.final_jobs.iter_mut().filter(|job| job.host == "two") {
        job.lines.as_mut().and_then(Vec::pop);
    }
}

fn change_line(history: &mut History) {
    let lines = history.final_jobs.iter_mut().flat_map(|job| job.lines.iter_mut().flatten());
    lines.for_each(|(_, line)| line.push('x'));
}
