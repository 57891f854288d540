//! Queries on the audit log.

use stint_consensus::{AuditFilter, AuditPage, AuditRecord};
use stint_proto::v0;

use super::jobs::{page_limit, page_start};
use super::{Api, ApiError, Caller};
use crate::parse::{self, quoted};

/// The `result` of a change that succeeded.
const APPLIED: &str = "OK";

impl Api {
    /// Lists audit records, newest first.
    pub(crate) async fn list_audit(
        &self,
        caller: &Caller,
        request: v0::ListAuditRequest,
    ) -> Result<AuditPage, ApiError> {
        let since = parse::instant("since", request.since)?;
        let (start, limit) = (page_start(request.start)?, page_limit(request.limit));
        let before = Some(request.after.as_str()).filter(|after| !after.is_empty());
        let invalid = |after| {
            ApiError::field("after", "the `next` value of an earlier response", quoted(after))
        };
        let before = before.map(|after| after.parse().map_err(|_| invalid(after))).transpose()?;
        let user = Some(request.user).filter(|user| !user.is_empty());
        let filter = AuditFilter { user, since, before };
        let _slot = self.acquire_page_slot(caller).await?;
        let found = self.replica.audit(&filter, start, limit).await;
        found.map_err(ApiError::from_read_error)
    }
}

/// Returns `OK`, or the error code that the client received.
pub(crate) fn result(record: &AuditRecord) -> &'static str {
    record.refusal.clone().map_or(APPLIED, |refusal| ApiError::from(refusal).code())
}
