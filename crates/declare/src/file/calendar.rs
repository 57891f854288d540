//! Parses a `[calendars.NAME]` table, whose days come from a list of dates or an iCalendar file.

use std::path::{Path, PathBuf};

use jiff::tz::Offset;
use jiff::{Timestamp, civil};
use serde::{Deserialize, Deserializer};
use stint_core::limits::CALENDAR_DAYS_MAX;
use toml::Spanned;

use super::Calendar;
use crate::error::KeyError;
use crate::source::SourceFile;

mod components;
mod days;
mod events;
mod filter;
mod recurrence;
mod time;

use days::Days;
use events::Reader;
use filter::Filter;
use recurrence::Budget;
use time::Zones;

/// The year in which schedules end ([`stint_core::limits::SCHEDULE_END`]).
const YEAR_END: i16 = 2100;

/// A `[calendars.NAME]` table before validation.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Raw {
    #[serde(default)]
    dates: Vec<Date>,
    file: Option<Spanned<PathBuf>>,
    include: Option<Spanned<Vec<String>>>,
    exclude: Option<Spanned<Vec<String>>>,
    time_zone: Option<Spanned<String>>,
}

/// A date such as `2026-12-25`, quoted or not.
#[derive(Debug, Clone, Copy)]
pub(super) struct Date(pub(super) civil::Date);

impl<'de> Deserialize<'de> for Date {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = toml::Value::deserialize(deserializer)?;
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        stint_text::parse_date(&text).map(Self).ok_or_else(|| {
            let what = format!("{text} is not a date: write it like \"2026-12-25\"");
            serde::de::Error::custom(what)
        })
    }
}

/// Builds a calendar from its table. A `file` is resolved relative to `source`.
pub(super) fn calendar(
    path: &str,
    source: &SourceFile,
    raw: &Raw,
    errors: &mut Vec<KeyError>,
) -> Calendar {
    let before = errors.len();
    check_options(path, raw, errors);
    let Some(file) = raw.file.as_ref().filter(|_| errors.len() == before) else {
        let dates = raw.dates.iter().map(|date| date.0).collect();
        return Calendar { dates, ..Calendar::default() };
    };
    read_file(source, file.get_ref(), raw).unwrap_or_else(|why| {
        errors.push(KeyError::new(&file.span(), &format!("{path}.file: {why}")));
        Calendar::default()
    })
}

/// Validates the keys that apply to a `file`.
fn check_options(path: &str, raw: &Raw, errors: &mut Vec<KeyError>) {
    let is_blank = |texts: &Vec<String>| texts.iter().any(|text| text.trim().is_empty());
    let of_filter = |texts: &Spanned<Vec<String>>| {
        (
            texts.span(),
            is_blank(texts.get_ref()).then_some("an empty string would match every event"),
        )
    };
    let of_zone = |name: &Spanned<String>| {
        let is_unknown = stint_schedule::Zone::named(name.get_ref()).is_none();
        (name.span(), is_unknown.then_some("unknown time zone: write it like \"Europe/Berlin\""))
    };
    for (key, given) in [
        ("include", raw.include.as_ref().map(of_filter)),
        ("exclude", raw.exclude.as_ref().map(of_filter)),
        ("time_zone", raw.time_zone.as_ref().map(of_zone)),
    ] {
        let Some((place, problem)) = given else { continue };
        let needless = raw.file.is_none().then_some("this key requires `file`");
        if let Some(problem) = needless.or(problem) {
            errors.push(KeyError::new(&place, &format!("{path}.{key}: {problem}")));
        }
    }
}

fn read_file(source: &SourceFile, file: &Path, raw: &Raw) -> Result<Calendar, String> {
    let Some(dir) = &source.dir else {
        return Err("files are not read here: list the days in `dates` instead".to_owned());
    };
    let file = dir.join(file);
    let in_file = |why: String| format!("{}: {why}", file.display());
    let text = stint_text::read(&file).map_err(|error| in_file(error.to_string()))?;
    read_text(&text, raw, Offset::UTC.to_datetime(Timestamp::now()).date()).map_err(in_file)
}

/// Returns the days of the selected events, and those of `dates`. `today` matters only if there are too many.
fn read_text(text: &str, raw: &Raw, today: civil::Date) -> Result<Calendar, String> {
    let [include, exclude] =
        [&raw.include, &raw.exclude].map(|texts| texts.clone().map_or_default(Spanned::into_inner));
    let (mut filter, mut days) = (Filter::new(include, exclude), Days::new(today));
    let mut budget = Budget::default();
    for calendar in &components::parse(text)? {
        let zones = Zones::of(calendar, raw.time_zone.as_ref().map(|name| name.get_ref().as_str()));
        Reader { zones, filter: &mut filter, budget: &mut budget, days: &mut days }
            .calendar(calendar)?;
    }
    if days.is_empty() {
        let left = if filter.is_empty() { "" } else { " that match `include` and `exclude`" };
        return Err(format!("the file has no events{left}"));
    }
    for Date(day) in &raw.dates {
        days.add(*day, *day, None);
    }
    let (events, is_cut) = days.finish();
    let Some((last, _)) = events.last_key_value() else {
        return Err(format!(
            "the file has more than {CALENDAR_DAYS_MAX} days, all of them before last year"
        ));
    };
    let horizon = is_cut.then(|| {
        format!(
            "it is cut off after {last}, because a calendar holds at most {CALENDAR_DAYS_MAX} days. Applying the \
             file in a later year extends it; the cluster warns a year before it runs out"
        )
    });
    let warnings = filter.warnings().chain(horizon).collect();
    Ok(Calendar { dates: events.keys().copied().collect(), events, warnings })
}

#[cfg(test)]
mod tests;
