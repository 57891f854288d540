//! One field of a crontab line: the values that it allows.

use std::fmt;

use crate::error::{FieldProblem, ScheduleError, shown};
use crate::place::MonthDay;

/// A field of a crontab line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Field {
    /// 0 to 59.
    Second,
    /// 0 to 59.
    Minute,
    /// 0 to 23.
    Hour,
    /// 1 to 31, and `L` for the last day of a month.
    DayOfMonth,
    /// 1 to 12, or `JAN` to `DEC`.
    Month,
    /// 0 to 7 with both 0 and 7 Sunday, or `SUN` to `SAT`.
    DayOfWeek,
}

/// How the line is written that a field is a part of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reading {
    /// As in a crontab, with seconds or without.
    Crontab,
    /// With a year at its end.
    Quartz,
    /// As it was accepted once.
    Kept,
}

/// The values that one field allows.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Values {
    /// Bit n stands for the value n; Sunday is 0.
    bits: u64,
    /// The field's text starts with `*` or `?`: crontab's sign of a field that is not restricted.
    pub(crate) is_starred: bool,
    /// Days that follow from the month.
    pub(crate) places: Vec<MonthDay>,
    /// The first release does not read it.
    pub(crate) is_new: bool,
}

const MONTHS: &[&str] =
    &["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"];
const DAYS: &[&str] = &["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];

/// Sunday, where it ends a week.
pub(crate) const SUNDAY_AT_THE_END: u8 = 7;

impl Field {
    /// The smallest and the largest value that `*` stands for.
    pub(crate) const fn bounds(self) -> (u8, u8) {
        match self {
            Self::Second | Self::Minute => (0, 59),
            Self::Hour => (0, 23),
            Self::DayOfMonth => (1, 31),
            Self::Month => (1, 12),
            Self::DayOfWeek => (0, 6),
        }
    }

    /// How many values the field has.
    const fn count(self) -> u8 {
        let (min, max) = self.bounds();
        max - min + 1
    }

    /// The largest number that may be written: Sunday is also 7.
    const fn written_max(self) -> u8 {
        match self {
            Self::DayOfWeek => SUNDAY_AT_THE_END,
            Self::Second | Self::Minute | Self::Hour | Self::DayOfMonth | Self::Month => {
                self.bounds().1
            }
        }
    }

    /// The names of the values, beginning with the smallest.
    const fn names(self) -> &'static [&'static str] {
        match self {
            Self::Month => MONTHS,
            Self::DayOfWeek => DAYS,
            Self::Second | Self::Minute | Self::Hour | Self::DayOfMonth => &[],
        }
    }

    const fn expected(self) -> &'static str {
        match self {
            Self::Second | Self::Minute => "a number from 0 to 59, a range like 0-9, *, or */5",
            Self::Hour => "a number from 0 to 23, a range like 0-9, *, or */5",
            Self::DayOfMonth => {
                "a number from 1 to 31, a range like 1-9, *, */5, L, L-3, LW or 15W"
            }
            Self::Month => "a number from 1 to 12 or JAN to DEC, a range like 1-3, *, or */2",
            Self::DayOfWeek => {
                "a number from 0 to 7 or SUN to SAT, a range like MON-FRI, *, MON#1 or FRIL"
            }
        }
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Second => "seconds",
            Self::Minute => "minutes",
            Self::Hour => "hours",
            Self::DayOfMonth => "day of month",
            Self::Month => "month",
            Self::DayOfWeek => "day of week",
        })
    }
}

impl Values {
    /// Reads the text of a field: items separated by commas.
    pub(crate) fn parse(field: Field, text: &str, reading: Reading) -> Result<Self, ScheduleError> {
        let mut values = Self { is_starred: text.starts_with(['*', '?']), ..Self::default() };
        for item in text.split(',') {
            values.add(field, item, reading).map_err(|problem| ScheduleError::Field {
                field,
                text: shown(text),
                problem,
            })?;
        }
        Ok(values)
    }

    fn add(&mut self, field: Field, item: &str, reading: Reading) -> Result<(), FieldProblem> {
        if let Some(place) = MonthDay::parse(field, item, reading) {
            self.places.push(place?);
            self.is_new |= !item.eq_ignore_ascii_case("L");
            return Ok(());
        }
        let hashed = item.strip_prefix(['H', 'h']);
        let is_hashed = hashed.is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '(']));
        if is_hashed || item.contains('~') {
            return Err(FieldProblem::Drawn { item: shown(item) });
        }
        let (bits, goes_round) = item_bits(field, item, reading)?;
        self.bits |= bits;
        self.is_new |= goes_round;
        Ok(())
    }

    /// Whether `value` is one of them.
    pub(crate) const fn contains(&self, value: u8) -> bool {
        self.bits & (1 << value) != 0
    }

    /// How many there are, those that follow from the month not counted.
    pub(crate) const fn count(&self) -> u32 {
        self.bits.count_ones()
    }
}

/// The values of one item, which is a value, a range or `*`, and perhaps a step; and whether it is a range
/// that goes round.
fn item_bits(field: Field, item: &str, reading: Reading) -> Result<(u64, bool), FieldProblem> {
    if item.is_empty() {
        return Err(FieldProblem::Empty);
    }
    let (range, step) = match item.split_once('/') {
        Some((range, step)) => (range, Some(parse_step(field, step)?)),
        None => (item, None),
    };
    let is_day = matches!(field, Field::DayOfMonth | Field::DayOfWeek);
    if range == "?" && !is_day && reading != Reading::Kept {
        return Err(FieldProblem::NoDay);
    }
    let (min, max) = field.bounds();
    let count = field.count();
    let mut goes_round = false;
    let (start, end) = if range == "*" || range == "?" {
        (min, max)
    } else if let Some((first, last)) = range.split_once('-') {
        let (start, end) = (value(field, first, reading)?, value(field, last, reading)?);
        // Sunday begins a week and ends it.
        let is_a_week = field == Field::DayOfWeek
            && (start == SUNDAY_AT_THE_END || last.eq_ignore_ascii_case("SUN"));
        goes_round = start > end && !is_a_week;
        (start, end)
    } else {
        let start = value(field, range, reading)?;
        (start, if step.is_some() { max } else { start })
    };
    // What runs past the end of the field goes on at its beginning.
    let length = if end < start { end + count - start } else { end - start };
    let bit = |steps: u8| 1_u64 << (min + (start - min + steps) % count);
    let bits = (0..=length).step_by(step.unwrap_or(1)).map(bit).fold(0, |bits, bit| bits | bit);
    Ok((bits, goes_round))
}

/// A number or a name.
pub(crate) fn value(field: Field, text: &str, reading: Reading) -> Result<u8, FieldProblem> {
    let (min, _) = field.bounds();
    if let Some(name) = field.names().iter().position(|name| text.eq_ignore_ascii_case(name)) {
        return Ok(u8::try_from(name).unwrap_or(u8::MAX).saturating_add(min));
    }
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        let expected = field.expected();
        return Err(FieldProblem::Meaningless { item: shown(text), expected });
    }
    if field == Field::DayOfWeek && reading == Reading::Quartz {
        return Err(FieldProblem::NumberedDay { item: shown(text) });
    }
    let max = field.written_max();
    match text.parse() {
        Ok(value) if (min..=max).contains(&value) => Ok(value),
        Ok(_) | Err(_) => Err(FieldProblem::OutOfBounds { item: shown(text), min, max }),
    }
}

/// A step. One as long as the field (`*/60` minutes, `*/24` hours) takes its first value alone,
/// as people mean it; a longer one (`*/90`) never means what it says.
fn parse_step(field: Field, text: &str) -> Result<usize, FieldProblem> {
    let max = field.count();
    let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
    match text.parse::<usize>() {
        Ok(step) if is_number && (1..=usize::from(max)).contains(&step) => Ok(step),
        Ok(_) | Err(_) => Err(FieldProblem::Step { item: shown(text), max }),
    }
}
