//! Compares month-relative days with a reference implementation that scans whole months.

use std::collections::BTreeSet;

use chrono::{Datelike as _, NaiveDate, Weekday};
use stint_core::Timestamp;
use stint_test_rng::Rng;

use super::seeds::{cases, seed};
use super::times::{schedule, timestamp, utc};

const DAYS: [(&str, Weekday); 7] = [
    ("SUN", Weekday::Sun),
    ("mon", Weekday::Mon),
    ("Tue", Weekday::Tue),
    ("WED", Weekday::Wed),
    ("thu", Weekday::Thu),
    ("Fri", Weekday::Fri),
    ("SAT", Weekday::Sat),
];

/// Selects an item's day from all days of a month.
type Meaning = Box<dyn Fn(&[NaiveDate]) -> Option<NaiveDate>>;

fn is_workday(date: NaiveDate) -> bool {
    !matches!(date.weekday(), Weekday::Sat | Weekday::Sun)
}

/// Returns the month's workday that is nearest to the day at this index.
fn nearest(month: &[NaiveDate], wanted: Option<usize>) -> Option<NaiveDate> {
    let wanted = *month.get(wanted?)?;
    let workdays = month.iter().copied().filter(|date| is_workday(*date));
    workdays.min_by_key(|date| (*date - wanted).num_days().abs())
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
    let is_on = move |date: &&NaiveDate| date.weekday() == weekday;
    if rng.chance(1, 3) {
        return (format!("{name}L"), Box::new(move |month| month.iter().rfind(is_on).copied()));
    }
    let nth = usize::try_from(rng.between(1, 5)).expect("a number");
    let of = move |month: &[NaiveDate]| month.iter().filter(is_on).nth(nth - 1).copied();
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
    let mut ticks = 0;
    for number in 0..cases(300) {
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
        let year = i32::try_from(rng.between(1971, 2098)).expect("a year");
        let dates = NaiveDate::from_ymd_opt(year, 1, 1).expect("a date").iter_days();
        let dates: Vec<_> = dates.take_while(|date| date.year() == year).collect();
        let months = dates.chunk_by(|one, next| one.month() == next.month());
        let expected: BTreeSet<_> =
            months.flat_map(|month| meanings.iter().filter_map(|means| means(month))).collect();
        let schedule = schedule(&text, None);
        let first = dates[0].and_hms_opt(0, 0, 0).expect("a time").and_utc();
        let before = Timestamp::from_ms(timestamp(first).as_ms().saturating_sub(1));
        let next = |tick: &Timestamp| schedule.next_after(*tick, Timestamp::ZERO);
        let found = std::iter::successors(next(&before), next).map(|tick| utc(tick).date_naive());
        let found: BTreeSet<_> = found.take_while(|date| date.year() == year).collect();
        assert_eq!(found, expected, "{text} in {year}, seed {seed}, case {number}");
        ticks += found.len();
    }
    assert!(ticks > 1_000, "only {ticks} days were compared");
}
