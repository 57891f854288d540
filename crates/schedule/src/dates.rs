//! The dates on which a schedule has ticks: its `starts`, `ends` and `every`.

use jiff::ToSpan as _;
use jiff::civil::Date;
use stint_core::CronPolicy;

use crate::day::day_of;
use crate::error::{ScheduleError, truncated};

/// The largest number in `every`.
const COUNT_MAX: u32 = 1_000;

/// A range of local dates, or every few days, weeks or months of it. The default has all dates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct DateRange {
    pub(crate) starts: Option<Date>,
    pub(crate) ends: Option<Date>,
    pub(crate) every: Option<Every>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Every {
    /// The first `length` days of every `cycle`. A week begins on the weekday of `starts`.
    Days { length: u32, cycle: u32 },
    /// Calendar months, so that a monthly tick occurs once in each.
    Months(u32),
}

impl DateRange {
    pub(crate) fn of(policy: &CronPolicy) -> Result<Self, ScheduleError> {
        let [starts, ends, every] = policy.dates();
        let starts = starts.map(|text| date("starts", text)).transpose()?;
        let ends = ends.map(|text| date("ends", text)).transpose()?;
        let every = every.map(Every::parse).transpose()?;
        if ends.is_some() && ends < starts {
            return Err(invalid("ends", "it is before `starts`"));
        }
        if every.is_some() && starts.is_none() {
            return Err(invalid("every", "it counts from the date in `starts`; add that"));
        }
        Ok(Self { starts, ends, every })
    }

    pub(crate) fn has(self, date: Date) -> bool {
        self.first_from(date) == Some(date)
    }

    /// Returns the first date of the range on or after `date`.
    pub(crate) fn first_from(self, date: Date) -> Option<Date> {
        let starts = self.starts.unwrap_or(date);
        let date = date.max(starts);
        let first = match self.every {
            Some(Every::Days { length, cycle }) => {
                let passed = u32::try_from(day_of(date).0 - day_of(starts).0).ok()? % cycle;
                let left = if passed < length { 0 } else { cycle - passed };
                date.checked_add(i64::from(left).days()).ok()?
            }
            Some(Every::Months(cycle)) => {
                let cycle = i64::from(cycle);
                let number = |date: Date| i64::from(date.year()) * 12 + i64::from(date.month());
                match (number(date) - number(starts)) % cycle {
                    0 => date,
                    passed => date.first_of_month().checked_add((cycle - passed).months()).ok()?,
                }
            }
            None => date,
        };
        self.ends.is_none_or(|ends| first <= ends).then_some(first)
    }
}

impl Every {
    pub(crate) fn parse(text: &str) -> Result<Self, ScheduleError> {
        let unit = text.trim_start_matches(|c: char| c.is_ascii_digit());
        match (text.strip_suffix(unit).and_then(|count| count.parse().ok()), unit) {
            (Some(cycle @ 1..=COUNT_MAX), "d") => Ok(Self::Days { length: 1, cycle }),
            (Some(count @ 1..=COUNT_MAX), "w") => Ok(Self::Days { length: 7, cycle: count * 7 }),
            (Some(cycle @ 1..=COUNT_MAX), "mo") => Ok(Self::Months(cycle)),
            _ => Err(invalid(
                "every",
                &format!(
                    "\"{}\" is not 1 to {COUNT_MAX} days, weeks or months, such as \"3d\", \"2w\" or \"3mo\". For a \
                     shorter interval, write schedule = \"@every 5m\"",
                    truncated(text)
                ),
            )),
        }
    }
}

fn date(key: &'static str, text: &str) -> Result<Date, ScheduleError> {
    let is_valid = |date: &Date| (1971..2100).contains(&date.year()) && date.to_string() == text;
    text.parse().ok().filter(is_valid).ok_or_else(|| {
        let text = truncated(text);
        invalid(
            key,
            &format!("\"{text}\" is not a date from 1971 to 2099: write it like \"2027-01-04\""),
        )
    })
}

pub(crate) fn invalid(key: &'static str, problem: &str) -> ScheduleError {
    ScheduleError::Dates { key, problem: problem.to_owned() }
}
