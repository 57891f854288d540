//! The table of `stint queue list`.

use std::time::{Duration, SystemTime};

use stint_client::v0;
use stint_text::in_two_units;
use stint_top::or_dash;

use super::{at, held};
use crate::print::{plain, table_of};

/// Formats queues. Scripts get all columns, and people a narrower table.
pub(crate) fn queues(queues: &[v0::Queue], is_for_people: bool) -> String {
    let (table, mut keys) =
        (figures(queues, is_for_people), queues.iter().flat_map(|it| &it.keys).peekable());
    if keys.peek().is_none() {
        return table;
    }
    let rows = keys.map(|it| {
        [or_dash(&it.key), it.due.to_string(), it.running.to_string(), or_dash(&it.limited_by)]
    });
    format!("{}\n\n{}", table.trim_end(), table_of(&["key", "due", "running", "limited by"], rows))
}

fn figures(queues: &[v0::Queue], is_for_people: bool) -> String {
    if is_for_people {
        let head = [
            "action",
            "due",
            "running",
            "scheduled",
            "failed",
            "age",
            "in/min",
            "out/min",
            "empty in",
            "limited by",
        ];
        return table_of(&head, queues.iter().map(summary));
    }
    let head = [
        "action",
        "due",
        "running",
        "scheduled",
        "oldest due",
        "paused",
        "by",
        "reason",
        "failed",
        "age",
        "in/min",
        "out/min",
        "empty in",
        "limited by",
    ];
    let rows = queues.iter().map(|queue| {
        let [action, due, running, scheduled, failed, age, added, ended, empty, limit] =
            summary(queue);
        let [oldest, paused] = [&queue.oldest_due, &queue.paused_at].map(|time| at(time.as_ref()));
        let [by, reason] = [&queue.paused_by, &queue.pause_reason].map(|text| or_dash(text));
        [
            action, due, running, scheduled, oldest, paused, by, reason, failed, age, added, ended,
            empty, limit,
        ]
    });
    table_of(&head, rows)
}

fn summary(queue: &v0::Queue) -> [String; 10] {
    let oldest = queue.oldest_due.and_then(|at| SystemTime::try_from(at).ok());
    let age = oldest.map(|at| in_two_units(at.elapsed().unwrap_or_default()));
    let empty_in = match queue.empty_in_seconds {
        Some(seconds) => in_two_units(Duration::from_secs(seconds)),
        None if queue.due > 0 => "unknown".to_owned(),
        None => "-".to_owned(),
    };
    [
        plain(&queue.action),
        queue.due.to_string(),
        queue.running.to_string(),
        queue.scheduled.to_string(),
        queue.unresolved.to_string(),
        or_dash(&age.unwrap_or_default()),
        queue.arrivals_per_minute.to_string(),
        queue.completions_per_minute.to_string(),
        empty_in,
        or_dash(&limit(queue)),
    ]
}

fn limit(queue: &v0::Queue) -> String {
    let hold = held(queue.maintenance.as_ref());
    if !queue.paused {
        return if hold.is_empty() { queue.limited_by.clone() } else { hold };
    }
    let part = |before: &str, text: &str| {
        if text.is_empty() { String::new() } else { format!("{before}{text}") }
    };
    let (by, reason) = (part(" by ", &queue.paused_by), part(": ", &queue.pause_reason));
    format!("paused{by}{reason}{}", part("; ", &hold))
}
