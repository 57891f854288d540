//! Tests calendar-restricted ticks, in time zones with unusual day boundaries.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::civil::Date;
use stint_core::{AllowedDays, Calendar, Day, Timestamp};
use stint_schedule::{date_of, day_of};

use super::times::{at, local, schedule, zone};

fn days(dates: impl IntoIterator<Item = Day>) -> Arc<Calendar> {
    let (name, set) = ("some".to_owned(), "all".into());
    Arc::new(Calendar { name, set, days: dates.into_iter().collect() })
}

fn day(text: &str) -> Day {
    day_of(text.parse().expect("a date"))
}

#[test]
fn dates_round_trip_through_day_numbers() {
    for (text, number) in [("1970-01-01", 0), ("1969-12-31", -1), ("2026-12-25", 20_812)] {
        let date: Date = text.parse().expect("a date");
        assert_eq!((day_of(date), date_of(Day(number))), (Day(number), Some(date)));
    }
    assert_eq!(date_of(Day(i32::MAX)), None);
}

#[test]
fn the_day_uses_the_schedule_time_zone() {
    let tick = at("2026-12-24T23:30:00Z");
    for text in ["0 * * * *", "@every 1h"] {
        assert_eq!(schedule(text, None).day(tick), day("2026-12-24"));
        assert_eq!(schedule(text, Some("Europe/Berlin")).day(tick), day("2026-12-25"));
    }
}

#[test]
fn skipping_excluded_days_matches_a_linear_search() {
    // The first zone skips midnight in spring, and the second repeats it in autumn.
    let zones = ["America/Asuncion", "America/Havana", "Australia/Lord_Howe", "Europe/Berlin"];
    let (from, until) = (at("2023-09-25T00:00:00Z"), at("2023-11-10T00:00:00Z"));
    let (first, last) = (day("2023-09-25").0 - 1, day("2023-11-10").0 + 1);
    for name in zones {
        for text in ["*/20 * * * *", "30 0 * * *", "0 0 * * MON", "@every 7h"] {
            let (schedule, zone) = (schedule(text, Some(name)), zone(name));
            let anchor = from;
            let next = |tick: &Timestamp| schedule.next_after(*tick, anchor);
            let all: Vec<_> =
                std::iter::successors(next(&from), next).take_while(|tick| *tick < until).collect();
            let some = |n: i32| days((first..last).filter(|day| day % n != 0).map(Day));
            for kept in [
                AllowedDays { except: vec![some(3)], only: None },
                AllowedDays { except: vec![some(2)], only: Some(vec![some(5), some(7)]) },
                AllowedDays { except: Vec::new(), only: Some(vec![days([day("2023-11-05")])]) },
            ] {
                let is_kept = |tick: &&Timestamp| kept.has(day_of(local(**tick, &zone).date()));
                let expected: BTreeSet<_> = all.iter().filter(is_kept).copied().collect();
                let next = |tick: &Timestamp| schedule.next_on(&kept, *tick, anchor);
                let found: BTreeSet<_> = std::iter::successors(next(&from), next)
                    .take_while(|tick| *tick < until)
                    .collect();
                assert_eq!(found, expected, "{text} in {name}");
            }
        }
    }
}

#[test]
fn a_schedule_with_all_days_excluded_never_runs() {
    let daily = schedule("@daily", None);
    let from = at("2026-12-24T12:00:00Z");
    let years = day("2026-01-01").0..day("2036-01-01").0;
    let all = AllowedDays { except: vec![days(years.map(Day))], only: None };
    assert_eq!(daily.next_on(&all, from, from), Some(at("2036-01-01T00:00:00Z")));
    let weekly = schedule("@weekly", None);
    let never = (0..30_000).filter(|day| day % 7 == 3).map(Day);
    assert_eq!(
        weekly.next_on(&AllowedDays { except: vec![days(never)], only: None }, from, from),
        None,
        "1970-01-04 was a Sunday"
    );
    let none = AllowedDays { except: Vec::new(), only: Some(Vec::new()) };
    assert_eq!(daily.next_on(&none, from, from), None);
}

#[test]
fn days_continue_past_the_year_9999() {
    let (schedule, last) = (schedule("@daily", Some("Asia/Tokyo")), day_of(Date::MAX));
    for day in [Day(last.0 - 1), last, Day(last.0 + 1)] {
        let begins = Timestamp::from_ms((u64::try_from(day.0).unwrap() * 24 - 9) * 3_600_000);
        assert_eq!(schedule.before(day), Some(Timestamp::from_ms(begins.as_ms() - 1)));
        assert_eq!(schedule.day(begins), day);
    }
    assert_eq!(schedule.day(Timestamp::from_ms(u64::MAX)), Day(i32::MAX));
}
