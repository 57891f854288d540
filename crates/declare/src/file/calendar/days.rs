//! Collects the days of an iCalendar file, truncated to the size limit of a calendar.

use std::collections::BTreeMap;

use jiff::civil::Date;
use stint_core::limits::CALENDAR_DAYS_MAX;

use super::YEAR_END;
use crate::limits::{EVENT_NAME_CHARS_MAX, EVENT_NAMES_PER_DAY_MAX};

/// The names of the events on each day.
pub(super) type EventNames = BTreeMap<Date, Vec<String>>;

/// The days found so far. Each map holds at most one day more than the limit, which marks an overflow.
pub(super) struct Days {
    /// Days before this one are dropped first if there are too many.
    recent_from: Date,
    old: EventNames,
    recent: EventNames,
}

impl Days {
    /// Counts days from the beginning of last year as recent, so that the result changes only once a year.
    pub(super) fn new(today: Date) -> Self {
        let recent_from = Date::new(today.year() - 1, 1, 1).unwrap_or(today);
        Self { recent_from, old: EventNames::new(), recent: EventNames::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.old.is_empty() && self.recent.is_empty()
    }

    /// Returns whether this day and all later ones would be cut off.
    pub(super) fn is_too_late(&self, day: Date) -> bool {
        let is_full = self.recent.len() > CALENDAR_DAYS_MAX;
        day.year() >= YEAR_END
            || is_full && self.recent.last_key_value().is_some_and(|(last, _)| day > *last)
    }

    /// Adds the days from `first` to `last`, and returns how many it has visited.
    pub(super) fn add(&mut self, first: Date, last: Date, name: Option<&str>) -> u64 {
        let mut visited = 0;
        for day in days_from(first).take_while(|day| *day <= last && *day < self.recent_from) {
            if self.old.len() > CALENDAR_DAYS_MAX {
                break;
            }
            note(&mut self.old, day, name);
            visited += 1;
        }
        for day in days_from(first.max(self.recent_from)).take_while(|day| *day <= last) {
            if self.is_too_late(day) {
                break;
            }
            note(&mut self.recent, day, name);
            if self.recent.len() > CALENDAR_DAYS_MAX + 1 {
                self.recent.pop_last();
            }
            visited += 1;
        }
        visited
    }

    /// Returns the days, and whether later ones were cut off.
    pub(super) fn finish(mut self) -> (EventNames, bool) {
        let is_cut = self.recent.len() > CALENDAR_DAYS_MAX;
        if is_cut {
            self.recent.pop_last();
        } else if self.old.len() + self.recent.len() <= CALENDAR_DAYS_MAX {
            self.recent.append(&mut self.old);
        }
        (self.recent, is_cut)
    }
}

fn days_from(first: Date) -> impl Iterator<Item = Date> {
    std::iter::successors(Some(first), |day| day.tomorrow().ok())
}

fn note(days: &mut EventNames, day: Date, name: Option<&str>) {
    let names = days.entry(day).or_default();
    let Some(name) = name.filter(|_| names.len() < EVENT_NAMES_PER_DAY_MAX) else { return };
    let end = name.char_indices().nth(EVENT_NAME_CHARS_MAX).map_or(name.len(), |(at, _)| at);
    let name = name.get(..end).unwrap_or(name);
    if !names.iter().any(|known| known == name) {
        names.push(name.to_owned());
    }
}
