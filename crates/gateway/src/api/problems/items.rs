//! The parts that the descriptions of problems share.

use stint_core::limits::NAME_BYTES_MAX;
use stint_core::{Job, SENDER_PREFIX, State, Subject, Timestamp, Worker};
use stint_proto::v0::AttentionItem;

use crate::parse::{or_empty, timestamp};

/// Creates an item about `subject`, including the names that clients need to pause or resume it.
pub(super) fn for_subject(state: &State, subject: &Subject, message: &str) -> AttentionItem {
    let (kind, name, cron) = match subject {
        Subject::Action(action) => match action.strip_prefix(SENDER_PREFIX) {
            Some(name) => ("notifier", name, None),
            None => ("action", "", None),
        },
        Subject::Schedule(key) => {
            ("schedule", key.name.as_deref().unwrap_or_default(), state.cron(key))
        }
        Subject::Check(name) => ("check", name.as_str(), None),
        Subject::Condition(_) => ("cluster", "", None),
    };
    let description = match kind {
        "notifier" => format!("the notifier \"{name}\" {message}"),
        _ => format!("{subject} {message}"),
    };
    AttentionItem {
        subject: kind.to_owned(),
        description,
        action: subject.action().unwrap_or_default().to_owned(),
        name: name.to_owned(),
        cron_id: or_empty(cron.map(|cron| cron.id)),
        cron_paused: cron.is_some_and(|cron| cron.is_paused()),
        queue_paused: subject.action().is_some_and(|of| state.queue_of(of).pause.is_some()),
        ..AttentionItem::default()
    }
}

pub(super) fn for_action(state: &State, action: &str, description: &str) -> AttentionItem {
    for_subject(state, &Subject::Action(action.into()), description)
}

/// Creates an item about one job, which is named by its action.
pub(super) fn for_job(state: &State, job: &Job, message: &str) -> AttentionItem {
    AttentionItem {
        count: 1,
        job_id: job.id.to_string(),
        ..for_action(state, &job.spec.action, message)
    }
}

pub(super) fn for_worker(
    worker: &Worker,
    message: &str,
    since: Option<Timestamp>,
) -> AttentionItem {
    AttentionItem {
        subject: "worker".to_owned(),
        description: format!("worker {} {message}", worker.name()),
        since: since.map(timestamp),
        worker_id: worker.id.to_string(),
        ..AttentionItem::default()
    }
}

pub(super) fn for_cluster(description: String) -> AttentionItem {
    AttentionItem { subject: "cluster".to_owned(), description, ..AttentionItem::default() }
}

/// Shortens a name, so that the title of an alert fits its limit.
pub(in crate::api) fn in_title(name: &str) -> &str {
    name.split_at(name.floor_char_boundary(NAME_BYTES_MAX / 2)).0
}

pub(super) fn number(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}
