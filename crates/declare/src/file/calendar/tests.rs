//! Tests the days that iCalendar files produce, and the errors for invalid files.

use std::fmt::Write as _;

use super::*;

fn today() -> civil::Date {
    "2027-06-01".parse().unwrap()
}

/// Builds a file with these events. `|` separates lines.
fn file(events: &[&str]) -> String {
    let events = events.iter().map(|lines| ["BEGIN:VEVENT|", lines, "|END:VEVENT|"].concat());
    format!("BEGIN:VCALENDAR|{}END:VCALENDAR|", events.collect::<String>()).replace('|', "\r\n")
}

fn read(text: &str, keys: &str) -> Result<Calendar, String> {
    read_text(text, &toml::from_str(keys).unwrap(), today())
}

/// Returns the days as one string, omitting the year 2027.
fn days(text: &str, keys: &str) -> String {
    let dates = read(text, keys).unwrap_or_else(|why| panic!("{why}\n{text}")).dates;
    dates.iter().map(|day| day.to_string().replace("2027-", "")).collect::<Vec<_>>().join(" ")
}

fn assert_days(cases: &[(&str, &str)]) {
    for (lines, expected) in cases {
        assert_eq!(days(&file(&[lines]), ""), *expected, "{lines}");
    }
}

#[test]
fn the_end_of_an_event_is_exclusive() {
    assert_days(&[
        ("DTSTART;VALUE=DATE:20271225", "12-25"),
        ("DTSTART;VALUE=DATE:20271225|DTEND;VALUE=DATE:20271227", "12-25 12-26"),
        ("DTSTART;VALUE=DATE:20271225|DTEND;VALUE=DATE:20271225", "12-25"),
        ("DTSTART:20271231T220000Z|DTEND:20280101T020000Z", "12-31 2028-01-01"),
        ("DTSTART;TZID=Asia/Tokyo:20270302T000000|DTEND;TZID=Asia/Tokyo:20270303T000000", "03-02"),
        ("DTSTART:20270302T000000|DTEND:20270303T000001", "03-02 03-03"),
        ("DTSTART:20270302T000000", "03-02"),
        ("DTSTART;VALUE=DATE:20270301|DURATION:P3D", "03-01 03-02 03-03"),
        ("DTSTART:20270301T230000|DURATION:PT1H", "03-01"),
        ("DTSTART:20270301T230000|DURATION:P1DT1H1S", "03-01 03-02 03-03"),
    ]);
}

#[test]
fn times_may_reach_the_end_of_9999() {
    let start = "DTSTART;TZID=Asia/Tokyo:20991231T090000";
    for end in [
        "DTEND;TZID=America/New_York:99991231T235959",
        "DURATION:P4000000000W",
        "RRULE:FREQ=DAILY;UNTIL=99991231",
        "RRULE:FREQ=YEARLY;INTERVAL=9000;UNTIL=99991231T235960Z",
    ] {
        assert_days(&[(&format!("{start}|{end}"), "2099-12-31")]);
    }
}

#[test]
fn rules_repeat_events() {
    assert_days(&[
        ("DTSTART:20271125|RRULE:FREQ=YEARLY;BYMONTH=11;BYDAY=4TH;COUNT=2", "11-25 2028-11-23"),
        ("DTSTART:20270101|RRULE:FREQ=YEARLY;UNTIL=20280101", "01-01 2028-01-01"),
        ("DTSTART:20270101T180000|RRULE:FREQ=DAILY;UNTIL=20270102", "01-01 01-02"),
        ("DTSTART:20270101|RRULE:FREQ=DAILY;COUNT=3|EXDATE:20270101,20270102", "01-03"),
        ("DTSTART:20270101T090000|RRULE:FREQ=DAILY;COUNT=2|EXDATE;VALUE=DATE:20270102", "01-01"),
        ("DTSTART:20270101|RDATE;VALUE=DATE:20270301,20270401", "01-01 03-01 04-01"),
        ("DTSTART:20270101T090000|RDATE;VALUE=PERIOD:20270301T090000/P1D", "01-01 03-01 03-02"),
        ("DTSTART:20270501|RRULE:FREQ=YEARLY;BYMONTH=2;BYMONTHDAY=30", "05-01"),
    ]);
    let yearly = days(&file(&["DTSTART:20270501|RRULE:FREQ=YEARLY"]), "");
    assert!(yearly.ends_with("2098-05-01 2099-05-01"), "{yearly}");
    let hourly = file(&["DTSTART:20270101T080000Z|RRULE:FREQ=HOURLY;UNTIL=20271231T200000Z"]);
    assert_eq!(read(&hourly, "").unwrap().dates.len(), 365);
}

#[test]
fn common_nonstandard_input_is_accepted() {
    assert_days(&[
        ("DTSTART;VALUE=DATE:20270209|RRULE:", "02-09"),
        ("DTSTART;VALUE=DATE:20270209 |DTEND;VALUE=DATE:20270211\t", "02-09 02-10"),
        ("dtstart;value=date:2027-02-09||rrule:freq=daily;count=2;", "02-09 02-10"),
        ("DESCRIPTION:one|line that is not folded|DTSTART:2027| 0209", "02-09"),
        ("DTSTART:20270209|BEGIN:VALARM|DURATION:P9D|END:VALARM", "02-09"),
    ]);
    let twice = file(&["DTSTART:20270101"]) + &file(&["DTSTART:20270102"]).replace("\r\n", "\r");
    assert_eq!(days(&twice, ""), "01-01 01-02");
}

#[test]
fn canceled_and_moved_occurrences_are_excluded() {
    let series = "UID:pay|DTSTART:20270325|RRULE:FREQ=MONTHLY;COUNT=3";
    let moved = "UID:pay|RECURRENCE-ID:20270425|DTSTART:20270423";
    for (events, expected) in [
        ([series, moved], "03-25 04-23 05-25"),
        ([moved, series], "03-25 04-23 05-25"),
        ([series, &format!("{moved}|STATUS:CANCELLED")], "03-25 05-25"),
        ([&format!("{series}|EXDATE:20270425"), moved], "03-25 05-25"),
        ([series, &moved.replace("pay", "other")], "03-25 04-23 04-25 05-25"),
        ([series, "UID:pay|SEQUENCE:1|DTSTART:20270326"], "03-26"),
        (["UID:same|DTSTART:20270101", "UID:same|DTSTART:20270102"], "01-01 01-02"),
        (["DTSTART:20270101", "STATUS:CANCELLED|DTSTART:20270102"], "01-01"),
    ] {
        assert_eq!(days(&file(&events), ""), expected, "{events:?}");
    }
    let cancelled = format!("{series}|STATUS:CANCELLED");
    assert_eq!(days(&file(&[&cancelled, moved, "DTSTART:20270101"]), ""), "01-01");
}

#[test]
fn times_are_compared_across_zones() {
    // 00:30 in Berlin is 23:30 in UTC before 28 March, and 22:30 after it.
    let event = "DTSTART;TZID=ZONE:20270326T003000|RRULE:FREQ=DAILY;UNTIL=20270329T223000Z|\
                 EXDATE:20270326T233000Z,20270328T223000Z";
    let defined = "BEGIN:VCALENDAR|BEGIN:VTIMEZONE|TZID:Office|\
        BEGIN:STANDARD|DTSTART:16011028T030000|TZOFFSETFROM:+0200|TZOFFSETTO:+0100|\
        RRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=10|END:STANDARD|\
        BEGIN:DAYLIGHT|DTSTART:16010325T020000|TZOFFSETFROM:+0100|TZOFFSETTO:+0200|\
        RRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=3|END:DAYLIGHT|END:VTIMEZONE";
    for zone in ["Europe/Berlin", "W. Europe Standard Time", "\"Office\""] {
        let text = file(&[&event.replace("ZONE", zone)]);
        let text = text.replace("BEGIN:VCALENDAR", &defined.replace('|', "\r\n"));
        assert_eq!(days(&text, ""), "03-26 03-28 03-30", "{zone}");
    }
    assert!(read(&file(&[event]), "").unwrap_err().contains("unknown time zone \"ZONE\""));
    assert_days(&[("DTSTART;TZID=ZONE:20270326T003000|RRULE:FREQ=DAILY;COUNT=2", "03-26 03-27")]);
}

#[test]
fn utc_times_use_the_calendar_zone() {
    let text = file(&["DTSTART:20270105T230000Z|DTEND:20270106T230000Z"]);
    assert_eq!(days(&text, ""), "01-05 01-06");
    assert_eq!(days(&text, "time_zone = 'Europe/Paris'"), "01-06");
    assert_eq!(days(&text.replacen("\r\n", "\r\nX-WR-TIMEZONE:Europe/Paris\r\n", 1), ""), "01-06");
}

#[test]
fn events_are_selected_by_their_texts() {
    let text = file(&[
        "SUMMARY:Harvest\\, first day|DESCRIPTION:Public holiday|DTSTART:20270901",
        "SUMMARY:Day of Bees|CATEGORIES:Nature,Observance|DTSTART:20270902",
    ]);
    assert_eq!(days(&text, "include = ['public HOLIDAY']"), "09-01");
    assert_eq!(days(&text, "exclude = ['observance']\ndates = ['2027-01-01']"), "01-01 09-01");
    assert_eq!(days(&text, "include = ['day']\nexclude = ['harvest']"), "09-02");
    let calendar = read(&text, "exclude = ['Observence']").unwrap();
    assert_eq!(calendar.warnings, ["\"Observence\" in `exclude` matches no event"]);
    assert_eq!(calendar.events.into_values().flatten().next().unwrap(), "Harvest, first day");
    assert!(read(&text, "include = ['Easter']").unwrap_err().contains("`include`"));
}

#[test]
fn an_endless_rule_is_expanded_to_a_fixed_day() {
    let weekends = file(&["DTSTART:19700103|DURATION:P2D|RRULE:FREQ=WEEKLY"]);
    let Calendar { dates, warnings, .. } = read(&weekends, "").unwrap();
    assert_eq!(dates.len(), CALENDAR_DAYS_MAX);
    assert_eq!(dates.first().unwrap().to_string(), "2026-01-03");
    assert!(warnings.concat().contains("cut off after 2065-03-29"), "{warnings:?}");
}

#[test]
fn twenty_thousand_events_are_read() {
    let mut text = "BEGIN:VCALENDAR\n".to_owned();
    for (uid, day) in
        today().series(jiff::Span::new().days(1)).take(4_000).cycle().take(20_000).enumerate()
    {
        write!(text, "BEGIN:VEVENT\nUID:{uid}\nDTSTART:{day}\nEND:VEVENT\n").unwrap();
    }
    assert_eq!(read(&(text + "END:VCALENDAR"), "").unwrap().dates.len(), 4_000);
}

#[test]
fn errors_name_the_line_and_the_cause() {
    let list = |end: u8| (0..end).map(|n| n.to_string()).collect::<Vec<_>>().join(",");
    let (hours, sixty) = (list(24), list(60));
    let every_second = format!("FREQ=YEARLY;BYHOUR={hours};BYMINUTE={sixty};BYSECOND={sixty}");
    let never = ["RRULE:FREQ=YEARLY;INTERVAL=9000"; 11].join("|");
    for (lines, words) in [
        ("LOCATION:here", "line 2: this VEVENT has no DTSTART"),
        ("DTSTART:01/02/2027", "line 3: DTSTART: \"01/02/2027\" is not a date"),
        ("DTSTART:20270230", "is not a date"),
        ("DTSTART:20270101|DTEND;20270105", "line 4: expected DTEND:VALUE"),
        ("DTSTART:20270101|DURATION:P1M", "line 4: DURATION: \"P1M\" is not a duration"),
        ("DTSTART:20270101|RRULE:FREQ=NOW", "line 4: RRULE: "),
        ("DTSTART:20270101|RRULE:FREQ=DAILY;INTERVAL=0", "INTERVAL must be at least 1"),
        (&format!("DTSTART:20270101|RRULE:{every_second}"), "86400 times a day"),
        (&format!("DTSTART:20270101|{never}"), "more than 1000000 steps"),
        ("DTSTART:20270101|EXRULE:FREQ=DAILY", "use EXDATE"),
        ("DTSTART:20270101|RECURRENCE-ID;RANGE=THISANDFUTURE:20270101", "RANGE is not supported"),
        ("DTSTART:20270101|BEGIN:VEVENT", "line 2: BEGIN:VEVENT has no END"),
        (&"BEGIN:X|".repeat(10_000), "line 9: components are nested more than 8 deep"),
    ] {
        let error = read(&file(&[lines]), "").unwrap_err();
        assert!(error.contains(words), "{words}: {error}");
    }
    for (text, words) in [
        ("Date,Holiday\n2026-12-25,Feast\n", "not an iCalendar file"),
        ("BEGIN:VCALENDAR\nVERSION:2.0\nEND:VCALENDAR\n", "no event"),
        ("BEGIN:VCALENDAR\nBEGIN:VEVENT\nDTSTART:20270101\nEND:VEVENT\n", "may be cut off"),
    ] {
        let error = read(text, "").unwrap_err();
        assert!(error.contains(words), "{words}: {error}");
    }
}
