//! Converts API results to the messages of `proto/stint/v0`. gRPC sends them as they are, and HTTP as JSON.

mod action;
mod backfill;
mod batch;
mod cluster;
mod configuration;
mod queue;
mod run_stats;
mod worker;
mod workflow;

use std::sync::Arc;

use stint_consensus::{AuditPage, AuditRecord};
use stint_core::{
    Attempt, CapacityMap, Job, JobResult, Parameters, Placement, Role, RuleKey, Timeout, Token,
    UniqueUntil, WaitReason,
};
use stint_proto::v0;

pub(crate) use action::action;
pub(crate) use backfill::backfill;
pub(crate) use batch::submitted;
pub(crate) use cluster::{authority, cluster};
pub(crate) use configuration::{action_config, cron, history, settings, tick};
pub(crate) use queue::queue;
pub(crate) use run_stats::{run_stats, run_summary, timeline};
pub(crate) use worker::{listed_worker, worker};
pub(crate) use workflow::{run, run_periods, runs};

use crate::api::{
    self, CallerInfo, CronRuns, Hosts, Invited, JobView, Page, Subject, latest, result, source,
};
use crate::parse::{or_empty, timestamp};
use crate::reason;

pub(crate) fn audit(record: AuditRecord) -> v0::AuditRecord {
    let result = result(&record).to_owned();
    let AuditRecord { index, at, origin, operation, object, refusal: _ } = record;
    v0::AuditRecord {
        index,
        at: Some(timestamp(at)),
        user: origin.user,
        token_id: or_empty(origin.token),
        remote: origin.remote,
        request_id: origin.request_id,
        operation,
        object,
        result,
    }
}

pub(crate) fn token(token: &Token) -> v0::Token {
    v0::Token {
        id: token.id.to_string(),
        user: token.user.clone(),
        role: token.role.map_or("", Role::name).to_owned(),
        teams: team_roles(&token.grants),
        actions: token.grants.actions.iter().map(String::from).collect(),
        created_at: Some(timestamp(token.created_at)),
        expires_at: token.expires_at.map(timestamp),
        description: token.worded_description(),
    }
}

fn team_roles(grants: &stint_core::Grants) -> std::collections::BTreeMap<String, String> {
    grants.teams.iter().map(|(team, role)| (team.into(), role.name().to_owned())).collect()
}

pub(crate) fn tokens(tokens: &[Arc<Token>], after: &str) -> v0::ListTokensResponse {
    let rest = tokens.iter().map(|one| token(one)).skip_while(|one| *token_cursor(one) <= *after);
    v0::ListTokensResponse { tokens: rest.collect(), next: String::new() }
}

/// Returns a text that sorts like the list of tokens, and stays valid if the token is revoked.
pub(crate) fn token_cursor(token: &v0::Token) -> String {
    let at = token.created_at.unwrap_or_default();
    format!("{:012}.{:09}-{}", at.seconds, at.nanos, token.id)
}

/// Includes the invitation's secret, which is returned only once.
pub(crate) fn invited(invited: &Invited) -> v0::InviteReplicaResponse {
    v0::InviteReplicaResponse {
        invitation: invited.invitation.reveal(),
        expires_at: Some(timestamp(invited.expires_at)),
    }
}

pub(crate) fn audit_page(page: AuditPage) -> v0::ListAuditResponse {
    v0::ListAuditResponse {
        records: page.records.into_iter().map(audit).collect(),
        next: or_empty(page.rest),
    }
}

pub(crate) fn notifications(jobs: &[JobView]) -> v0::ListJobNotificationsResponse {
    // This list is not paginated, and with results its jobs might not fit into one message.
    let jobs =
        jobs.iter().map(|view| v0::Job { result: None, result_reference: None, ..job(view) });
    v0::ListJobNotificationsResponse { jobs: jobs.collect() }
}

pub(crate) fn caller_info(caller: CallerInfo) -> v0::Caller {
    v0::Caller {
        user: caller.user,
        role: caller.role.map_or("", Role::name).to_owned(),
        teams: team_roles(&caller.grants),
        actions: caller.grants.actions.iter().map(String::from).collect(),
        token_id: or_empty(caller.token),
        expires_at: caller.expires_at.map(timestamp),
    }
}

/// Returns a job's own error line. An unfinished or canceled retry has only that of another job.
fn error_line(job: &Job) -> String {
    let has_own =
        job.is_finished() && (job.status != stint_core::Status::Cancel || job.extra().is_expired);
    match &job.extra().last_error {
        Some(error) if has_own => error.text.to_string(),
        Some(_) | None => String::new(),
    }
}

fn text(timeout: Option<&Timeout>) -> String {
    timeout.map_or_else(String::new, |timeout| timeout.text().to_owned())
}

fn strings(map: &Parameters) -> v0::StringMap {
    v0::StringMap { entries: map.into() }
}

fn encodings(map: &Parameters) -> Option<v0::StringMap> {
    let entries = map.encodings().map(|(name, text)| (name.to_owned(), text.to_owned()));
    Some(v0::StringMap { entries: entries.collect() }).filter(|all| !all.entries.is_empty())
}

fn amounts(map: &CapacityMap) -> v0::CapacityMap {
    let entries = map
        .iter()
        .map(|(name, amount)| (name.to_owned(), i64::try_from(amount).unwrap_or(i64::MAX)));
    v0::CapacityMap { entries: entries.collect() }
}

#[expect(clippy::too_many_lines, reason = "one line for each field")]
pub(crate) fn job(view: &JobView) -> v0::Job {
    let job = &*view.job;
    let (r#where, prefer) = placement(job.policy.placement.as_deref());
    let (result, result_reference) = job_result(job.extra().result.as_deref());
    v0::Job {
        id: job.id.to_string(),
        retry_from_id: job.retry_from.to_string(),
        earlier_retry_id: String::new(),
        latest_id: String::new(),
        version: String::new(),
        worker_id: or_empty(job.extra().worker),
        worker_host: or_empty(job.extra().attempts.last().map(|last| view.hosts.get(last))),
        short_id: view.short_id.clone(),
        status: job.status.name().to_owned(),
        scheduled_at: Some(timestamp(job.scheduled_at)),
        last_updated: Some(timestamp(job.last_updated)),
        action: job.spec.action.to_string(),
        retries_left: job.retries_left,
        retries_total: job.retries_total,
        capacity_map: job.spec.capacity_map.as_ref().map(amounts),
        parameters: job.worded_parameters().as_deref().map(strings),
        deadline: text(job.spec.deadline.as_ref()),
        stop_timeout: text(job.spec.stop_timeout.as_ref()),
        attempt: job.extra().attempt_count,
        revision: Some(job.extra().revision).filter(|number| *number > 0),
        attempts: latest(job).iter().map(|one| attempt(one, &view.hosts)).collect(),
        wait_reason: view.wait_reason.as_ref().map_or_else(String::new, ToString::to_string),
        line_count: job.extra().line_count,
        prefetched: job.is_prefetched(),
        cron_id: job.extra().cron.map_or_else(String::new, |link| link.id.to_string()),
        cron_tick: job.extra().cron.and_then(|link| link.tick).map(timestamp),
        scheduled_for: job.extra().scheduled.map(|time| timestamp(time.at)),
        scheduled_date: job.extra().scheduled.map_or_else(String::new, |time| time.date()),
        backfill: job.is_backfill(),
        trial: job.is_trial(),
        parent_id: or_empty(job.extra().parent),
        children_left: has_children(job).then_some(job.extra().children.left),
        children_failed: has_children(job).then_some(job.extra().children.failed),
        wait_detail: view.wait_reason.as_ref().map(wait_detail),
        priority: u32::from(job.policy.priority.level()),
        unique_key: job.policy.unique_key.clone().unwrap_or_default(),
        unique_until: or_empty(
            (job.policy.unique_until == UniqueUntil::Started).then_some("started"),
        ),
        submitted_by_id: or_empty(job.extra().submitted_by),
        submitter: or_empty(job.submitter.as_ref()),
        traceparent: or_empty(job.extra().trace.as_ref().map(|trace| &trace.parent)),
        expires_at: job.policy.expires_at.map(timestamp),
        end_reason: reason::end_reason(job).unwrap_or_default().to_owned(),
        retried_by_id: or_empty(job.extra().retried_by),
        cause: or_empty(job.extra().last_error.as_ref().map(|error| error.cause)),
        error_line: error_line(job),
        dismissed: job.extra().is_dismissed,
        existing: view.is_existing,
        finished_at: job.finished_at().map(timestamp),
        r#where,
        prefer,
        pinned_worker_id: or_empty(job.policy.pinned_to()),
        pinned_worker_host: view.hosts.pinned(job),
        result,
        result_reference,
        result_encoding: or_empty(job.extra().result_encoding.as_ref()),
        encodings: job.spec.parameters.as_ref().and_then(encodings),
        end_detail: job.end_reason().map_or_default(|reason| reason.detail.to_string()),
        role: workflow::role(job).to_owned(),
        run_id: job.step().map_or_else(String::new, |link| link.run.to_string()),
        step: job.step().map_or_default(|link| link.name.clone()),
        item: job.step().and_then(|link| u32::try_from(link.item?).ok()),
        after: job.after().iter().flat_map(|it| &it.jobs).map(|one| one.job.to_string()).collect(),
        when: job.after().map_or("", |after| after.when.name()).to_owned(),
        approval: job.approval().map(|it| workflow::approval(it, view.needs_result)),
        started_at: job.started_at().filter(|_| !job.has_process()).map(timestamp),
        progress: job.extra().progress.as_deref().map(run_stats::progress),
    }
}

/// Returns `where` and `prefer` as strings.
fn placement(placement: Option<&Placement>) -> (String, String) {
    let selector = placement.and_then(|it| it.selector.as_ref()).map(ToString::to_string);
    let prefer = placement.and_then(|it| it.prefer.as_ref()).map(ToString::to_string);
    (selector.unwrap_or_default(), prefer.unwrap_or_default())
}

fn job_result(result: Option<&JobResult>) -> (Option<String>, Option<v0::ResultReference>) {
    match result {
        None => (None, None),
        Some(JobResult::Inline(text)) => (Some(text.to_string()), None),
        Some(JobResult::Reference { location, bytes, sha256 }) => {
            let sha256 = hex::encode(sha256);
            (None, Some(v0::ResultReference { location: location.clone(), bytes: *bytes, sha256 }))
        }
    }
}

pub(crate) fn waited(batch: Vec<api::Waited>) -> v0::WaitJobsResponse {
    let one = |it: api::Waited| v0::WaitedJob { id: it.id, job: it.job.as_ref().map(job) };
    v0::WaitJobsResponse { jobs: batch.into_iter().map(one).collect() }
}

pub(crate) fn ended_waits(batch: &[api::Waited]) -> v0::StreamWaitsResponse {
    let one =
        |it: &api::Waited| v0::EndedWait { number: it.position, job: it.job.as_ref().map(job) };
    v0::StreamWaitsResponse { waits: batch.iter().map(one).collect() }
}

pub(crate) fn attempts(view: &JobView, tries: &[JobView]) -> v0::ListJobAttemptsResponse {
    let job = &*view.job;
    let attempts = job.extra().attempts.iter().map(|one| attempt(one, &view.hosts)).collect();
    let tries = tries.iter().map(|JobView { job, hosts, .. }| v0::JobTry {
        id: job.id.to_string(),
        status: job.status.name().to_owned(),
        scheduled_at: Some(timestamp(job.scheduled_at)),
        attempts: latest(job).iter().map(|one| attempt(one, hosts)).collect(),
    });
    v0::ListJobAttemptsResponse {
        attempts,
        total: job.extra().attempt_count,
        tries: tries.collect(),
    }
}

/// Returns whether the job's process has ever submitted a job.
fn has_children(job: &Job) -> bool {
    job.extra().children.total > 0
}

fn wait_detail(cause: &WaitReason) -> v0::WaitDetail {
    let detail =
        v0::WaitDetail { kind: reason::wait(cause).to_owned(), ..v0::WaitDetail::default() };
    match cause {
        WaitReason::After(jobs) => {
            v0::WaitDetail { job_ids: jobs.iter().map(ToString::to_string).collect(), ..detail }
        }
        WaitReason::Day(wait) => v0::WaitDetail {
            action: wait.awaited.action.to_string(),
            until: wait.times_out_at.map(timestamp),
            ..detail
        },
        WaitReason::Approval { until } => v0::WaitDetail { until: until.map(timestamp), ..detail },
        WaitReason::Maintenance(by) => {
            v0::WaitDetail { maintenance: Some(api::hold(by)), ..detail }
        }
        WaitReason::NotDue(at) => v0::WaitDetail { until: Some(timestamp(*at)), ..detail },
        WaitReason::NoWorkerOffers(action)
        | WaitReason::Dedicated(action)
        | WaitReason::Paused(action) => v0::WaitDetail { action: action.into(), ..detail },
        WaitReason::Refused { action, worker, .. } => {
            v0::WaitDetail { action: action.into(), worker_ids: vec![worker.to_string()], ..detail }
        }
        WaitReason::NoWorkerHas(need) => {
            v0::WaitDetail { capacity_map: Some(amounts(need)), ..detail }
        }
        WaitReason::CapacityInUse { need, by } => v0::WaitDetail {
            capacity_map: Some(amounts(need)),
            job_ids: by.iter().map(ToString::to_string).collect(),
            ..detail
        },
        WaitReason::Reserved { by } => {
            v0::WaitDetail { job_ids: by.iter().map(ToString::to_string).collect(), ..detail }
        }
        WaitReason::Draining(workers)
        | WaitReason::Full(workers)
        | WaitReason::Saturated { workers, .. } => v0::WaitDetail {
            worker_ids: workers.iter().map(ToString::to_string).collect(),
            ..detail
        },
        WaitReason::Limit { of, max_running } => {
            v0::WaitDetail { max_running: Some(*max_running), ..with_limit(of, detail) }
        }
        WaitReason::Key { of, key, wait } => {
            queue::key_wait(wait, v0::WaitDetail { key: key.clone(), ..with_limit(of, detail) })
        }
        WaitReason::Rate { of, until } => {
            v0::WaitDetail { until: Some(timestamp(*until)), ..with_limit(of, detail) }
        }
        WaitReason::Label { selector, missing } => v0::WaitDetail {
            r#where: selector.to_string(),
            label: missing.clone().unwrap_or_default(),
            ..detail
        },
        WaitReason::Worker { id, .. } => {
            v0::WaitDetail { worker_ids: vec![id.to_string()], ..detail }
        }
        WaitReason::Memory | WaitReason::Team(_) | WaitReason::Soon => detail,
    }
}

/// Adds the shared limit or the action that `of` refers to.
fn with_limit(key: &RuleKey, detail: v0::WaitDetail) -> v0::WaitDetail {
    match key {
        RuleKey::Pool(name) => v0::WaitDetail { limit: name.clone(), ..detail },
        RuleKey::Limits(action) => v0::WaitDetail { action: action.into(), ..detail },
        RuleKey::Notifier(_)
        | RuleKey::Default(_)
        | RuleKey::Alerts(_)
        | RuleKey::Exclusive(_)
        | RuleKey::RenamedFrom(_)
        | RuleKey::Team(_)
        | RuleKey::Owner(_)
        | RuleKey::Cluster => detail,
    }
}

fn attempt(attempt: &Attempt, hosts: &Hosts) -> v0::Attempt {
    let end = attempt.end.as_ref().map(|(_, end)| end);
    v0::Attempt {
        number: attempt.number,
        worker_id: attempt.worker.to_string(),
        worker_host: hosts.get(attempt),
        lease: attempt.lease.0,
        disconnect_timeout: attempt
            .traits
            .disconnect_timeout
            .map_or_default(stint_core::Span::in_seconds),
        started_at: Some(timestamp(attempt.started_at)),
        ended_at: attempt.end.as_ref().map(|(at, _)| timestamp(*at)),
        end: end.map_or("", reason::name).to_owned(),
        exit_code: end.and_then(reason::exit_code),
        signal: end.and_then(reason::signal),
        reason: end.map_or_else(String::new, |end| reason::describe(end).into_owned()),
        cpu_seconds: attempt.usage.map(run_stats::cpu_seconds),
        peak_memory_bytes: attempt.usage.and_then(run_stats::peak_memory_bytes),
        read_bytes: attempt.usage.map(|usage| usage.read_bytes),
        written_bytes: attempt.usage.map(|usage| usage.written_bytes),
    }
}

pub(crate) fn lines(page: Page) -> v0::GetJobLogsResponse {
    let lines = page.into_iter().map(|(line_num, line, at)| v0::LogLine {
        at: at.map(timestamp),
        source: source(line.stream).to_owned(),
        data: line.text,
        line_num,
    });
    v0::GetJobLogsResponse { lines: lines.collect() }
}

pub(crate) fn message(message: &api::Message) -> v0::WatchResponse {
    let (mut job_message, mut worker_message, mut cron_message, mut tick_message) =
        (None, None, None, None);
    match &message.subject {
        Subject::Name => {}
        Subject::Job(view) => job_message = Some(job(view)),
        Subject::Worker(found) => worker_message = Some(worker(found)),
        Subject::Cron(found, next_run) => {
            cron_message = Some(cron(&CronRuns::of(Arc::clone(found), *next_run)));
        }
        Subject::Tick(record) => tick_message = Some(tick(record, None)),
    }
    v0::WatchResponse {
        index: message.position.index,
        number: message.position.number,
        next: message.next,
        at: Some(timestamp(message.at)),
        kind: message.kind.to_owned(),
        name: message.name.clone(),
        job: job_message,
        worker: worker_message,
        cron: cron_message,
        tick: tick_message,
        cron_name: message.cron_name.clone().unwrap_or_default().into(),
    }
}

#[cfg(test)]
mod tests;
