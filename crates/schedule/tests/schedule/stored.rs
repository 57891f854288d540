//! Tests `shift`, and crons whose time zone rules or calendars change between two ticks.

use std::sync::Arc;

use stint_core::{
    AllowedDays, Calendar, Cron, CronId, CronPolicy, Day, Generation, JobSpec, NewCron, Shift,
};
use stint_schedule::{Schedule, Timeline};

use super::timeline::{at, day};

fn cron(text: &str, zone: &str, shift: Option<Shift>) -> Cron {
    let anchor = at("2026-03-20T00:00:00Z");
    let next_run = Schedule::parse(text, Some(zone)).and_then(|it| it.first_run(anchor));
    let new = NewCron {
        id: CronId::from_bytes([1; 16]),
        name: None,
        set: None,
        paused: None,
        spec: JobSpec::of("pay"),
        retries: None,
        schedule: text.to_owned(),
        time_zone: Some(zone.to_owned()),
        policy: CronPolicy { shift, ..CronPolicy::default() },
        anchor,
        next_run: next_run.expect("a tick"),
        undecided: None,
    };
    Cron::new(new, Generation(1))
}

fn days(dates: &str) -> Vec<Day> {
    dates.split_whitespace().map(|date| day(&format!("2026-{date}"))).collect()
}

/// Fires ticks as the leader does, and returns their dates.
fn fire(cron: &mut Cron, holidays: &str, count: usize) -> Vec<Day> {
    let calendar = Calendar {
        name: "off".to_owned(),
        set: "all".into(),
        days: days(holidays).into_iter().collect(),
    };
    let allowed = AllowedDays { except: vec![Arc::new(calendar)], only: None };
    let next = || {
        let (schedule, tick) = Schedule::of_cron(cron, Some(&allowed)).expect("a schedule");
        cron.last_tick = tick;
        cron.next_run = schedule.next_after(tick?, cron.anchor);
        Some(schedule.day(tick?))
    };
    std::iter::from_fn(next).take(count).collect()
}

fn assert_daily(dates: &[Day], case: &str) {
    assert!(dates.is_sorted_by(|previous, next| previous.0 + 1 == next.0), "{case}: {dates:?}");
}

#[test]
fn new_zone_rules_keep_one_tick_for_each_date() {
    for text in ["0 0 * * *", "30 2 * * *", "30 23 * * *"] {
        for hours in -11..=11 {
            let mut cron = cron(text, "UTC", None);
            let mut dates = fire(&mut cron, "", 2);
            cron.time_zone = Some(format!("Etc/GMT{hours:+}"));
            let timeline = Timeline::of(&cron, None).unwrap();
            let [after, until] =
                [1, 2].map(|more| timeline.before(Day(dates[1].0 + more)).unwrap());
            assert!(timeline.ticks(after, until).eq(cron.next_run), "{text} {hours}");
            dates.extend(fire(&mut cron, "", 3));
            assert_daily(&dates, &format!("{text} {hours}"));
        }
    }
}

#[test]
fn a_clock_change_at_midnight_keeps_the_date() {
    for zone in ["America/Nuuk", "America/Santiago", "America/Havana", "Africa/Cairo"] {
        for text in ["0 0 * * *", "30 0 * * *", "0 23 * * *", "30 23 * * *"] {
            let mut cron = cron(text, zone, None);
            let dates = fire(&mut cron, "", 370);
            assert_daily(&dates, &format!("{text} {zone}"));
            let timeline = Timeline::of(&cron, None).unwrap();
            for date in dates {
                let first = timeline.next_after(timeline.before(date).unwrap()).unwrap();
                assert_eq!(timeline.day(first), date, "{text} {zone}");
            }
        }
    }
}

#[test]
fn a_tick_moves_to_the_nearest_allowed_day() {
    for (text, shift, holidays, expected) in [
        ("0 6 25 * *", Shift::Next, "03-25 03-26", "03-27 04-25"),
        ("0 6 25 * *", Shift::Previous, "03-24 03-25 04-26", "03-23 04-25"),
        ("0 6,7 1 * *", Shift::Previous, "04-01", "03-31 03-31 05-01"),
        ("0 6 * * *", Shift::Next, "03-21", "03-20 03-22 03-23"),
    ] {
        let expected = days(expected);
        assert_eq!(
            fire(&mut cron(text, "Europe/Berlin", Some(shift)), holidays, expected.len()),
            expected
        );
    }
}

#[test]
fn a_calendar_change_keeps_one_tick_for_each_month() {
    for (shift, before, after, expected) in [
        (Shift::Previous, "03-25", "", "03-24 04-25 05-25"),
        (Shift::Next, "", "03-25", "03-25 04-25 05-25"),
        (Shift::Next, "03-25", "03-25 03-26", "03-26 04-25 05-25"),
        (Shift::Previous, "", "04-25", "03-25 04-24 05-25"),
        (Shift::Next, "04-25", "", "03-25 04-25 05-25"),
    ] {
        let mut cron = cron("0 6 25 * *", "UTC", Some(shift));
        assert_eq!(
            [fire(&mut cron, before, 1), fire(&mut cron, after, 2)].concat(),
            days(expected)
        );
    }
}
