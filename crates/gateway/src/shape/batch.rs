//! Converts the result of a batch submission to its message.

use stint_core::Accepted;
use stint_proto::v0;

pub(crate) fn submitted(jobs: &[Accepted]) -> v0::SubmitJobsResponse {
    let one = |job: &Accepted| v0::SubmittedJob { id: job.id.to_string(), existing: !job.is_new };
    v0::SubmitJobsResponse { jobs: jobs.iter().map(one).collect() }
}
