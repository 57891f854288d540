//! Tests the ticks of past days and the previous tick.

use std::sync::Arc;

use stint_core::{AllowedDays, Calendar, Day, ScheduledTime, Timestamp};
use stint_schedule::{Schedule, Timeline, date_of, day_of};

pub(super) fn at(text: &str) -> Timestamp {
    let time: jiff::Timestamp = text.parse().expect("a time");
    Timestamp::from_ms(u64::try_from(time.as_millisecond()).expect("a time after 1970"))
}

pub(super) fn day(text: &str) -> Day {
    day_of(text.parse().expect("a date"))
}

fn timeline(text: &str, zone: &str, days: Option<AllowedDays>) -> Timeline {
    let schedule = Schedule::parse(text, Some(zone)).expect("a schedule");
    Timeline::new(schedule, at("2026-12-01T00:10:00Z"), days)
}

fn times_on(timeline: &Timeline, date: &str) -> Vec<ScheduledTime> {
    let [after, until] =
        [0, 1].map(|days| timeline.before(Day(day(date).0 + days)).expect("a day"));
    timeline.ticks(after, until).map(|tick| timeline.time_of(tick, None)).collect()
}

#[test]
fn a_day_has_the_ticks_of_its_own_length() {
    for (text, zone, date, count) in [
        ("0 * * * *", "Europe/Berlin", "2026-03-29", 23),
        ("0 * * * *", "Europe/Berlin", "2026-10-25", 25),
        ("30 2 * * *", "Europe/Berlin", "2026-03-29", 1),
        ("30 2 * * *", "Europe/Berlin", "2026-10-25", 1),
        ("@daily", "America/Havana", "2026-03-08", 1),
        ("@daily", "America/Havana", "2026-11-01", 1),
        ("@daily", "Pacific/Kiritimati", "2026-01-01", 1),
        ("@every 6h", "UTC", "2026-01-01", 4),
    ] {
        let times = times_on(&timeline(text, zone, None), date);
        assert_eq!(times.len(), count, "{text} in {zone} on {date}");
        assert!(times.iter().all(|time| time.date() == date), "{times:?}");
    }
}

#[test]
fn the_previous_tick_inverts_the_next() {
    for text in ["* * * * * *", "*/7 9-17 * * 1-5", "0 0 29 2 *", "30 2 * * *", "@every 90m"] {
        let timeline = timeline(text, "Europe/Berlin", None);
        let ticks: Vec<_> = timeline
            .ticks(at("2026-03-27T12:00:00Z"), at("2060-01-01T00:00:00Z"))
            .take(80)
            .collect();
        for pair in ticks.windows(2) {
            for hint in [None, Some(ticks[0]), Some(pair[1])] {
                assert_eq!(timeline.time_of(pair[1], hint).previous, Some(pair[0]), "{text}");
            }
        }
    }
}

#[test]
fn the_previous_tick_skips_excluded_days() {
    let days = [day("2025-12-25"), day("2025-12-26")].into();
    let except = vec![Arc::new(Calendar { name: "holidays".into(), set: "all".into(), days })];
    let timeline = timeline("0 6 * * *", "UTC", Some(AllowedDays { except, only: None }));
    assert_eq!(times_on(&timeline, "2025-12-26"), []);
    assert_eq!(times_on(&timeline, "2025-12-27")[0].previous, Some(at("2025-12-24T06:00:00Z")));
}

#[test]
fn days_are_formatted_like_dates() {
    for day in (-1_000..200_000).step_by(7).chain(11_000..11_400).map(Day) {
        assert_eq!(day.to_string(), date_of(day).unwrap().to_string());
    }
}
