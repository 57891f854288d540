//! Computes the days that a calendar's events cover, including recurrences, exceptions, moves and
//! cancellations.

use std::collections::{BTreeMap, BTreeSet};

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime};

use super::components::{Component, Property};
use super::days::Days;
use super::filter::Filter;
use super::recurrence::{self, Budget};
use super::time::{Time, Zones, duration};

/// Adds the days of one `VCALENDAR`.
pub(super) struct Reader<'a, 'b> {
    pub(super) zones: Zones<'a>,
    pub(super) filter: &'b mut Filter,
    pub(super) budget: &'b mut Budget,
    pub(super) days: &'b mut Days,
}

/// The first occurrence of an event. All times of the event are converted to the wall clock of its zone.
#[derive(Clone, Copy)]
struct FirstOccurrence<'a> {
    start: DateTime,
    is_date: bool,
    zone: Option<&'a str>,
    /// On the wall clock, so that an event from midnight to midnight covers one day, also when clocks change.
    length: SignedDuration,
}

/// Occurrences of a recurring event that were deleted or moved.
#[derive(Default)]
struct Exceptions {
    times: BTreeSet<DateTime>,
    whole_days: BTreeSet<Date>,
}

impl Exceptions {
    fn add(&mut self, (start, is_date): (DateTime, bool)) {
        if is_date {
            self.whole_days.insert(start.date());
        } else {
            self.times.insert(start);
        }
    }

    fn contains(&self, start: DateTime) -> bool {
        self.times.contains(&start) || self.whole_days.contains(&start.date())
    }
}

impl<'a> Reader<'a, '_> {
    pub(super) fn calendar(&mut self, calendar: &'a Component) -> Result<(), String> {
        let mut by_uid: BTreeMap<&str, Vec<&Component>> = BTreeMap::new();
        for event in calendar.children.iter().filter(|child| child.name == "VEVENT") {
            match event.text("UID") {
                Some(uid) => by_uid.entry(uid).or_default().push(event),
                None => self.series(&[event])?,
            }
        }
        by_uid.values().try_for_each(|events| self.series(events))
    }

    /// Adds the events of one UID: a main event, and those that replace one of its occurrences.
    fn series(&mut self, events: &[&'a Component]) -> Result<(), String> {
        let (moved, mains): (Vec<_>, Vec<_>) =
            latest(events).partition(|event| event.get("RECURRENCE-ID").is_some());
        if !mains.is_empty() && mains.iter().all(|main| is_cancelled(main)) {
            return Ok(());
        }
        let ids: Vec<_> = moved.iter().filter_map(|event| event.get("RECURRENCE-ID")).collect();
        if let Some(id) = ids.iter().find(|id| id.has_range) {
            return Err(id.error("RANGE is not supported: split the event into two series"));
        }
        let mut deleted = BTreeSet::new();
        for main in mains.into_iter().filter(|main| !is_cancelled(main)) {
            let is_selected = self.filter.selects(main);
            if !is_selected && ids.is_empty() {
                continue;
            }
            let first = self.first(main)?;
            let (mut exceptions, mut replaced) = (Exceptions::default(), Vec::new());
            for dates in main.all("EXDATE") {
                for text in items(dates) {
                    exceptions.add(self.occurrence(text, dates, first)?);
                }
            }
            for (at, id) in ids.iter().enumerate() {
                let occurrence = self.occurrence(&id.value, id, first)?;
                deleted.extend(exceptions.contains(occurrence.0).then_some(at));
                replaced.push(occurrence);
            }
            for occurrence in replaced {
                exceptions.add(occurrence);
            }
            if is_selected {
                self.occurrences(main, first, &exceptions)?;
            }
        }
        for (at, event) in moved.into_iter().enumerate() {
            if !deleted.contains(&at) && !is_cancelled(event) && self.filter.selects(event) {
                let first = self.first(event)?;
                cover(self.days, self.budget, event, (first.start, first.length))?;
            }
        }
        Ok(())
    }

    fn first(&mut self, event: &'a Component) -> Result<FirstOccurrence<'a>, String> {
        let property = event.required("DTSTART")?;
        let time = Time::parse(&property.value, property)?;
        let zone = self.zones.of_event(time);
        let start = self.convert(time, property, zone)?;
        let length = match (event.get("DTEND"), event.get("DURATION")) {
            (Some(end), _) => {
                self.convert(Time::parse(&end.value, end)?, end, zone)?.duration_since(start)
            }
            (None, Some(length)) => duration(&length.value, length)?,
            (None, None) => SignedDuration::ZERO,
        };
        Ok(FirstOccurrence { start, is_date: time.is_date, zone, length })
    }

    /// Adds the first occurrence of an event, and those of its `RDATE` and `RRULE`.
    fn occurrences(
        &mut self,
        event: &'a Component,
        first: FirstOccurrence<'a>,
        exceptions: &Exceptions,
    ) -> Result<(), String> {
        if let Some(rule) = event.get("EXRULE") {
            return Err(rule.error("this obsolete property is not supported: use EXDATE"));
        }
        let mut listed = vec![(first.start, first.length)];
        for dates in event.all("RDATE") {
            for text in items(dates) {
                listed.push(self.period(text, dates, first)?);
            }
        }
        for period in listed.into_iter().filter(|(start, _)| !exceptions.contains(*start)) {
            cover(self.days, self.budget, event, period)?;
        }
        for rule in event.all("RRULE") {
            let until = match recurrence::until(rule)? {
                Some(until) if until.is_date => Some(until.local.date().at(23, 59, 59, 0)),
                Some(until) => Some(self.convert(until, rule, first.zone)?),
                None => None,
            };
            let days = &mut *self.days;
            recurrence::expand(rule, first.start, until, self.budget, |start, budget| {
                if !exceptions.contains(start) {
                    cover(days, budget, event, (start, first.length))?;
                }
                Ok(!days.is_too_late(start.date()))
            })?;
        }
        Ok(())
    }

    /// Parses an item of `RDATE`, which may have an end or a duration of its own.
    fn period(
        &mut self,
        text: &str,
        property: &'a Property,
        first: FirstOccurrence<'a>,
    ) -> Result<(DateTime, SignedDuration), String> {
        let (start, end) = text.split_once('/').map_or((text, None), |(a, b)| (a, Some(b)));
        let (start, _) = self.occurrence(start, property, first)?;
        let length = match end {
            None => first.length,
            Some(end) if end.contains(['P', 'p']) => duration(end, property)?,
            Some(end) => self
                .convert(Time::parse(end, property)?, property, first.zone)?
                .duration_since(start),
        };
        Ok((start, length))
    }

    /// Parses a reference to an occurrence, and returns whether it names a whole day. It does if the event or the
    /// reference is a date: programs mix the two types, though they should not.
    fn occurrence(
        &mut self,
        text: &str,
        property: &'a Property,
        first: FirstOccurrence<'a>,
    ) -> Result<(DateTime, bool), String> {
        let time = Time::parse(text, property)?;
        let zone = if first.is_date { self.zones.of_event(time) } else { first.zone };
        let local = self.convert(time, property, zone)?;
        let is_date = first.is_date || time.is_date;
        Ok((if is_date { local.date().to_datetime(first.start.time()) } else { local }, is_date))
    }

    fn convert(
        &mut self,
        time: Time<'a>,
        property: &Property,
        zone: Option<&'a str>,
    ) -> Result<DateTime, String> {
        let local = self.budget.spend(1).and_then(|()| self.zones.convert(time, zone, self.budget));
        local.map_err(|why| property.error(&why))
    }
}

/// Leaves out the versions of an event that one with a higher `SEQUENCE` supersedes. Versions with the same number
/// all count, because some generators give every event the same UID.
fn latest<'a>(events: &[&'a Component]) -> impl Iterator<Item = &'a Component> {
    let sequence = |event: &Component| {
        event.text("SEQUENCE").and_then(|number| number.parse::<i64>().ok()).unwrap_or(0)
    };
    let mut highest = BTreeMap::new();
    for event in events {
        let known = highest.entry(event.text("RECURRENCE-ID")).or_insert(i64::MIN);
        *known = sequence(event).max(*known);
    }
    let events = events.iter().copied();
    events.filter(move |event| highest.get(&event.text("RECURRENCE-ID")) == Some(&sequence(event)))
}

fn is_cancelled(event: &Component) -> bool {
    event.text("STATUS").is_some_and(|status| {
        ["CANCELLED", "CANCELED"].iter().any(|word| word.eq_ignore_ascii_case(status))
    })
}

fn items(list: &Property) -> impl Iterator<Item = &str> {
    list.value.split(',').filter(|item| !item.trim().is_empty())
}

/// Adds the days of one occurrence. Its end is exclusive, and without a length it covers the day of its start.
fn cover(
    days: &mut Days,
    budget: &mut Budget,
    event: &Component,
    (start, length): (DateTime, SignedDuration),
) -> Result<(), String> {
    let end = start.saturating_add(length);
    let last =
        if end == end.start_of_day() { end.date().yesterday().ok() } else { Some(end.date()) };
    let first = start.date();
    let visited = days.add(first, last.unwrap_or(first).max(first), event.text("SUMMARY"));
    budget.spend(visited.saturating_sub(1)).map_err(|why| format!("line {}: {why}", event.line))
}
