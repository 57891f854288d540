//! Schedule expressions: cron fields, names such as `@daily`, and `@every 1h30m`.
//!
//! # Syntax
//!
//! An expression has six fields with seconds first, or the five fields of a Unix crontab, which fire at
//! second 0:
//!
//! | field | values | also |
//! |---|---|---|
//! | seconds | 0-59 | |
//! | minutes | 0-59 | |
//! | hours | 0-23 | |
//! | day of month | 1-31 | `L`, the last day; `L-3`, three days before it; `15W`, the Monday to Friday nearest the 15th in the same month; `LW`, the last Monday to Friday |
//! | month | 1-12 | `JAN`-`DEC`, in any case |
//! | day of week | 0-7, both 0 and 7 Sunday | `SUN`-`SAT`, in any case; `MON#1`, the first Monday of a month; `FRIL`, its last Friday |
//!
//! A field is a comma-separated list of items. An item is a value, a range `a-b` or `*`, with an optional
//! step: `*/15`, `10-40/5`, or `5/15`, which runs from 5 to the end of the field. In the two day fields, `?`
//! is the same as `*`.
//!
//! - **If both day fields are restricted, either may match**: `0 0 13 * FRI` is every 13th and every Friday.
//!   As in vixie-cron, a field that starts with `*` or `?` counts as unrestricted, and then both must match:
//!   `0 0 */2 * MON` is Mondays with an odd date.
//! - **A range may wrap around**: `22-6` is the night hours, and `FRI-MON` a long weekend.
//! - **A step may be as large as its field**, as in `*/60` or `*/24`, and then selects only the first value.
//!   A larger step is an error, because `*/90` minutes would fire every hour.
//! - **A seventh field** is the Quartz year and must be `*`. Quartz numbers weekdays from Sunday as 1, so
//!   with a year they must be given by name.
//! - A `CRON_TZ=Europe/Berlin` or `TZ=...` prefix sets the time zone, which is then stored separately.
//! - `@yearly` (`@annually`), `@monthly`, `@weekly` (Sundays), `@daily` (`@midnight`) and `@hourly` fire at
//!   the start of their period.
//! - `@every` with a duration ([`Timeout`]) counts elapsed time from an anchor, and ignores the wall clock.
//!
//! # Clock changes
//!
//! An expression refers to the wall clock of its time zone, which skips or repeats times when daylight saving
//! time changes. As in vixie-cron, *fixed-time* and *interval* expressions behave differently. An expression
//! is an interval if its seconds, minutes or hours start with `*` and allow more than one value. `30 2 * *
//! *`, `0 2,3 * * *` and `0-59/5 2 * * *` are fixed-time. `*/30 * * * *`, `@hourly` and `*/5 2 * * *` are
//! intervals.
//!
//! - **Repeated times** (the clock goes back): a fixed-time expression fires only the first time. An interval
//!   fires both times, so hourly stays hourly.
//! - **Skipped times** (the clock goes forward): the expression fires once at the end of the gap, however
//!   many times were skipped, and even if the gap ends at a matching time. An interval does not need this if
//!   each skipped time, shifted by the gap, also matches. So `*/30 * * * *` and `7 * * * *` simply continue,
//!   while `*/5 2 * * *` and `0 */2 * * *` would lose 2:00 and fire at 3:00. (vixie-cron drops that tick.
//!   stint never drops one silently.)
//!
//! An interval that divides the clock change, which is one hour almost everywhere, therefore keeps its length
//! in real time. Any other interval loses no wall-clock time, but has one gap of a different length:
//! `0 */2 * * *` fires at both 2:00s, an hour apart. In Lord Howe, where the clock changes by half an hour,
//! `@hourly` once waits 90 minutes.

use stint_core::limits::{EVERY_MAX, EVERY_MIN, SCHEDULE_BYTES_MAX, SCHEDULE_END};
use stint_core::{CronPolicy, NewCron, Span, Timeout, Timestamp};

use crate::calendar::Calendar;
use crate::dates::{self, DateRange};
use crate::day::day_of;
use crate::error::{ScheduleError, truncated};
use crate::field::Dialect;
use crate::wall;
use crate::zone::Zone;

mod count;
mod days;
mod past;
mod start;
mod stored;
mod timeline;
mod words;

pub use past::{Hole, PastRange};
pub use start::Replaced;
pub use timeline::Timeline;
pub use words::in_words;

/// A parsed schedule, together with its source text.
///
/// A schedule reads no clock: the caller passes the time after which to search. An expression that would
/// never fire is a parse error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schedule {
    text: String,
    time_zone: Option<String>,
    zone: Zone,
    ticks: Ticks,
    range: DateRange,
    stand_ins: Vec<stored::StandIn>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Ticks {
    Every(Span),
    Calendar(Calendar),
}

impl Schedule {
    /// Parses a schedule. `time_zone` is an IANA name, and UTC is used if it is `None` or empty.
    ///
    /// The work is bounded by the text's length, which is at most [`SCHEDULE_BYTES_MAX`].
    pub fn parse(text: &str, time_zone: Option<&str>) -> Result<Self, ScheduleError> {
        Self::read(text, time_zone, Dialect::Crontab)
    }

    /// Parses the schedule of a stored cron. Syntax that only earlier releases accepted keeps its meaning:
    /// `?` in a time field is `*`.
    pub fn parse_stored(text: &str, time_zone: Option<&str>) -> Result<Self, ScheduleError> {
        Self::read(text, time_zone, Dialect::Stored)
    }

    fn read(text: &str, beside: Option<&str>, dialect: Dialect) -> Result<Self, ScheduleError> {
        if text.len() > SCHEDULE_BYTES_MAX {
            return Err(ScheduleError::TooLong(text.len()));
        }
        let is_strange = |c: char| c.is_control() && !c.is_ascii_whitespace();
        if let Some((at, character)) = text.char_indices().find(|&(_, c)| is_strange(c)) {
            return Err(ScheduleError::Character { character, at });
        }
        let (text, within) = split_zone_prefix(text);
        let (time_zone, zone) =
            resolve_zone(within, beside.filter(|name| !name.trim().is_empty()))?;
        let words: Vec<_> = text.split_whitespace().collect();
        let calendar = match words.as_slice() {
            [every, rest @ ..] if every.eq_ignore_ascii_case("@every") => {
                let every = parse_every(rest)?;
                return Ok(Self {
                    text: text.to_owned(),
                    time_zone,
                    zone,
                    ticks: Ticks::Every(every),
                    range: DateRange::default(),
                    stand_ins: Vec::new(),
                });
            }
            [name, ..] if name.starts_with('@') => {
                Calendar::parse(expand_shorthand(&words)?, dialect)?
            }
            &[minute, hour, day, month, weekday] => {
                Calendar::parse(["0", minute, hour, day, month, weekday], dialect)?
            }
            &[second, minute, hour, day, month, weekday] => {
                Calendar::parse([second, minute, hour, day, month, weekday], dialect)?
            }
            &[second, minute, hour, day, month, weekday, year] => {
                if !["*", "?"].contains(&year) {
                    return Err(ScheduleError::Year(truncated(year)));
                }
                Calendar::parse([second, minute, hour, day, month, weekday], Dialect::Quartz)?
            }
            other => return Err(ScheduleError::FieldCount(other.len())),
        };
        let ticks = Ticks::Calendar(calendar);
        Ok(Self {
            text: text.to_owned(),
            time_zone,
            zone,
            ticks,
            range: DateRange::default(),
            stand_ins: Vec::new(),
        })
    }

    /// Keeps only the ticks on the dates of the policy's `starts`, `ends` and `every`.
    pub fn within(mut self, policy: &CronPolicy) -> Result<Self, ScheduleError> {
        self.range = DateRange::of(policy)?;
        match &mut self.ticks {
            Ticks::Calendar(calendar) => calendar.range = self.range,
            Ticks::Every(_) if self.range.every.is_some() => {
                return Err(dates::invalid(
                    "every",
                    "@every has its own interval; use a cron expression",
                ));
            }
            Ticks::Every(_) => {}
        }
        Ok(self)
    }

    /// Like [`Self::within`], for a new schedule. It also fails if the dates never have a tick.
    pub fn checked_within(self, policy: &CronPolicy) -> Result<Self, ScheduleError> {
        let schedule = self.within(policy)?;
        let has_ticks = !policy.has_dates()
            || matches!(schedule.ticks, Ticks::Every(_))
            || schedule.next_after(Timestamp::ZERO, Timestamp::ZERO).is_some();
        let key = if policy.every.is_some() { "every" } else { "starts" };
        has_ticks
            .then_some(schedule)
            .ok_or_else(|| dates::invalid(key, "the schedule has no tick on these dates"))
    }

    /// Returns the first tick of a cron that is created at `anchor`, which the proposer needs for
    /// [`NewCron`]. Fails if the schedule has no more ticks, unless its `ends` is the reason.
    pub fn first_run(&self, anchor: Timestamp) -> Result<Timestamp, ScheduleError> {
        let first = self.next_after(anchor, anchor).or(self.range.ends.map(|_| NewCron::ENDED));
        first.ok_or_else(|| ScheduleError::Ended(truncated(self.text.trim())))
    }

    /// Returns the source text, without any time zone prefix.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the canonical IANA name of the time zone. `None` means UTC.
    pub fn time_zone(&self) -> Option<&str> {
        self.time_zone.as_deref()
    }

    /// Returns the first tick strictly after `after`, or `None` after [`SCHEDULE_END`]. The earliest tick is
    /// at the start of 1970 in local time.
    ///
    /// The ticks of `@every` are `anchor` plus positive multiples of the interval, where `anchor` is from
    /// [`Self::anchor_after`]. The ticks of a cron expression are whole seconds and ignore
    /// `anchor`.
    ///
    /// The result uses the time zone rules from when the schedule was parsed.
    pub fn next_after(&self, after: Timestamp, anchor: Timestamp) -> Option<Timestamp> {
        let mut next = self.next_by_rules(after, anchor);
        while let Some(replaced) = next.filter(|at| self.stand_ins.iter().any(|it| it.tick == *at))
        {
            next = self.next_by_rules(replaced, anchor);
        }
        self.stand_ins.iter().map(|it| it.stored).filter(|at| *at > after).chain(next).min()
    }

    /// Returns the last millisecond before the date in `starts`.
    fn start(&self) -> Option<Timestamp> {
        self.before(day_of(self.range.starts?))
    }

    /// Returns the last millisecond of the date in `ends`.
    fn end(&self) -> Option<Timestamp> {
        self.before(day_of(self.range.ends?.tomorrow().ok()?))
    }

    /// Like [`Self::next_after`], without the ticks that a cron has stored.
    fn next_by_rules(&self, after: Timestamp, anchor: Timestamp) -> Option<Timestamp> {
        match &self.ticks {
            Ticks::Every(every) => {
                next_every(*every, after.max(self.start().unwrap_or(after)), anchor)
                    .filter(|tick| self.end().is_none_or(|end| *tick <= end))
            }
            Ticks::Calendar(calendar) => {
                if after >= SCHEDULE_END {
                    return None;
                }
                let end = truncate_to_second(SCHEDULE_END)?;
                let tick = wall::next_tick(calendar, &self.zone, truncate_to_second(after)?, end)?;
                u64::try_from(tick.as_millisecond()).ok().map(Timestamp::from_ms)
            }
        }
    }
}

/// Truncates `at` to a whole second. Ticks are whole seconds, so the next tick is the same for both.
fn truncate_to_second(at: Timestamp) -> Option<jiff::Timestamp> {
    jiff::Timestamp::from_second(i64::try_from(at.as_ms() / 1_000).ok()?).ok()
}

/// Splits a crontab-style time zone prefix from the expression.
fn split_zone_prefix(text: &str) -> (&str, Option<&str>) {
    let start = text.trim_start();
    let (first, rest) = start.split_once(char::is_whitespace).unwrap_or((start, ""));
    let zone = first.strip_prefix("CRON_TZ=").or_else(|| first.strip_prefix("TZ="));
    zone.map_or((text, None), |zone| (rest.trim(), Some(zone.trim_matches(['"', '\'']))))
}

/// Resolves the time zone from the prefix and the separate setting. Returns its canonical name and its rules.
fn resolve_zone(
    within: Option<&str>,
    beside: Option<&str>,
) -> Result<(Option<String>, Zone), ScheduleError> {
    let named = |name: &str| {
        Zone::named(name).ok_or_else(|| ScheduleError::UnknownTimeZone(truncated(name)))
    };
    let (within, beside) = (within.map(named).transpose()?, beside.map(named).transpose()?);
    if let (Some(within), Some(beside)) = (&within, &beside)
        && within.name() != beside.name()
    {
        let name = |zone: &Zone| zone.name().unwrap_or_default().to_owned();
        return Err(ScheduleError::TwoTimeZones { within: name(within), beside: name(beside) });
    }
    let zone = within.or(beside);
    let name = zone.as_ref().and_then(Zone::name).map(str::to_owned);
    Ok((name, zone.unwrap_or(Zone::UTC)))
}

/// Parses the duration after `@every`.
fn parse_every(words: &[&str]) -> Result<Span, ScheduleError> {
    let every = Timeout::parse(&words.join(" "))?.ok_or(ScheduleError::EveryWithoutDuration)?;
    if !(EVERY_MIN..=EVERY_MAX).contains(&every.span()) {
        return Err(ScheduleError::EveryBounds(truncated(every.text())));
    }
    Ok(every.span())
}

/// Returns the six fields that a name such as `@daily` stands for.
fn expand_shorthand(words: &[&str]) -> Result<[&'static str; 6], ScheduleError> {
    let text = words.join(" ");
    Ok(match text.to_ascii_lowercase().as_str() {
        "@yearly" | "@annually" => ["0", "0", "0", "1", "1", "*"],
        "@monthly" => ["0", "0", "0", "1", "*", "*"],
        "@weekly" => ["0", "0", "0", "*", "*", "0"],
        "@daily" | "@midnight" => ["0", "0", "0", "*", "*", "*"],
        "@hourly" => ["0", "0", "*", "*", "*", "*"],
        "@reboot" => return Err(ScheduleError::Reboot),
        _ => return Err(ScheduleError::UnknownName(truncated(&text))),
    })
}

fn next_every(every: Span, after: Timestamp, anchor: Timestamp) -> Option<Timestamp> {
    let passed = after.as_ms().saturating_sub(anchor.as_ms()).checked_div(every.as_ms())?;
    let from_anchor = passed.checked_add(1)?.checked_mul(every.as_ms())?;
    anchor.as_ms().checked_add(from_anchor).map(Timestamp::from_ms)
}
