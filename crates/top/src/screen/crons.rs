//! The crons tab.

use std::time::SystemTime;

use stint_client::v0::Cron;

use crate::cells::{Cell, Column, Row, Tone, column, wide};
use crate::data::ClusterData;
use crate::text;

pub(super) const COLUMNS: &[Column] = &[
    column("action", 18),
    column("schedule", 20),
    column("next", 10),
    column("last", 9),
    wide("jobs", 7, 100),
    wide("skips", 6, 100),
    wide("time zone", 16, 120),
    column("result", 0),
];

pub(super) fn rows(data: &ClusterData, now: SystemTime) -> Vec<Row> {
    data.crons
        .iter()
        .map(|cron| {
            let skips: u64 = cron.skipped.values().sum();
            let next = cron.next_run.as_ref();
            let last = cron.last_tick.as_ref();
            Row {
                key: cron.id.clone(),
                cells: vec![
                    Cell::new(text::plain([&*cron.action, &cron.name].join(" ").trim_end())),
                    Cell::new(text::plain(&cron.schedule)),
                    Cell::new(text::age(next, now)).by(text::order(next)),
                    Cell::new(text::age(last, now)).by(text::order(last)),
                    Cell::number(cron.fired),
                    Cell::number(skips).toned(if skips > 0 { Tone::Warn } else { Tone::Plain }),
                    Cell::new(text::plain(if cron.time_zone.is_empty() {
                        "UTC"
                    } else {
                        &cron.time_zone
                    })),
                    result(cron, now),
                ],
            }
        })
        .collect()
}

/// Shows whether the cron is paused, and the outcome of its recent runs.
fn result(cron: &Cron, now: SystemTime) -> Cell {
    let health = cron.health.clone().unwrap_or_default();
    let (ended, tone) = if let Some(since) = &health.failing_since {
        let lasts = text::between(Some(since), Some(&now.into()));
        (format!("{}x failed in {lasts}", health.failures), Tone::Bad)
    } else if health.missing {
        ("missing".to_owned(), Tone::Bad)
    } else {
        let status = health.last_run.map_or_default(|last| text::plain(&last.status));
        (status, if cron.is_paused { Tone::Warn } else { Tone::Plain })
    };
    let paused = if cron.is_paused {
        "paused "
    } else if cron.maintenance.is_some() {
        "held "
    } else {
        ""
    };
    let everywhere = if cron.everywhere { " (everywhere)" } else { "" };
    Cell::new(format!("{paused}{ended}{everywhere}").trim()).toned(tone)
}
