//! Calendar queries.

use std::sync::Arc;

use crate::record::{AllowedDays, Calendar, CronPolicy, bounds, limits};
use crate::state::State;

impl State {
    pub fn calendar(&self, name: &str) -> Option<&Arc<Calendar>> {
        self.calendars.get(name)
    }

    /// Returns all calendars, sorted by name.
    pub fn calendars(&self) -> impl ExactSizeIterator<Item = &Arc<Calendar>> {
        self.calendars.values()
    }

    /// Returns the days on which a cron with this policy runs, or `None` if it has no calendars and runs on
    /// all days.
    pub fn allowed_days(&self, policy: &CronPolicy) -> Option<AllowedDays> {
        let CronPolicy { except, only, .. } = policy;
        let named = |names: &std::collections::BTreeSet<String>| {
            names.iter().filter_map(|name| self.calendars.get(name).cloned()).collect()
        };
        policy.has_calendars().then(|| AllowedDays {
            except: named(except),
            only: (!only.is_empty()).then(|| named(only)),
        })
    }

    /// Checks that the calendars are within their limits, and that every calendar a cron refers to exists.
    pub(crate) fn calendars_are_valid(&self) -> bool {
        let is_within = |calendar: &Arc<Calendar>| bounds::calendar_within_limits(calendar).is_ok();
        self.calendars.len() <= limits::CALENDARS_MAX
            && self.calendars.iter().all(|(name, one)| *name == one.name && is_within(one))
            && self
                .crons()
                .flat_map(|cron| cron.policy.calendars())
                .all(|name| self.calendars.contains_key(name))
    }
}
