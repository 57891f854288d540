//! Parses and validates an `[[actions.NAME.schedules]]` table.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer};
use stint_core::{Alerts, CronPolicy, JobOptions, Missed, Overlap, Span, Timeout, limits};
use stint_schedule::ScheduleError;
use toml::Spanned;

use super::Schedule;
use super::rules::{self, NotifyTable, Period};
use crate::error::KeyError;
use crate::names::{capacity, check_label};
use crate::text::Time;

/// A schedule table before validation.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Raw {
    name: Option<Spanned<String>>,
    schedule: Spanned<String>,
    time_zone: Option<Spanned<String>>,
    #[serde(default)]
    parameters: BTreeMap<String, Value>,
    capacity: Option<BTreeMap<Spanned<String>, Spanned<u64>>>,
    retries: Option<Spanned<u32>>,
    deadline: Option<Time>,
    stop_timeout: Option<Time>,
    #[serde(default)]
    missed: MissedName,
    missed_window: Option<Spanned<Time>>,
    #[serde(default)]
    overlap: OverlapName,
    jitter: Option<Spanned<Time>>,
    paused: Option<bool>,
    #[serde(default)]
    everywhere: bool,
    #[serde(default)]
    except: BTreeSet<String>,
    #[serde(default)]
    only: BTreeSet<String>,
    late: Option<Period>,
    slow: Option<Period>,
    expect_every: Option<Period>,
    #[serde(default)]
    notify: NotifyTable,
}

/// A parameter value. Integers and booleans are converted to strings.
#[derive(Debug)]
pub(super) struct Value(pub(super) String);

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Any;
        impl Visitor<'_> for Any {
            type Value = Value;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a quoted string")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Value, E> {
                Ok(Value(text.to_owned()))
            }

            fn visit_i64<E: Error>(self, number: i64) -> Result<Value, E> {
                Ok(Value(number.to_string()))
            }

            fn visit_bool<E: Error>(self, flag: bool) -> Result<Value, E> {
                Ok(Value(flag.to_string()))
            }
        }
        deserializer.deserialize_any(Any)
    }
}

#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum MissedName {
    Skip,
    #[default]
    One,
    All,
}

#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum OverlapName {
    #[default]
    Allow,
    Skip,
    Replace,
}

impl From<MissedName> for Missed {
    fn from(name: MissedName) -> Self {
        match name {
            MissedName::Skip => Self::Skip,
            MissedName::One => Self::One,
            MissedName::All => Self::All,
        }
    }
}

impl From<OverlapName> for Overlap {
    fn from(name: OverlapName) -> Self {
        match name {
            OverlapName::Allow => Self::Allow,
            OverlapName::Skip => Self::Skip,
            OverlapName::Replace => Self::Replace,
        }
    }
}

/// Validates one schedule of an action. `zone` is the default time zone.
pub(super) fn schedule(
    action: &str,
    zone: Option<&str>,
    raw: Raw,
    known: &mut ScheduleCache,
    errors: &mut Vec<KeyError>,
) -> Option<(Schedule, Alerts)> {
    let path = format!("actions.{action}.schedules");
    let before = errors.len();
    if let Some(name) = &raw.name
        && let Err(why) = check_label(name.get_ref())
    {
        errors.push(KeyError::new(&name.span(), &format!("{path}.name: {why}")));
    }
    let schedule = known.read(&raw, zone).map_err(|error| {
        let of_zone = matches!(error, ScheduleError::UnknownTimeZone(_));
        let (key, place) = match &raw.time_zone {
            Some(zone) if of_zone => ("time_zone", zone.span()),
            Some(_) | None => ("schedule", raw.schedule.span()),
        };
        errors.push(KeyError::new(&place, &format!("{path}.{key}: {error}")));
    });
    if let Some(retries) = raw.retries.as_ref().filter(|r| *r.get_ref() > limits::RETRIES_MAX) {
        let (found, most) = (retries.get_ref(), limits::RETRIES_MAX);
        let what = format!("{path}.retries: {found} is out of range: expected 0 to {most}");
        errors.push(KeyError::new(&retries.span(), &what));
    }
    let mut bounded = |key: &str, time: Option<Spanned<Time>>, most: Span| -> Option<Timeout> {
        let time = time?;
        if time.get_ref().0.span() > most {
            let hours = most.as_ms() / 3_600_000;
            let what =
                format!("{path}.{key}: {} exceeds the maximum of {hours}h", time.get_ref().0);
            errors.push(KeyError::new(&time.span(), &what));
        }
        Some(time.into_inner().0)
    };
    let window = bounded("missed_window", raw.missed_window, limits::WINDOW_MAX);
    let jitter = bounded("jitter", raw.jitter, limits::JITTER_MAX);
    let capacity = raw.capacity.map(|given| {
        capacity(&format!("{path}.capacity"), given).map_err(|err| errors.push(err)).ok()
    });
    let (schedule, time_zone) = schedule.ok().filter(|_| errors.len() == before)?;
    let schedule = Schedule {
        action: action.into(),
        name: raw.name.map(|name| name.into_inner().into()),
        schedule,
        time_zone,
        parameters: raw.parameters.into_iter().map(|(name, value)| (name, value.0)).collect(),
        options: JobOptions {
            capacity_map: capacity.flatten(),
            retries: raw.retries.map(Spanned::into_inner),
            deadline: raw.deadline.map(|time| time.0),
            stop_timeout: raw.stop_timeout.map(|time| time.0),
        },
        policy: CronPolicy {
            missed: raw.missed.into(),
            window,
            overlap: raw.overlap.into(),
            jitter,
            except: raw.except,
            only: raw.only,
            everywhere: raw.everywhere,
        },
        paused: raw.paused,
    };
    Some((schedule, rules::alerts(raw.notify, [raw.late, raw.slow, raw.expect_every])))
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
