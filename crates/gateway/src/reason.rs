//! The API's names and descriptions for attempt outcomes and wait reasons.

use std::borrow::Cow;

use stint_core::{AttemptEnd, Job, KeyWait, WaitReason};

/// Returns the API name of an attempt's outcome.
pub(crate) const fn name(end: &AttemptEnd) -> &'static str {
    match end {
        AttemptEnd::Exited(_) => "exited",
        AttemptEnd::Signaled(_) => "signaled",
        AttemptEnd::DeadlineExceeded => "deadline",
        AttemptEnd::Canceled => "canceled",
        AttemptEnd::CouldNotStart(_) => "could_not_start",
        AttemptEnd::Snoozed(_) => "snoozed",
        AttemptEnd::BadResult(_) => "bad_result",
        AttemptEnd::WorkerDead => "worker_dead",
        AttemptEnd::WorkerShutdown => "worker_shutdown",
        AttemptEnd::Interrupted => "interrupted",
    }
}

/// Returns the exit code, if the process exited.
pub(crate) const fn exit_code(end: &AttemptEnd) -> Option<i32> {
    if let AttemptEnd::Exited(code) = end { Some(*code) } else { None }
}

/// Returns the signal that killed the process, unless stint sent it.
pub(crate) const fn signal(end: &AttemptEnd) -> Option<i32> {
    if let AttemptEnd::Signaled(signal) = end { Some(*signal) } else { None }
}

/// Describes an attempt's outcome.
pub(crate) fn describe(end: &AttemptEnd) -> Cow<'static, str> {
    match end {
        AttemptEnd::Exited(code) => format!("it exited with code {code}").into(),
        AttemptEnd::Signaled(signal) => format!("it was killed by signal {signal}").into(),
        AttemptEnd::DeadlineExceeded => "it ran longer than its deadline".into(),
        AttemptEnd::Canceled => "it was canceled".into(),
        // The job may have run, for example if its guardian was killed.
        AttemptEnd::CouldNotStart(reason) => {
            format!("its worker reported an error: {reason}").into()
        }
        AttemptEnd::Snoozed(delay) => format!("it snoozed for {}", delay.in_seconds()).into(),
        AttemptEnd::BadResult(reason) => reason.to_string().into(),
        AttemptEnd::WorkerDead => "its worker was declared dead".into(),
        AttemptEnd::WorkerShutdown => "its worker was stopped".into(),
        AttemptEnd::Interrupted => "the process that it shared with other jobs ended".into(),
    }
}

/// Returns the job's `endReason`, if it ended without running to completion or being canceled by a client.
pub(crate) fn end_reason(job: &Job) -> Option<&'static str> {
    job.extra().is_expired.then_some("expired").or_else(|| Some(job.end_reason()?.kind.name()))
}

/// Returns the API name of a wait reason.
pub(crate) const fn wait(reason: &WaitReason) -> &'static str {
    match reason {
        WaitReason::After(_) => "after",
        WaitReason::Approval { .. } => "approval",
        WaitReason::Day(_) => "wait_for",
        WaitReason::NotDue(_) => "not_due",
        WaitReason::NoWorkerOffers(_) | WaitReason::Dedicated(_) | WaitReason::Refused { .. } => {
            "no_worker_offers"
        }
        WaitReason::NoWorkerHas(_) => "no_worker_has",
        WaitReason::CapacityInUse { .. } | WaitReason::Reserved { .. } => "capacity_in_use",
        WaitReason::Draining(_) => "draining",
        WaitReason::Saturated { .. } | WaitReason::Full(_) => "saturated",
        WaitReason::Paused(_) => "paused",
        WaitReason::Maintenance(_) => "maintenance",
        WaitReason::Limit { .. } | WaitReason::Memory | WaitReason::Team(_) => "limit",
        WaitReason::Rate { .. } | WaitReason::Key { wait: KeyWait::Rate(_), .. } => "rate",
        WaitReason::Key { .. } => "concurrency_key",
        WaitReason::Label { .. } => "label",
        WaitReason::Worker { .. } => "worker",
        WaitReason::Soon => "soon",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_workers_error_is_described_whatever_its_wording() {
        for reason in ["no such file", "the job ran, but its result is too large", "it ran"] {
            let described = describe(&AttemptEnd::CouldNotStart(reason.to_owned()));
            assert_eq!(described, format!("its worker reported an error: {reason}"));
        }
    }
}
