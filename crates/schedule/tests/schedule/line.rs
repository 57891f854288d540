//! Generates random cron expressions in both our dialect and croner's.

use stint_test_rng::Rng;

/// One expression in both dialects.
pub(crate) struct Expression {
    pub(crate) ours: String,
    /// The equivalent for croner, whose dialect differs in four ways:
    ///
    /// - Either day field may match unless the weekday starts with `+` (ours: unless one starts with `*`).
    /// - A step after a single weekday runs to 7 (ours: to 6).
    /// - `SUN-SUN` is a week (ours: a day).
    /// - It has no `@midnight`.
    pub(crate) croners: String,
}

const NAMES: &[(&str, &str)] = &[
    ("@yearly", "@yearly"),
    ("@annually", "@annually"),
    ("@monthly", "@monthly"),
    ("@weekly", "@weekly"),
    ("@daily", "@daily"),
    ("@midnight", "@daily"),
    ("@Hourly", "@hourly"),
];

const MONTHS: &[&str] =
    &["JAN", "feb", "Mar", "APR", "may", "Jun", "JUL", "aug", "Sep", "OCT", "nov", "Dec"];
const DAYS: &[&str] = &["SUN", "mon", "Tue", "WED", "thu", "Fri", "SAT"];

pub(crate) fn random(rng: &mut Rng) -> Expression {
    if rng.chance(1, 50) {
        let (ours, croners) = *rng.one_of(NAMES);
        return Expression { ours: ours.to_owned(), croners: croners.to_owned() };
    }
    let second = time_field(rng, 59, 1);
    let minute = time_field(rng, 59, 3);
    let hour = if rng.chance(1, 4) { transition_hours(rng) } else { time_field(rng, 23, 4) };
    // Half of the expressions match every day, so that they hit clock changes.
    let star = || "*".to_owned();
    let is_daily = rng.chance(1, 2);
    let day = if is_daily { star() } else { day_field(rng) };
    let month = if is_daily || rng.chance(2, 3) { star() } else { list(rng, 1, 12, MONTHS, 12) };
    let weekday = if is_daily || rng.chance(1, 2) { star() } else { weekday_field(rng) };
    let is_and = day.starts_with(['*', '?']) || weekday.starts_with(['*', '?']);
    let plus = if is_and { "+" } else { "" };
    let their_weekday = unwrap_ranges(&for_croner(&weekday), 0, 6, DAYS);
    let rest = format!("{minute} {hour} {day} {month}");
    let theirs = format!(
        "{} {} {} {} {plus}{their_weekday}",
        unwrap_ranges(&minute, 0, 59, &[]),
        unwrap_ranges(&hour, 0, 23, &[]),
        unwrap_ranges(&day, 1, 31, &[]),
        unwrap_ranges(&month, 1, 12, MONTHS)
    );
    let blanks = *rng.one_of(&[" ", " ", "  ", " \t "]);
    let (ours, theirs) = match rng.between(0, 5) {
        0 | 1 => (format!("{rest} {weekday}"), format!("0 {theirs}")),
        // With a year, weekdays must be names.
        2 if !weekday.contains(|c: char| c.is_ascii_digit()) => {
            (format!("{second} {rest} {weekday} *"), format!("{second} {theirs}"))
        }
        _ => (format!("{second} {rest} {weekday}"), format!("{second} {theirs}")),
    };
    // The seconds may wrap around too.
    let (seconds, others) = theirs.split_once(' ').expect("six fields");
    let croners = format!("{} {others}", unwrap_ranges(seconds, 0, 59, &[]));
    Expression { ours: ours.replace(' ', blanks), croners }
}

/// Expands wrapping ranges into lists, because croner does not support them.
fn unwrap_ranges(field: &str, min: u64, max: u64, names: &[&str]) -> String {
    let value = |text: &str| {
        let name = names.iter().zip(min..).find(|(name, _)| name.eq_ignore_ascii_case(text));
        name.map(|(_, value)| value).or_else(|| text.parse::<u64>().ok())
    };
    let item = |item: &str| {
        let (range, step) = item.split_once('/').unwrap_or((item, "1"));
        let ends = range.split_once('-').and_then(|(a, b)| Some((value(a)?, value(b)?)));
        let Some((from, to)) = ends.filter(|(from, to)| from > to) else { return item.to_owned() };
        let all = (from..=max).chain(min..=to).step_by(step.parse().expect("a step"));
        all.map(|value| value.to_string()).collect::<Vec<_>>().join(",")
    };
    field.split(',').map(item).collect::<Vec<_>>().join(",")
}

/// Generates a seconds, minutes or hours field. A larger `stars` makes `*` more likely.
fn time_field(rng: &mut Rng, max: u64, stars: u64) -> String {
    match rng.between(0, 9) {
        roll if roll < stars => "*".to_owned(),
        4 | 5 => format!("*/{}", rng.between(1, max + 1)),
        6 | 7 => rng.between(0, max).to_string(),
        _ => list(rng, 0, max, &[], max + 1),
    }
}

/// Generates hours at which clock changes are common.
fn transition_hours(rng: &mut Rng) -> String {
    (*rng.one_of(&["0", "1", "2", "3", "0,1", "1,2", "2,3", "0-3", "23,0", "2-3/1"])).to_owned()
}

fn day_field(rng: &mut Rng) -> String {
    match rng.between(0, 13) {
        0..=4 => "*".to_owned(),
        12 => "LW".to_owned(),
        13 => format!("{}W", rng.between(1, 31)),
        5 => "?".to_owned(),
        6 => format!("*/{}", rng.between(1, 31)),
        7 => "L".to_owned(),
        8 => format!("{},L", list(rng, 1, 31, &[], 31)),
        9 => rng.between(28, 31).to_string(),
        _ => list(rng, 1, 31, &[], 31),
    }
}

fn weekday_field(rng: &mut Rng) -> String {
    match rng.between(0, 8) {
        0 => "?".to_owned(),
        7 => format!("{}#{}", rng.one_of(DAYS), rng.between(1, 5)),
        8 => format!("{}L", rng.one_of(DAYS)),
        1 => format!("*/{}", rng.between(1, 7)),
        2 => "7".to_owned(),
        3 => format!("{}-7", rng.between(0, 7)),
        4 => format!("{}-SUN", rng.one_of(DAYS)),
        _ => list(rng, 0, 6, DAYS, 7),
    }
}

/// Generates a list of one to three items, sometimes including a star.
fn list(rng: &mut Rng, min: u64, max: u64, names: &[&str], step_max: u64) -> String {
    let count = rng.between(1, 3);
    let items: Vec<_> = (0..count).map(|_| item(rng, min, max, names, step_max)).collect();
    items.join(",")
}

fn item(rng: &mut Rng, min: u64, max: u64, names: &[&str], step_max: u64) -> String {
    let low = rng.between(min, max);
    let high = if rng.chance(1, 8) { rng.between(min, max) } else { rng.between(low, max) };
    let is_named = !names.is_empty() && rng.chance(1, 2);
    let write = |value: u64| match names.get(usize::try_from(value - min).expect("an index")) {
        Some(name) if is_named => (*name).to_owned(),
        _ => value.to_string(),
    };
    match rng.between(0, 9) {
        0..=3 => write(low),
        4 | 5 => format!("{}-{}", write(low), write(high)),
        6 | 7 => format!("{}-{}/{}", write(low), write(high), rng.between(1, step_max)),
        8 => format!("{}/{}", write(low), rng.between(1, step_max)),
        _ => format!("*/{}", rng.between(1, step_max)),
    }
}

/// Rewrites `5/2` as `5-6/2` and `SUN-SUN` as `0-0`.
fn for_croner(weekday: &str) -> String {
    let weekday = weekday.replace("SUN-SUN", "0-0");
    let items: Vec<_> = weekday
        .split(',')
        .map(|item| match item.split_once('/') {
            Some((start, step)) if !start.contains(['-', '*', '?']) => {
                format!("{start}-6/{step}")
            }
            _ => item.to_owned(),
        })
        .collect();
    items.join(",")
}
