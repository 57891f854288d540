//! The words that both protocols know: what a text of a request means in types of the core.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use stint_core::limits::{CRON_NAME_BYTES_MAX, NAME_BYTES_MAX, TIMEOUT_BYTES_MAX};
use stint_core::{
    CronKey, CronPolicy, JobId, Missed, Order, Overlap, ParseTimeoutError, Placement, Prefer,
    Priority, Role, Selector, Span, Timeout, TokenId, WorkerId, WorkerStatus,
};

use crate::api_error::ApiError;
use crate::limits;

/// Empty and `any` are no filter.
pub(crate) fn unless_any(text: &str) -> Option<&str> {
    if text.is_empty() || text == "any" { None } else { Some(text) }
}

/// Which end of a list comes first.
pub(crate) fn order(text: &str) -> Result<Order, ApiError> {
    match text {
        "" | "newest" => Ok(Order::NewestFirst),
        "oldest" => Ok(Order::OldestFirst),
        _ => Err(ApiError::field("order", "newest or oldest", quoted(text))),
    }
}

/// A boolean as Go's `strconv.ParseBool` reads it.
pub(crate) fn boolean(field: &str, text: &str) -> Result<bool, ApiError> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Ok(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Ok(false),
        _ => Err(ApiError::field(field, "true or false", quoted(text))),
    }
}

/// A boolean, or `None` for no filter.
pub(crate) fn boolean_unless_any(field: &str, text: &str) -> Result<Option<bool>, ApiError> {
    unless_any(text).map(|text| boolean(field, text)).transpose()
}

/// A duration in Go's grammar, days and weeks beside it; empty is none.
pub(crate) fn timeout(field: &str, text: &str) -> Result<Option<Timeout>, ApiError> {
    if text.len() > TIMEOUT_BYTES_MAX {
        let expected = format!("a duration of at most {TIMEOUT_BYTES_MAX} bytes");
        return Err(ApiError::field(field, expected, format!("{} bytes", text.len())));
    }
    Timeout::parse(text).map_err(|error| {
        let expected = match error {
            ParseTimeoutError::Malformed(_) => "a duration like 30s, 1h30m, 7d or 300ms",
            ParseTimeoutError::Negative(_) => "a duration that is not negative",
            ParseTimeoutError::TooLong(_) => "a duration of at most 292 years",
        };
        ApiError::field(field, expected, quoted(text))
    })
}

/// A length of time in Go's grammar.
pub(crate) fn duration(span: Span) -> String {
    let ms = span.as_ms();
    if ms.is_multiple_of(1_000) { format!("{}s", ms / 1_000) } else { format!("{ms}ms") }
}

/// The ids that begin with what a client calls a job by, in whatever letter case, with hyphens or without:
/// one if that is a whole id. What can be no beginning names no job.
pub(crate) fn job_ids(text: &str) -> Result<RangeInclusive<JobId>, ApiError> {
    within(text).ok_or_else(|| ApiError::NoSuchJob(shown(text).to_owned()))
}

/// A job's id, in any of its spellings. What is no id names no job.
pub(crate) fn job_id(text: &str) -> Result<JobId, ApiError> {
    uuid(text).map(JobId::from_bytes).ok_or_else(|| ApiError::NoSuchJob(shown(text).to_owned()))
}

/// The 16 bytes of a UUID, in any of its spellings.
pub(crate) fn uuid(text: &str) -> Option<[u8; 16]> {
    let within = within(text)?;
    (within.start() == within.end()).then(|| within.start().to_bytes())
}

fn within(text: &str) -> Option<RangeInclusive<JobId>> {
    const DIGITS: usize = 32;
    let digits: String = text.chars().filter(|sign| *sign != '-').take(DIGITS + 1).collect();
    let is_beginning = (limits::ID_DIGITS_MIN..=DIGITS).contains(&digits.len())
        && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    let filled = |digits: &str| {
        let number = u128::from_str_radix(digits, 16).ok()?;
        Some(JobId::from_bytes(number.to_be_bytes()))
    };
    let ends = is_beginning.then(|| (format!("{digits:0<DIGITS$}"), format!("{digits:f<DIGITS$}")));
    let (first, last) = ends?;
    Some(filled(&first)?..=filled(&last)?)
}

/// A worker's id, which has 12 digits. What is no id names no worker.
pub(crate) fn worker_id(text: &str) -> Result<WorkerId, ApiError> {
    replica(text).ok_or_else(|| ApiError::NoSuchWorker(shown(text).to_owned()))
}

/// The id of a replica, which is its worker's.
pub(crate) fn member_id(text: &str) -> Result<WorkerId, ApiError> {
    replica(text).ok_or_else(|| ApiError::NoSuchMember(shown(text).to_owned()))
}

/// The same in any letter case.
pub(crate) fn replica(text: &str) -> Option<WorkerId> {
    text.to_ascii_lowercase().parse().ok()
}

/// A token's id. What is no id names no token.
pub(crate) fn token_id(text: &str) -> Result<TokenId, ApiError> {
    uuid(text).map(TokenId::from_bytes).ok_or_else(|| ApiError::NoSuchToken(shown(text).to_owned()))
}

/// A cron by its action and its name, which is empty for the one without.
pub(crate) fn cron_key(action: &str, name: &str) -> Result<CronKey, ApiError> {
    Ok(CronKey { action: action.to_owned(), name: cron_name(name)? })
}

/// The name of a cron, if it has one.
pub(crate) fn cron_name(text: &str) -> Result<Option<String>, ApiError> {
    label("name", text)
}

/// The name of a cron or of a set of declarations, if there is one.
pub(crate) fn label(field: &str, text: &str) -> Result<Option<String>, ApiError> {
    if text.is_empty() || CronKey::is_name(text) {
        return Ok(Some(text.to_owned()).filter(|name| !name.is_empty()));
    }
    let expected = format!("1 to {CRON_NAME_BYTES_MAX} letters, digits, `.`, `_` or `-`");
    Err(ApiError::field(field, expected, quoted(text)))
}

/// What a cron does with ticks that are late, with jobs that are not over, and on the days of calendars; what is
/// empty is the default.
pub(crate) fn cron_policy(
    (missed, window): (&str, &str),
    overlap: &str,
    jitter: &str,
    (except, only): (BTreeSet<String>, BTreeSet<String>),
    everywhere: bool,
) -> Result<CronPolicy, ApiError> {
    Ok(CronPolicy {
        missed: one_of("missed", Missed::ALL.map(|one| (one.name(), one)), missed)?,
        window: timeout("missedWindow", window)?,
        overlap: one_of("overlap", Overlap::ALL.map(|one| (one.name(), one)), overlap)?,
        jitter: timeout("jitter", jitter)?,
        except,
        only,
        everywhere,
    })
}

/// Where a watch begins, by either of its two names.
pub(crate) fn first_index(from: Option<u64>, index: Option<u64>) -> Result<Option<u64>, ApiError> {
    if from.zip(index).is_some_and(|(from, index)| from != index) {
        let why = "from and from_index are aliases but have different values; give only one";
        return Err(ApiError::InvalidParameters(why.to_owned()));
    }
    Ok(from.or(index))
}

/// A `where`; empty is none.
pub(crate) fn selector(text: &str) -> Result<Option<Selector>, ApiError> {
    let read = (!text.is_empty()).then(|| text.parse::<Selector>()).transpose();
    read.map_err(|error| ApiError::meaningless("where", error.to_string()))
}

/// Where a job is to run, by its `where` and its `prefer`.
pub(crate) fn placement(among: &str, prefer: &str) -> Result<Option<Arc<Placement>>, ApiError> {
    let prefer = one_of("prefer", Prefer::ALL.map(|one| (one.name(), Some(one))), prefer)?;
    Ok(Placement::of(selector(among)?, prefer))
}

/// The status of a worker; empty is any.
pub(crate) fn worker_status(text: &str) -> Result<Option<WorkerStatus>, ApiError> {
    let all = [WorkerStatus::Running, WorkerStatus::Dead, WorkerStatus::Shutdown];
    one_of("status", all.map(|one| (one.name(), Some(one))), text)
}

fn one_of<T: Default, const N: usize>(
    field: &str,
    known: [(&'static str, T); N],
    text: &str,
) -> Result<T, ApiError> {
    if text.is_empty() {
        return Ok(T::default());
    }
    let names = known.each_ref().map(|(name, _)| *name).join(", ");
    let found = known.into_iter().find(|(name, _)| *name == text);
    let expected = || ApiError::field(field, format!("one of {names}"), quoted(text));
    found.map(|(_, value)| value).ok_or_else(expected)
}

/// The role of a token.
pub(crate) fn role(text: &str) -> Result<Role, ApiError> {
    let names = Role::ALL.map(Role::name).join(", ");
    Role::of_name(text)
        .ok_or_else(|| ApiError::field("role", format!("one of {names}"), quoted(text)))
}

/// The priority of a job; none is the default.
pub(crate) fn priority(level: Option<u64>) -> Result<Priority, ApiError> {
    let Some(level) = level else { return Ok(Priority::default()) };
    Priority::new(level).ok_or_else(|| {
        ApiError::field("priority", "an integer from 0 to 100", format!("the number {level}"))
    })
}

/// As much of what a client sent as a message shows.
pub(crate) fn shown(text: &str) -> &str {
    let end = text.floor_char_boundary(limits::SHOWN_BYTES_MAX);
    text.get(..end).unwrap_or_default()
}

/// The same in quotes.
pub(crate) fn quoted(text: &str) -> String {
    format!("\"{}\"", shown(text))
}

/// As much of an action's name as a message shows: all of it, if it can be one.
pub(crate) fn shown_action(text: &str) -> &str {
    let end = text.floor_char_boundary(NAME_BYTES_MAX);
    text.get(..end).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn booleans_are_those_of_go() {
        for text in ["1", "t", "T", "true", "TRUE", "True"] {
            assert_eq!(boolean("b", text), Ok(true), "{text}");
        }
        for text in ["0", "f", "F", "false", "FALSE", "False"] {
            assert_eq!(boolean("b", text), Ok(false), "{text}");
        }
        for text in ["", "yes", "tRUE", "on", "2", " true"] {
            assert!(boolean("b", text).is_err(), "{text}");
        }
        assert_eq!(boolean_unless_any("b", ""), Ok(None));
        assert_eq!(boolean_unless_any("b", "any"), Ok(None));
        assert_eq!(boolean_unless_any("b", "F"), Ok(Some(false)));
    }

    #[test]
    fn an_id_has_many_spellings_and_beginnings() {
        let whole = "1fcf4c0f-ff3b-471a-8839-5dcb631b2f7b";
        let id: JobId = whole.parse().unwrap();
        for text in [
            whole,
            &whole.to_uppercase(),
            &whole.replace('-', ""),
            "1FCF4c0fff3b471a-88395DCB631B2F7B",
        ] {
            assert_eq!(job_id(text), Ok(id), "{text}");
            assert_eq!(job_ids(text), Ok(id..=id), "{text}");
        }
        for text in ["1fcf", "1FCF4C0F-", "1fcf4c0f-ff3b", "1fcf4c0fff3b471a88395dcb631b2f7"] {
            let ids = job_ids(text).unwrap();
            assert!(ids.contains(&id) && ids.start() < ids.end(), "{text}");
            assert_eq!(job_id(text), Err(ApiError::NoSuchJob(text.to_owned())));
        }
        for text in
            ["", "1fc", "----", "x", "+fcf4", "1fcg", "1fcf 4c0f", &format!("{whole}0"), "１fcf"]
        {
            assert_eq!(job_ids(text), Err(ApiError::NoSuchJob(text.to_owned())), "{text}");
        }
        assert_eq!(worker_id("00000000002A"), Ok(WorkerId::new(42).unwrap()));
    }

    #[test]
    fn a_duration_is_no_place_to_store_a_megabyte() {
        let long = format!("{}5s", "0".repeat(1_000_000));
        let error = timeout("deadline", &long).unwrap_err();
        let text = "deadline: expected a duration of at most 64 bytes, got 1000002 bytes";
        assert_eq!(error.to_string(), text);
        assert_eq!(timeout("deadline", "1h30m").unwrap().unwrap().text(), "1h30m");
    }

    #[test]
    fn what_is_shown_is_short_and_whole_characters() {
        assert_eq!(shown("short"), "short");
        assert_eq!(shown(&"\u{20ac}".repeat(1_000)), "\u{20ac}".repeat(21));
    }
}
