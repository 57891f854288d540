//! One sample of each reply.

use std::sync::Arc;

use stint_core::{Accepted, Epoch, LeaseId, Refusal, Reply};

use super::{JOB, job};

/// Returns the index of a reply's sample.
pub(crate) fn reply_number(reply: &Reply) -> usize {
    match reply {
        Reply::Ok => 0,
        Reply::Submitted(_) => 1,
        Reply::SubmittedBefore(_) => 2,
        Reply::Registered { .. } => 3,
        Reply::Claimed { .. } => 4,
        Reply::LinesAppended { .. } => 5,
        Reply::Finished { .. } => 6,
        Reply::Bulk(_) => 7,
        Reply::Renewed(_) => 8,
        Reply::SubmittedAll(_) => 9,
        Reply::Reconnected { .. } => 10,
        Reply::Numbered(_) => 11,
        Reply::TooLate => 12,
    }
}

pub(crate) const REPLIES: usize = 13;

pub(crate) fn replies() -> Vec<Reply> {
    vec![
        Reply::Ok,
        Reply::Submitted(Arc::new(job())),
        Reply::SubmittedBefore(JOB),
        Reply::Registered { epoch: Epoch(3) },
        Reply::Claimed { count: 16 },
        Reply::LinesAppended { line_count: 99 },
        Reply::Finished {
            runs: vec![Ok(()), Err(Refusal::StaleLease { job: JOB, lease: LeaseId(7) })],
            claimed: 0,
        },
        Reply::Bulk(vec![Ok(JOB), Err(Refusal::NoSuchJob(JOB))]),
        Reply::Renewed(vec![Err(Refusal::ClusterIsOpen), Ok(())]),
        Reply::SubmittedAll([true, false].map(|is_new| Accepted { id: JOB, is_new }).into()),
        Reply::Reconnected { last_lease: LeaseId(7) },
        Reply::Numbered(vec![0, 2]),
        Reply::TooLate,
    ]
}
