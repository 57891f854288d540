//! The job details view: fields, attempts and children.

use std::time::SystemTime;

use stint_client::v0::{Attempt, Job};

use super::tone_of;
use crate::cells::Tone;
use crate::data::Detail;
use crate::text;

/// Returns the lines of the view.
pub(crate) fn lines(detail: &Detail, now: SystemTime) -> Vec<(String, Tone)> {
    let job = &detail.job;
    let mut lines = Vec::new();
    let mut add_row = |name: &str, value: String, tone: Tone| {
        if !value.is_empty() {
            lines.push((format!("{name:<15}{value}"), tone));
        }
    };
    let time = |at: Option<&stint_client::Timestamp>| {
        at.map_or_else(String::new, |at| format!("{at}  ({})", text::age(Some(at), now)))
    };
    add_row("job", text::plain(&job.id), Tone::Plain);
    add_row("action", text::plain(&job.action), Tone::Plain);
    add_row("status", text::plain(&job.status), tone_of(&job.status));
    add_row("wait reason", text::plain(&job.wait_reason), Tone::Warn);
    add_row("end reason", text::plain(&job.end_reason), Tone::Plain);
    add_row("worker", text::plain(&job.worker_id), Tone::Plain);
    add_row("where", text::plain(&job.r#where), Tone::Plain);
    add_row("prefer", text::plain(&job.prefer), Tone::Plain);
    add_row("only on", text::plain(&job.pinned_worker_id), Tone::Plain);
    add_row("scheduled", time(job.scheduled_at.as_ref()), Tone::Plain);
    add_row("updated", time(job.last_updated.as_ref()), Tone::Plain);
    add_row("expires", time(job.expires_at.as_ref()), Tone::Plain);
    add_row("priority", job.priority.to_string(), Tone::Plain);
    if job.retries_total > 0 {
        add_row(
            "retries left",
            format!("{} of {}", job.retries_left, job.retries_total),
            Tone::Plain,
        );
    }
    if job.retry_from_id != job.id {
        add_row("retry of", text::plain(&job.retry_from_id), Tone::Plain);
    }
    add_row("retried by", text::plain(&job.retried_by_id), Tone::Plain);
    add_row("parent", text::plain(&job.parent_id), Tone::Plain);
    add_row("cron", text::plain(&job.cron_id), Tone::Plain);
    add_row("unique key", text::plain(&job.unique_key), Tone::Plain);
    add_row("deadline", text::plain(&job.deadline), Tone::Plain);
    add_row("stop timeout", text::plain(&job.stop_timeout), Tone::Plain);
    if let Some(capacity) = &job.capacity_map {
        add_row("capacity", text::amounts(&capacity.entries), Tone::Plain);
    }
    for (name, value) in job.parameters.iter().flat_map(|map| &map.entries) {
        add_row(
            "parameter",
            format!("{} = {}", text::plain(name), text::plain(value)),
            Tone::Plain,
        );
    }
    if let Some(large) = &job.result_reference {
        add_row(
            "result",
            format!("{} bytes in {}", large.bytes, text::plain(&large.location)),
            Tone::Plain,
        );
    }
    let name = if job.status == "error" { "failed with" } else { "result" };
    for (number, line) in job.result().lines().enumerate() {
        add_row(if number == 0 { name } else { "" }, text::plain(line), Tone::Plain);
    }
    add_row(
        "output",
        format!("{} (press l to follow)", text::counted(job.line_count, "line")),
        Tone::Plain,
    );
    lines.push((String::new(), Tone::Plain));
    lines.extend(attempts(job, now));
    lines.extend(children(detail, now));
    lines
}

fn attempts(job: &Job, now: SystemTime) -> Vec<(String, Tone)> {
    if job.attempts.is_empty() {
        return vec![("no attempts yet".to_owned(), Tone::Faint)];
    }
    let head = format!(
        "{:<5}{:<14}{:<9}{:<9}{:<16}{}",
        "RUN", "WORKER", "STARTED", "TOOK", "END", "REASON"
    );
    let mut lines = vec![(head, Tone::Faint)];
    lines.extend(job.attempts.iter().rev().map(|attempt| run(attempt, now)));
    lines
}

fn run(attempt: &Attempt, now: SystemTime) -> (String, Tone) {
    let (began, ended) = (attempt.started_at.as_ref(), attempt.ended_at.as_ref());
    let is_running = attempt.end.is_empty();
    let lasted = if is_running { text::age(began, now) } else { text::between(began, ended) };
    let end = if is_running { "running" } else { &attempt.end };
    let code = attempt.exit_code.map_or_else(String::new, |code| format!(" {code}"));
    let tone = match end {
        "running" => Tone::Good,
        "exited" if attempt.exit_code == Some(0) => Tone::Plain,
        _ => Tone::Bad,
    };
    let text = format!(
        "{:<5}{:<14}{:<9}{:<9}{:<16}{}",
        attempt.number,
        text::plain(&attempt.worker_id),
        text::age(began, now),
        lasted,
        format!("{}{code}", text::plain(end)),
        text::plain(&attempt.reason),
    );
    (text, tone)
}

fn children(detail: &Detail, now: SystemTime) -> Vec<(String, Tone)> {
    let job = &detail.job;
    let Some(left) = job.children_left else { return Vec::new() };
    let failed = job.children_failed.unwrap_or_default();
    let mut lines = vec![
        (String::new(), Tone::Plain),
        (format!("CHILDREN       {left} unfinished, {failed} failed"), Tone::Faint),
    ];
    lines.extend(detail.children.iter().map(|child| {
        let age = text::age(child.scheduled_at.as_ref(), now);
        let text = format!(
            "{:<38}{:<15}{:<15}{age}",
            text::plain(&child.id),
            text::plain(&child.action),
            text::plain(&child.status)
        );
        (text, tone_of(&child.status))
    }));
    lines
}
