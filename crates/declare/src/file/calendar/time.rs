//! Dates, times, durations and time zones as iCalendar writes them.
//!
//! Arithmetic saturates, because programs write the last second of 9999 for an event without an end.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use jiff::SignedDuration;
use jiff::civil::{self, Date, DateTime};
use stint_schedule::Zone;
use windows_timezones::WindowsTimezone;

use super::components::{Component, Property};
use super::recurrence::{self, Budget};

const UTC: &str = "UTC";

pub(super) const EPOCH: DateTime = Date::constant(1970, 1, 1).at(0, 0, 0, 0);

/// A date, or a time on the wall clock of a zone.
#[derive(Debug, Clone, Copy)]
pub(super) struct Time<'a> {
    /// Midnight for a date.
    pub(super) local: DateTime,
    pub(super) is_date: bool,
    /// `None` for a date, and for a floating time, which is the same in every zone.
    pub(super) zone: Option<&'a str>,
}

impl<'a> Time<'a> {
    /// Parses `text`, which is the value of `property` or a part of it.
    pub(super) fn parse(text: &str, property: &'a Property) -> Result<Self, String> {
        let plain = text.trim().replace(['-', ':'], "").to_ascii_uppercase();
        let (plain, zone) = match plain.strip_suffix('Z') {
            Some(plain) => (plain, Some(UTC)),
            None => (plain.as_str(), property.zone.as_deref()),
        };
        let parsed = match plain.len() {
            8 => Date::strptime("%Y%m%d", plain).ok().map(|date| Self {
                local: date.into(),
                is_date: true,
                zone: None,
            }),
            15 => DateTime::strptime("%Y%m%dT%H%M%S", plain).ok().map(|local| Self {
                local,
                is_date: false,
                zone,
            }),
            _ => None,
        };
        parsed.ok_or_else(|| {
            property.error(&format!(
                "\"{text:.40}\" is not a date such as 20270106 or a time such as 20270106T090000"
            ))
        })
    }
}

/// Parses a duration such as `P3D` or `PT1H30M`. A negative one counts as zero.
pub(super) fn duration(text: &str, property: &Property) -> Result<SignedDuration, String> {
    let parse = || {
        let upper = text.trim().to_ascii_uppercase();
        let rest = upper.trim_start_matches(['+', '-']).strip_prefix('P')?;
        let (days, time) = rest.split_once('T').unwrap_or((rest, ""));
        let mut total = SignedDuration::ZERO;
        let units: [(&str, &[(char, i64)]); 2] = [
            (days, &[('W', 604_800), ('D', 86_400)]),
            (time, &[('H', 3_600), ('M', 60), ('S', 1)]),
        ];
        for (mut rest, units) in units {
            for (unit, seconds) in units {
                if let Some((count, after)) = rest.split_once(*unit) {
                    total +=
                        SignedDuration::from_secs(i64::from(count.parse::<u32>().ok()?) * seconds);
                    rest = after;
                }
            }
            rest.is_empty().then_some(())?;
        }
        (!rest.is_empty())
            .then(|| if upper.starts_with('-') { SignedDuration::ZERO } else { total })
    };
    parse().ok_or_else(|| {
        property.error(&format!("\"{text:.40}\" is not a duration such as P3D or PT1H30M"))
    })
}

/// The time zones of one calendar. A zone is looked up only when a time has to be converted, so that an unknown
/// name is an error only if the days depend on it.
pub(super) struct Zones<'a> {
    /// The zone in which times in UTC are read.
    home: Option<&'a str>,
    defined: BTreeMap<&'a str, &'a Component>,
    known: BTreeMap<&'a str, Offsets>,
}

enum Offsets {
    Iana(Zone),
    /// The offset from each instant on, from a `VTIMEZONE`.
    Listed(BTreeMap<DateTime, SignedDuration>),
}

impl<'a> Zones<'a> {
    pub(super) fn of(calendar: &'a Component, home: Option<&'a str>) -> Self {
        let defined = calendar.children.iter().filter(|child| child.name == "VTIMEZONE");
        Self {
            home: home.or_else(|| calendar.text("X-WR-TIMEZONE")),
            defined: defined.filter_map(|zone| Some((zone.text("TZID")?, zone))).collect(),
            known: BTreeMap::new(),
        }
    }

    /// Returns the zone whose days count for an event that starts at `start`.
    pub(super) fn of_event(&self, start: Time<'a>) -> Option<&'a str> {
        if start.zone == Some(UTC) { self.home.or(start.zone) } else { start.zone }
    }

    /// Returns what the wall clock of `zone` shows at `time`.
    pub(super) fn convert(
        &mut self,
        time: Time<'a>,
        zone: Option<&'a str>,
        budget: &mut Budget,
    ) -> Result<DateTime, String> {
        let Some((from, to)) = time.zone.zip(zone).filter(|(from, to)| from != to) else {
            return Ok(time.local);
        };
        let utc = self.offsets(from, budget)?.to_utc(time.local);
        Ok(utc.saturating_add(self.offsets(to, budget)?.at(utc)))
    }

    fn offsets(&mut self, name: &'a str, budget: &mut Budget) -> Result<&Offsets, String> {
        let entry = match self.known.entry(name) {
            Entry::Occupied(entry) => return Ok(entry.into_mut()),
            Entry::Vacant(entry) => entry,
        };
        let offsets = match (iana(name), self.defined.get(name)) {
            (Some(zone), _) => Offsets::Iana(zone),
            (None, Some(defined)) => Offsets::listed(defined, budget)?,
            (None, None) => {
                return Err(format!(
                    "unknown time zone \"{name:.80}\": use an IANA name such as Europe/Berlin, or export the \
                     file with its VTIMEZONE"
                ));
            }
        };
        Ok(entry.insert(offsets))
    }
}

/// Finds a zone by its IANA name or its Windows name.
fn iana(name: &str) -> Option<Zone> {
    let windows = name.parse::<WindowsTimezone>().ok().map(WindowsTimezone::tzdb_id);
    Zone::named(name).or_else(|| Zone::named(windows?))
}

impl Offsets {
    fn listed(zone: &Component, budget: &mut Budget) -> Result<Self, String> {
        let mut changes = BTreeMap::new();
        for period in &zone.children {
            let from = offset(period.required("TZOFFSETFROM")?)?;
            let to = offset(period.required("TZOFFSETTO")?)?;
            let start = period.required("DTSTART")?;
            let start = Time::parse(&start.value, start)?.local;
            changes.insert(start.saturating_sub(from), to);
            for dates in period.all("RDATE") {
                for text in dates.value.split(',') {
                    changes.insert(Time::parse(text, dates)?.local.saturating_sub(from), to);
                }
            }
            for rule in period.all("RRULE") {
                let until = recurrence::until(rule)?.map(|until| until.local.saturating_add(from));
                recurrence::expand(rule, start, until, budget, |local, _| {
                    changes.insert(local.saturating_sub(from), to);
                    Ok(true)
                })?;
            }
        }
        if changes.is_empty() {
            return Err(format!("line {}: this VTIMEZONE has no STANDARD or DAYLIGHT", zone.line));
        }
        Ok(Self::Listed(changes))
    }

    fn at(&self, utc: DateTime) -> SignedDuration {
        match self {
            Self::Iana(zone) => zone.offset(utc.duration_since(EPOCH).as_secs()),
            Self::Listed(changes) => {
                let last = changes.range(..=utc).next_back().or_else(|| changes.first_key_value());
                last.map_or_default(|(_, offset)| *offset)
            }
        }
    }

    /// A time that is skipped or repeated has the offset from before the change (RFC 5545, 3.3.5).
    fn to_utc(&self, local: DateTime) -> DateTime {
        let [before, after] =
            [-24, 24].map(|hours| self.at(local.saturating_add(SignedDuration::from_hours(hours))));
        let fits = |offset: &SignedDuration| self.at(local.saturating_sub(*offset)) == *offset;
        local.saturating_sub([before, after].into_iter().find(fits).unwrap_or(before))
    }
}

/// Parses an offset from UTC such as `+0100` or `-023015`.
fn offset(property: &Property) -> Result<SignedDuration, String> {
    let digits = property.value.trim_start_matches(['+', '-']).replace(':', "");
    let time = civil::Time::strptime("%H%M%S", format!("{digits:0<6}"));
    let length = time
        .map_err(|_| property.error("expected an offset such as +0100"))?
        .duration_since(civil::Time::MIN);
    Ok(if property.value.starts_with('-') { -length } else { length })
}
