//! Reads the audit log, newest first.

use stint_codec::{AuditRecord, decode_audit};
use stint_core::Timestamp;
use stint_storage::Audited;

use crate::error::Error;
use crate::limits::{AUDIT_BYTES_MAX, AUDIT_PAGE};
use crate::replica::Replica;
use crate::requests::handle::Requests;

/// A filter for audit records.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AuditFilter {
    /// Only records of this user.
    pub user: Option<String>,
    /// Only records at or after this time.
    pub since: Option<Timestamp>,
    /// Only records before this log index.
    pub before: Option<u64>,
}

/// A page of audit records, newest first.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AuditPage {
    /// The records. There are fewer than requested if they are large or the log ends.
    pub records: Vec<AuditRecord>,
    /// The `before` value for the next page, or `None` on the last page.
    pub rest: Option<u64>,
}

impl Replica {
    /// Returns the audit records that match `filter`, newest first, skipping the first `start`. The read is
    /// linearizable. The audit log is bounded and drops its oldest records.
    pub async fn audit(
        &self,
        filter: &AuditFilter,
        start: usize,
        limit: usize,
    ) -> Result<AuditPage, Error> {
        let requests = self.requests();
        requests.barrier().await?;
        let (mut left, mut bytes) = (start, 0);
        let (mut records, mut before) = (Vec::<AuditRecord>::new(), filter.before);
        let mut buffered = buffered(requests, before);
        while records.len() < limit {
            let state = requests.node.applied.store().state.clone();
            let page = if buffered.is_empty() {
                requests.node.blocking(move || state.audit(before, AUDIT_PAGE)).await?
            } else {
                std::mem::take(&mut buffered)
            };
            let Some(last) = page.last() else { return Ok(AuditPage { records, rest: None }) };
            before = Some(last.index);
            for stored in &page {
                let record = decode_audit(stored.index, &stored.body).map_err(Error::failed)?;
                // All remaining records are older, even if a wrong clock gave them a later time.
                if filter.since.is_some_and(|since| record.at < since) {
                    return Ok(AuditPage { records, rest: None });
                }
                if filter.user.as_ref().is_some_and(|user| *user != record.origin.user) {
                    continue;
                }
                if let Some(less) = left.checked_sub(1) {
                    left = less;
                    continue;
                }
                bytes += stored.body.len();
                if let Some(shown) = records.last()
                    && (records.len() >= limit || bytes > AUDIT_BYTES_MAX)
                {
                    let rest = Some(shown.index);
                    return Ok(AuditPage { records, rest });
                }
                records.push(record);
            }
        }
        Ok(AuditPage { records, rest: before })
    }
}

/// Returns the buffered audit records, newest first. Read these before the disk, so that a record that is
/// flushed in between is found in at least one place.
fn buffered(requests: &Requests, before: Option<u64>) -> Vec<Audited> {
    let view = requests.node.applied.read();
    let newest = view.audited.iter().rev();
    newest.filter(|one| before.is_none_or(|index| one.index < index)).cloned().collect()
}
