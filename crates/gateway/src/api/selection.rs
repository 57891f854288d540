//! Job filters and page cursors, shared by lists and bulk operations.

use std::collections::BTreeSet;

use sha2::{Digest as _, Sha256};
use stint_consensus::PageStart;
use stint_core::{CronId, Filter, Job, JobId, ListKey, Status, Timestamp};
use stint_proto::v0;

use super::ApiError;
use crate::limits;
use crate::parse::{self, quoted};

/// Validates a filter, in which an empty string or `any` matches everything. Returns `None` if the worker id is
/// malformed, so that no job can match.
pub(crate) fn read(request: v0::JobFilter) -> Result<Option<Filter>, ApiError> {
    let worker = parse::optional_filter(&request.worker).map(|text| parse::replica(text).ok_or(()));
    let worker = worker.transpose();
    text("actionText", request.action_text)?;
    let filter = Filter {
        action: parse::optional_filter(&request.action).map(Into::into),
        actions: None,
        worker: None,
        is_running: parse::optional_boolean("running", &request.running)?,
        statuses: statuses(&request.status)?,
        since: parse::instant("since", request.since)?,
        until: parse::instant("until", request.until)?,
        started_since: parse::instant("startedSince", request.started_since)?,
        started_until: parse::instant("startedUntil", request.started_until)?,
        ended_since: parse::instant("endedSince", request.ended_since)?,
        ended_until: parse::instant("endedUntil", request.ended_until)?,
        parent: id("parent", "the id of a job", &request.parent)?.map(JobId::from_bytes),
        cron: id("cron", "the id of a schedule", &request.cron)?.map(CronId::from_bytes),
        text: text("text", request.text)?,
        cause: text("cause", request.cause)?,
        exit_code: request.exit_code.map(exit_code).transpose()?,
        is_unresolved: request.unresolved,
        is_held: request.held,
        priority: request.priority.map(|level| parse::priority(Some(level))).transpose()?,
        unique_key: Some(request.unique_key).filter(|key| !key.is_empty()),
        is_failed: request.failed,
        is_without_notifications: request.without_notifications,
        is_latest_try: request.latest,
        ..Filter::default()
    };
    Ok(worker.ok().map(|worker| Filter { worker, ..filter }))
}

/// Returns the filter fields of a list request.
pub(crate) fn filter_of(request: v0::ListJobsRequest) -> v0::JobFilter {
    v0::JobFilter {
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
        unresolved: request.unresolved,
        held: request.held,
        cause: request.cause,
        exit_code: request.exit_code,
        tag: request.tag,
        set: request.set,
        uses: request.uses,
        action_text: request.action_text,
        latest: request.latest,
        due: request.due,
        without_notifications: request.without_notifications,
    }
}

/// Returns whether no field of a filter is set. Go's zero time counts as unset, and so do `withoutNotifications`
/// and `latest`, which still select nearly all jobs.
pub(super) fn is_empty(filter: &v0::JobFilter) -> bool {
    let mut it = v0::JobFilter { without_notifications: false, latest: false, ..filter.clone() };
    for at in [
        &mut it.since,
        &mut it.until,
        &mut it.started_since,
        &mut it.started_until,
        &mut it.ended_since,
        &mut it.ended_until,
    ] {
        at.take_if(|at| *at == parse::GO_ZERO);
    }
    it == v0::JobFilter::default()
}

fn statuses(text: &str) -> Result<BTreeSet<Status>, ApiError> {
    let Some(text) = parse::optional_filter(text) else { return Ok(BTreeSet::new()) };
    let status = |name: &str| {
        // Deleted jobs never appear in lists.
        let mut all = Status::ALL.into_iter().filter(|status| *status != Status::Deleted);
        all.find(|status| status.name() == name).ok_or_else(|| {
            let expected = "comma-separated statuses such as waiting or error";
            ApiError::field("status", expected, quoted(name))
        })
    };
    text.split(',').map(status).collect()
}

fn id(field: &str, expected: &str, text: &str) -> Result<Option<[u8; 16]>, ApiError> {
    let Some(text) = parse::optional_filter(text) else { return Ok(None) };
    parse::uuid(text).map(Some).ok_or_else(|| ApiError::field(field, expected, quoted(text)))
}

fn exit_code(code: u32) -> Result<i32, ApiError> {
    u8::try_from(code)
        .map(i32::from)
        .map_err(|_| ApiError::field("exitCode", "an integer from 0 to 255", code.to_string()))
}

fn text(field: &str, text: String) -> Result<Option<String>, ApiError> {
    if text.len() > limits::TEXT_BYTES_MAX {
        let expected = format!("a string of at most {} bytes", limits::TEXT_BYTES_MAX);
        return Err(ApiError::field(field, expected, format!("{} bytes", text.len())));
    }
    Ok(Some(text).filter(|text| !text.is_empty()))
}

/// Ties cursors to the filter and order that they came from. With others, they would skip or repeat jobs.
pub(crate) struct CursorScope {
    suffix: String,
}

impl CursorScope {
    /// Ignores the bounds in time, because clients compute them from the current time for each page.
    pub(crate) fn new(filter: &v0::JobFilter, order: impl std::fmt::Debug) -> Self {
        let mut it = filter.clone();
        (it.since, it.started_since, it.ended_since) = (None, None, None);
        (it.until, it.started_until, it.ended_until) = (None, None, None);
        for any in [&mut it.action, &mut it.worker, &mut it.running, &mut it.status] {
            if any == "any" {
                any.clear();
            }
        }
        let digest = Sha256::new_with_prefix(format!("{order:?}"))
            .chain_update(prost::Message::encode_to_vec(&it));
        let digest =
            digest.finalize().iter().take(4).fold(0_u32, |all, byte| all << 8 | u32::from(*byte));
        Self { suffix: format!("~{digest:08x}") }
    }

    pub(crate) fn bind(&self, cursor: &str) -> String {
        [cursor, if cursor.is_empty() { "" } else { &self.suffix }].concat()
    }

    /// Returns a cursor without its suffix, unless that belongs to another scope.
    pub(crate) fn unbind<'a>(&self, field: &str, text: &'a str) -> Result<&'a str, ApiError> {
        let cursor = text.strip_suffix(&self.suffix).unwrap_or(text);
        if cursor.contains('~') {
            return Err(ApiError::field(
                field,
                if field == "selection" {
                    "the `selection` of a dry run with the same operation and filter"
                } else {
                    "the `next` value of a request with the same filter and order"
                },
                quoted(text),
            ));
        }
        Ok(cursor)
    }
}

/// Encodes a list position as a cursor for clients.
pub(crate) fn format_cursor(start: PageStart) -> String {
    let Some(key) = start.after else { return String::new() };
    let skip = if start.skip == 0 { String::new() } else { format!(".{}", start.skip) };
    format!("{}.{}{skip}", key.scheduled_at.as_ms(), key.id)
}

/// Returns the cursor that continues after a job.
pub(crate) fn cursor_after(job: &Job) -> String {
    format_cursor(PageStart { after: Some(ListKey::of(job)), skip: 0 })
}

/// Decodes a cursor. An empty one means the start of the list.
pub(crate) fn parse_cursor(field: &str, text: &str) -> Result<PageStart, ApiError> {
    if text.is_empty() {
        return Ok(PageStart::default());
    }
    let read = || {
        let (ms, rest) = text.split_once('.')?;
        let (id, skip) = rest.split_once('.').unwrap_or((rest, "0"));
        let (ms, id, skip): (u64, JobId, usize) =
            (ms.parse().ok()?, id.parse().ok()?, skip.parse().ok()?);
        let key = ListKey { scheduled_at: Timestamp::from_ms(ms), id };
        Some(PageStart { after: Some(key), skip })
    };
    let invalid =
        || ApiError::field(field, "the `next` value of an earlier response", quoted(text));
    read().ok_or_else(invalid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_time_leaves_a_filter_empty() {
        let until = |at| v0::JobFilter { ended_until: Some(at), ..v0::JobFilter::default() };
        assert!(is_empty(&until(parse::GO_ZERO)));
        assert!(!is_empty(&until(prost_types::Timestamp::default())));
    }

    #[test]
    fn cursors_round_trip() {
        let key = ListKey {
            scheduled_at: Timestamp::from_ms(1_700_000_000_123),
            id: JobId::from_bytes([7; 16]),
        };
        for skip in [0, 7] {
            let start = PageStart { after: Some(key), skip };
            assert_eq!(parse_cursor("after", &format_cursor(start)), Ok(start));
        }
        assert_eq!(parse_cursor("after", ""), Ok(PageStart::default()));
        let id = "07070707-0707-0707-0707-070707070707";
        let invalid =
            [format!("-1.{id}"), format!("1.{id}."), format!("1.{id}.x"), format!("{id}.1")];
        for text in ["1", "1.", ".", "1.2"].into_iter().chain(invalid.iter().map(String::as_str)) {
            let error = parse_cursor("after", text).unwrap_err();
            assert_eq!(error.code(), "INVALID_PARAMETERS", "{text}");
        }
    }

    #[test]
    fn status_filter_accepts_only_listable_statuses() {
        let all = |text: &str| statuses(text).map(|found| found.len());
        assert_eq!(all("any"), Ok(0));
        assert_eq!(all(""), Ok(0));
        assert_eq!(all("error,cancel,error"), Ok(2));
        for text in ["deleted", "failed", "error,", "Error", "error, done"] {
            assert_eq!(statuses(text).unwrap_err().code(), "INVALID_PARAMETERS", "{text}");
        }
    }
}
