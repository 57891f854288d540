//! Formats results as human-readable tables.

use std::collections::BTreeMap;

use stint_client::{Timestamp, v0};
use stint_console::local;
use stint_console::print::table::{bare, new, text};
use stint_top::{Field, WorkerNames, full_worker_name, job_fields, or_dash, worker_host};

use super::{plain, table_of};
use crate::limits::{AUDIT_OBJECT_CHARS_SHOWN, RESULT_LINE_CHARS_SHOWN, RESULT_LINES_SHOWN};

mod action;
mod cluster;
mod configuration;
mod cron;
mod jobs;
mod queues;

pub(crate) use action::{action, actions};
pub(super) use cluster::{cluster, statistics};
pub(crate) use configuration::{action_config, action_configs, settings};
pub(crate) use cron::{cron, crons, preview, ticks};
pub(super) use jobs::{Destination, format_duration, jobs};
pub(super) use queues::queues;

pub(crate) fn tokens(tokens: &[v0::Token]) -> String {
    let rows = tokens.iter().map(|token| {
        [
            plain(&token.id),
            plain(&token.user),
            plain(&rights(&token.role, &token.teams, &token.actions)),
            at(token.created_at.as_ref()),
            token.expires_at.as_ref().map_or_else(|| "never".to_owned(), |end| at(Some(end))),
            plain(&token.description),
        ]
    });
    table_of(&["id", "user", "role", "created", "expires", "description"], rows)
}

/// Describes a token's role in the cluster, its roles in teams, and its actions.
fn rights(role: &str, teams: &BTreeMap<String, String>, actions: &[String]) -> String {
    let role = (!role.is_empty()).then(|| role.to_owned());
    let teams = teams.iter().map(|(team, role)| format!("{role} in {team}"));
    let actions = actions.iter().map(|action| format!("submits {action}"));
    role.into_iter().chain(teams).chain(actions).collect::<Vec<_>>().join(", ")
}

pub(crate) fn caller(caller: &v0::Caller) -> String {
    if caller.token_id.is_empty() {
        return "the cluster is open: no token is required".to_owned();
    }
    let row = [
        plain(&caller.user),
        plain(&rights(&caller.role, &caller.teams, &caller.actions)),
        caller.expires_at.as_ref().map_or_else(|| "never".to_owned(), |end| at(Some(end))),
        plain(&caller.token_id),
    ];
    table_of(&["user", "role", "expires", "token"], [row])
}

pub(crate) fn audit(records: &[v0::AuditRecord]) -> String {
    let rows = records.iter().map(|record| {
        [
            at(record.at.as_ref()),
            or_dash(&record.user),
            plain(&record.operation),
            jobs::truncate(&or_dash(&record.object), AUDIT_OBJECT_CHARS_SHOWN),
            plain(&record.result),
            plain(&record.remote),
            plain(&record.request_id),
        ]
    });
    table_of(&["at", "user", "operation", "object", "result", "from", "request"], rows)
}

/// Formats one row for each field that is set.
fn details<'a>(fields: impl IntoIterator<Item = (&'static str, Field<'a>)>) -> String {
    let mut table = bare();
    for (label, field) in fields {
        let values = match field {
            Field::Text(text) => vec![text],
            Field::Time(time) => time.into_iter().map(local::full).collect(),
            Field::Amounts(all) => all.into_iter().map(amounts).collect(),
            Field::Parameters(all) => all.into_iter().flat_map(pairs).collect(),
        };
        let values = values.into_iter().filter(|value| !value.is_empty());
        table.add_rows(values.map(|value| [label.to_owned(), value]));
    }
    text(&table)
}

/// Formats each parameter as `name=value`.
fn pairs(parameters: &BTreeMap<String, String>) -> impl Iterator<Item = String> {
    parameters.iter().map(|(name, value)| plain(&format!("{name}={value}")))
}

pub(super) fn job(job: &v0::Job) -> String {
    let label = if job.status == "error" { "failed with" } else { "result" };
    let head = details(job_fields(job).into_iter().chain([(label, Field::Text(result(job)))]));
    if job.attempts.is_empty() {
        head
    } else {
        format!("{head}\n\n{}", attempts(&job.attempts, true))
    }
}

/// Returns the last lines of a job's result, or the location of its result file.
fn result(job: &v0::Job) -> String {
    if let Some(file) = &job.result_reference {
        return format!("{} bytes in {}", file.bytes, plain(&file.location));
    }
    let lines: Vec<_> = job.result().lines().collect();
    let (left_out, last) = lines.split_at(lines.len().saturating_sub(RESULT_LINES_SHOWN));
    let mut shown: Vec<String> =
        last.iter().map(|line| line.chars().take(RESULT_LINE_CHARS_SHOWN).collect()).collect();
    if !left_out.is_empty() || shown != last {
        shown.push(format!("(full result: stint job result {})", job.id));
    }
    shown.iter().map(|line| plain(&line.replace('\t', "    "))).collect::<Vec<_>>().join("\n")
}

/// Formats attempts. Scripts get the workers' IDs, and people their names.
pub(super) fn attempts(attempts: &[v0::Attempt], has_names: bool) -> String {
    let names = WorkerNames::new(
        attempts.iter().map(|it| (it.worker_host.as_str(), it.worker_id.as_str())),
    );
    let rows = attempts.iter().map(|attempt| {
        [
            attempt.number.to_string(),
            names.name(if has_names { &attempt.worker_host } else { "" }, &attempt.worker_id),
            attempt.lease.to_string(),
            at(attempt.started_at.as_ref()),
            at(attempt.ended_at.as_ref()),
            or_dash(&attempt.end),
            plain(&attempt.reason),
        ]
    });
    table_of(&["attempt", "worker", "lease", "started", "ended", "end", "reason"], rows)
}

/// Formats the tries of a piece of work, each with its last attempt.
pub(super) fn tries(tries: &[v0::JobTry]) -> String {
    let rows = tries.iter().map(|one| {
        let last = one.attempts.last();
        [
            plain(&one.id),
            plain(&one.status),
            at(one.scheduled_at.as_ref()),
            at(last.and_then(|it| it.started_at.as_ref())),
            at(last.and_then(|it| it.ended_at.as_ref())),
            or_dash(last.map_or("", |it| &it.reason)),
        ]
    });
    table_of(&["try", "status", "scheduled", "started", "ended", "reason"], rows)
}

/// Formats workers. Only people get the first column, with the names, because scripts expect the ID there.
pub(super) fn workers(workers: &[v0::Worker], has_names: bool) -> String {
    let names = WorkerNames::of_workers(workers);
    let mut head = Vec::from_iter(has_names.then_some("worker"));
    head.extend([
        "id",
        "status",
        "running",
        "capacity",
        "in use",
        "lease until",
        "actions",
        "kind",
        "version",
        "labels",
        "fencing",
    ]);
    let mut table = new(&head);
    for worker in workers {
        let capacity = |map: &Option<v0::CapacityMap>| {
            map.as_ref().map_or("-".to_owned(), |map| amounts(&map.entries))
        };
        let mut row =
            Vec::from_iter(has_names.then(|| names.name(worker_host(worker), &worker.id)));
        row.extend([
            plain(&worker.id),
            worker_status(worker),
            worker.running.to_string(),
            capacity(&worker.capacity_map),
            capacity(&worker.capacity_in_use),
            at(worker.heartbeat_expiration.as_ref()),
            worker_actions(worker),
            or_dash(&worker.kind),
            or_dash(&worker.version),
            labels(worker),
            or_dash(&worker.fencing),
        ]);
        table.add_row(row);
    }
    text(&table)
}

/// Lists the worker's own actions, then the declared ones that it runs.
fn worker_actions(worker: &v0::Worker) -> String {
    let names = worker.actions.iter().chain(&worker.declared_actions).map(String::as_str);
    let more = worker.has_more_declared_actions.then_some("...");
    or_dash(&names.chain(more).collect::<Vec<_>>().join(","))
}

fn labels(worker: &v0::Worker) -> String {
    let labels = worker.labels.iter().map(|(name, value)| {
        if value.is_empty() { name.clone() } else { format!("{name}={value}") }
    });
    or_dash(&labels.collect::<Vec<_>>().join(","))
}

/// Formats a worker's capacity and usage, one name per line.
pub(crate) fn capacity(worker: &v0::Worker) -> String {
    let amounts = |map: &Option<v0::CapacityMap>| map.clone().unwrap_or_default().entries;
    let (has, in_use) = (amounts(&worker.capacity_map), amounts(&worker.capacity_in_use));
    if has.is_empty() {
        return format!(
            "worker {} has no capacity: it only runs jobs that need none",
            full_worker_name(worker_host(worker), &worker.id)
        );
    }
    let rows = has.iter().map(|(name, amount)| {
        [plain(name), amount.to_string(), in_use.get(name).unwrap_or(&0).to_string()]
    });
    table_of(&["name", "capacity", "in use"], rows)
}

/// Returns the worker's status, including whether it is draining or revoked.
fn worker_status(worker: &v0::Worker) -> String {
    if worker.revoked {
        return "revoked".to_owned();
    }
    let status = plain(&worker.status);
    match (worker.draining, worker.drain_stops_at.as_ref()) {
        (false, _) => status,
        (true, None) => format!("{status}, draining"),
        (true, Some(end)) => format!("{status}, draining until {}", at(Some(end))),
    }
}

/// Formats an event as one line: log index, time, kind and subject.
pub(super) fn event(event: &v0::WatchResponse) -> String {
    let job =
        event.job.as_ref().map(|job| format!("{} {} {}", job.action, job.status, job.worker_id));
    let worker = event.worker.as_ref().map(|worker| worker.status.clone());
    let cron = event.cron.as_ref().map(|cron| format!("{} {}", cron.schedule, cron.time_zone));
    let tick = event.tick.as_ref().map(cron::tick);
    let more = job.or(worker).or(cron).or(tick).unwrap_or_default();
    let line = format!(
        "{} {} {} {} {}",
        event.index,
        at(event.at.as_ref()),
        event.kind,
        or_dash([event.name.as_str(), &event.cron_name].join(" ").trim_end()),
        plain(&more),
    );
    line.trim_end().to_owned()
}

fn amounts(map: &BTreeMap<String, i64>) -> String {
    let shown: Vec<_> = map.iter().map(|(name, n)| format!("{}={n}", plain(name))).collect();
    or_dash(&shown.join(","))
}

/// Says who holds work, why, and until when. It is empty without maintenance.
pub(crate) fn held(hold: Option<&v0::Hold>) -> String {
    hold.map_or_default(|hold| stint_top::held(hold, &at(hold.until.as_ref())))
}

pub(crate) fn at(time: Option<&Timestamp>) -> String {
    time.map_or("-".to_owned(), local::full)
}
