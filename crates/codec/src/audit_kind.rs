//! Sorts audit records into kinds. Each kind has its own limit, so records of one kind never evict those of another.
//!
//! The kind follows from the stored record alone, so it is also known for the records of earlier versions.

use crate::audit::decode_audit;
use crate::audited::AuditRecord;

/// The kind of an audit record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuditKind {
    /// A request about jobs, whatever its result.
    Routine,
    /// A refused token, or any other refused request.
    Refused,
    /// Any other change that needs no administrator.
    Operational,
    /// A change that only an administrator can make, or the download of a backup.
    Administrative,
}

impl AuditKind {
    /// Returns the kind of a record. An operation that is not listed here is administrative.
    pub fn of(record: &AuditRecord) -> Self {
        let AuditRecord { origin, operation, object, refusal, .. } = record;
        match operation.as_str() {
            "Submit" | "SubmitBatch" | "NumberChildren" | "Retry" | "ResumeRun" | "Correct"
            | "Update" | "Cancel" | "ForceCancel" | "Delete" | "Dismiss" | "BulkCancel"
            | "BulkDelete" | "BulkRetry" | "ForgetPeriods" | "RunCron" | "ReportCheck"
            | "TestNotifier" => Self::Routine,
            _ if refusal.is_some() || origin.is_refused() => Self::Refused,
            "Approve" | "Reject" | "PauseQueue" | "ResumeQueue" | "StartMaintenance"
            | "EndMaintenance" | "SetCapacity" | "Drain" | "Resume" | "PutCron" | "DeleteCron"
            | "PauseCron" | "ResumeCron" | "StartBackfill" | "CancelBackfill" | "DismissHoles"
            | "PutActionConfig" | "DeleteActionConfig" | "SignIn" | "JoinWorker" => {
                Self::Operational
            }
            // Any user can sign out, which revokes the user's own token.
            "RevokeToken" if origin.token.is_some_and(|own| own.to_string() == *object) => {
                Self::Operational
            }
            // An operator can start the job of `[cluster.backup]`.
            "Backup" if origin.user.starts_with("job:") => Self::Operational,
            _ => Self::Administrative,
        }
    }
}

/// Returns the number under which an encoded record's kind is stored. An invalid record counts as routine.
pub fn kind_of_audit(bytes: &[u8]) -> u8 {
    match decode_audit(0, bytes).map(|record| AuditKind::of(&record)) {
        Ok(AuditKind::Routine) | Err(_) => 0,
        Ok(AuditKind::Refused) => 1,
        Ok(AuditKind::Operational) => 2,
        Ok(AuditKind::Administrative) => 3,
    }
}

#[cfg(test)]
mod tests {
    use stint_core::{Command, JobId, Refusal, TokenId};

    use super::AuditKind::{Administrative, Operational, Refused, Routine};
    use super::*;
    use crate::{Origin, at, encode_audit};

    #[test]
    fn the_kind_depends_on_who_can_cause_the_record() {
        let [own, other] = [1, 2].map(|byte| TokenId::from_bytes([byte; 16]));
        let by = |user: &str| Origin { user: user.into(), token: Some(own), ..Origin::default() };
        let cancel = Command::Cancel { job: JobId::from_bytes([1; 16]) };
        for (user, command, is_refused, expected) in [
            ("ann", cancel.clone(), false, Routine),
            ("ann", cancel, true, Routine),
            ("ann", Command::ResumeQueue { action: "a".into() }, false, Operational),
            ("ann", Command::ResumeQueue { action: "a".into() }, true, Refused),
            ("ann", Command::RevokeToken { id: other }, false, Administrative),
            ("ann", Command::RevokeToken { id: other }, true, Refused),
            ("ann", Command::RevokeToken { id: own }, false, Operational),
            ("ann", Command::Tick, false, Administrative),
            ("job:1", Command::Tick, false, Operational),
            (Origin::REFUSED_USER, Command::Tick, false, Refused),
        ] {
            let mut record = AuditRecord::begin(7, at(5), by(user), &command);
            record.refusal = is_refused.then_some(Refusal::ClusterIsOpen);
            assert_eq!(AuditKind::of(&record), expected, "{record:?}");
        }
    }

    #[test]
    fn a_backup_that_was_stored_as_a_tick_is_named() {
        let backup = AuditRecord::begin(7, at(5), Origin::default(), &Command::Tick);
        let stored = AuditRecord { operation: "Tick".to_owned(), ..backup };
        assert_eq!(decode_audit(7, &encode_audit(&stored)).unwrap().operation, "Backup");
    }
}
