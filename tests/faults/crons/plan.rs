//! The crons under test, and their due times according to an independent library.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

use croner::parser::{CronParser, Seconds};
use serde_json::json;
use stint_checkers::TickSequence;
use stint_core::Timestamp;
use stint_schedule::Zone;

use super::counters::{decided, put};
use crate::support::cluster::Cluster;
use crate::support::records::unix_ms;

/// The definition of a cron under test.
pub(crate) struct Cron {
    action: String,
    schedule: String,
    zone: Option<&'static str>,
    missed: &'static str,
    window_ms: u64,
    overlap: &'static str,
    jitter_ms: u64,
    /// Duration of each job in seconds.
    run_seconds: u32,
}

/// A cron that the cluster has accepted.
pub(crate) struct CreatedCron {
    pub(crate) action: String,
    pub(crate) id: String,
    pub(crate) window_ms: u64,
    /// The jitter by which each tick is delayed.
    pub(crate) delay_ms: u64,
    first_ms: u64,
    ticks: Ticks,
}

enum Ticks {
    Every(u64),
    Expression(Box<croner::Cron>, Zone),
}

/// Returns 50 different crons, with about four ticks per second in total.
pub(crate) fn crons() -> Vec<Cron> {
    let zones = ["Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "Asia/Kolkata"];
    let schedules: Vec<String> = ["*/2 * * * * *", "1-59/3 * * * * *", "* * * * * *"]
        .map(str::to_owned)
        .into_iter()
        .chain((0..7).map(|n| format!("{n}-59/7 * * * * *")))
        .chain((0..10).map(|n| format!("{n}-59/10 * * * * *")))
        .chain((0..10).map(|n| format!("@every {}s", 7 + 3 * n)))
        .chain((0..8).map(|n| format!("{},{} * * * * *", 3 * n, 3 * n + 30)))
        .chain((0..6).map(|n| format!("{}-{} * * * * *", 10 * n, 10 * n + 1)))
        .chain((0..4).map(|n| format!("{} * * * * *", 11 * n + 5)))
        .chain(["* * * * *".to_owned(), "*/2 * * * *".to_owned()])
        .collect();
    assert_eq!(schedules.len(), 50);
    let make_cron = |(n, schedule): (usize, String)| Cron {
        action: format!("c{n:02}"),
        zone: if schedule.starts_with('@') { None } else { zones.get(n % 7).copied() },
        missed: ["one", "all", "skip"][n % 3],
        window_ms: [10_000, 2_000, 60_000, 0][n / 3 % 4],
        overlap: ["allow", "allow", "skip", "replace"][n % 4],
        jitter_ms: if (10..20).contains(&n) { 3_000 } else { 0 },
        run_seconds: if n % 8 == 7 { 12 } else { 0 },
        schedule,
    };
    schedules.into_iter().enumerate().map(make_cron).collect()
}

/// Renders the actions as TOML. Each run appends its start time to a file named after its job.
pub(crate) fn actions(crons: &[Cron], out: &Path) -> String {
    let mut text = String::new();
    for cron in crons {
        let (action, out, seconds) = (&cron.action, out.display(), cron.run_seconds);
        let trace = format!("date +%s%3N >> {out}/$STINT_ACTION.$STINT_JOB_ID; sleep {seconds}");
        writeln!(
            text,
            "[actions.{action}]\ncommand = [\"/bin/sh\", \"-c\", \"{trace}\"]\n\
             stop_timeout = \"1s\"\n"
        )
        .expect("format failed");
    }
    text
}

impl Cron {
    /// Creates the cron, and derives its first tick from the response.
    pub(crate) fn put(&self, cluster: &Cluster) -> CreatedCron {
        let body = json!({
            "action": self.action, "schedule": self.schedule,
            "timeZone": self.zone, "missed": self.missed, "overlap": self.overlap,
            "missedWindow": format!("{}ms", self.window_ms),
            "jitter": if self.jitter_ms > 0 { format!("{}ms", self.jitter_ms) } else { String::new() },
        });
        let response = put(cluster, &body);
        let next_run = response["nextRun"].as_str().expect("no next run");
        let next_ms = unix_ms(next_run);
        let (ticks, tick_ms) = self.ticks(next_ms);
        let delay_ms = next_ms - tick_ms;
        let first_ms = (0..decided(&response)).fold(tick_ms, |tick_ms, _| ticks.before(tick_ms));
        assert!(delay_ms <= self.jitter_ms, "{}: {next_run} exceeds the jitter", self.schedule);
        let id = response["id"].as_str().expect("no ID").to_owned();
        let (action, window_ms) = (self.action.clone(), self.window_ms);
        CreatedCron { action, id, window_ms, delay_ms, first_ms, ticks }
    }

    /// Returns the tick sequence, and the tick whose job is due at `next_ms`.
    fn ticks(&self, next_ms: u64) -> (Ticks, u64) {
        if let Some(every) = self.schedule.strip_prefix("@every ") {
            let seconds: u64 = every.trim_end_matches('s').parse().expect("invalid number");
            return (Ticks::Every(seconds * 1_000), next_ms);
        }
        let parser = CronParser::builder().seconds(Seconds::Optional).build();
        let cron = parser.parse(&self.schedule).expect("croner rejects the schedule");
        let zone = Zone::named(self.zone.unwrap_or("UTC")).expect("unknown time zone");
        // Find the last tick that jitter can delay to `next_ms`.
        let mut tick = next_tick(&cron, &zone, next_ms - self.jitter_ms - 1);
        loop {
            let later = next_tick(&cron, &zone, tick);
            if later > next_ms {
                return (Ticks::Expression(Box::new(cron), zone), tick);
            }
            tick = later;
        }
    }
}

impl CreatedCron {
    /// Returns the tick sequence from the first tick on.
    pub(crate) fn sequence(&self) -> TickSequence<'_> {
        TickSequence {
            action: self.action.clone(),
            next: Timestamp::from_ms(self.first_ms),
            after: Box::new(|tick| Timestamp::from_ms(self.ticks.after(tick.as_ms()))),
            delay_ms: self.delay_ms,
        }
    }

    /// Returns all ticks that were due by `end_ms`.
    pub(crate) fn due(&self, end_ms: u64) -> BTreeSet<u64> {
        let after = |tick: &u64| Some(self.ticks.after(*tick));
        let ticks = std::iter::successors(Some(self.first_ms), after);
        ticks.take_while(|tick| tick + self.delay_ms <= end_ms).collect()
    }
}

impl Ticks {
    fn after(&self, tick_ms: u64) -> u64 {
        match self {
            Self::Every(ms) => tick_ms + ms,
            Self::Expression(cron, zone) => next_tick(cron, zone, tick_ms),
        }
    }

    fn before(&self, tick_ms: u64) -> u64 {
        match self {
            Self::Every(ms) => tick_ms - ms,
            Self::Expression(cron, zone) => {
                let before = cron.find_previous_occurrence(&at(zone, tick_ms), false);
                u64::try_from(before.expect("no previous tick").timestamp().as_millisecond())
                    .expect("time out of range")
            }
        }
    }
}

fn next_tick(cron: &croner::Cron, zone: &Zone, after_ms: u64) -> u64 {
    let next = cron.find_next_occurrence(&at(zone, after_ms), false).expect("no next run");
    u64::try_from(next.timestamp().as_millisecond()).expect("time out of range")
}

fn at(zone: &Zone, ms: u64) -> jiff::ZonedDateTime {
    let at = jiff::Timestamp::from_millisecond(ms.cast_signed());
    at.expect("invalid time").to_zoned_datetime(zone.rules().clone())
}
