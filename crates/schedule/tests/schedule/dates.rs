//! Tests `starts`, `ends` and `every`.

use std::iter::successors;
use std::sync::Arc;

use stint_core::{
    AllowedDays, Calendar, Cron, CronId, CronPolicy, Generation, JobSpec, NewCron, Shift, Timestamp,
};
use stint_schedule::{Replaced, Schedule};

use super::timeline::{at, day};

fn within(text: &str, zone: &str, dates: [&str; 3]) -> Schedule {
    let [starts, ends, every] = dates.map(|text| (!text.is_empty()).then(|| text.to_owned()));
    let policy = CronPolicy { starts, ends, every, ..CronPolicy::default() };
    Schedule::parse(text, Some(zone)).and_then(|it| it.checked_within(&policy)).expect("a schedule")
}

fn ticks(schedule: &Schedule) -> impl Iterator<Item = Timestamp> {
    let next = |tick: &Timestamp| schedule.next_after(*tick, Timestamp::ZERO);
    successors(next(&at("2026-01-01T00:00:00Z")), next)
}

fn dates(schedule: &Schedule) -> String {
    let all: Vec<_> = ticks(schedule).map(|tick| schedule.day(tick).to_string()).collect();
    all.join(" ").replace("2027-", "")
}

#[test]
fn ticks_keep_to_the_local_dates() {
    for zone in ["UTC", "Pacific/Auckland", "America/Los_Angeles"] {
        for (text, range, expected) in [
            ("0 0 * * *", ["2027-03-13", "2027-03-15", ""], "03-13 03-14 03-15"),
            ("59 23 * * *", ["2027-03-13", "2027-03-19", "3d"], "03-13 03-16 03-19"),
            ("0 9 * * MON", ["2027-01-06", "2027-02-08", "2w"], "01-11 01-25 02-08"),
            ("0 9 * * MON#1", ["2027-01-04", "2027-09-30", "3mo"], "01-04 04-05 07-05"),
            ("@every 24h", ["2027-06-01", "2027-06-02", ""], "06-01 06-02"),
        ] {
            assert_eq!(dates(&within(text, zone, range)), expected, "{text} in {zone}");
        }
    }
}

#[test]
fn a_tick_moves_past_a_holiday_into_a_week_without_ticks() {
    let days = [day("2027-01-18")].into();
    let off = Arc::new(Calendar { name: "off".to_owned(), set: "all".into(), days });
    let allowed = AllowedDays { except: vec![off], only: None };
    let schedule = within("0 9 * * MON", "UTC", ["2027-01-04", "2027-02-01", "2w"]);
    assert_eq!(
        dates(&schedule.shifted(Some(Shift::Previous), Some(&allowed))),
        "01-04 01-17 02-01"
    );
}

#[test]
fn counting_stops_at_the_end() {
    let later = at("2030-01-01T00:00:00Z");
    for (text, every) in [("@every 7m", ""), ("*/5 * * * *", "2d")] {
        let schedule = within(text, "Europe/Berlin", ["2027-03-26", "2027-03-30", every]);
        let all: Vec<_> = ticks(&schedule).collect();
        let passed = schedule.count_ticks(all[0], later, u64::MAX, Timestamp::ZERO).expect("ticks");
        assert_eq!(
            (usize::try_from(passed.count), Some(&passed.last)),
            (Ok(all.len()), all.last())
        );
        assert_eq!(schedule.first_run(later), Ok(NewCron::ENDED));
    }
}

#[test]
fn an_interval_counts_from_its_first_date() {
    let schedule = within("@every 2w", "Europe/Berlin", ["2027-03-01", "", ""]);
    for (now, first) in [
        ("2027-01-09T12:00:00Z", "2027-02-28T23:00:00Z"),
        ("2027-03-02T12:00:00Z", "2027-03-14T23:00:00Z"),
    ] {
        let anchor = schedule.anchor_after(None, None, at(now));
        assert_eq!(schedule.first_run(anchor), Ok(at(first)));
    }
}

#[test]
fn only_a_new_start_or_interval_moves_its_ticks() {
    let new = NewCron {
        id: CronId::from_bytes([1; 16]),
        name: None,
        set: None,
        paused: None,
        spec: JobSpec::of("pay"),
        retries: None,
        schedule: "@every 2w".to_owned(),
        time_zone: None,
        policy: CronPolicy { starts: Some("2027-01-01".to_owned()), ..CronPolicy::default() },
        anchor: at("2027-01-05T09:00:00Z"),
        next_run: at("2027-01-19T09:00:00Z"),
        undecided: None,
    };
    let old = Replaced {
        cron: Arc::new(Cron::new(new, Generation(1))),
        days: None,
        kind: None,
        needs_dates: false,
    };
    for (text, starts, first) in [
        ("@every 2w", "2027-01-01", "2027-02-02T09:00:00Z"),
        ("@every 2w", "2027-01-02", "2027-01-30T00:00:00Z"),
        ("@every 1w", "2027-01-01", "2027-01-22T00:00:00Z"),
    ] {
        let schedule = within(text, "UTC", [starts, "2030-01-01", ""]);
        let anchor = schedule.anchor_after(Some(&old), None, at("2027-01-20T12:00:00Z"));
        assert_eq!(schedule.first_run(anchor), Ok(at(first)), "{text} from {starts}");
    }
}
