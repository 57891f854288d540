//! Reads and writes an `[[actions.NAME.schedules]]` table.

use std::collections::{BTreeMap, BTreeSet};

use stint_core::{Alerts, Missed, Overlap, Shift, is_encoding, limits};
use stint_schedule::ScheduleError;
use toml::Spanned;

use super::Schedule;
use super::rules::{AlertsTable, Period, SlowValue};
use crate::error::{Errors, KeyError};
use crate::names::{check_capacity, check_label};
use crate::notify::NotifyTable;
use crate::schema::{Amounts, ParameterValues, Strings, Table as _, table, value, variants};
use crate::text::Time;
use crate::toml_text::{Keys, line};

table! {
    /// A schedule's table. [`AlertsTable`] writes the last four keys.
    pub(super) struct Raw for schedule: Schedule, default Schedule::default();
    name: Option<Spanned<String>> = schedule.name.as_deref().map(line),
    renamed_from: Option<Spanned<String>>,
    schedule: Spanned<String> = line(&schedule.schedule),
    time_zone: Option<Spanned<String>> = schedule.time_zone.as_deref().map(line),
    starts: Option<Spanned<DateText>> => policy.starts,
    ends: Option<Spanned<DateText>> => policy.ends,
    every: Option<Spanned<String>> => policy.every,
    except: Option<BTreeSet<String>> => policy.except,
    only: Option<BTreeSet<String>> => policy.only,
    shift: Option<Spanned<ShiftName>> => policy.shift,
    everywhere: Option<bool> => policy.everywhere,
    parameters: Option<ParameterValues> => parameters,
    encodings: Option<Strings> = Some(schedule.parameters.encodings())
        .map(|all| all.map(|(name, text)| (name, line(text))).collect::<Keys>())
        .filter(|_| schedule.parameters.encodings().next().is_some())
        .map(Keys::into_inline),
    capacity: Option<Amounts> => options.capacity_map,
    retries: Option<Spanned<u32>> => options.retries,
    missed: Option<MissedName> => policy.missed,
    overlap: Option<OverlapName> => policy.overlap,
    missed_window: Option<Spanned<Time>> => policy.window,
    expires: Option<Spanned<Time>> => policy.expires,
    jitter: Option<Spanned<Time>> => policy.jitter,
    deadline: Option<Time> => options.deadline,
    stop_timeout: Option<Time> => options.stop_timeout,
    paused: Option<bool> => paused,
    manual: Option<Spanned<bool>> => is_manual,
    late: Option<Period>,
    slow: Option<SlowValue>,
    expect_every: Option<Period>,
    notify: Option<NotifyTable>,
}

/// A date, quoted or not.
type DateText = super::calendar::Date;

value!(DateText => String, |date| date.0.to_string(), |text| line(text));
variants!(MissedName => Missed { Skip, One, All, Auto });
variants!(ShiftName => Shift { Next, Previous });
variants!(OverlapName => Overlap { Allow, Skip, Replace, Wait, Auto });

impl Schedule {
    /// Returns the canonical keys of its table, without its alerts.
    pub(super) fn text(&self) -> String {
        Raw::write(self).into_text()
    }
}

/// Validates one schedule of an action. `zone` is the default time zone.
pub(super) fn schedule(
    action: &str,
    zone: Option<&str>,
    mut raw: Raw,
    known: &mut ScheduleCache,
) -> Result<(Schedule, Alerts), Vec<KeyError>> {
    let mut errors = Errors::new(format!("actions.{action}.schedules"));
    let name = errors.parse("name", &raw.name, |name| check_label(name).map(|()| name.into()));
    errors.parse(
        "renamed_from",
        raw.renamed_from.as_ref().filter(|it| !it.get_ref().is_empty()),
        check_label,
    );
    let schedule = known.read(&raw, zone).map_err(|error| match (&error, &raw.time_zone) {
        (ScheduleError::UnknownTimeZone(_), Some(zone)) => {
            errors.report(zone, "time_zone", &error.to_string());
        }
        _ => errors.report(&raw.schedule, "schedule", &error.to_string()),
    });
    errors.check_range("retries", raw.retries.as_ref(), 0..=limits::RETRIES_MAX);
    for (key, time, most) in [
        ("missed_window", &raw.missed_window, limits::WINDOW_MAX),
        ("expires", &raw.expires, limits::EXPIRES_MAX),
        ("jitter", &raw.jitter, limits::JITTER_MAX),
    ] {
        if let Some(time) = time.as_ref().filter(|time| time.get_ref().0.span() > most) {
            let (found, hours) = (&time.get_ref().0, most.as_ms() / 3_600_000);
            errors.report(time, key, &format!("{found} exceeds the maximum of {hours}h"));
        }
    }
    if let Some(time) = raw.expires.as_ref().filter(|time| time.get_ref().0.span().as_ms() == 0) {
        errors.report(time, "expires", "must be longer than zero, or no job could start");
    }
    check_manual(&mut errors, &raw);
    check_capacity(&mut errors, raw.capacity.as_ref());
    let Some((schedule, time_zone)) = schedule.ok().filter(|_| errors.all.is_empty()) else {
        return Err(errors.all);
    };
    let Raw { late, slow, expect_every, .. } = raw;
    let alerts = AlertsTable { late, slow, expect_every, notify: raw.notify.take() };
    let schedule =
        Schedule { action: action.into(), name, schedule, time_zone, ..Schedule::default() };
    let (shift, expression) = (raw.shift.clone(), raw.schedule.clone());
    let encodings = raw.encodings.take().unwrap_or_default();
    let mut schedule = raw.read(schedule);
    for (name, text) in encodings {
        if !is_encoding(text.get_ref())
            || !schedule.parameters.set_encoding(name.get_ref(), text.get_ref())
        {
            errors.report(&name, "encodings", "expected a JSON object for one of the `parameters`");
            return Err(errors.all);
        }
    }
    if schedule.policy.has_dates()
        && let Err(ScheduleError::Dates { key, problem }) =
            stint_schedule::Schedule::parse(&schedule.schedule, schedule.time_zone.as_deref())
                .and_then(|it| it.checked_within(&schedule.policy))
    {
        errors.report(&expression, key, &problem);
        return Err(errors.all);
    }
    let problem = stint_schedule::Schedule::shift_problem(&schedule.schedule, &schedule.policy);
    if let Some((shift, problem)) = shift.zip(problem) {
        errors.report(&shift, "shift", problem);
        return Err(errors.all);
    }
    Ok((schedule, alerts.read(Alerts::default())))
}

/// Refuses the keys that a schedule without a set cannot keep.
fn check_manual(errors: &mut Errors, raw: &Raw) {
    let needs_set = raw.late.is_some()
        || raw.slow.is_some()
        || raw.expect_every.is_some()
        || raw.notify.is_some()
        || raw.renamed_from.is_some();
    if let Some(manual) = raw.manual.as_ref().filter(|it| *it.get_ref() && needs_set) {
        let problem = "only a schedule in a set can have alarms, `notify` or `renamed_from`";
        errors.report(manual, "manual", problem);
    }
}

/// A schedule expression and its time zone.
type Text = (String, Option<String>);

/// A cache from expressions as written to their normalized form. Large files repeat most expressions, and
/// parsing one costs as much as the rest of its table.
#[derive(Default)]
pub(super) struct ScheduleCache(BTreeMap<Text, Text>);

impl ScheduleCache {
    /// Parses the expression. Its time zone comes from the `time_zone` key or a `TZ=` prefix, or else from
    /// `zone`.
    fn read(&mut self, raw: &Raw, zone: Option<&str>) -> Result<Text, ScheduleError> {
        let text = raw.schedule.get_ref();
        let own = raw.time_zone.as_ref().map(|zone| zone.get_ref().as_str());
        let key = (text.clone(), own.or(zone).map(str::to_owned));
        if let Some(known) = self.0.get(&key) {
            return Ok(known.clone());
        }
        let read = match stint_schedule::Schedule::parse(text, own.or(zone)) {
            // A `TZ=` prefix overrides the file's default.
            Err(ScheduleError::TwoTimeZones { .. }) if own.is_none() => {
                return stint_schedule::Schedule::parse(text, None).map(|read| kept(&read));
            }
            read => kept(&read?),
        };
        self.0.insert(key, read.clone());
        Ok(read)
    }
}

fn kept(schedule: &stint_schedule::Schedule) -> Text {
    (schedule.text().to_owned(), schedule.time_zone().map(str::to_owned))
}
