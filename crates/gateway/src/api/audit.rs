//! Queries on the audit log.

use stint_consensus::{AuditFilter, AuditPage, AuditRecord};
use stint_core::Timestamp;

use super::jobs::page_limit;
use super::{Api, ApiError, Caller};
use crate::limits;
use crate::parse::quoted;

/// The `result` of a change that succeeded.
const APPLIED: &str = "OK";

/// The filter and page of an audit query.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AuditQuery {
    /// Only changes by this user.
    pub(crate) user: Option<String>,
    /// Only changes at or after this time.
    pub(crate) since: Option<Timestamp>,
    /// The cursor from the previous page, or empty for the first.
    pub(crate) after: String,
    /// The number of records to skip.
    pub(crate) start: u64,
    /// The page size, with the same defaults as for jobs.
    pub(crate) limit: Option<u64>,
}

impl Api {
    /// Lists audit records, newest first.
    pub(crate) async fn list_audit(
        &self,
        caller: &Caller,
        query: AuditQuery,
    ) -> Result<AuditPage, ApiError> {
        if query.start > limits::START_MAX {
            let expected = format!("an integer of at most {}", limits::START_MAX);
            return Err(ApiError::field("start", expected, query.start.to_string()));
        }
        let start = usize::try_from(query.start).unwrap_or(usize::MAX);
        let limit = page_limit(query.limit);
        let before = Some(query.after.as_str()).filter(|after| !after.is_empty());
        let invalid = |after| {
            ApiError::field("after", "the `next` value of an earlier response", quoted(after))
        };
        let before = before.map(|after| after.parse().map_err(|_| invalid(after))).transpose()?;
        let filter = AuditFilter { user: query.user, since: query.since, before };
        let _slot = self.acquire_page_slot(caller).await?;
        let found = self.replica.audit(&filter, start, limit).await;
        found.map_err(ApiError::from_read_error)
    }
}

/// Returns `OK`, or the error code that the client received.
pub(crate) fn result(record: &AuditRecord) -> &'static str {
    record.refusal.clone().map_or(APPLIED, |refusal| ApiError::from(refusal).code())
}
