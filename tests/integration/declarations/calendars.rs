//! Calendars from iCalendar files: event names in the differences, and the horizon of endless rules.

#![cfg(all_tests)]

use std::fs;

use jiff::tz::Offset;
use jiff::{Timestamp, ToSpan as _};

use crate::support::{Cluster, Options};

const FILE: &str = "[calendars.off]\nfile = 'off.ics'\n";

fn cluster_with(events: &[&str]) -> Cluster {
    let cluster = Cluster::start(&Options::one_replica());
    cluster.wait_for_newest_level();
    let events = events.iter().map(|lines| ["BEGIN:VEVENT\n", lines, "\nEND:VEVENT\n"].concat());
    let text = format!("BEGIN:VCALENDAR\n{}END:VCALENDAR\n", events.collect::<String>());
    fs::write(cluster.dir().join("off.ics"), text).expect("I/O error");
    cluster
}

#[test]
fn diff_shows_the_event_name_of_each_day() {
    let cluster = cluster_with(&[
        "SUMMARY:Harvest\nDESCRIPTION:Public holiday\nDTSTART:20300901\nDURATION:P2D",
        "SUMMARY:Day of Bees\nDESCRIPTION:Observance\nDTSTART:20300520",
    ]);
    let all = "+ calendar off\n    + 2030-05-20  Day of Bees\n    + 2030-09-01  Harvest\n    \
               + 2030-09-02  Harvest\n";
    assert_eq!(cluster.try_apply(FILE, &[]).out, all);
    let fewer = cluster.try_apply(&format!("{FILE}include = ['public holiday', 'bank']"), &[]);
    assert_eq!(fewer.out, "~ calendar off\n    - 2030-05-20\n");
    assert!(fewer.err.contains("WARNING: calendar off: \"bank\" in `include`"), "{fewer:?}");
}

#[test]
fn truncated_calendar_is_reported_before_its_last_day() {
    let cluster = cluster_with(&["DTSTART:20000101\nRRULE:FREQ=DAILY"]);
    let status = || cluster.stint(&["status"]).out;
    let fresh = cluster.try_apply(FILE, &[]);
    let today = Offset::UTC.to_datetime(Timestamp::now()).date();
    let horizon = format!("it is cut off after {}-03-", today.year() + 10);
    assert!(fresh.code == Some(0) && fresh.err.contains(&horizon), "{:?}", fresh.err);
    assert!(!status().contains("calendar"));

    // The same calendar as it will be in ten years.
    let last = today + 100.days();
    let days: Vec<_> = (0..4_096_i32).map(|back| (last - back.days()).to_string()).collect();
    assert_eq!(cluster.try_apply(&format!("calendars.off.dates = {days:?}"), &[]).code, Some(0));
    let output = status();
    assert!(output.contains(&format!("calendar off is full and ends on {last}")), "{output}");
}
