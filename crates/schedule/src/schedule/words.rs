//! Spells out a schedule in English. The words come from the parsed values, so they say what a schedule does even
//! where its text suggests otherwise: `*/45` is not every 45 minutes.

use stint_core::{CronPolicy, Span};

use super::{expand_shorthand, parse_every, split_zone_prefix};
use crate::dates::Every;
use crate::field::{Dialect, Field};
use crate::values::Values;
use crate::values::month_day::{DayOfMonth, MonthDay};

/// The most times of day that are listed one by one.
const TIMES_LISTED_MAX: usize = 4;

const WEEKDAYS: [&str; 7] =
    ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];

/// Describes a schedule with the dates of its policy, such as "at 02:30 on Monday, in every 2nd week, from 2027-01-04".
/// Returns `None` if a field is invalid. It is much cheaper than parsing a [`super::Schedule`].
pub fn in_words(text: &str, policy: &CronPolicy) -> Option<String> {
    let mut words = expression(text)?;
    let cycle = match policy.every.as_deref().map(Every::parse).transpose().ok()? {
        Some(Every::Days { length: 1, cycle }) => Some((cycle, "day")),
        Some(Every::Days { length, cycle }) => Some((cycle / length, "week")),
        Some(Every::Months(cycle)) => Some((cycle, "month")),
        None => None,
    };
    if let Some((count @ 2.., unit)) = cycle {
        words = match words.strip_suffix(" every day").filter(|_| unit == "day") {
            Some(times) => format!("{times} every {} day", ordinal(count)),
            None if unit == "day" => format!("{words}, on every {} day", ordinal(count)),
            None => format!("{words}, in every {} {unit}", ordinal(count)),
        };
    }
    Some(match (&policy.starts, &policy.ends) {
        (Some(starts), Some(ends)) => format!("{words}, from {starts} to {ends}"),
        (Some(starts), None) => format!("{words}, from {starts}"),
        (None, Some(ends)) => format!("{words}, until {ends}"),
        (None, None) => words,
    })
}

fn expression(text: &str) -> Option<String> {
    let words: Vec<_> = split_zone_prefix(text).0.split_whitespace().collect();
    let [second, minute, hour, day, month, weekday] = match words.as_slice() {
        [every, rest @ ..] if every.eq_ignore_ascii_case("@every") => {
            return parse_every(rest).ok().map(interval);
        }
        [_] => expand_shorthand(&words).ok()?,
        &[minute, hour, day, month, weekday] => ["0", minute, hour, day, month, weekday],
        fields => *fields.first_chunk()?,
    };
    let parse = |field, text| Values::parse(field, text, Dialect::Stored).ok();
    let read = |field, text| parse(field, text).map(|values| numbers(&values));
    let (seconds, minutes, hours) =
        (read(Field::Second, second)?, read(Field::Minute, minute)?, read(Field::Hour, hour)?);
    let dates = dates(
        &parse(Field::DayOfMonth, day)?,
        &read(Field::Month, month)?,
        &parse(Field::DayOfWeek, weekday)?,
    );
    Some(match (times_of_day(&hours, &minutes, &seconds), dates) {
        (Some(times), Some(dates)) => format!("at {times} {dates}"),
        (Some(times), None) => format!("at {times} every day"),
        (None, Some(dates)) => format!("{}, {dates}", repetition(&hours, &minutes, &seconds)),
        (None, None) => repetition(&hours, &minutes, &seconds),
    })
}

fn interval(length: Span) -> String {
    let (mut rest, mut parts) = (length.as_ms(), Vec::new());
    for (ms, unit) in [
        (86_400_000, "day"),
        (3_600_000, "hour"),
        (60_000, "minute"),
        (1_000, "second"),
        (1, "millisecond"),
    ] {
        if length.as_ms() == ms {
            return every(1, unit);
        }
        if rest >= ms {
            parts.push(counted(rest / ms, unit));
        }
        rest %= ms;
    }
    format!("every {}", listed(&parts, "and"))
}

/// Lists the times of day, if there are only a few.
fn times_of_day(hours: &[u8], minutes: &[u8], seconds: &[u8]) -> Option<String> {
    let &[second] = seconds else { return None };
    let all =
        hours.iter().flat_map(|hour| minutes.iter().map(|minute| clock(*hour, *minute, second)));
    (hours.len() * minutes.len() <= TIMES_LISTED_MAX)
        .then(|| listed(&all.collect::<Vec<_>>(), "and"))
}

/// Describes times of day that are too many to list.
fn repetition(hours: &[u8], minutes: &[u8], seconds: &[u8]) -> String {
    let at = |values: &[u8], unit: &str| {
        let plural = if values.len() > 1 { "s" } else { "" };
        format!("{unit}{plural} {}", listed(&ranges(values, |value| value.to_string()), "and"))
    };
    let by_second = step(seconds, 60).map(|step| every(step, "second"));
    let mut text = match (by_second, step(minutes, 60)) {
        (Some(text), Some(1)) => text,
        (Some(text), _) => format!("{text} during {}", at(minutes, "minute")),
        (None, Some(step)) => every(step, "minute"),
        (None, None) => match (step(hours, 24), seconds) {
            (Some(step), [0]) if minutes == [0] => return every(step, "hour"),
            (Some(step), [0]) => {
                return format!("{} at {}", every(step, "hour"), at(minutes, "minute"));
            }
            _ if minutes.len() == 1 && hours.len() < 24 => every(1, "hour"),
            _ => format!("every hour at {}", at(minutes, "minute")),
        },
    };
    if seconds != [0] && step(seconds, 60).is_none() {
        text = format!("{text} at {}", at(seconds, "second"));
    }
    let (Some(first), Some(last), true) = (minutes.first(), minutes.last(), hours.len() < 24)
    else {
        return text;
    };
    let stretches =
        stretches(hours).map(|(from, to)| match (clock(from, *first, 0), clock(to, *last, 0)) {
            (from, to) if from == to => format!("at {from}"),
            (from, to) => format!("from {from} to {to}"),
        });
    let stretches: Vec<_> = stretches.collect();
    if minutes.len() == 1 && seconds == [0] && stretches.len() > 2 {
        let all: Vec<_> = hours.iter().map(|hour| clock(*hour, *first, 0)).collect();
        return format!("at {}", listed(&all, "and"));
    }
    format!("{text} {}", listed(&stretches, "and"))
}

/// Describes the dates. Returns `None` for every day of the year.
fn dates(days: &Values, months: &[u8], weekdays: &Values) -> Option<String> {
    let month_name = |month: u8| {
        let first = jiff::civil::Date::new(1970, month.cast_signed(), 1);
        first.map_or_default(|date| date.strftime("%B").to_string())
    };
    let months = (months.len() < 12).then(|| listed(&ranges(months, month_name), "and"));
    let mut by_date = ranges(&numbers(days), |day| format!("the {}", ordinal(day)));
    if days.count() == 16 && numbers(days).iter().all(|day| day % 2 == 1) {
        by_date = vec!["odd days".to_owned()];
    }
    by_date.extend(days.month_days.iter().copied().map(month_day));
    let by_date =
        format!("on {} of {}", listed(&by_date, "and"), months.as_deref().unwrap_or("the month"));
    // The week starts on Monday, so that a weekend is in one piece.
    let week: Vec<_> = (1..=7).filter(|day| weekdays.contains(day % 7)).collect();
    let mut by_week = ranges(&week, weekday);
    by_week
        .extend(weekdays.month_days.iter().map(|day| format!("{} of the month", month_day(*day))));
    let in_months = months.as_ref().map_or_default(|months| format!(" in {months}"));
    let is_either = !days.is_starred && !weekdays.is_starred;
    match (days.count() < 31, weekdays.count() < 7, is_either) {
        (true, true, true) => {
            Some(format!("{by_date}, and also on {}{in_months}", listed(&by_week, "and")))
        }
        (true, true, false) => Some(format!("{by_date}, if that is {}", listed(&by_week, "or"))),
        (true, false, false) => Some(by_date),
        (false, true, false) => Some(format!("on {}{in_months}", listed(&by_week, "and"))),
        _ => months.map(|months| format!("every day in {months}")),
    }
}

fn month_day(day: MonthDay) -> String {
    match day {
        MonthDay::Day(DayOfMonth::FromStart(day)) => format!("the {}", ordinal(day)),
        MonthDay::Day(DayOfMonth::FromEnd(0)) => "the last day".to_owned(),
        MonthDay::Day(DayOfMonth::FromEnd(days)) => {
            format!("the {} to last day", ordinal(days + 1))
        }
        MonthDay::Workday(DayOfMonth::FromEnd(0)) => "the last weekday".to_owned(),
        MonthDay::Workday(day) => format!("the weekday nearest {}", month_day(MonthDay::Day(day))),
        MonthDay::Nth(day, nth) => format!("the {} {}", ordinal(nth), weekday(day)),
        MonthDay::Last(day) => format!("the last {}", weekday(day)),
    }
}

fn numbers(values: &Values) -> Vec<u8> {
    (0..60).filter(|value| values.contains(*value)).collect()
}

/// Returns the distance between the values, if they start at 0 and divide a field of `count` values evenly.
fn step(values: &[u8], count: u8) -> Option<u8> {
    let step = *values.get(1)?;
    (count.is_multiple_of(step) && values.iter().copied().eq((0..count).step_by(step.into())))
        .then_some(step)
}

/// Returns the first and the last value of each stretch of consecutive values.
fn stretches(values: &[u8]) -> impl Iterator<Item = (u8, u8)> {
    values.chunk_by(|a, b| a + 1 == *b).filter_map(|all| Some((*all.first()?, *all.last()?)))
}

/// Names the values, and joins three or more consecutive ones with "to".
fn ranges(values: &[u8], name: impl Fn(u8) -> String) -> Vec<String> {
    let names = |(first, last): (u8, u8)| match last - first {
        0 | 1 => (first..=last).map(&name).collect(),
        _ => vec![format!("{} to {}", name(first), name(last))],
    };
    stretches(values).flat_map(names).collect()
}

fn listed(items: &[String], conjunction: &str) -> String {
    match items.split_last() {
        Some((last, rest)) if !rest.is_empty() => {
            format!("{} {conjunction} {last}", rest.join(", "))
        }
        _ => items.concat(),
    }
}

fn every(count: u8, unit: &str) -> String {
    if count == 1 { format!("every {unit}") } else { format!("every {count} {unit}s") }
}

fn counted(count: u64, unit: &str) -> String {
    format!("{count} {unit}{}", if count == 1 { "" } else { "s" })
}

fn clock(hour: u8, minute: u8, second: u8) -> String {
    if second == 0 {
        format!("{hour:02}:{minute:02}")
    } else {
        format!("{hour:02}:{minute:02}:{second:02}")
    }
}

fn weekday(day: u8) -> String {
    WEEKDAYS.get(usize::from(day % 7)).copied().unwrap_or_default().to_owned()
}

fn ordinal(number: impl Into<u32>) -> String {
    let number = number.into();
    let suffix = match number % 10 {
        _ if number / 10 % 10 == 1 => "th",
        1 => "st",
        2 => "nd",
        3 => "rd",
        _ => "th",
    };
    format!("{number}{suffix}")
}
