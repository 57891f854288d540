//! Parses one field of a cron expression into a set of values.

use crate::error::{FieldProblem, ScheduleError, truncated};
use crate::field::{Dialect, Field};

pub(crate) mod month_day;

use month_day::MonthDay;

/// The values that one field allows.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Values {
    /// Bit n is set if the value n is allowed. Sunday is 0.
    bits: u64,
    /// Whether the field starts with `*` or `?`, which crontab treats as unrestricted.
    pub(crate) is_starred: bool,
    /// The month-relative days, such as `L` or `MON#1`.
    pub(crate) month_days: Vec<MonthDay>,
}

impl Values {
    /// Parses a field's comma-separated items.
    pub(crate) fn parse(field: Field, text: &str, dialect: Dialect) -> Result<Self, ScheduleError> {
        let mut values = Self { is_starred: text.starts_with(['*', '?']), ..Self::default() };
        for item in text.split(',') {
            values.add(field, item, dialect).map_err(|problem| ScheduleError::Field {
                field,
                text: truncated(text),
                problem,
            })?;
        }
        Ok(values)
    }

    fn add(&mut self, field: Field, item: &str, dialect: Dialect) -> Result<(), FieldProblem> {
        if let Some(month_day) = MonthDay::parse(field, item, dialect) {
            self.month_days.push(month_day?);
            return Ok(());
        }
        let hashed = item.strip_prefix(['H', 'h']);
        let is_hashed = hashed.is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '(']));
        if is_hashed || item.contains('~') {
            return Err(FieldProblem::RandomValue { item: truncated(item) });
        }
        self.bits |= item_bits(field, item, dialect)?;
        Ok(())
    }

    pub(crate) const fn contains(&self, value: u8) -> bool {
        self.bits & (1 << value) != 0
    }

    /// Returns the number of values, excluding month-relative days.
    pub(crate) const fn count(&self) -> u32 {
        self.bits.count_ones()
    }

    /// Returns the number of values below `value`.
    pub(crate) const fn count_below(&self, value: u32) -> u32 {
        (self.bits & ((1 << value) - 1)).count_ones()
    }

    /// Returns the value that has `index` values below it.
    pub(crate) fn value_at(&self, index: u32) -> u32 {
        (0..index).fold(self.bits, |bits, _| bits & bits.wrapping_sub(1)).trailing_zeros()
    }
}

/// Parses a value, a range or `*` with an optional step. Returns its bits.
fn item_bits(field: Field, item: &str, dialect: Dialect) -> Result<u64, FieldProblem> {
    if item.is_empty() {
        return Err(FieldProblem::Empty);
    }
    let (range, step) = match item.split_once('/') {
        Some((range, step)) => (range, Some(parse_step(field, step)?)),
        None => (item, None),
    };
    let is_day = matches!(field, Field::DayOfMonth | Field::DayOfWeek);
    if range == "?" && !is_day && dialect != Dialect::Stored {
        return Err(FieldProblem::MisplacedQuestionMark);
    }
    let (min, max) = field.bounds();
    let count = field.count();
    let (start, end) = if range == "*" || range == "?" {
        (min, max)
    } else if let Some((first, last)) = range.split_once('-') {
        let (start, end) = (value(field, first, dialect)?, value(field, last, dialect)?);
        // Sunday can be either end of a week, so such a range does not count as wrapping.
        (start, end)
    } else {
        let start = value(field, range, dialect)?;
        (start, if step.is_some() { max } else { start })
    };
    // A range that passes the field's end continues from its start.
    let length = if end < start { end + count - start } else { end - start };
    let bit = |steps: u8| 1_u64 << (min + (start - min + steps) % count);
    let bits = (0..=length).step_by(step.unwrap_or(1)).map(bit).fold(0, |bits, bit| bits | bit);
    Ok(bits)
}

/// Parses a number or a name.
pub(crate) fn value(field: Field, text: &str, dialect: Dialect) -> Result<u8, FieldProblem> {
    let (min, _) = field.bounds();
    if let Some(name) = field.names().iter().position(|name| text.eq_ignore_ascii_case(name)) {
        return Ok(u8::try_from(name).unwrap_or(u8::MAX).saturating_add(min));
    }
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        let expected = field.expected();
        return Err(FieldProblem::Invalid { item: truncated(text), expected });
    }
    if field == Field::DayOfWeek && dialect == Dialect::Quartz {
        return Err(FieldProblem::NumberedDay { item: truncated(text) });
    }
    let max = field.written_max();
    match text.parse() {
        Ok(value) if (min..=max).contains(&value) => Ok(value),
        Ok(_) | Err(_) => Err(FieldProblem::OutOfBounds { item: truncated(text), min, max }),
    }
}

/// Parses a step. A step as large as the field (`*/60` minutes, `*/24` hours) selects only the first value,
/// as users intend. A larger one (`*/90`) never does what it suggests, and is rejected.
fn parse_step(field: Field, text: &str) -> Result<usize, FieldProblem> {
    let max = field.count();
    let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
    match text.parse::<usize>() {
        Ok(step) if is_number && (1..=usize::from(max)).contains(&step) => Ok(step),
        Ok(_) | Err(_) => Err(FieldProblem::Step { item: truncated(text), max }),
    }
}
