//! Converts wall-clock times to instants across clock changes.

use jiff::civil::DateTime;
use jiff::{SignedDuration, Timestamp};

use crate::calendar::{Calendar, second_of_day};
use crate::zone::{Change, Zone};

const SECOND: SignedDuration = SignedDuration::from_secs(1);

/// Returns the first tick after `after`, which is a whole second, and before `end`.
///
/// The search steps from one clock change to the next. Between two changes the offset is constant, so the
/// next matching wall-clock time is the next tick.
pub(crate) fn next_tick(
    calendar: &Calendar,
    zone: &Zone,
    after: Timestamp,
    end: Timestamp,
) -> Option<Timestamp> {
    let mut at = after;
    // Wall-clock times up to this one have been handled. A fixed-time expression fires once per time, so
    // repeated times count as handled. An interval follows the current wall clock.
    let mut over =
        if calendar.is_interval() { zone.local(after) } else { zone.latest_local(after) };
    loop {
        let time = calendar.next(over)?;
        let tick = zone.instant(time, at)?;
        let Some(change) = zone.next_change(at, tick.min(end)) else {
            return (tick < end).then_some(tick);
        };
        if change.to > change.from {
            if time < change.to && fires_after_gap(calendar, time, change) {
                return (change.at < end).then_some(change.at);
            }
            over = over.max(change.to - SECOND);
        } else if calendar.is_interval() {
            over = change.to - SECOND;
        } else {
            over = over.max(change.from - SECOND);
        }
        at = change.at;
    }
}

/// Checks whether skipped times, starting with `first`, produce a tick at the end of the gap.
///
/// They always do for a fixed-time expression. For an interval they do only if some skipped time, shifted by
/// the gap, does not match.
fn fires_after_gap(calendar: &Calendar, first: DateTime, change: Change) -> bool {
    if !calendar.is_interval() {
        return true;
    }
    let gap = change.to.duration_since(change.from);
    let unit = largest_unit(gap);
    let mut skipped = Some(first);
    while let Some(time) = skipped.filter(|&time| time < change.to) {
        if !calendar.contains(time + gap) {
            return true;
        }
        // The shift leaves the fields below `unit` unchanged, so the rest of this unit gives the same answer.
        let into_unit = i64::from(second_of_day(time)) % unit;
        skipped = calendar.next(time + SignedDuration::from_secs(unit - 1 - into_unit));
    }
    false
}

/// Returns the largest of an hour, a minute and a second that divides `gap`, in seconds.
fn largest_unit(gap: SignedDuration) -> i64 {
    [3_600, 60].into_iter().find(|unit| gap.as_secs() % unit == 0).unwrap_or(1)
}
