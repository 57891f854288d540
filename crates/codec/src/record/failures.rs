//! Encodes errors and unresolved work.

use stint_core::{
    ActionName, CauseId, FailedJob, FailureGroup, FailureKey, LastError, RemovedWork,
};
use stint_proto::log::v1 as pb;

use crate::convert::{from_wire, required};

record! {
    LastError => LastError { cause, text, exit_code }
    FailedJob => FailedJob { at: at_ms, job, first, parent, after }
    FailureGroup => FailureGroup {
        key as FailureKey { action, is_scheduled, schedule, worker, is_backfill, cause },
        error,
        since: since_ms,
        latest: latest_ms,
        jobs,
    }
    (ActionName, RemovedWork) => RemovedWork (action, removed: (count, at_ms))
}

convert! {
    CauseId => u64 { |cause| cause.0, |number| Ok(Self(number)) }
    LastError => Option<pb::LastError> { |error| Some(error.to_wire()), |wire| required(wire, "last error") }
    RemovedWork => (u64, u64) {
        |removed| (removed.count, removed.at.as_ms()),
        |(count, at)| Ok(Self { count, at: from_wire(at)? }),
    }
}
