//! The scheduled time of a job: the moment that it runs for, whenever it really starts.

use std::borrow::Cow;
use std::sync::Arc;

use crate::record::{CronLink, Day, Job, JobSpec, Level, OldRule, Parameters, Timestamp};

mod format;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// The moment that a job runs for. Retries, children and steps inherit it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, GetSize)]
pub struct ScheduledTime {
    /// The tick, without jitter.
    pub at: Timestamp,
    /// The date of `at` in the schedule's time zone.
    pub day: Day,
    /// The schedule's last tick before `at` on a day that its calendars allow, whether or not that tick ran.
    pub previous: Option<Timestamp>,
    /// Whether a backfill asked for this tick. Such a job is exempt from `overlap` and does not affect health.
    pub is_backfill: bool,
    /// Whether the cron records the time from `previous` to `at` in its [`crate::Periods`]. It does for the job of a tick,
    /// but not for a manual run between ticks or with `everywhere`.
    pub is_period: bool,
    /// Whether the job only tries the schedule out. It counts for no period, `overlap`, alarm or statistics.
    pub is_trial: bool,
}

/// The cron and the scheduled time that a new job belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Origin {
    pub cron: Option<CronLink>,
    pub time: Option<ScheduledTime>,
}

/// The settings of a manual run of a cron.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunOptions {
    pub time: ScheduledTime,
    /// Added to the cron's parameters, in place of those with the same names.
    pub parameters: Parameters,
    /// See [`Job::submitter`].
    pub submitter: Option<Arc<String>>,
}

impl ScheduledTime {
    /// The start of every placeholder.
    pub const PLACEHOLDER_PREFIX: &str = "{scheduled:";

    /// A time for validating parameters with placeholders before any job exists: 2026-01-31T12:00:00Z.
    pub const EXAMPLE: Self = Self {
        at: Timestamp::from_ms(1_769_860_800_000),
        day: Day(20_484),
        previous: None,
        is_backfill: false,
        is_period: false,
        is_trial: false,
    };

    /// Returns the scheduled time of a job that has no schedule, and therefore no time zone.
    pub fn utc(at: Timestamp) -> Self {
        Self { at, day: Day::utc(at), ..Self::EXAMPLE }
    }

    /// Returns the value of `{scheduled:date}`, such as `2026-01-31`.
    pub fn date(&self) -> String {
        self.day.to_string()
    }

    /// Returns the value of `{scheduled:time}`, such as `2026-01-31T12:00:00Z`.
    pub fn time(&self) -> String {
        rfc3339(self.at)
    }

    /// Returns the previous tick in the format of [`Self::time`].
    pub fn previous_time(&self) -> Option<String> {
        self.previous.map(rfc3339)
    }

    /// Fills in `{scheduled:date}` and `{scheduled:time}`, with any offset and format. A placeholder in double braces
    /// loses one pair and stays text.
    pub fn expand<'a>(&self, text: &'a str) -> Cow<'a, str> {
        self.expand_at(Level::NEWEST, text)
    }

    /// Like [`Self::expand`], by the rules of `level`.
    pub(crate) fn expand_at<'a>(&self, level: Level, text: &'a str) -> Cow<'a, str> {
        let mut text = Cow::Borrowed(text);
        if text.contains(Self::PLACEHOLDER_PREFIX) {
            for (name, value) in
                [("{scheduled:date}", self.date()), ("{scheduled:time}", self.time())]
            {
                let escaped = format!("{{{name}}}");
                let parts: Vec<_> =
                    text.split(&escaped).map(|part| part.replace(name, &value)).collect();
                text = Cow::Owned(parts.join(name));
            }
            if !level.replays(OldRule::NoTimeFormats) {
                text = Cow::Owned(self.expand_formats(&text));
            }
        }
        text
    }

    /// Applies [`Self::expand`] to the parameters that `is_template` selects by name. Returns whether any of them
    /// had a placeholder.
    pub fn expand_parameters(
        &self,
        level: Level,
        spec: &mut JobSpec,
        is_template: impl Fn(&str) -> bool,
    ) -> bool {
        let Some(parameters) = &mut spec.parameters else { return false };
        let expanded: Vec<_> = parameters
            .iter()
            .filter(|(name, value)| is_template(name) && value.contains(Self::PLACEHOLDER_PREFIX))
            .map(|(name, value)| (name.to_owned(), self.expand_at(level, value).into_owned()))
            .collect();
        let has_placeholder = !expanded.is_empty();
        for (name, value) in expanded {
            let encoding = parameters.encoding(&name).map(str::to_owned);
            parameters.insert(name.clone(), value);
            if let Some(encoding) =
                encoding.filter(|_| level.supports(crate::record::Feature::LargeValues))
            {
                parameters.set_encoding(&name, &encoding);
            }
        }
        has_placeholder
    }
}

/// Formats a time in UTC. Milliseconds appear only if there are any, as in the ticks of `@every`.
fn rfc3339(at: Timestamp) -> String {
    let (seconds, ms) = (at.as_ms() % DAY_MS / 1_000, at.as_ms() % 1_000);
    let (hour, minute, second) = (seconds / 3_600, seconds / 60 % 60, seconds % 60);
    let fraction = if ms == 0 { String::new() } else { format!(".{ms:03}") };
    format!("{}T{hour:02}:{minute:02}:{second:02}{fraction}Z", Day::utc(at))
}

impl Job {
    /// Returns the moment that the job runs for. Without a stored one, that is its tick or its `scheduled_at`,
    /// in UTC.
    pub fn scheduled_time(&self) -> ScheduledTime {
        self.extra().scheduled.unwrap_or_else(|| {
            ScheduledTime::utc(
                self.extra().cron.and_then(|link| link.tick).unwrap_or(self.scheduled_at),
            )
        })
    }

    /// Returns its scheduled time if its cron records that period.
    pub(crate) fn period(&self) -> Option<ScheduledTime> {
        self.extra().scheduled.filter(|time| time.is_period && self.extra().cron.is_some())
    }

    /// Returns the origin for a manual retry of this job.
    pub fn origin(&self) -> Origin {
        Origin { cron: self.extra().cron, time: Some(self.scheduled_time()) }
    }

    /// Checks whether a backfill created this job, or the job that it retries or descends from.
    pub fn is_backfill(&self) -> bool {
        self.extra().scheduled.is_some_and(|time| time.is_backfill)
    }

    /// Checks whether the job is a trial run of a cron, or retries or descends from one.
    pub fn is_trial(&self) -> bool {
        self.extra().scheduled.is_some_and(|time| time.is_trial)
    }

    /// Returns the time at which the job of a tick expires, until its work starts.
    pub fn tick_expires_at(&self) -> Option<Timestamp> {
        let at = self.policy.expires_at?;
        self.extra().cron?.tick?;
        (self.retry_from == self.id).then_some(at)
    }

    /// Checks whether an operator asked for this job of a past tick. It is listed at that tick, but has only been
    /// due since its creation.
    pub(crate) fn is_for_past_tick(&self) -> bool {
        let is_requested =
            self.extra().cron.is_some_and(|link| link.tick.is_none() || self.is_backfill());
        is_requested && self.scheduled_at < self.created_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_formatted_as_rfc_3339() {
        for (ms, expected) in [
            (0, "1970-01-01T00:00:00Z"),
            (951_868_799_999, "2000-02-29T23:59:59.999Z"),
            (4_107_542_400_005, "2100-03-01T00:00:00.005Z"),
        ] {
            assert_eq!(rfc3339(Timestamp::from_ms(ms)), expected);
        }
        assert_eq!(ScheduledTime::utc(ScheduledTime::EXAMPLE.at), ScheduledTime::EXAMPLE);
    }

    #[test]
    fn only_known_placeholders_are_filled_in() {
        for (text, expected) in [
            ("{scheduled:date}/{scheduled:date}", "2026-01-31/2026-01-31"),
            ("{\"at\":\"{scheduled:time}\"}", "{\"at\":\"2026-01-31T12:00:00Z\"}"),
            ("{{scheduled:date}} is {scheduled:date}", "{scheduled:date} is 2026-01-31"),
            (
                "{scheduled:week} {{other}} {scheduled:date",
                "{scheduled:week} {{other}} {scheduled:date",
            ),
        ] {
            assert_eq!(ScheduledTime::EXAMPLE.expand(text), expected);
        }
    }
}
