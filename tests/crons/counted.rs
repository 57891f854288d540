//! A cron's own count against its jobs: each tick up to the last one that was decided is one job, or
//! was counted as none.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use stint_core::Timestamp;
use stint_promises::check_count;

use crate::harness::records::time;
use crate::harness::{Cluster, wait_for};

/// Puts a cron that ticks every second, and gives the answer.
pub(crate) fn put_every_second(cluster: &Cluster, action: &str, missed: &str) -> Value {
    put(cluster, &json!({"action": action, "schedule": "@every 1s", "missed": missed}))
}

pub(super) fn put(cluster: &Cluster, cron: &Value) -> Value {
    wait_for("a cron to be put", || {
        let answer = cluster.post(0, "/api/v0/crons", &cron.to_string())?;
        if answer.status == 202 { Ok(answer.json()) } else { Err(format!("{answer:?}")) }
    })
}

/// Waits until the count is right for a cron of every second, which was this when it was put. Two
/// jobs of one tick are a failure at once.
pub(crate) fn has_each_tick_once(cluster: &Cluster, first: &Value) {
    let action = first["action"].as_str().expect("a text");
    let first_tick = first_tick(first);
    wait_for("each tick to be one job or a reason", || {
        let cron = cluster.get(0, &format!("/api/v0/crons/{action}"))?.json();
        let ticks = ticks_of(cluster, first)?;
        count_of(&cron, first_tick, &ticks).map_err(|wrong| format!("{wrong}: {cron}"))
    });
}

/// Of a cron of every second.
fn first_tick(cron: &Value) -> Timestamp {
    Timestamp::from_ms(time(&cron["nextRun"]).expect("a time").as_ms() - 1_000 * decided(cron))
}

/// How many ticks lie before a cron's next run. The answer to its put may come after the first ones.
pub(super) fn decided(cron: &Value) -> u64 {
    let (fired, skipped) = counts(cron);
    fired + skipped
}

fn counts(cron: &Value) -> (u64, u64) {
    let skips = cron["skipped"].as_object().into_iter().flatten();
    let skipped = skips.filter_map(|(_, count)| count.as_u64()).sum();
    (cron["fired"].as_u64().unwrap_or(0), skipped)
}

/// Whether a cron of every second has counted well, with these ticks of its jobs, from the first one on.
pub(super) fn count_of(
    cron: &Value,
    first: Timestamp,
    jobs: &BTreeSet<Timestamp>,
) -> Result<(), String> {
    let last = time(&cron["lastTick"]).ok_or("it has not ticked")?;
    check_count((first, last), counts(cron), jobs.iter().copied())
}

/// The ticks of a cron's jobs; each has one.
pub(super) fn ticks_of(cluster: &Cluster, cron: &Value) -> Result<BTreeSet<Timestamp>, String> {
    let cron = cron["id"].as_str().expect("an id");
    let mut ticks = BTreeSet::new();
    for job in cluster.list(0, &format!("cron={cron}"))? {
        // A retry has the tick of the job that it retries.
        if job["retryFromID"] == job["id"] {
            let tick = time(&job["cronTick"]).expect("the tick of its cron");
            assert!(ticks.insert(tick), "one tick has become two jobs, of which one is {job}");
        }
    }
    Ok(ticks)
}
