//! Errors from parsing a schedule.

use stint_core::ParseTimeoutError;
use stint_core::limits::{EVERY_MAX, EVERY_MIN, SCHEDULE_BYTES_MAX};
use thiserror::Error;

use crate::field::Field;

/// An error in a schedule expression.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ScheduleError {
    /// The expression exceeds [`SCHEDULE_BYTES_MAX`].
    #[error("the schedule has {0} bytes: write it in at most {SCHEDULE_BYTES_MAX}")]
    TooLong(usize),
    /// The expression contains a control character, such as NUL.
    #[error("byte {at} of the schedule is the character {character:?}: remove it")]
    Character {
        character: char,
        /// Its byte offset.
        at: usize,
    },
    /// The expression has the wrong number of fields.
    #[error(
        "the schedule has {0} fields: write six (seconds, minutes, hours, day of month, month, \
         day of week), five (without seconds), @daily and the like, or @every 1h30m"
    )]
    FieldCount(usize),
    /// The seventh field restricts the year.
    #[error(
        "the seventh field \"{0}\" is a year, and crons go on: write *, or leave it out, and delete the \
         cron when it is no longer wanted"
    )]
    Year(String),
    /// `@reboot` is not supported.
    #[error(
        "@reboot: a cluster has no such moment, since some of its replicas always go on; write when the \
         action is to run, or have the machine's own init system do it"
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
        "\"{0}\" is not a schedule: the names are @yearly, @annually, @monthly, @weekly, @daily, \
         @midnight, @hourly and @every with a duration"
    )]
    UnknownName(String),
    /// `@every` has no duration.
    #[error("@every needs a duration: write it like @every 1h30m")]
    EveryWhat,
    /// `@every` has an invalid duration.
    #[error("@every: {0}")]
    EveryDuration(#[from] ParseTimeoutError),
    /// `@every` has a duration below [`EVERY_MIN`] or above [`EVERY_MAX`].
    #[error(
        "@every \"{0}\": write a duration from {min}s to {max}h",
        min = EVERY_MIN.as_ms() / 1_000,
        max = EVERY_MAX.as_ms() / 3_600_000
    )]
    EveryBounds(String),
    /// None of the selected months has any of the selected days.
    #[error(
        "the schedule would never fire: no month of \"{months}\" has a day of \"{days}\"; change \
         the day of month field or the month field"
    )]
    NeverFires {
        /// The day-of-month field, followed by the day-of-week field if both must match.
        days: String,
        /// The month field.
        months: String,
    },
    /// The schedule has no tick before [`stint_core::limits::SCHEDULE_END`].
    #[error("the schedule \"{0}\" has no tick any more: the calendar ends with the year 2099")]
    Ended(String),
    /// The time zone is not in the IANA database.
    #[error("no time zone \"{0}\": write a name of the IANA database, such as Europe/Berlin")]
    UnknownTimeZone(String),
    /// The time zone prefix conflicts with the separate time zone setting.
    #[error(
        "the schedule has the time zone {within} in front, and {beside} stands beside it: leave one out"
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
        "the calendar does not take \"{text}\" ({cause}): please report this as a bug of stint"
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
    #[error("nothing stands beside a comma: write a value there or remove the comma")]
    Empty,
    /// The item is not a number, a name or a range.
    #[error("\"{item}\" means nothing here: write {expected}")]
    Meaningless {
        /// The list item, or one end of a range.
        item: String,
        /// A description of the valid syntax.
        expected: &'static str,
    },
    /// A number is outside the field's range.
    #[error("{item} is outside of {min} to {max}")]
    OutOfBounds { item: String, min: u8, max: u8 },
    /// `?` is used in a field other than the two day fields.
    #[error(
        "? only stands for a day, of the month or of the week: write * for each; and leave out a year \
         at the end, as AWS has it"
    )]
    NoDay,
    /// A weekday is given by number in a Quartz expression, where the numbering differs.
    #[error(
        "in a schedule with a year, as Quartz has it, 1 is Sunday and elsewhere Monday: write the name \
         of the day instead of {item}, such as MON"
    )]
    NumberedDay { item: String },
    /// A random value such as `H` or `0~59`, which is not supported.
    #[error(
        "{item} stands for a time that is drawn: write a number, and set the cron's jitter, which puts \
         each action off by a share of its own"
    )]
    Drawn { item: String },
    /// A step is zero, not a number, or larger than the field's range.
    #[error("\"/{item}\" is no step here: write a number from 1 to {max}")]
    Step {
        /// The text after the slash.
        item: String,
        /// The number of values in the field.
        max: u8,
    },
}

/// Truncates client text and escapes its unprintable characters, for use in a message.
pub(super) fn shown(text: &str) -> String {
    const CHARS_MAX: usize = 64;
    text.chars().take(CHARS_MAX).flat_map(char::escape_debug).collect()
}
