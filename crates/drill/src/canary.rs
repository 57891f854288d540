//! Declares and removes the canaries' action.
//!
//! Each drill has its own action and set, so it touches nothing else and several can run at once. A killed drill cannot
//! clean up. Its schedule therefore covers only the drill's hours, and its name holds the time after which the next
//! drill removes it.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;
use serde_json::json;
use stint_client::{Client, Error, v0};

use crate::evidence::{TICK_NAME, ms};
use crate::limits::{BEAT_MS, RUNNING_MAX, TICK_SECONDS};
use crate::options::Options;
use crate::witness::Witness;

const PREFIX: &str = "stint-drill-";

/// The action of one drill. Times are Unix seconds by the cluster's clock.
pub(crate) struct Canaries {
    pub(crate) action: String,
    pub(crate) created: i64,
    pub(crate) expires: i64,
}

impl Canaries {
    pub(crate) fn new(created: i64, lifetime: Duration, random: u16) -> Self {
        let expires = created + ms(lifetime) / 1_000;
        Self { action: format!("{PREFIX}{expires:x}-{random:04x}"), created, expires }
    }

    pub(crate) fn declaration(&self, options: &Options, witness: &Witness) -> v0::DeclareRequest {
        // A JSON string is also a TOML string.
        let text = format!(
            r#"set = "{action}"
[actions.{action}]
description = "A temporary canary of `stint cluster drill`."
shell = {script}
environment = {{ DRILL_HOST = {host}, DRILL_PORT = "{port}", DRILL_KEY = "{key}" }}
parameters.beats = {{ minimum = 0, default = "0" }}
parameters.name = {{ default = "{TICK_NAME}" }}
where = {selector}
prefer = "spread"
disconnect_timeout = "0s"
max_running = {RUNNING_MAX}
{concurrency}
schedules = [{{ schedule = "{schedule}", missed = "all" }}]
"#,
            action = self.action,
            script = json!(include_str!("canary.sh")),
            host = json!(witness.host),
            port = witness.port,
            key = witness.key,
            selector = json!(options.selector.as_deref().unwrap_or_default()),
            concurrency = if options.shares_processes {
                format!("concurrency = {RUNNING_MAX}")
            } else {
                String::new()
            },
            schedule = self.schedule(),
        );
        v0::DeclareRequest { text, ..Default::default() }
    }

    fn schedule(&self) -> String {
        let field = |of: fn(DateTime) -> i8| {
            let hours = self.created / 3_600..=self.expires / 3_600;
            let times = hours.filter_map(|hour| Timestamp::from_second(hour * 3_600).ok());
            let values: BTreeSet<_> = times.map(|time| of(Offset::UTC.to_datetime(time))).collect();
            values.iter().map(i8::to_string).collect::<Vec<_>>().join(",")
        };
        let [hours, days, months] = [DateTime::hour, DateTime::day, DateTime::month].map(field);
        format!("*/{TICK_SECONDS} * {hours} {days} {months} *")
    }

    /// Returns the submission of a canary that sleeps for `length`. Each name stands for one job.
    pub(crate) fn job(&self, name: &str, length: Duration) -> v0::SubmitJobRequest {
        let beats = (ms(length) / BEAT_MS).to_string();
        let entries = [("name".to_owned(), name.to_owned()), ("beats".to_owned(), beats)].into();
        v0::SubmitJobRequest {
            action: self.action.clone(),
            parameters: Some(v0::StringMap { entries }),
            idempotency_key: format!("{}-{name}", self.action),
            ..Default::default()
        }
    }

    /// Returns whether a schedule is left over from a killed drill.
    pub(crate) fn is_abandoned(&self, cron: &v0::Cron) -> bool {
        let parts = cron.action.strip_prefix(PREFIX).and_then(|rest| rest.split_once('-'));
        let Some((expires, random)) = parts else { return false };
        cron.set == cron.action
            && (expires.len(), random.len()) == (8, 4)
            && i64::from_str_radix(expires, 16).is_ok_and(|expires| expires < self.created)
    }
}

/// Removes a drill's action and schedule, and then deletes its jobs.
pub(crate) async fn remove(client: &Client, action: &str) -> Result<(), Error> {
    let text = format!("set = \"{action}\"");
    client.declare(v0::DeclareRequest { text, prune: true, ..Default::default() }).await?;
    let mut request = v0::BulkJobsRequest {
        operation: "delete".to_owned(),
        filter: Some(v0::JobFilter { action: action.to_owned(), ..Default::default() }),
        ..Default::default()
    };
    loop {
        request.next = client.bulk_jobs(request.clone()).await?.next;
        if request.next.is_empty() {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-12-31T23:50:00Z.
    const NOW: i64 = 1_798_761_000;

    #[test]
    fn schedule_covers_only_the_hours_of_the_drill() {
        let schedule = |minutes| Canaries::new(NOW, Duration::from_mins(minutes), 0).schedule();
        assert_eq!(schedule(5), "*/2 * 23 31 12 *");
        assert_eq!(schedule(20), "*/2 * 0,23 1,31 1,12 *");
    }

    #[test]
    fn only_expired_drills_are_abandoned() {
        let at = |created| Canaries::new(created, Duration::from_mins(1), 7);
        let is_abandoned = |action: &str, set: &str| {
            let cron = v0::Cron { action: action.into(), set: set.into(), ..Default::default() };
            at(NOW).is_abandoned(&cron)
        };
        let [expired, running] = [at(NOW - 61).action, at(NOW - 59).action];
        assert!(is_abandoned(&expired, &expired));
        assert!(!is_abandoned(&running, &running));
        assert!(!is_abandoned(&expired, "shop"));
        assert!(!is_abandoned("stint-drill-db-test", "stint-drill-db-test"));
    }
}
