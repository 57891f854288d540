//! Time zones: local times and clock changes.

use jiff::civil::{Date, DateTime};
use jiff::tz::{Offset, TimeZone};
use jiff::{SignedDuration, Timestamp};

use crate::rules;

/// UTC or an IANA time zone, with the rules from when it was looked up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Zone(TimeZone);

/// A change of a zone's UTC offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Change {
    pub(crate) at: Timestamp,
    /// The local time at `at` under the old offset. The skipped or repeated times are between this and `to`.
    pub(crate) from: DateTime,
    /// The local time at `at` under the new offset.
    pub(crate) to: DateTime,
}

/// The longest time after a change during which local times can repeat. Offsets are less than a day in each
/// direction.
const REPEAT_SPAN_MAX: SignedDuration = SignedDuration::from_hours(2 * 24);

impl Zone {
    pub const UTC: Self = Self(TimeZone::UTC);

    /// Looks up an IANA time zone, ignoring case.
    pub fn named(name: &str) -> Option<Self> {
        rules::current().zone(name.trim()).map(Self)
    }

    /// Returns the local time zone, from `TZ` or else `/etc/localtime`.
    pub fn system() -> Self {
        let here = TimeZone::system();
        // Look it up by name to get the newer of the two databases.
        here.iana_name().and_then(Self::named).unwrap_or(Self(here))
    }

    /// Returns the canonical IANA name, or `None` if only the zone's rules are known.
    pub fn name(&self) -> Option<&str> {
        self.0.iana_name()
    }

    /// Returns the zone's rules.
    pub fn rules(&self) -> &TimeZone {
        &self.0
    }

    /// Returns the UTC offset at any second since 1970. A [`Timestamp`] ends a day before the year 10000, and its last
    /// offset applies from then on.
    pub fn offset(&self, second: i64) -> SignedDuration {
        let end = if second < 0 { Timestamp::MIN } else { Timestamp::MAX };
        self.0.to_offset(Timestamp::from_second(second).unwrap_or(end)).duration_since(Offset::UTC)
    }

    /// Returns the local time at this instant.
    pub(crate) fn local(&self, at: Timestamp) -> DateTime {
        self.0.to_datetime(at)
    }

    /// Returns the latest local time that has occurred by this instant. It is later than [`Self::local`]
    /// while times repeat.
    pub(crate) fn latest_local(&self, at: Timestamp) -> DateTime {
        let mut latest = self.local(at);
        let mut from = at - REPEAT_SPAN_MAX;
        while let Some(change) = self.next_change(from, at) {
            latest = latest.max(change.from - SignedDuration::from_secs(1));
            from = change.at;
        }
        latest
    }

    /// Converts `local` to an instant, using the offset that applies at `at`.
    pub(crate) fn instant(&self, local: DateTime, at: Timestamp) -> Option<Timestamp> {
        self.0.to_offset(at).to_timestamp(local).ok()
    }

    /// Returns the instant at which a day starts: the first midnight if there are two, or the end of the gap
    /// if midnight is skipped.
    pub(crate) fn start_of(&self, date: Date) -> Option<Timestamp> {
        self.0.to_ambiguous_timestamp(date.into()).compatible().ok()
    }

    /// Returns the first offset change after `after`, up to and including `until`.
    pub(crate) fn next_change(&self, after: Timestamp, until: Timestamp) -> Option<Change> {
        let old = self.0.to_offset(after);
        let mut all = self.0.following(after).take_while(|change| change.timestamp() <= until);
        // Some transitions change only the abbreviation or the DST flag.
        let change = all.find(|change| change.offset() != old)?;
        let at = change.timestamp();
        Some(Change { at, from: old.to_datetime(at), to: change.offset().to_datetime(at) })
    }
}
