//! A simple reference implementation of the clock-change rules.
//!
//! The real code steps from one change to the next. This one lists the repeated and skipped times. croner
//! supplies the matching times, without a time zone.

use croner::{Cron, Direction};
use jiff::civil::DateTime;
use jiff::{SignedDuration, Timestamp};
use stint_schedule::Zone;

use super::wall::{Period, STEP, periods};

const SECOND: SignedDuration = SignedDuration::from_secs(1);

/// Checks whether the expression is an interval: a time field starts with a star and has several values.
pub(crate) fn is_interval(line: &str, cron: &Cron) -> bool {
    let fields: Vec<_> = line.split_whitespace().collect();
    let (seconds, minutes, hours) = match fields.as_slice() {
        [name] => ("0", "0", if name.eq_ignore_ascii_case("@hourly") { "*" } else { "0" }),
        [minutes, hours, _, _, _] => ("0", *minutes, *hours),
        [seconds, minutes, hours, _, _, _] | [seconds, minutes, hours, _, _, _, _] => {
            (*seconds, *minutes, *hours)
        }
        _ => panic!("invalid expression: {line}"),
    };
    let pattern = &cron.pattern;
    [(seconds, &pattern.seconds), (minutes, &pattern.minutes), (hours, &pattern.hours)]
        .into_iter()
        .any(|(text, values)| text.starts_with('*') && values.values().len() > 1)
}

/// Returns the first tick after `after` and no later than `until`.
pub(crate) fn next_tick(
    cron: &Cron,
    is_interval: bool,
    zone: &Zone,
    after: Timestamp,
    until: Timestamp,
) -> Option<Timestamp> {
    let from = after - SignedDuration::from_hours(2 * 24);
    let periods = periods(zone, from, until + SECOND, STEP);
    let mut ticks = Vec::new();
    for (index, period) in periods.iter().enumerate() {
        let (earlier, _) = periods.split_at(index);
        ticks.extend(first_tick_in_period(cron, is_interval, period, earlier, after));
        let before = earlier.last().filter(|before| before.offset < period.offset);
        if let Some(before) = before
            && period.from > after
            && fires_after_gap(cron, is_interval, before, period)
        {
            ticks.push(period.from);
        }
    }
    ticks.into_iter().filter(|&tick| tick <= until).min()
}

/// Returns the first tick in a period of constant offset, ignoring ticks for skipped times.
fn first_tick_in_period(
    cron: &Cron,
    is_interval: bool,
    period: &Period,
    earlier: &[Period],
    after: Timestamp,
) -> Option<Timestamp> {
    let start = period.local_start().max(period.offset.to_datetime(after) + SECOND);
    times(cron, start, period.local_end())
        .find(|&time| is_interval || !earlier.iter().any(|earlier| earlier.contains_local(time)))
        .map(|time| period.offset.to_timestamp(time).expect("an instant"))
}

fn fires_after_gap(cron: &Cron, is_interval: bool, before: &Period, after: &Period) -> bool {
    let gap = after.local_start().duration_since(before.local_end());
    let mut skipped = times(cron, before.local_end(), after.local_start());
    skipped.any(|time| !is_interval || !cron.is_time_matching(&(time + gap)).expect("a time"))
}

/// Returns the matching times in `from..to`.
fn times(cron: &Cron, from: DateTime, to: DateTime) -> impl Iterator<Item = DateTime> {
    cron.iter_from(from, Direction::Forward).take_while(move |&time| time < to)
}
