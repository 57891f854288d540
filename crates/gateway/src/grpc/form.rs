//! Converts gRPC request messages to the API's request types.

use prost_types::Timestamp as ProtoTimestamp;
use stint_core::{CapacityMap, JobSpec, Policy, Timestamp};
use stint_proto::v0;

use crate::api::{
    ApiError, BulkForm, CronForm, IdempotencyKey, Selection, Submission, TokenRequest,
};
use crate::parse::{self, shown};
use crate::shape::LAST_SECOND;

/// Go's zero time, the start of year 1, which some clients send for an unset time.
const GO_ZERO: ProtoTimestamp = ProtoTimestamp { seconds: -62_135_596_800, nanos: 0 };

pub(super) fn submission(request: v0::SubmitJobRequest) -> Result<Submission, ApiError> {
    Ok(Submission {
        spec: JobSpec {
            action: request.action,
            parameters: request.parameters.map(|map| map.entries.into()),
            capacity_map: capacity(request.capacity_map)?,
            deadline: parse::timeout("deadline", &request.deadline)?,
            stop_timeout: parse::timeout("stopTimeout", &request.stop_timeout)?,
        },
        retries: request.retries,
        scheduled_at: instant("scheduledAt", request.scheduled_at)?,
        policy: Policy {
            priority: parse::priority(request.priority.map(u64::from))?,
            unique_key: Some(request.unique_key).filter(|key| !key.is_empty()),
            expires_at: instant("expiresAt", request.expires_at)?,
            placement: parse::placement(&request.r#where, &request.prefer)?,
        },
        key: key(&request.idempotency_key)?,
    })
}

/// Parses an idempotency key. An empty string means no key.
pub(super) fn key(text: &str) -> Result<Option<IdempotencyKey>, ApiError> {
    let key = Some(text.as_bytes()).filter(|key| !key.is_empty());
    key.map(|key| IdempotencyKey::parse("idempotencyKey", key)).transpose()
}

pub(super) fn token_request(request: v0::CreateTokenRequest) -> Result<TokenRequest, ApiError> {
    Ok(TokenRequest {
        role: parse::role(&request.role)?,
        expires_in: parse::timeout("expiresIn", &request.expires_in)?,
        user: request.user,
        description: request.description,
    })
}

pub(super) fn cron_form(request: v0::PutCronRequest) -> Result<CronForm, ApiError> {
    Ok(CronForm {
        name: parse::cron_name(&request.name)?,
        paused: request.paused,
        spec: JobSpec {
            action: request.action,
            parameters: request.parameters.map(|map| map.entries.into()),
            capacity_map: capacity(request.capacity_map)?,
            deadline: parse::timeout("deadline", &request.deadline)?,
            stop_timeout: parse::timeout("stopTimeout", &request.stop_timeout)?,
        },
        retries: Some(request.retries).filter(|retries| *retries > 0 || request.no_retries),
        schedule: request.schedule,
        time_zone: request.time_zone,
        policy: parse::cron_policy(parse::CronPolicyFields {
            missed: &request.missed,
            window: &request.missed_window,
            overlap: &request.overlap,
            jitter: &request.jitter,
            except: request.except.into_iter().collect(),
            only: request.only.into_iter().collect(),
            everywhere: request.everywhere,
        })?,
    })
}

/// Returns a list request's filter and its cursor.
pub(super) fn selection_of_list(
    request: v0::ListJobsRequest,
) -> Result<(Selection, String), ApiError> {
    let filter = v0::JobFilter {
        action: request.action,
        worker: request.worker,
        running: request.running,
        status: request.status,
        since: request.since,
        until: request.until,
        started_since: request.started_since,
        started_until: request.started_until,
        ended_since: request.ended_since,
        ended_until: request.ended_until,
        parent: request.parent,
        cron: request.cron,
        text: request.text,
        priority: request.priority,
        unique_key: request.unique_key,
        failed: request.failed,
    };
    Ok((selection(filter)?, request.after))
}

fn selection(filter: v0::JobFilter) -> Result<Selection, ApiError> {
    Ok(Selection {
        since: instant("since", filter.since)?,
        until: instant("until", filter.until)?,
        started_since: instant("startedSince", filter.started_since)?,
        started_until: instant("startedUntil", filter.started_until)?,
        ended_since: instant("endedSince", filter.ended_since)?,
        ended_until: instant("endedUntil", filter.ended_until)?,
        action: filter.action,
        worker: filter.worker,
        running: filter.running,
        status: filter.status,
        parent: filter.parent,
        cron: filter.cron,
        text: filter.text,
        priority: filter.priority.map(u64::from),
        unique_key: filter.unique_key,
        is_failed: filter.failed,
    })
}

pub(super) fn bulk_form(request: v0::BulkJobsRequest) -> Result<BulkForm, ApiError> {
    Ok(BulkForm {
        operation: request.operation,
        selection: selection(request.filter.unwrap_or_default())?,
        is_all: request.all,
        is_dry_run: request.dry_run,
        next: request.next,
        key: key(&request.idempotency_key)?,
    })
}

/// Converts a capacity map, rejecting negative amounts. An unset map stays `None`.
pub(super) fn capacity(map: Option<v0::CapacityMap>) -> Result<Option<CapacityMap>, ApiError> {
    let Some(map) = map else { return Ok(None) };
    let amounts = map.entries.into_iter().map(|(name, amount)| {
        u64::try_from(amount).map(|amount| (name.clone(), amount)).map_err(|_| {
            let field = format!("capacityMap.{}", shown(&name));
            ApiError::field(field, "an integer of at least 0", format!("the number {amount}"))
        })
    });
    amounts.collect::<Result<_, _>>().map(Some)
}

/// Converts a timestamp, truncating it to milliseconds. Go's zero time counts as unset.
pub(super) fn instant(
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shape::timestamp;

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
}
