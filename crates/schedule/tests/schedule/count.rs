//! Compares the counting of ticks with visiting each.

use std::iter::successors;

use stint_core::{Passed, Span, Timestamp};
use stint_schedule::Schedule;

const SCHEDULES: &[&str] = &[
    "*/20 */7 * * * *",
    "59 59 23 * * *",
    "0,30 0-3,23 * * *",
    "*/5 2 * * *",
    "0 */2 * * *",
    "5,6 1-3 22-2 L * SAT",
    "@every 17m3s",
];

/// Times shortly before skipped or repeated hours, half hours, midnights and days, and before the end of all ticks.
const STARTS: &[(&str, &str)] = &[
    ("Europe/Berlin", "2024-03-29T21:00:00.5Z"),
    ("Europe/Berlin", "2024-10-25T21:00:00Z"),
    ("Europe/Berlin", "2024-10-27T01:10:00Z"),
    ("Australia/Lord_Howe", "2024-04-05T00:00:00Z"),
    ("Australia/Lord_Howe", "2024-10-04T00:00:00Z"),
    ("America/Havana", "2024-03-09T00:00:00Z"),
    ("America/St_Johns", "2006-10-28T00:00:00Z"),
    ("Pacific/Apia", "2011-12-29T00:00:00Z"),
    ("Asia/Tokyo", "2099-12-30T00:00:00Z"),
];

#[test]
fn counting_agrees_with_visiting_each_tick() {
    for (zone, start) in STARTS {
        let start = start.parse::<jiff::Timestamp>().unwrap().as_millisecond();
        let first = Timestamp::from_ms(start.try_into().unwrap());
        for text in SCHEDULES {
            compare(&Schedule::parse(text, Some(zone)).unwrap(), first);
        }
    }
}

fn compare(schedule: &Schedule, first: Timestamp) {
    let end = first.plus(Span::from_ms(3 * 86_400_000));
    let counted = |until, count_max| schedule.count_ticks(first, until, count_max, first);
    let case = (schedule.text(), schedule.time_zone());
    let ticks = successors(Some(first), |tick| schedule.next_after(*tick, first));
    let mut expected = None;
    for (last, count) in ticks.take_while(|tick| *tick <= end).zip(1..) {
        assert_eq!(counted(Timestamp::from_ms(last.as_ms() - 1), u64::MAX), expected, "{case:?}");
        assert_eq!(counted(end, count - 1), expected, "{case:?}");
        expected = Some(Passed { last, count });
        assert_eq!(counted(last, u64::MAX), expected, "{case:?}");
    }
    assert_eq!(counted(end, u64::MAX), expected, "{case:?}");
}
