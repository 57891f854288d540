//! Tests the schedule syntax in UTC.

use stint_core::Timestamp;
use stint_core::limits::{EVERY_MAX, SCHEDULE_END};
use stint_schedule::{Schedule, ScheduleError};

use super::times::{at, schedule, ticks};

/// An expression, an instant, and the expected ticks after it.
type Row<'a> = (&'a str, &'a str, &'a [&'a str]);

fn check(rows: &[Row<'_>]) {
    for (text, after, expected) in rows {
        assert_eq!(ticks(text, after, expected.len()), *expected, "{text} after {after}");
    }
}

#[test]
fn the_v0_documentation_examples_hold() {
    let after = "2017-02-21T12:00:00Z";
    check(&[
        ("57 54 3 * * *", after, &["2017-02-22T03:54:57Z", "2017-02-23T03:54:57Z"]),
        ("0 0 3 * * *", after, &["2017-02-22T03:00:00Z", "2017-02-23T03:00:00Z"]),
        // Sundays at one o'clock.
        ("0 0 1 * * 0", after, &["2017-02-26T01:00:00Z", "2017-03-05T01:00:00Z"]),
    ]);
}

#[test]
fn five_fields_fire_at_second_zero() {
    check(&[
        ("0 3 * * *", "2026-01-01T03:00:00Z", &["2026-01-02T03:00:00Z"]),
        ("*/20 * * * *", "2026-01-01T00:00:00Z", &["2026-01-01T00:20:00Z", "2026-01-01T00:40:00Z"]),
        (" 5\t4  * * * ", "2026-01-01T00:00:00Z", &["2026-01-01T04:05:00Z"]),
        ("5 4 * * *\n", "2026-01-01T00:00:00Z", &["2026-01-01T04:05:00Z"]),
    ]);
}

#[test]
fn shorthands_expand_to_expressions() {
    let after = "2026-11-24T10:30:00Z";
    check(&[
        ("@yearly", after, &["2027-01-01T00:00:00Z", "2028-01-01T00:00:00Z"]),
        ("@annually", after, &["2027-01-01T00:00:00Z"]),
        ("@monthly", after, &["2026-12-01T00:00:00Z", "2027-01-01T00:00:00Z"]),
        ("@weekly", after, &["2026-11-29T00:00:00Z", "2026-12-06T00:00:00Z"]),
        ("@daily", after, &["2026-11-25T00:00:00Z", "2026-11-26T00:00:00Z"]),
        ("@midnight", after, &["2026-11-25T00:00:00Z"]),
        ("@hourly", after, &["2026-11-24T11:00:00Z", "2026-11-24T12:00:00Z"]),
        ("@HOURLY", after, &["2026-11-24T11:00:00Z"]),
    ]);
}

#[test]
fn sunday_is_0_or_7_and_names_ignore_case() {
    let after = "2026-11-24T00:00:00Z"; // A Tuesday.
    let sundays: &[&str] = &["2026-11-29T00:00:00Z", "2026-12-06T00:00:00Z"];
    for weekday in ["0", "7", "SUN", "sun", "Sun", "0,7", "7-7", "*/7", "00"] {
        check(&[(&format!("0 0 * * {weekday}"), after, sundays)]);
    }
    let weekend: &[&str] =
        &["2026-11-27T00:00:00Z", "2026-11-28T00:00:00Z", "2026-11-29T00:00:00Z"];
    for weekday in ["5-7", "FRI-SUN", "fri-sun", "fri,SAT,0", "5,6-7"] {
        check(&[(&format!("0 0 * * {weekday}"), after, weekend)]);
    }
    check(&[
        ("0 0 * * MON-SUN", after, &["2026-11-25T00:00:00Z", "2026-11-26T00:00:00Z"]),
        (
            "0 0 * * 7-2",
            after,
            &["2026-11-29T00:00:00Z", "2026-11-30T00:00:00Z", "2026-12-01T00:00:00Z"],
        ),
        ("0 0 * * 5/2", after, &["2026-11-27T00:00:00Z", "2026-12-04T00:00:00Z"]),
        ("0 0 1 FEB *", after, &["2027-02-01T00:00:00Z"]),
        ("0 0 1 oct-Dec/2 *", after, &["2026-12-01T00:00:00Z", "2027-10-01T00:00:00Z"]),
    ]);
}

#[test]
fn lists_ranges_and_steps_mix() {
    let after = "2026-01-01T00:00:00Z";
    check(&[
        (
            "50-59/5,0,10-20/10 0 0 * * *",
            after,
            &[
                "2026-01-01T00:00:10Z",
                "2026-01-01T00:00:20Z",
                "2026-01-01T00:00:50Z",
                "2026-01-01T00:00:55Z",
                "2026-01-02T00:00:00Z",
            ],
        ),
        (
            "0 50/5 9 * * *",
            after,
            &["2026-01-01T09:50:00Z", "2026-01-01T09:55:00Z", "2026-01-02T09:50:00Z"],
        ),
        ("0 */60 * * * *", after, &["2026-01-01T01:00:00Z", "2026-01-01T02:00:00Z"]),
        ("0 0 */24 * * *", after, &["2026-01-02T00:00:00Z", "2026-01-03T00:00:00Z"]),
        (
            "0 0 9-17/4 * * *",
            after,
            &["2026-01-01T09:00:00Z", "2026-01-01T13:00:00Z", "2026-01-01T17:00:00Z"],
        ),
        (
            "0 0 0 */10 * *",
            after,
            &["2026-01-11T00:00:00Z", "2026-01-21T00:00:00Z", "2026-01-31T00:00:00Z"],
        ),
    ]);
}

#[test]
fn either_day_matches_unless_one_is_a_star() {
    let after = "2026-11-01T12:00:00Z"; // A Sunday.
    check(&[
        // Every 13th, which is a Friday in this month, and every Friday.
        (
            "0 0 13 * FRI",
            after,
            &["2026-11-06T00:00:00Z", "2026-11-13T00:00:00Z", "2026-11-20T00:00:00Z"],
        ),
        (
            "0 0 12 * FRI",
            after,
            &["2026-11-06T00:00:00Z", "2026-11-12T00:00:00Z", "2026-11-13T00:00:00Z"],
        ),
        ("0 0 13 * *", after, &["2026-11-13T00:00:00Z", "2026-12-13T00:00:00Z"]),
        ("0 0 13 * ?", after, &["2026-11-13T00:00:00Z", "2026-12-13T00:00:00Z"]),
        ("0 0 ? * FRI", after, &["2026-11-06T00:00:00Z", "2026-11-13T00:00:00Z"]),
        // Mondays with an odd date.
        (
            "0 0 */2 * MON",
            after,
            &["2026-11-09T00:00:00Z", "2026-11-23T00:00:00Z", "2026-12-07T00:00:00Z"],
        ),
        ("0 0 13 * */5", after, &["2026-11-13T00:00:00Z", "2026-12-13T00:00:00Z"]),
        // A range counts as a restriction even if it covers all days.
        ("0 0 1-31 * MON", after, &["2026-11-02T00:00:00Z", "2026-11-03T00:00:00Z"]),
        // February has no 31st, but the Mondays still match.
        ("0 0 31 2 MON", after, &["2027-02-01T00:00:00Z", "2027-02-08T00:00:00Z"]),
    ]);
}

#[test]
fn l_is_the_last_day_of_a_month() {
    let after = "2027-12-31T12:00:00Z";
    check(&[
        (
            "0 0 L * *",
            after,
            &[
                "2028-01-31T00:00:00Z",
                "2028-02-29T00:00:00Z",
                "2028-03-31T00:00:00Z",
                "2028-04-30T00:00:00Z",
            ],
        ),
        ("0 0 l 2 *", after, &["2028-02-29T00:00:00Z", "2029-02-28T00:00:00Z"]),
        (
            "0 0 29,L 2-4/2 *",
            after,
            &[
                "2028-02-29T00:00:00Z",
                "2028-04-29T00:00:00Z",
                "2028-04-30T00:00:00Z",
                "2029-02-28T00:00:00Z",
            ],
        ),
        (
            "0 0 L 2 1",
            after,
            &[
                "2028-02-07T00:00:00Z",
                "2028-02-14T00:00:00Z",
                "2028-02-21T00:00:00Z",
                "2028-02-28T00:00:00Z",
                "2028-02-29T00:00:00Z",
            ],
        ),
        // With a star both must match: a month whose last day is a Sunday.
        ("0 0 L * */7", after, &["2028-04-30T00:00:00Z", "2028-12-31T00:00:00Z"]),
    ]);
}

#[test]
fn supports_days_relative_to_the_month() {
    let after = "2026-07-01T12:00:00Z";
    check(&[
        ("0 9 * * MON#1", after, &["2026-07-06T09:00:00Z", "2026-08-03T09:00:00Z"]),
        ("0 9 * * FRIL", after, &["2026-07-31T09:00:00Z", "2026-08-28T09:00:00Z"]),
        ("0 9 * * 5l", after, &["2026-07-31T09:00:00Z", "2026-08-28T09:00:00Z"]),
        // 15 August is a Saturday, 15 November a Sunday.
        (
            "0 9 15W 8-11 *",
            after,
            &[
                "2026-08-14T09:00:00Z",
                "2026-09-15T09:00:00Z",
                "2026-10-15T09:00:00Z",
                "2026-11-16T09:00:00Z",
            ],
        ),
        // It stays within its month: 1 August is a Saturday.
        ("0 9 1W 8 *", after, &["2026-08-03T09:00:00Z", "2027-08-02T09:00:00Z"]),
        ("0 9 LW * *", after, &["2026-07-31T09:00:00Z", "2026-08-31T09:00:00Z"]),
        ("0 9 LW 2,10 *", after, &["2026-10-30T09:00:00Z", "2027-02-26T09:00:00Z"]),
        ("0 9 L-3 * *", after, &["2026-07-28T09:00:00Z", "2026-08-28T09:00:00Z"]),
        ("0 9 L-3W 5 *", after, &["2027-05-28T09:00:00Z"]),
        // Either matches.
        (
            "0 9 L * MON#1,WED#3",
            after,
            &["2026-07-06T09:00:00Z", "2026-07-15T09:00:00Z", "2026-07-31T09:00:00Z"],
        ),
        // The fifth Monday of a February.
        ("0 9 * 2 MON#5", after, &["2044-02-29T09:00:00Z", "2072-02-29T09:00:00Z"]),
    ]);
}

#[test]
fn ranges_wrap_around() {
    let after = "2026-12-23T21:30:00Z"; // A Wednesday.
    check(&[
        (
            "0 22-1 * * *",
            after,
            &[
                "2026-12-23T22:00:00Z",
                "2026-12-23T23:00:00Z",
                "2026-12-24T00:00:00Z",
                "2026-12-24T01:00:00Z",
                "2026-12-24T22:00:00Z",
            ],
        ),
        (
            "0 9 * * FRI-MON",
            after,
            &[
                "2026-12-25T09:00:00Z",
                "2026-12-26T09:00:00Z",
                "2026-12-27T09:00:00Z",
                "2026-12-28T09:00:00Z",
                "2027-01-01T09:00:00Z",
            ],
        ),
        (
            "0 9 1 NOV-FEB *",
            after,
            &["2027-01-01T09:00:00Z", "2027-02-01T09:00:00Z", "2027-11-01T09:00:00Z"],
        ),
        (
            "0 21-3/3 * * *",
            after,
            &["2026-12-24T00:00:00Z", "2026-12-24T03:00:00Z", "2026-12-24T21:00:00Z"],
        ),
    ]);
}

#[test]
fn parses_quartz_expressions_with_a_year() {
    let after = "2026-12-23T12:00:00Z"; // A Wednesday.
    check(&[
        ("0 0 12 * * ? *", after, &["2026-12-24T12:00:00Z", "2026-12-25T12:00:00Z"]),
        ("0 0 12 ? * SUN *", after, &["2026-12-27T12:00:00Z", "2027-01-03T12:00:00Z"]),
        ("0 0 12 ? * MON#1 ?", after, &["2027-01-04T12:00:00Z"]),
    ]);
}

#[test]
fn a_zone_prefix_equals_the_zone_argument() {
    for text in [
        "CRON_TZ=America/New_York 0 9 * * 1-5",
        " TZ=america/new_york\t0 9 * * 1-5 ",
        "CRON_TZ=\"America/New_York\"\n0 9 * * 1-5",
    ] {
        for beside in [None, Some(""), Some("America/New_York")] {
            let found = Schedule::parse(text, beside);
            let expected = Schedule::parse("0 9 * * 1-5", Some("America/New_York"));
            assert_eq!(found, expected, "{text} beside {beside:?}");
        }
    }
    let utc = schedule("TZ=UTC 0 9 * * *", None);
    assert_eq!((utc.text(), utc.time_zone()), ("0 9 * * *", Some("UTC")));
}

#[test]
fn any_whitespace_separates_fields() {
    for text in ["*/5\t9  *\t* * ", "*/5\u{a0}9 * *\u{2003}*", "*/5 9 * * MON-sun"] {
        check(&[(text, "2026-12-23T12:00:00Z", &["2026-12-24T09:00:00Z", "2026-12-24T09:05:00Z"])]);
    }
}

#[test]
fn first_release_schedules_keep_their_meaning() {
    let hourly =
        Schedule::parse_stored("0 12 * * ? *", None).expect("stored crons are parsed leniently");
    let after = at("2026-12-23T12:30:00Z");
    assert_eq!(hourly.next_after(after, after), Some(at("2026-12-23T13:12:00Z")));
}

#[test]
fn time_zone_rules_are_up_to_date() {
    // British Columbia has been on permanent daylight saving time since 2026.
    for (line, tick) in
        [("0 9 1 7 *", "2026-07-01T16:00:00Z"), ("0 9 24 12 *", "2026-12-24T16:00:00Z")]
    {
        let vancouver = schedule(line, Some("America/Vancouver"));
        assert_eq!(
            vancouver.next_after(at("2026-06-01T00:00:00Z"), Timestamp::ZERO),
            Some(at(tick))
        );
    }
}

#[test]
fn the_first_run_is_the_first_tick_after_the_anchor() {
    let anchor = at("2017-02-17T01:49:47.771Z");
    for (text, zone, first) in [
        ("57 54 3 * * *", None, "2017-02-17T03:54:57Z"),
        ("57 54 3 * * *", Some("Europe/Berlin"), "2017-02-17T02:54:57Z"),
        ("@every 1h30m", None, "2017-02-17T03:19:47.771Z"),
    ] {
        assert_eq!(schedule(text, zone).first_run(anchor), Ok(at(first)), "{text} in {zone:?}");
    }
    let ended = schedule("@daily", None).first_run(SCHEDULE_END);
    assert_eq!(ended, Err(ScheduleError::Ended("@daily".to_owned())));
}

#[test]
fn a_leap_day_on_one_weekday_is_found_28_years_ahead() {
    check(&[
        ("0 0 29 2 *", "2026-01-01T00:00:00Z", &["2028-02-29T00:00:00Z", "2032-02-29T00:00:00Z"]),
        ("0 0 29 2 */7", "2004-03-01T00:00:00Z", &["2032-02-29T00:00:00Z", "2060-02-29T00:00:00Z"]),
    ]);
}

#[test]
fn every_counts_from_its_anchor() {
    let anchor = at("2026-01-01T00:00:00.250Z");
    let schedule = schedule("@every 1h30m", None);
    for (after, expected) in [
        ("2025-12-24T00:00:00Z", "2026-01-01T01:30:00.250Z"),
        ("2026-01-01T00:00:00.250Z", "2026-01-01T01:30:00.250Z"),
        ("2026-01-01T01:30:00.249Z", "2026-01-01T01:30:00.250Z"),
        ("2026-01-01T01:30:00.250Z", "2026-01-01T03:00:00.250Z"),
        ("2026-01-02T00:00:00Z", "2026-01-02T00:00:00.250Z"),
        ("2126-01-02T00:00:00.250Z", "2126-01-02T01:30:00.250Z"),
    ] {
        assert_eq!(schedule.next_after(at(after), anchor), Some(at(expected)), "after {after}");
    }
}

#[test]
fn every_uses_elapsed_time_and_never_overflows() {
    let berlin = schedule("  @EVERY  24h ", Some("Europe/Berlin"));
    let anchor = at("2026-03-28T12:00:00Z");
    assert_eq!(berlin.next_after(anchor, anchor), Some(at("2026-03-29T12:00:00Z")));
    let longest = schedule("@every 87600h", None);
    let last = Timestamp::from_ms(u64::MAX - EVERY_MAX.as_ms());
    assert_eq!(longest.next_after(last, last), Some(Timestamp::from_ms(u64::MAX)));
    let later = Timestamp::from_ms(last.as_ms() + 1);
    assert_eq!(longest.next_after(later, later), None);
    assert_eq!(longest.next_after(Timestamp::from_ms(u64::MAX), Timestamp::ZERO), None);
    let shortest = schedule("@every 1.5s", None);
    assert_eq!(shortest.next_after(anchor, anchor), Some(at("2026-03-28T12:00:01.500Z")));
}

#[test]
fn the_next_tick_is_strictly_later() {
    let schedule = schedule("* * * * * *", None);
    for (after, expected) in [
        ("2026-01-01T00:00:00Z", "2026-01-01T00:00:01Z"),
        ("2026-01-01T00:00:00.001Z", "2026-01-01T00:00:01Z"),
        ("2026-01-01T00:00:00.999Z", "2026-01-01T00:00:01Z"),
    ] {
        assert_eq!(schedule.next_after(at(after), Timestamp::ZERO), Some(at(expected)));
    }
}

#[test]
fn ticks_range_from_1970_to_the_last_year() {
    for zone in [None, Some("America/New_York"), Some("Asia/Tokyo")] {
        let schedule = schedule("* * * * * *", zone);
        let next = |after_ms| schedule.next_after(Timestamp::from_ms(after_ms), Timestamp::ZERO);
        // West of Greenwich, 1970 starts some hours later.
        let begin_ms = if zone == Some("America/New_York") { 5 * 3_600_000 } else { 1_000 };
        assert_eq!(next(0), Some(Timestamp::from_ms(begin_ms)), "{zone:?}");
        let end_ms = SCHEDULE_END.as_ms();
        assert_eq!(next(end_ms - 1_001), Some(Timestamp::from_ms(end_ms - 1_000)), "{zone:?}");
        for after_ms in [end_ms - 1_000, end_ms - 1, end_ms, end_ms + 1, u64::MAX] {
            assert_eq!(next(after_ms), None, "{zone:?} after {after_ms}");
        }
    }
    let leap_sunday = schedule("0 0 29 2 */7", None);
    assert_eq!(leap_sunday.next_after(at("2088-02-29T00:00:00Z"), Timestamp::ZERO), None);
}

#[test]
fn a_schedule_keeps_its_source_text() {
    let schedule = schedule(" 0 3 * * Mon ", Some("Europe/Berlin"));
    assert_eq!(schedule.text(), " 0 3 * * Mon ");
    assert_eq!(schedule.time_zone(), Some("Europe/Berlin"));
    assert_eq!(schedule, schedule.clone());
    let parse = |zone| Schedule::parse(" 0 3 * * Mon ", zone).unwrap();
    assert_eq!(parse(Some("")), parse(None));
    assert_eq!(parse(Some("")).time_zone(), None);
    assert_ne!(parse(None), schedule);
    assert_eq!(parse(Some("Etc/UTC")).time_zone(), Some("Etc/UTC"));
}
