//! The time zone of a Dkron server.
//!
//! A job without `timezone` runs by the server's clock, whose zone is not in the API. The job's `next` run
//! shows the zone's current offset.

use stint_core::Timestamp;
use stint_schedule::Schedule;

use crate::limits::ZONE_SAMPLES_MAX;
use crate::readers::node::Node;
use crate::readers::timing::{self, Dialect};

/// Zones whose offset is not a whole number of hours.
const FRACTIONAL: [&str; 8] = [
    "Asia/Kolkata",
    "Asia/Tehran",
    "Asia/Kabul",
    "Asia/Kathmandu",
    "Asia/Yangon",
    "Australia/Darwin",
    "Australia/Adelaide",
    "America/St_Johns",
];

/// A schedule that uses the server's zone, and its next run as the server computed it.
pub(super) struct Sample {
    schedule: String,
    next_ms: u64,
    /// The offset that `next` was written with.
    offset_hours: i64,
}

impl Sample {
    pub(super) fn of(job: &Node) -> Option<Self> {
        let has = |name| job.get_text(name).is_some_and(|text| !text.is_empty());
        let schedule = super::with_hash(job.get_text("schedule")?, job.get_text("name")?);
        if has("timezone") || has("parent_job") || !uses_a_zone(&schedule) {
            return None;
        }
        // This also accepts an offset without a colon, such as +0900.
        let next = stint_text::parse_time(job.get_text("next")?)?;
        Some(Self {
            schedule: timing::of(&schedule, Dialect::Go, None).ok()?.text,
            next_ms: next.unix_ms,
            offset_hours: next.offset_seconds / 3_600,
        })
    }

    /// Returns whether the schedule has a run at `next` in this zone.
    pub(super) fn fits(&self, zone: Option<&str>) -> bool {
        let before = Timestamp::from_ms(self.next_ms.saturating_sub(1_000));
        let schedule = Schedule::parse(&self.schedule, zone).ok();
        let next = schedule.and_then(|schedule| schedule.next_after(before, before));
        next == Some(Timestamp::from_ms(self.next_ms))
    }
}

/// Returns whether a schedule depends on a time zone that it does not name itself.
pub(super) fn uses_a_zone(schedule: &str) -> bool {
    !schedule.starts_with("@every") && !schedule.contains("TZ=")
}

/// Returns the zone that matches the most jobs' next runs, or `None` for UTC. In a tie the smaller offset
/// wins.
pub(super) fn infer<'a>(jobs: impl Iterator<Item = &'a Node>) -> Option<String> {
    let samples: Vec<_> = jobs.filter_map(Sample::of).take(ZONE_SAMPLES_MAX).collect();
    let written = samples.first()?.offset_hours;
    let hours = [written].into_iter().chain((0..=14).flat_map(|hours| [hours, -hours]));
    // The sign in these names is the opposite of the offset's.
    let whole = hours.map(|hours| (hours != 0).then(|| format!("Etc/GMT{:+}", -hours)));
    let mut best = (0, None);
    for zone in whole.chain(FRACTIONAL.map(|zone| Some(zone.to_owned()))) {
        let count = samples.iter().filter(|sample| sample.fits(zone.as_deref())).count();
        if count > best.0 {
            best = (count, zone);
        }
    }
    best.1
}
