//! Writes audit records to the replica's own log, which can be collected outside the cluster.

use stint_codec::{AuditKind, AuditRecord, Origin, decode_audit};
use stint_core::ScheduledTime;
use stint_storage::Store;

use crate::Error;
use crate::limits::AUDIT_PAGE;

/// Logs the stored records after `index`, which a process without a log has applied. It reads only the newest page.
pub fn log_audit_after(store: &Store, index: u64) -> Result<(), Error> {
    for stored in store.state.audit(None, AUDIT_PAGE)?.iter().rev().filter(|it| it.index > index) {
        let record = decode_audit(stored.index, &stored.body).map_err(Error::failed)?;
        if is_logged(&record) {
            log_audit(&record);
        }
    }
    Ok(())
}

pub(super) fn is_logged(record: &AuditRecord) -> bool {
    matches!(AuditKind::of(record), AuditKind::Operational | AuditKind::Administrative)
}

pub(super) fn log_audit(record: &AuditRecord) {
    let AuditRecord { index, at, origin, operation, object, .. } = record;
    let Origin { user, token, remote, request_id } = origin;
    let token_id = token.map(tracing::field::display);
    let (kind, at) = (AuditKind::of(record), ScheduledTime::utc(*at).time());
    tracing::info!(
        index,
        ?kind,
        at,
        operation,
        object,
        user,
        token_id,
        remote,
        request_id,
        "audit record"
    );
}
