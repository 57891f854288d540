//! Errors from parsing a schedule.

use stint_core::ParseTimeoutError;
use stint_core::limits::{EVERY_MAX, EVERY_MIN, SCHEDULE_BYTES_MAX};
use thiserror::Error;

use crate::field::Field;

/// An error in a schedule expression.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ScheduleError {
    /// The expression exceeds [`SCHEDULE_BYTES_MAX`].
    #[error("the schedule is {0} bytes long; the limit is {SCHEDULE_BYTES_MAX}")]
    TooLong(usize),
    /// The expression contains a control character, such as NUL.
    #[error("the schedule contains the control character {character:?} at byte {at}: remove it")]
    Character {
        character: char,
        /// Its byte offset.
        at: usize,
    },
    /// The expression has the wrong number of fields.
    #[error(
        "the schedule has {0} fields: expected five (minutes, hours, day of month, month, day of week), \
         six (with seconds first), a name like @daily, or @every 1h30m"
    )]
    FieldCount(usize),
    /// The seventh field restricts the year.
    #[error(
        "the seventh field \"{0}\" restricts the year, which is not supported: use * or omit it, and \
         set `starts` and `ends`"
    )]
    Year(String),
    /// `starts`, `ends` or `every` is invalid.
    #[error("{key}: {problem}")]
    Dates { key: &'static str, problem: String },
    /// `@reboot` is not supported.
    #[error(
        "@reboot is not supported, because a cluster keeps running while its hosts restart: use a \
         time-based schedule, or the host's init system"
    )]
    Reboot,
    /// One field is invalid.
    #[error("the {field} field \"{text}\": {problem}")]
    Field {
        field: Field,
        /// The field's text, truncated.
        text: String,
        problem: FieldProblem,
    },
    /// The word after `@` is unknown.
    #[error(
        "\"{0}\" is not a schedule: expected @yearly, @annually, @monthly, @weekly, @daily, @midnight, \
         @hourly, or @every with a duration"
    )]
    UnknownName(String),
    /// `@every` has no duration.
    #[error("@every needs a duration: write it like @every 1h30m")]
    EveryWithoutDuration,
    /// `@every` has an invalid duration.
    #[error("@every: {0}")]
    EveryDuration(#[from] ParseTimeoutError),
    /// `@every` has a duration below [`EVERY_MIN`] or above [`EVERY_MAX`].
    #[error(
        "@every \"{0}\": the interval must be from {min}s to {max}h",
        min = EVERY_MIN.as_ms() / 1_000,
        max = EVERY_MAX.as_ms() / 3_600_000
    )]
    EveryBounds(String),
    /// None of the selected months has any of the selected days.
    #[error(
        "the schedule would never fire: day \"{days}\" does not occur in month \"{months}\"; change the \
         day of month field or the month field"
    )]
    NeverFires {
        /// The day-of-month field, followed by the day-of-week field if both must match.
        days: String,
        /// The month field.
        months: String,
    },
    /// The schedule has no tick before [`stint_core::limits::SCHEDULE_END`].
    #[error("the schedule \"{0}\" has no future runs: schedules end with the year 2099")]
    Ended(String),
    /// The time zone is not in the IANA database.
    #[error("unknown time zone \"{0}\": use an IANA name such as Europe/Berlin")]
    UnknownTimeZone(String),
    /// The time zone prefix conflicts with the separate time zone setting.
    #[error(
        "the schedule's time zone prefix {within} conflicts with its time zone setting {beside}: remove one"
    )]
    TwoTimeZones {
        /// The zone from the `CRON_TZ=` or `TZ=` prefix.
        within: String,
        /// The separate setting.
        beside: String,
    },
    /// The `cron` crate rejected an expression that stint generated. This is a bug, but it is returned as an
    /// error because a panic here would stop every replica.
    #[error(
        "internal error: the cron library rejected \"{text}\" ({cause}); please report this bug"
    )]
    Calendar {
        /// The generated expression.
        text: String,
        /// The `cron` crate's error.
        cause: String,
    },
}

/// An error in one field of a cron expression.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum FieldProblem {
    /// A list has an empty item.
    #[error("a list item is empty: add a value or remove the comma")]
    Empty,
    /// The item is not a number, a name or a range.
    #[error("\"{item}\" is not valid here: expected {expected}")]
    Invalid {
        /// The list item, or one end of a range.
        item: String,
        /// A description of the valid syntax.
        expected: &'static str,
    },
    /// A number is outside the field's range.
    #[error("{item} is outside the range {min} to {max}")]
    OutOfBounds { item: String, min: u8, max: u8 },
    /// `?` is used in a field other than the two day fields.
    #[error(
        "? is only valid in the day fields: use * instead; in an AWS expression, remove the trailing year"
    )]
    MisplacedQuestionMark,
    /// A weekday is given by number in a Quartz expression, where the numbering differs.
    #[error(
        "weekday numbers are ambiguous in a schedule with a year (1 is Sunday in Quartz, and Monday \
         elsewhere): use a day name instead of {item}, such as MON"
    )]
    NumberedDay { item: String },
    /// A random value such as `H` or `0~59`, which is not supported.
    #[error(
        "{item} is a random value, which is not supported: use a number, and set the schedule's jitter to \
         spread out its start time"
    )]
    RandomValue { item: String },
    /// A step is zero, not a number, or larger than the field's range.
    #[error("\"/{item}\" is not a valid step: use a number from 1 to {max}")]
    Step {
        /// The text after the slash.
        item: String,
        /// The number of values in the field.
        max: u8,
    },
}

/// Truncates client text and escapes its unprintable characters, for use in a message.
pub(super) fn truncated(text: &str) -> String {
    const CHARS_MAX: usize = 64;
    text.chars().take(CHARS_MAX).flat_map(char::escape_debug).collect()
}
