//! Parses the values of requests into core types.

use std::ops::RangeInclusive;

use hex::FromHex;
use prost_types::Timestamp as ProtoTimestamp;
use stint_core::limits::{CRON_NAME_BYTES_MAX, NAME_BYTES_MAX, TIMEOUT_BYTES_MAX};
use stint_core::{
    CapacityMap, CronKey, CronPolicy, JobId, JobOptions, Missed, Order, Overlap, Parameters,
    ParseTimeoutError, Priority, Role, ScheduleName, Selector, Shift, Timeout, Timestamp, TokenId,
    WorkerId, WorkerStatus,
};
use stint_proto::v0;

use crate::api_error::ApiError;
use crate::limits::{self, LAST_SECOND};

/// Go's zero time, the start of year 1, which some clients send for an unset time.
pub(crate) const GO_ZERO: ProtoTimestamp = ProtoTimestamp { seconds: -62_135_596_800, nanos: 0 };

/// Returns `None` for an empty string or `any`, which mean no filter.
pub(crate) fn optional_filter(text: &str) -> Option<&str> {
    if text.is_empty() || text == "any" { None } else { Some(text) }
}

/// Parses the sort order of a list.
pub(crate) fn order(text: &str) -> Result<Order, ApiError> {
    match text {
        "" | "newest" => Ok(Order::NewestFirst),
        "oldest" => Ok(Order::OldestFirst),
        _ => Err(ApiError::field("order", "newest or oldest", quoted(text))),
    }
}

/// Parses a boolean like Go's `strconv.ParseBool`.
pub(crate) fn boolean(field: &str, text: &str) -> Result<bool, ApiError> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Ok(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Ok(false),
        _ => Err(ApiError::field(field, "true or false", quoted(text))),
    }
}

/// Parses a boolean filter.
pub(crate) fn optional_boolean(field: &str, text: &str) -> Result<Option<bool>, ApiError> {
    optional_filter(text).map(|text| boolean(field, text)).transpose()
}

/// Parses a duration in Go's syntax, plus days and weeks. An empty string means none.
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

/// Returns the range of job ids that start with `text`, ignoring case and hyphens. A full id gives a range of
/// one. An invalid prefix is reported as `NoSuchJob`.
pub(crate) fn job_ids(text: &str) -> Result<RangeInclusive<JobId>, ApiError> {
    within(text).ok_or_else(|| ApiError::NoSuchJob(shown(text).to_owned()))
}

/// Parses a full job id. A malformed one is reported as `NoSuchJob`.
pub(crate) fn job_id(text: &str) -> Result<JobId, ApiError> {
    uuid(text).map(JobId::from_bytes).ok_or_else(|| ApiError::NoSuchJob(shown(text).to_owned()))
}

/// Parses a UUID, ignoring case and hyphens.
pub(crate) fn uuid(text: &str) -> Option<[u8; 16]> {
    let within = within(text)?;
    (within.start() == within.end()).then(|| within.start().to_bytes())
}

fn within(text: &str) -> Option<RangeInclusive<JobId>> {
    const DIGITS: usize = 32;
    let digits: String = text.chars().filter(|sign| *sign != '-').take(DIGITS + 1).collect();
    let is_beginning = (limits::ID_DIGITS_MIN..=DIGITS).contains(&digits.len());
    let filled = |digits: &str| FromHex::from_hex(digits).ok().map(JobId::from_bytes);
    let ends = is_beginning.then(|| (format!("{digits:0<DIGITS$}"), format!("{digits:f<DIGITS$}")));
    let (first, last) = ends?;
    Some(filled(&first)?..=filled(&last)?)
}

/// Parses a 12-digit worker id. A malformed one is reported as `NoSuchWorker`.
pub(crate) fn worker_id(text: &str) -> Result<WorkerId, ApiError> {
    replica(text).ok_or_else(|| ApiError::NoSuchWorker(shown(text).to_owned()))
}

/// Parses a replica id, which has the same form as a worker id.
pub(crate) fn member_id(text: &str) -> Result<WorkerId, ApiError> {
    replica(text).ok_or_else(|| ApiError::NoSuchMember(shown(text).to_owned()))
}

/// Parses a replica or worker id, ignoring case.
pub(crate) fn replica(text: &str) -> Option<WorkerId> {
    text.to_ascii_lowercase().parse().ok()
}

/// Parses a token id. A malformed one is reported as `NoSuchToken`.
pub(crate) fn token_id(text: &str) -> Result<TokenId, ApiError> {
    uuid(text).map(TokenId::from_bytes).ok_or_else(|| ApiError::NoSuchToken(shown(text).to_owned()))
}

/// Builds a cron's key. An empty name selects the unnamed cron.
pub(crate) fn cron_key(action: &str, name: &str) -> Result<CronKey, ApiError> {
    Ok(CronKey { action: action.into(), name: cron_name(name)? })
}

/// Validates an optional cron name.
pub(crate) fn cron_name(text: &str) -> Result<Option<ScheduleName>, ApiError> {
    Ok(label("name", text)?.map(Into::into))
}

/// Validates the optional name of a cron or declaration set.
pub(crate) fn label(field: &str, text: &str) -> Result<Option<String>, ApiError> {
    if text.is_empty() || CronKey::is_name(text) {
        return Ok(Some(text.to_owned()).filter(|name| !name.is_empty()));
    }
    let expected = format!("1 to {CRON_NAME_BYTES_MAX} letters, digits, `.`, `_` or `-`");
    Err(ApiError::field(field, expected, quoted(text)))
}

/// Parses a cron's policy for missed ticks, overlap, jitter and calendars. Empty values select the defaults.
pub(crate) fn cron_policy(request: &v0::PutCronRequest) -> Result<CronPolicy, ApiError> {
    let expires = timeout("expires", &request.expires)?;
    if expires.as_ref().is_some_and(|it| it.span().as_ms() == 0) {
        return Err(ApiError::field("expires", "a duration above zero", quoted(&request.expires)));
    }
    let missed =
        if request.is_missed_auto && request.missed == "one" { "" } else { &request.missed };
    let overlap =
        if request.is_overlap_auto && request.overlap == "allow" { "" } else { &request.overlap };
    let policy = CronPolicy {
        missed: one_of("missed", Missed::ALL.map(|one| (one.name(), one)), missed)?,
        window: timeout("missedWindow", &request.missed_window)?,
        overlap: one_of("overlap", Overlap::ALL.map(|one| (one.name(), one)), overlap)?,
        jitter: timeout("jitter", &request.jitter)?,
        except: request.except.iter().cloned().collect(),
        only: request.only.iter().cloned().collect(),
        shift: shift(&request.shift)?,
        expires,
        everywhere: request.everywhere,
        starts: non_empty(&request.starts),
        ends: non_empty(&request.ends),
        every: non_empty(&request.every),
    };
    match stint_schedule::Schedule::shift_problem(&request.schedule, &policy) {
        Some(problem) => Err(ApiError::invalid_value("shift", problem.to_owned())),
        None => Ok(policy),
    }
}

/// Returns the calendars and dates of a preview.
pub(crate) fn preview_policy(request: &v0::PreviewScheduleRequest) -> CronPolicy {
    CronPolicy {
        except: request.except.iter().cloned().collect(),
        only: request.only.iter().cloned().collect(),
        starts: non_empty(&request.starts),
        ends: non_empty(&request.ends),
        every: non_empty(&request.every),
        ..CronPolicy::default()
    }
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

pub(crate) fn shift(text: &str) -> Result<Option<Shift>, ApiError> {
    one_of("shift", Shift::ALL.map(|one| (one.name(), Some(one))), text)
}

/// Parses the options that submissions and crons share.
pub(crate) fn job_options(
    capacity_map: Option<v0::CapacityMap>,
    deadline: &str,
    stop_timeout: &str,
    retries: Option<u32>,
) -> Result<JobOptions, ApiError> {
    Ok(JobOptions {
        capacity_map: capacity(capacity_map)?,
        deadline: timeout("deadline", deadline)?,
        stop_timeout: timeout("stopTimeout", stop_timeout)?,
        retries,
    })
}

/// Converts parameters. An unset map stays `None`.
pub(crate) fn parameters(map: Option<v0::StringMap>) -> Option<Parameters> {
    map.map(|map| map.entries.into())
}

/// Converts a capacity map, rejecting negative amounts. An unset map stays `None`.
pub(crate) fn capacity(map: Option<v0::CapacityMap>) -> Result<Option<CapacityMap>, ApiError> {
    let Some(map) = map else { return Ok(None) };
    let amounts = map.entries.into_iter().map(|(name, amount)| {
        if let Ok(amount) = u64::try_from(amount) {
            return Ok((name, amount));
        }
        let field = format!("capacityMap.{}", shown(&name));
        Err(ApiError::field(field, "an integer of at least 0", format!("the number {amount}")))
    });
    amounts.collect::<Result<_, _>>().map(Some)
}

/// Converts a timestamp, truncating it to milliseconds. Go's zero time counts as unset.
pub(crate) fn instant(
    field: &str,
    at: Option<ProtoTimestamp>,
) -> Result<Option<Timestamp>, ApiError> {
    let Some(at) = at.filter(|at| *at != GO_ZERO) else { return Ok(None) };
    let invalid = || {
        let got = format!("{} s and {} ns", at.seconds, at.nanos);
        ApiError::field(field, "a time from 1970 to 9999", got)
    };
    let seconds = u64::try_from(at.seconds).map_err(|_| invalid())?;
    let nanos = u64::try_from(at.nanos).map_err(|_| invalid())?;
    if at.seconds > LAST_SECOND || nanos >= 1_000_000_000 {
        return Err(invalid());
    }
    Ok(Some(Timestamp::from_ms(seconds * 1_000 + nanos / 1_000_000)))
}

/// Returns the start index of a watch, which can be given as `from` or `from_index`.
pub(crate) fn first_index(from: Option<u64>, index: Option<u64>) -> Result<Option<u64>, ApiError> {
    if from.zip(index).is_some_and(|(from, index)| from != index) {
        let reason = "from and from_index are aliases but have different values; give only one";
        return Err(ApiError::InvalidParameters(reason.to_owned()));
    }
    Ok(from.or(index))
}

/// Parses an optional `where` expression.
pub(crate) fn selector(text: &str) -> Result<Option<Selector>, ApiError> {
    let read = (!text.is_empty()).then(|| text.parse::<Selector>()).transpose();
    read.map_err(|error| ApiError::invalid_value("where", error.to_string()))
}

/// Converts a time back to its protobuf form.
pub(crate) fn timestamp(at: Timestamp) -> ProtoTimestamp {
    let seconds = i64::try_from(at.as_ms() / 1_000).unwrap_or(LAST_SECOND).min(LAST_SECOND);
    let nanos = i32::try_from(at.as_ms() % 1_000 * 1_000_000).unwrap_or(0);
    ProtoTimestamp { seconds, nanos }
}

/// Formats an optional value for a message, where the empty string means none.
pub(crate) fn or_empty(value: Option<impl ToString>) -> String {
    value.map_or_else(String::new, |value| value.to_string())
}

/// Parses a worker status filter. An empty string matches all.
pub(crate) fn worker_status(text: &str) -> Result<Option<WorkerStatus>, ApiError> {
    let all = [WorkerStatus::Running, WorkerStatus::Dead, WorkerStatus::Shutdown];
    one_of("status", all.map(|one| (one.name(), Some(one))), text)
}

/// Looks up a value by name. An empty string selects the default.
pub(crate) fn one_of<T: Default, const N: usize>(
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

pub(crate) fn role(text: &str) -> Result<Role, ApiError> {
    let names = Role::ALL.map(Role::name).join(", ");
    Role::named(text)
        .ok_or_else(|| ApiError::field("role", format!("one of {names}"), quoted(text)))
}

/// Validates a priority. `None` selects the default.
pub(crate) fn priority(level: Option<u32>) -> Result<Priority, ApiError> {
    let Some(level) = level else { return Ok(Priority::default()) };
    Priority::new(level.into()).ok_or_else(|| {
        ApiError::field("priority", "an integer from 0 to 100", format!("the number {level}"))
    })
}

/// Truncates client input for an error message.
pub(crate) fn shown(text: &str) -> &str {
    let end = text.floor_char_boundary(limits::SHOWN_BYTES_MAX);
    text.get(..end).unwrap_or_default()
}

/// Truncates and quotes client input for an error message.
pub(crate) fn quoted(text: &str) -> String {
    format!("\"{}\"", shown(text))
}

/// Truncates an action name for an error message. A valid name is never cut.
pub(crate) fn truncate_action(text: &str) -> &str {
    let end = text.floor_char_boundary(NAME_BYTES_MAX);
    text.get(..end).unwrap_or_default()
}

/// Checks whether a name passes the text filter of a list.
pub(crate) fn has_text(name: &str, text: &str) -> bool {
    text.is_empty() || name.to_lowercase().contains(&text.to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_timestamps_from_1970_to_9999() {
        let at = |seconds, nanos| instant("at", Some(ProtoTimestamp { seconds, nanos }));
        assert_eq!(at(1_487_293_787, 771_999_999), Ok(Some(Timestamp::from_ms(1_487_293_787_771))));
        assert_eq!(at(LAST_SECOND, 0), Ok(Some(Timestamp::from_ms(253_402_300_799_000))));
        assert_eq!(at(GO_ZERO.seconds, 0), Ok(None));
        assert_eq!(instant("at", None), Ok(None));
        for (seconds, nanos) in [
            (-1, 0),
            (0, -1),
            (0, 1_000_000_000),
            (LAST_SECOND + 1, 0),
            (i64::MAX, i32::MAX),
            (i64::MIN, i32::MIN),
        ] {
            assert_eq!(at(seconds, nanos).unwrap_err().code(), "INVALID_PARAMETERS");
        }
    }

    #[test]
    fn timestamps_round_trip() {
        for ms in [0, 1_487_293_787_771, 253_402_300_799_999] {
            let at = Timestamp::from_ms(ms);
            assert_eq!(instant("at", Some(timestamp(at))), Ok(Some(at)));
        }
        assert_eq!(timestamp(Timestamp::from_ms(u64::MAX)).seconds, LAST_SECOND);
    }

    #[test]
    fn negative_capacity_error_names_the_entry() {
        let entries = [("scan".to_owned(), 1), ("gpu".to_owned(), -2)].into();
        let error = capacity(Some(v0::CapacityMap { entries })).unwrap_err();
        let text = "capacityMap.gpu: expected an integer of at least 0, got the number -2";
        assert_eq!(error.to_string(), text);
    }

    #[test]
    fn booleans_parse_like_go() {
        for text in ["1", "t", "T", "true", "TRUE", "True"] {
            assert_eq!(boolean("b", text), Ok(true), "{text}");
        }
        for text in ["0", "f", "F", "false", "FALSE", "False"] {
            assert_eq!(boolean("b", text), Ok(false), "{text}");
        }
        for text in ["", "yes", "tRUE", "on", "2", " true"] {
            assert!(boolean("b", text).is_err(), "{text}");
        }
        assert_eq!(optional_boolean("b", ""), Ok(None));
        assert_eq!(optional_boolean("b", "any"), Ok(None));
        assert_eq!(optional_boolean("b", "F"), Ok(Some(false)));
    }

    #[test]
    fn job_ids_accept_variants_and_prefixes() {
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
    fn rejects_overlong_durations() {
        let long = format!("{}5s", "0".repeat(1_000_000));
        let error = timeout("deadline", &long).unwrap_err();
        let text = "deadline: expected a duration of at most 64 bytes, got 1000002 bytes";
        assert_eq!(error.to_string(), text);
        assert_eq!(timeout("deadline", "1h30m").unwrap().unwrap().text(), "1h30m");
    }

    #[test]
    fn truncates_on_character_boundaries() {
        assert_eq!(shown("short"), "short");
        assert_eq!(shown(&"\u{20ac}".repeat(1_000)), "\u{20ac}".repeat(21));
    }
}
