//! Job filters and page cursors, shared by lists and bulk operations.

use std::collections::BTreeSet;

use stint_consensus::PageStart;
use stint_core::{CronId, Filter, Job, JobId, ListKey, Status, Timestamp};

use super::ApiError;
use crate::limits;
use crate::parse::{self, quoted};

/// An unvalidated job filter. An empty string or `any` matches everything.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Selection {
    pub(crate) action: String,
    pub(crate) worker: String,
    pub(crate) running: String,
    /// One or more comma-separated statuses.
    pub(crate) status: String,
    pub(crate) since: Option<Timestamp>,
    pub(crate) until: Option<Timestamp>,
    pub(crate) started_since: Option<Timestamp>,
    pub(crate) started_until: Option<Timestamp>,
    pub(crate) ended_since: Option<Timestamp>,
    pub(crate) ended_until: Option<Timestamp>,
    pub(crate) parent: String,
    pub(crate) cron: String,
    pub(crate) text: String,
    pub(crate) priority: Option<u64>,
    pub(crate) unique_key: String,
    /// Only jobs that failed and were not retried.
    pub(crate) is_failed: bool,
}

impl Selection {
    /// Validates the filter. Returns `None` if the worker id is malformed, so that no job can match.
    pub(crate) fn read(self) -> Result<Option<Filter>, ApiError> {
        let worker =
            parse::optional_filter(&self.worker).map(|text| parse::replica(text).ok_or(()));
        let worker = worker.transpose();
        let filter = Filter {
            action: parse::optional_filter(&self.action).map(str::to_owned),
            worker: None,
            is_running: parse::optional_boolean("running", &self.running)?,
            statuses: statuses(&self.status)?,
            since: self.since,
            until: self.until,
            started_since: self.started_since,
            started_until: self.started_until,
            ended_since: self.ended_since,
            ended_until: self.ended_until,
            parent: parent(&self.parent)?,
            cron: cron(&self.cron)?,
            text: text(self.text)?,
            priority: self.priority.map(|level| parse::priority(Some(level))).transpose()?,
            unique_key: Some(self.unique_key).filter(|key| !key.is_empty()),
            is_failed: self.is_failed,
            created_up_to: None,
        };
        Ok(worker.ok().map(|worker| Filter { worker, ..filter }))
    }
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

fn cron(text: &str) -> Result<Option<CronId>, ApiError> {
    let Some(text) = parse::optional_filter(text) else { return Ok(None) };
    let invalid = || ApiError::field("cron", "the id of a cron", quoted(text));
    parse::uuid(text).map(CronId::from_bytes).map(Some).ok_or_else(invalid)
}

fn parent(text: &str) -> Result<Option<JobId>, ApiError> {
    let Some(text) = parse::optional_filter(text) else { return Ok(None) };
    let invalid = || ApiError::field("parent", "the id of a job", quoted(text));
    parse::uuid(text).map(JobId::from_bytes).map(Some).ok_or_else(invalid)
}

fn text(text: String) -> Result<Option<String>, ApiError> {
    if text.len() > limits::TEXT_BYTES_MAX {
        let expected = format!("a string of at most {} bytes", limits::TEXT_BYTES_MAX);
        return Err(ApiError::field("text", expected, format!("{} bytes", text.len())));
    }
    Ok(Some(text).filter(|text| !text.is_empty()))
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
