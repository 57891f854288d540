//! Converts a real cluster's responses into the records that the `stint-checkers` checkers take.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::Value;
use stint_checkers::{
    Call, CallKind, CallResult, DURABILITY, Entry, FinalJob, HeldLease, History, JobResponse, KEY,
    WorkerSnapshot, check_history,
};
use stint_client::{Timestamp as ApiTimestamp, v0};
use stint_core::{
    Attempt, AttemptEnd, CapacityMap, DefaultedFields, Detail, EndKind, EndReason, Epoch, Event,
    Flow, Job, JobExtra, JobId, JobRole, JobSpec, LeaseId, Names, Policy, Skip, SkipReason, Status,
    StepLink, TickOutcome, TickRecord, Timestamp, WorkerId, WorkerStatus,
};

use super::{Cluster, watcher};

/// Parses an ID.
pub(crate) fn parse_id<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().unwrap_or_else(|error| panic!("invalid ID {text}: {error:?}"))
}

/// Returns the ID of a job in a response.
pub(crate) fn job_id_of(job: &Value) -> JobId {
    parse_id(job["id"].as_str().unwrap_or_else(|| panic!("the job has no ID: {job}")))
}

/// Converts an API timestamp to Unix milliseconds.
pub(crate) fn unix_ms(text: &str) -> u64 {
    let at: jiff::Timestamp = text.parse().expect("invalid time");
    u64::try_from(at.as_millisecond()).expect("time out of range")
}

/// Returns the test's own wall clock time in Unix milliseconds.
pub(crate) fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).expect("time out of range");
    u64::try_from(since.as_millis()).expect("time out of range")
}

/// Parses an optional timestamp field.
pub(crate) fn parse_time(value: &Value) -> Option<Timestamp> {
    value.as_str().map(|text| Timestamp::from_ms(unix_ms(text)))
}

/// Parses the job in a response, if there is one.
pub(crate) fn job_response(job: &Value) -> Option<JobResponse> {
    Some(JobResponse {
        status: job["status"].as_str()?.to_owned(),
        updated: parse_time(&job["lastUpdated"])?,
        attempt: u32::try_from(job["attempt"].as_u64()?).ok()?,
    })
}

/// Returns the record of an accepted submission, without timing.
pub(crate) fn accepted_call(key: &str, job: &str) -> Call {
    let (started, ended) = (Duration::ZERO, Duration::ZERO);
    let (via, kind) = (String::new(), CallKind::Submit(key.to_owned()));
    Call { via, started, ended, job: Some(parse_id(job)), kind, result: CallResult::Success(None) }
}

/// Returns the record of a job's final state according to `host`.
pub(crate) fn final_job(host: &str, job: &Value) -> FinalJob {
    FinalJob {
        host: host.to_owned(),
        job: job_id_of(job),
        status: job["status"].as_str().map(str::to_owned),
        key: job["parameters"][KEY].as_str().map(str::to_owned),
        record: Some(job.to_string()),
        lines: None,
    }
}

/// Returns whether the job has reached a final status.
pub(crate) fn is_finished(job: &Value) -> bool {
    ["done", "error", "cancel", "deleted"].iter().any(|status| job["status"] == *status)
}

/// Fetches a job's output lines from replica `i`.
pub(crate) fn output_lines(cluster: &Cluster, i: usize, id: &str) -> Vec<String> {
    let response = cluster.get_json(i, &format!("/api/v0/jobs/{id}/logs"));
    let lines = response.as_array().expect("no lines").iter();
    lines.map(|line| line["data"].as_str().expect("not a string").to_owned()).collect()
}

/// Asserts that every accepted job exists and has finished, and that no other job exists.
pub(crate) fn assert_jobs_kept(calls: Vec<Call>, final_jobs: Vec<FinalJob>, may_fail: bool) {
    let members = final_jobs.iter().map(|job| job.host.clone()).collect();
    let healed_at_index = Some(0);
    let history =
        History { calls, final_jobs, members, may_fail, healed_at_index, ..History::default() };
    let violations = check_history(&history, &[DURABILITY]);
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}

fn timestamp(time: Option<&ApiTimestamp>) -> Timestamp {
    let ms = time.map_or(0, |at| at.seconds * 1_000 + i64::from(at.nanos) / 1_000_000);
    Timestamp::from_ms(u64::try_from(ms).expect("time out of range"))
}

/// Converts a cron tick from the API.
pub(crate) fn tick_record(received: &v0::CronTick) -> TickRecord {
    let job = (!received.job_id.is_empty()).then(|| parse_id(&received.job_id));
    let reason = SkipReason::named(&received.skip_reason);
    let fate = match (reason, job) {
        (Some(reason), job) => TickOutcome::Skipped(Skip { reason, job }),
        (None, Some(job)) if received.skip_reason.is_empty() => TickOutcome::Fired(job),
        (None, _) => panic!("the tick has no outcome: {received:?}"),
    };
    let (first, last) = (timestamp(received.first.as_ref()), timestamp(received.last.as_ref()));
    let worker = (!received.worker_id.is_empty()).then(|| parse_id(&received.worker_id));
    TickRecord {
        first,
        last,
        count: received.count,
        at: timestamp(received.decided_at.as_ref()),
        fate,
        worker,
    }
}

/// Converts a job from a watch event. Fields that the API does not expose get their defaults.
fn job(received: &v0::Job) -> Arc<Job> {
    let status = Status::named(&received.status);
    let status = status.unwrap_or_else(|| panic!("unknown status: {received:?}"));
    let attempt = |attempt: &v0::Attempt| Attempt {
        number: attempt.number,
        worker: parse_id(&attempt.worker_id),
        host: String::new(),
        epoch: Epoch::default(),
        lease: LeaseId(attempt.lease),
        traits: stint_core::ActionTraits::default(),
        started_at: timestamp(attempt.started_at.as_ref()),
        usage: None,
        // No checker reads the reason.
        end: (!attempt.end.is_empty())
            .then(|| (timestamp(attempt.ended_at.as_ref()), AttemptEnd::WorkerShutdown)),
    };
    let capacity = received.capacity_map.iter().flat_map(|map| &map.entries);
    let capacity =
        capacity.map(|(name, amount)| (name.clone(), u64::try_from(*amount).unwrap_or(0)));
    let parameters = received.parameters.clone().map(|map| map.entries.into_iter().collect());
    let extra = JobExtra {
        delete_requested: status == Status::Deleted,
        attempt_count: received.attempt,
        attempts: received.attempts.iter().map(attempt).collect(),
        retried_by: (!received.retried_by_id.is_empty()).then(|| parse_id(&received.retried_by_id)),
        flow: flow(received),
        ..JobExtra::default()
    };
    Arc::new(Job {
        is_delayed: false,
        id: parse_id(&received.id),
        retry_from: parse_id(&received.retry_from_id),
        spec: JobSpec {
            action: received.action.as_str().into(),
            parameters,
            capacity_map: Some(capacity.collect()),
            deadline: None,
            stop_timeout: None,
        },
        policy: Policy::default(),
        status,
        sequence: 0,
        created_at: Timestamp::default(),
        scheduled_at: timestamp(received.scheduled_at.as_ref()),
        last_updated: timestamp(received.last_updated.as_ref()),
        retries_left: received.retries_left,
        retries_total: received.retries_total,
        from_config: Names::default(),
        submitter: None,
        defaulted: DefaultedFields::default(),
        extra: extra.into(),
    })
}

/// Converts the fields that tie a job to a workflow.
fn flow(received: &v0::Job) -> Option<Box<Flow>> {
    let step = (!received.run_id.is_empty()).then(|| StepLink {
        run: parse_id(&received.run_id),
        root: parse_id(&received.run_id),
        name: received.step.clone(),
        index: 0,
        item: received.item.and_then(|item| item.try_into().ok()),
        lists_items: false,
        context: stint_core::StepContext::default(),
    });
    let kind = EndKind::ALL.into_iter().find(|kind| kind.name() == received.end_reason);
    let end_reason =
        kind.map(|kind| EndReason { kind, detail: Detail::verbatim(&received.end_detail) });
    // The checkers need to know only whether the job has a process.
    let role =
        if received.role.is_empty() { JobRole::Process } else { JobRole::FanOut(Box::default()) };
    let flow = Flow { role, step, end_reason, ..Flow::default() };
    (flow != Flow::default()).then(|| Box::new(flow))
}

/// Converts a watch message, or returns `None` if it is not about a job.
fn event(received: &v0::WatchResponse) -> Option<Event> {
    let job = || {
        job(received.job.as_ref().unwrap_or_else(|| panic!("the event has no job: {received:?}")))
    };
    Some(match received.kind.as_str() {
        "job_submitted" => Event::Submitted(job()),
        "job_due" => Event::Due(job()),
        "job_released" => Event::Released(job()),
        "job_started" => Event::Started(job()),
        "job_claimed" => Event::Claimed(job()),
        "job_progress" => Event::Progressed(job()),
        "job_cancel_requested" => Event::CancelRequested(job()),
        "job_worker_lost" => Event::WorkerLost(job()),
        "job_worker_returned" => Event::WorkerReturned(job()),
        "job_snoozed" => Event::Snoozed(job()),
        "job_requeued" => Event::Requeued(job()),
        "job_resurrected" => Event::Resurrected(job()),
        "job_awaits_children" => Event::AwaitsChildren(job()),
        "job_deleted" if received.job.is_none() => Event::Deleted(parse_id(&received.name)),
        "job_ended" | "job_expired" | "job_deleted" => Event::Ended(job()),
        kind => {
            assert!(!kind.starts_with("job_"), "unknown job event: {received:?}");
            return None;
        }
    })
}

/// Groups the job events of a watch by log index, with their arrival times. `None` marks a gap in the watch.
/// All workers are assumed to have `capacity`.
pub(crate) fn entries(
    received: &[watcher::WatchRecord],
    capacity: &CapacityMap,
) -> BTreeMap<u64, Entry> {
    let mut entries: BTreeMap<u64, Entry> = BTreeMap::new();
    let mut running: BTreeMap<JobId, Arc<Job>> = BTreeMap::new();
    let mut follows_gap = false;
    for (received_at, message) in received {
        let Some(message) = message else {
            follows_gap = true;
            running.clear();
            continue;
        };
        let Some(event) = event(message) else { continue };
        if let Some(job) = event.job() {
            running.insert(job.id, Arc::clone(job));
            running.retain(|_, job| job.status.is_running());
        }
        let entry = entries.entry(message.index).or_insert_with(|| Entry {
            at: *received_at,
            follows_gap: std::mem::take(&mut follows_gap),
            time: timestamp(message.at.as_ref()),
            ..Entry::default()
        });
        entry.events = entry.events.iter().cloned().chain([event]).collect();
        entry.leases = HeldLease::collect_from(running.values());
        entry.workers =
            entry.leases.iter().map(|lease| running_worker(lease.worker, capacity)).collect();
    }
    entries
}

fn running_worker(worker: WorkerId, capacity: &CapacityMap) -> WorkerSnapshot {
    let (status, epoch) = (WorkerStatus::Running, Epoch::default());
    WorkerSnapshot { worker, status, epoch, renewal: 0, capacity: capacity.clone(), usage: None }
}
