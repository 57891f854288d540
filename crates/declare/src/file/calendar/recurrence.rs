//! Recurrence rules, expanded by `rrule` within a bounded amount of work.
//!
//! A rule repeats a time on the wall clock, and only days matter here. So `rrule` gets wall clock times as if they
//! were in UTC, and never sees a time zone, whose name it might not know.

use icalendar::rrule::{RRule, Tz, Unvalidated};
use jiff::SignedDuration;
use jiff::civil::DateTime;

use super::YEAR_END;
use super::components::Property;
use super::time::{EPOCH, Time};
use crate::limits::{CALENDAR_STEPS_MAX, RULE_TIMES_PER_DAY_MAX};

/// Days that `rrule` searches in about the time that one occurrence takes.
const DAYS_PER_STEP: u64 = 64;

/// The cost of a search that finds nothing: `rrule` gives up after this many periods.
const FAILED_SEARCH_STEPS: u64 = 100_000;

/// The work done for one file so far.
#[derive(Default)]
pub(super) struct Budget {
    steps: u64,
}

impl Budget {
    pub(super) fn spend(&mut self, steps: u64) -> Result<(), String> {
        self.steps += steps;
        if self.steps > CALENDAR_STEPS_MAX {
            return Err(format!(
                "the events take more than {CALENDAR_STEPS_MAX} steps to expand: remove rules that repeat many \
                 times a day or never, end them with UNTIL, or select events with `include` or `exclude`"
            ));
        }
        Ok(())
    }
}

fn parts(rule: &Property) -> impl Iterator<Item = String> {
    let parts = rule.value.split(';').map(|part| part.replace(' ', "").to_ascii_uppercase());
    parts.filter(|part| !part.is_empty() && !part.starts_with("X-"))
}

/// Returns the `UNTIL` of a rule, which the caller converts to the zone of the event.
pub(super) fn until(rule: &Property) -> Result<Option<Time<'_>>, String> {
    parts(rule).find_map(|part| Some(Time::parse(part.strip_prefix("UNTIL=")?, rule))).transpose()
}

/// Calls `visit` with each occurrence from `start` to `until`, in order, for as long as it returns true.
pub(super) fn expand(
    rule: &Property,
    start: DateTime,
    until: Option<DateTime>,
    budget: &mut Budget,
    mut visit: impl FnMut(DateTime, &mut Budget) -> Result<bool, String>,
) -> Result<(), String> {
    let text = parts(rule).filter(|part| !part.starts_with("UNTIL=")).collect::<Vec<_>>().join(";");
    let invalid =
        |error: icalendar::rrule::RRuleError| rule.error(&format!("{:.200}", error.to_string()));
    let parsed: RRule<Unvalidated> = text.parse().map_err(invalid)?;
    if parsed.get_interval() == 0 {
        return Err(rule.error("INTERVAL must be at least 1"));
    }
    // `rrule` holds all occurrences of a period, up to a year, in memory.
    let lists = [parsed.get_by_hour(), parsed.get_by_minute(), parsed.get_by_second()];
    let times = lists.iter().fold(1_usize, |times, list| times.saturating_mul(list.len().max(1)));
    if times > RULE_TIMES_PER_DAY_MAX {
        return Err(rule.error(&format!(
            "BYHOUR, BYMINUTE and BYSECOND give {times} times a day, and the limit is \
             {RULE_TIMES_PER_DAY_MAX}: remove them, since only days count"
        )));
    }
    // It fills that buffer before it returns the first occurrence.
    let buffered = u64::try_from(times - 1).unwrap_or(u64::MAX) * 366;
    budget.spend(buffered).map_err(|why| rule.error(&why))?;
    let mut left = parsed.get_count();
    let first = chrono::DateTime::from_timestamp(start.duration_since(EPOCH).as_secs(), 0)
        .expect("chrono has more years than jiff");
    let set = parsed.build(first.with_timezone(&Tz::UTC)).map_err(invalid)?.limit();
    let mut previous = start;
    for next in &set {
        let next = EPOCH.saturating_add(SignedDuration::from_secs(next.timestamp()));
        let steps =
            1 + next.duration_since(previous).as_hours().unsigned_abs() / 24 / DAYS_PER_STEP;
        budget.spend(steps).map_err(|why| rule.error(&why))?;
        let is_over = next.year() >= YEAR_END || until.is_some_and(|until| next > until);
        if is_over || !visit(next, budget)? {
            return Ok(());
        }
        (previous, left) = (next, left.map(|left| left.saturating_sub(1)));
    }
    if left == Some(0) {
        return Ok(());
    }
    budget.spend(FAILED_SEARCH_STEPS).map_err(|why| rule.error(&why))
}
