//! Compares month-relative days with a reference implementation that scans whole months.

use std::collections::BTreeSet;

use jiff::civil::{Date, Weekday, date};
use jiff::tz::Offset;
use stint_core::Timestamp;
use stint_test_rng::Rng;

use super::seeds::{cases, seed};
use super::times::{schedule, timestamp, utc};

const DAYS: [(&str, Weekday); 7] = [
    ("SUN", Weekday::Sunday),
    ("mon", Weekday::Monday),
    ("Tue", Weekday::Tuesday),
    ("WED", Weekday::Wednesday),
    ("thu", Weekday::Thursday),
    ("Fri", Weekday::Friday),
    ("SAT", Weekday::Saturday),
];

/// Selects an item's day from all days of a month.
type Meaning = Box<dyn Fn(&[Date]) -> Option<Date>>;

fn is_workday(date: Date) -> bool {
    !matches!(date.weekday(), Weekday::Saturday | Weekday::Sunday)
}

/// Returns the month's workday that is nearest to the day at this index.
fn nearest(month: &[Date], wanted: Option<usize>) -> Option<Date> {
    let wanted = *month.get(wanted?)?;
    let workdays = month.iter().copied().filter(|date| is_workday(*date));
    workdays.min_by_key(|date| date.duration_since(wanted).abs())
}

fn day_of_month(rng: &mut Rng) -> (String, Meaning) {
    let day = usize::try_from(rng.between(1, 31)).expect("a day");
    let before = usize::try_from(rng.between(1, 30)).expect("a day");
    match rng.between(0, 4) {
        0 => ("L".to_owned(), Box::new(|month| month.last().copied())),
        1 => ("lw".to_owned(), Box::new(|month| nearest(month, month.len().checked_sub(1)))),
        2 => {
            (format!("L-{before}"), Box::new(move |month| month.iter().rev().nth(before).copied()))
        }
        3 => (
            format!("L-{before}W"),
            Box::new(move |month| nearest(month, month.len().checked_sub(before + 1))),
        ),
        _ => (format!("{day}W"), Box::new(move |month| nearest(month, Some(day - 1)))),
    }
}

fn day_of_week(rng: &mut Rng) -> (String, Meaning) {
    let (name, weekday) = *rng.one_of(&DAYS);
    let is_on = move |date: &&Date| date.weekday() == weekday;
    if rng.chance(1, 3) {
        return (format!("{name}L"), Box::new(move |month| month.iter().rfind(is_on).copied()));
    }
    let nth = usize::try_from(rng.between(1, 5)).expect("a number");
    let of = move |month: &[Date]| month.iter().filter(is_on).nth(nth - 1).copied();
    (format!("{name}#{nth}"), Box::new(of))
}

/// Generates a field of one or two items, and their reference implementations.
fn field(rng: &mut Rng, item: fn(&mut Rng) -> (String, Meaning)) -> (String, Vec<Meaning>) {
    let count = rng.between(1, 2);
    let (texts, meanings): (Vec<_>, Vec<_>) = (0..count).map(|_| item(rng)).unzip();
    (texts.join(","), meanings)
}

#[test]
fn relative_days_match_a_brute_force_search() {
    let seed = seed();
    let (count, mut ticks) = (cases(300), 0);
    for number in 0..count {
        let rng = &mut Rng::for_case(seed, number);
        let (days, mut meanings) = field(rng, day_of_month);
        let (weekdays, others) = field(rng, day_of_week);
        let text = match rng.between(0, 2) {
            0 => format!("0 0 {days} * *"),
            1 => {
                meanings = others;
                format!("0 0 ? * {weekdays}")
            }
            _ => {
                meanings.extend(others);
                format!("0 0 {days} * {weekdays}")
            }
        };
        let year = i16::try_from(rng.between(1971, 2098)).expect("a year");
        let dates = date(year, 1, 1).series(jiff::Span::new().days(1));
        let dates: Vec<_> = dates.take_while(|date| date.year() == year).collect();
        let months = dates.chunk_by(|one, next| one.month() == next.month());
        let expected: BTreeSet<_> =
            months.flat_map(|month| meanings.iter().filter_map(|means| means(month))).collect();
        let schedule = schedule(&text, None);
        let first = Offset::UTC.to_timestamp(dates[0].into()).expect("a time");
        let before = Timestamp::from_ms(timestamp(first).as_ms().saturating_sub(1));
        let next = |tick: &Timestamp| schedule.next_after(*tick, Timestamp::ZERO);
        let found = std::iter::successors(next(&before), next)
            .map(|tick| Offset::UTC.to_datetime(utc(tick)).date());
        let found: BTreeSet<_> = found.take_while(|date| date.year() == year).collect();
        assert_eq!(found, expected, "{text} in {year}, seed {seed}, case {number}");
        ticks += found.len();
    }
    assert!(
        ticks > 1_000 * usize::try_from(count).unwrap() / 300,
        "only {ticks} days were compared"
    );
}
