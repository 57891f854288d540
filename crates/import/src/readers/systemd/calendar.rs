//! Translates `OnCalendar` into a cron expression.
//!
//! systemd has years, and requires both the weekday and the date to match. Cron has no years, and runs when
//! either day field matches. An expression that cannot be translated gets an error that explains why.

use std::collections::BTreeSet;

const WEEKDAYS: [&str; 7] = ["MON", "TUE", "WED", "THU", "FRI", "SAT", "SUN"];

/// Returns the equivalent cron expression, and the time zone if `text` ends with one.
///
/// # Errors
/// Returns the reason why there is no equivalent.
pub(super) fn to_cron(text: &str) -> Result<(String, Option<String>), String> {
    let mut words: Vec<&str> = text.split_whitespace().collect();
    let zone = words.pop_if(|word| is_zone(word)).map(str::to_owned);
    if let [name] = words.as_slice()
        && let Some(cron) = named(name)
    {
        return Ok((cron.to_owned(), zone));
    }
    let mut weekdays = None;
    let (mut date, mut time) = ("*-*-*", "00:00:00");
    for word in words {
        if word.starts_with(|c: char| c.is_ascii_alphabetic()) && weekdays.is_none() {
            weekdays = Some(parse_weekdays(word.trim_end_matches(','))?);
        } else if word.contains(':') {
            time = word;
        } else if word.contains(['-', '~']) {
            date = word;
        } else {
            return Err(format!("`{word}` is not valid in a calendar expression"));
        }
    }
    let (days, months, weekdays) = date_fields(date, weekdays.as_ref())?;
    Ok((format!("{} {days} {months} {weekdays}", time_fields(time)?), zone))
}

/// Translates a shorthand such as `daily`. Weeks start on Monday.
fn named(name: &str) -> Option<&'static str> {
    Some(match name.to_ascii_lowercase().as_str() {
        "minutely" => "* * * * *",
        "hourly" => "0 * * * *",
        "daily" => "0 0 * * *",
        "weekly" => "0 0 * * MON",
        "monthly" => "0 0 1 * *",
        "quarterly" => "0 0 1 1,4,7,10 *",
        "semiannually" => "0 0 1 1,7 *",
        "yearly" | "annually" => "0 0 1 1 *",
        _ => return None,
    })
}

fn is_zone(word: &str) -> bool {
    word.contains('/') && word.starts_with(|c: char| c.is_ascii_alphabetic())
        || word.eq_ignore_ascii_case("UTC")
}

/// Returns the seconds, minutes and hours fields. The seconds are omitted if they are zero.
fn time_fields(text: &str) -> Result<String, String> {
    let parts: Vec<_> = text.split(':').collect();
    let (hours, minutes, seconds) = match parts.as_slice() {
        [hours, minutes] => (*hours, *minutes, "0"),
        [hours, minutes, seconds] => (*hours, *minutes, *seconds),
        _ => return Err(format!("`{text}` is not a valid time")),
    };
    if seconds.replace("..", "").contains('.') {
        return Err("schedules only support whole seconds".to_owned());
    }
    let (hours, minutes) = (field(hours, 0, 23)?, field(minutes, 0, 59)?);
    let seconds = field(seconds, 0, 59)?;
    Ok(if seconds == "0" {
        format!("{minutes} {hours}")
    } else {
        format!("{seconds} {minutes} {hours}")
    })
}

/// Returns the day, month and weekday fields.
fn date_fields(
    text: &str,
    weekdays: Option<&BTreeSet<u32>>,
) -> Result<(String, String, String), String> {
    let (date, from_end) = match text.split_once('~') {
        Some((date, days)) => (date, Some(days)),
        None => (text, None),
    };
    let mut parts: Vec<_> = date.split('-').collect();
    let days = match from_end {
        Some(days) => days,
        None => parts.pop().unwrap_or("*"),
    };
    let month = parts.pop().unwrap_or("*");
    if parts.pop().is_some_and(|year| year != "*") {
        return Err("schedules have no years: they repeat until they are removed".to_owned());
    }
    let months = field(month, 1, 12)?;
    let days = if from_end.is_some() { Days::from_end(days)? } else { Days::from_start(days)? };
    let Some(weekdays) = weekdays.filter(|all| all.len() < 7) else {
        return Ok((days.format(), months, "*".to_owned()));
    };
    let names = || weekdays.iter().filter_map(|day| WEEKDAYS.get(usize::try_from(*day).ok()?));
    if days.text.as_deref().is_some_and(|text| text.starts_with('*')) {
        return Ok((days.format(), months, weekday_list(weekdays)));
    }
    // Each block of seven days contains every weekday once, so it can be written as "the nth weekday".
    let weeks = days.weeks().ok_or(
        "cron runs when either the date or the weekday matches: remove the date and test it in the command, as in \
         `[ \"$(date +%d)\" = 13 ] || exit 0`",
    )?;
    let all = weeks.iter().flat_map(|week| names().map(move |name| format!("{name}{week}")));
    Ok(("*".to_owned(), months, all.collect::<Vec<_>>().join(",")))
}

/// Days of a month.
struct Days {
    values: BTreeSet<u32>,
    /// The cron field, if the days count from the start of the month.
    text: Option<String>,
}

impl Days {
    fn from_start(text: &str) -> Result<Self, String> {
        Ok(Self { values: values(text, 1, 31)?, text: Some(field(text, 1, 31)?) })
    }

    /// Parses days that count from the end of the month. `~07/1` means the last seven.
    fn from_end(text: &str) -> Result<Self, String> {
        let mut all = BTreeSet::new();
        for item in text.split(',') {
            match item.split_once('/').filter(|_| !item.contains("..")) {
                Some((first, step)) => {
                    let (first, step) = (number(first, 1, 31)?, number(step, 1, 31)?);
                    let step = usize::try_from(step).unwrap_or(1);
                    all.extend((1..=first).rev().step_by(step));
                }
                None => all.extend(values(item, 1, 31)?),
            }
        }
        Ok(Self { values: all, text: None })
    }

    fn format(&self) -> String {
        if let Some(text) = &self.text {
            return text.clone();
        }
        let day = |day: &u32| if *day == 1 { "L".to_owned() } else { format!("L-{}", day - 1) };
        self.values.iter().rev().map(day).collect::<Vec<_>>().join(",")
    }

    /// Returns the weekday suffixes (`#1`, `L`) that select these days, or `None` unless they are whole
    /// weeks.
    fn weeks(&self) -> Option<Vec<&'static str>> {
        if self.text.is_none() {
            return self.values.iter().copied().eq(1..=7).then(|| vec!["L"]);
        }
        let mut rest = self.values.clone();
        let mut weeks = Vec::new();
        for (first, name) in [(1, "#1"), (8, "#2"), (15, "#3"), (22, "#4")] {
            if (first..first + 7).all(|day| rest.contains(&day)) {
                rest.retain(|day| !(first..first + 7).contains(day));
                weeks.push(name);
            }
        }
        if !rest.is_empty() && rest.iter().copied().eq(29..=31) {
            rest.clear();
            weeks.push("#5");
        }
        (rest.is_empty() && !weeks.is_empty()).then_some(weeks)
    }
}

fn parse_weekdays(text: &str) -> Result<BTreeSet<u32>, String> {
    let day = |name: &str| {
        let is_match =
            |day: &&str| name.get(..3).is_some_and(|start| start.eq_ignore_ascii_case(day));
        let at = WEEKDAYS.iter().position(is_match);
        at.and_then(|at| u32::try_from(at).ok())
            .ok_or_else(|| format!("`{name}` is not a day of the week"))
    };
    let mut all = BTreeSet::new();
    for item in text.split(',').filter(|item| !item.is_empty()) {
        match item.split_once("..").or_else(|| item.split_once('-')) {
            Some((first, last)) => all.extend(day(first)?..=day(last)?),
            None => all.extend([day(item)?]),
        }
    }
    Ok(all)
}

fn weekday_list(weekdays: &BTreeSet<u32>) -> String {
    let name = |day: &u32| usize::try_from(*day).ok().and_then(|day| WEEKDAYS.get(day)).copied();
    let names: Vec<_> = weekdays.iter().filter_map(name).collect();
    let is_range = weekdays.first().zip(weekdays.last()).is_some_and(|(first, last)| {
        usize::try_from(last - first).is_ok_and(|length| length + 1 == weekdays.len())
    });
    match names.as_slice() {
        [first, _, .., last] if is_range => format!("{first}-{last}"),
        names => names.join(","),
    }
}

/// Translates one field into cron syntax.
fn field(text: &str, first: u32, last: u32) -> Result<String, String> {
    let mut items = Vec::new();
    for item in text.split(',') {
        let all = values(item, first, last)?;
        let (range, step) =
            item.split_once('/').map_or((item, None), |(range, step)| (range, Some(step)));
        let step = step.map(|step| number(step, 1, last + 1)).transpose()?;
        let (Some(start), Some(end)) = (all.first(), all.last()) else { continue };
        items.push(match step {
            _ if range == "*" => "*".to_owned(),
            Some(step) if *start == first && !range.contains("..") => format!("*/{step}"),
            Some(step) if range.contains("..") => format!("{start}-{end}/{step}"),
            Some(step) => format!("{start}-{last}/{step}"),
            None if start == end => start.to_string(),
            None => format!("{start}-{end}"),
        });
    }
    Ok(items.join(","))
}

/// Expands a field of numbers, `a..b` ranges and `*`, each with an optional step.
fn values(text: &str, first: u32, last: u32) -> Result<BTreeSet<u32>, String> {
    let mut all = BTreeSet::new();
    for item in text.split(',') {
        let (range, step) =
            item.split_once('/').map_or((item, None), |(range, step)| (range, Some(step)));
        let (start, end) = match range.split_once("..") {
            Some((start, end)) => (number(start, first, last)?, number(end, first, last)?),
            None if range == "*" => (first, last),
            None => {
                let start = number(range, first, last)?;
                (start, if step.is_some() { last } else { start })
            }
        };
        let step = step.map(|step| number(step, 1, last + 1)).transpose()?.unwrap_or(1);
        all.extend((start..=end).step_by(usize::try_from(step).unwrap_or(1)));
    }
    Ok(all)
}

fn number(text: &str, first: u32, last: u32) -> Result<u32, String> {
    let number = text.parse().ok().filter(|number| (first..=last).contains(number));
    number.ok_or_else(|| format!("`{text}` is not a number from {first} to {last}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn translates_calendar_expressions() {
        for (calendar, cron) in [
            ("weekly", "0 0 * * MON"),
            ("*:0/5", "*/5 *"),
            ("*-*-* 00,12:00:00", "0 0,12"),
            ("Mon..Fri 9:30", "30 9 * * MON-FRI"),
            ("Mon,Thu 18:00", "0 18 * * MON,THU"),
            ("Sat 23:00:00", "0 23 * * SAT"),
            ("*-*-* *:*:0/10", "*/10 * *"),
            ("08..17/3:00", "0 8-17/3"),
            ("Mon *-*-01..07 3:00", "0 3 * * MON#1"),
            ("Mon *-05~07/1", "0 0 * 5 MONL"),
            ("*-*~01 4:00", "0 4 L * *"),
            ("*-*~03", "0 0 L-2 * *"),
            ("*-*~2..6/3", "0 0 L-4,L-1 * *"),
            ("4:0:10..20", "10-20 0 4"),
            ("Mon *-*-1/2", "0 0 */2 * MON"),
            ("*-02-29", "0 0 29 2 *"),
            ("1..3-1 0:0", "0 0 1 1-3 *"),
        ] {
            let expected =
                if cron.split(' ').count() < 5 { format!("{cron} * * *") } else { cron.to_owned() };
            assert_eq!(to_cron(calendar), Ok((expected, None)), "{calendar}");
        }
        let berlin = Some("Europe/Berlin".to_owned());
        assert_eq!(to_cron("5:30 Europe/Berlin"), Ok(("30 5 * * *".to_owned(), berlin)));
    }

    #[test]
    fn unsupported_expressions_give_a_reason() {
        for (calendar, why) in [
            ("Fri *-*-13", "either the date or the weekday"),
            ("2030-12-24", "no years"),
            ("*:*:0.5", "whole seconds"),
            ("25:00", "not a number from 0 to 23"),
            ("soon", "not a day of the week"),
        ] {
            assert!(to_cron(calendar).unwrap_err().contains(why), "{calendar}");
        }
    }
}
