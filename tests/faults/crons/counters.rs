//! Compares a cron's counters with its jobs: every decided tick is either one job or counted as skipped.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use stint_checkers::check_count;
use stint_core::Timestamp;

use crate::support::records::parse_time;
use crate::support::{Cluster, wait_for};

/// Creates a cron that ticks every second, and returns the response.
pub(crate) fn put_every_second(cluster: &Cluster, action: &str, missed: &str) -> Value {
    put(cluster, &json!({"action": action, "schedule": "@every 1s", "missed": missed}))
}

pub(super) fn put(cluster: &Cluster, cron: &Value) -> Value {
    cluster.post_until(0, "/api/v0/crons", &cron.to_string(), 202).json()
}

/// Waits until the counters of an every-second cron match its jobs. `first` is the response to its creation.
/// Two jobs for one tick fail immediately.
pub(crate) fn assert_each_tick_once(cluster: &Cluster, first: &Value) {
    let action = first["action"].as_str().expect("not a string");
    let first_tick = first_tick(first);
    wait_for("each tick to be accounted for", || {
        let cron = cluster.get(0, &format!("/api/v0/crons/{action}"))?.json();
        let ticks = ticks_of(cluster, first)?;
        check_counters(&cron, first_tick, &ticks)
            .map_err(|violation| format!("{violation}: {cron}"))
    });
}

/// Returns the first tick of an every-second cron.
fn first_tick(cron: &Value) -> Timestamp {
    Timestamp::from_ms(
        parse_time(&cron["nextRun"]).expect("invalid time").as_ms() - 1_000 * decided(cron),
    )
}

/// Returns the number of ticks before a cron's next run. The first ticks may precede the response to its
/// creation.
pub(super) fn decided(cron: &Value) -> u64 {
    let (fired, skipped) = counts(cron);
    fired + skipped
}

fn counts(cron: &Value) -> (u64, u64) {
    let skips = cron["skipped"].as_object().into_iter().flatten();
    let skipped = skips.filter_map(|(_, count)| count.as_u64()).sum();
    (cron["fired"].as_u64().unwrap_or(0), skipped)
}

/// Checks the counters of an every-second cron against the ticks of its jobs, starting at `first`.
pub(super) fn check_counters(
    cron: &Value,
    first: Timestamp,
    jobs: &BTreeSet<Timestamp>,
) -> Result<(), String> {
    let last = parse_time(&cron["lastTick"]).ok_or("the cron has not ticked")?;
    check_count((first, last), counts(cron), jobs.iter().copied())
}

/// Returns the ticks of a cron's jobs, and asserts that no tick has two.
pub(super) fn ticks_of(cluster: &Cluster, cron: &Value) -> Result<BTreeSet<Timestamp>, String> {
    let cron = cron["id"].as_str().expect("no ID");
    let mut ticks = BTreeSet::new();
    for job in cluster.list(0, &format!("cron={cron}"))? {
        // A retry has the same tick as the original job.
        if job["retryFromID"] == job["id"] {
            let tick = parse_time(&job["cronTick"]).expect("no cron tick");
            assert!(ticks.insert(tick), "two jobs for one tick, one of them is {job}");
        }
    }
    Ok(ticks)
}
