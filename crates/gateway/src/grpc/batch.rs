//! Counts the jobs of a batch before decoding them. A message can hold two million jobs, and each takes
//! hundreds of bytes once decoded.

use std::io::Read as _;

use flate2::read::MultiGzDecoder;
use prost::Message;

use crate::api::{ApiError, Batch};
use crate::limits::GRPC_MESSAGE_BYTES_MAX;

/// A `SubmitJobsRequest` whose jobs are decoded as zero-sized values.
#[derive(Message)]
struct JobCounter {
    #[prost(message, repeated, tag = "1")]
    jobs: Vec<()>,
}

/// Rejects a body with too many jobs. Any other problem is left for the decoder to report.
pub(super) fn check_count(body: &[u8]) -> Result<(), ApiError> {
    let [is_compressed, _, _, _, _, message @ ..] = body else { return Ok(()) };
    let mut decompressed = Vec::new();
    if *is_compressed != 0 {
        let max = u64::try_from(GRPC_MESSAGE_BYTES_MAX).unwrap_or(u64::MAX);
        drop(MultiGzDecoder::new(message).take(max).read_to_end(&mut decompressed));
    }
    let mut counted = JobCounter::default();
    drop(counted.merge(if *is_compressed == 0 { message } else { decompressed.as_slice() }));
    Batch::check_count(counted.jobs.len().max(1))
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use flate2::read::GzEncoder;
    use stint_core::limits::BATCH_MAX;
    use stint_proto::v0;

    use super::*;

    #[test]
    fn oversized_batches_are_rejected_before_decoding() {
        for count in [BATCH_MAX, BATCH_MAX + 1] {
            let jobs =
                vec![v0::SubmitJobRequest { action: "noop".into(), ..Default::default() }; count];
            let message = v0::SubmitJobsRequest { jobs, ..Default::default() }.encode_to_vec();
            let mut compressed = vec![1, 0, 0, 0, 0];
            GzEncoder::new(&*message, Compression::fast()).read_to_end(&mut compressed).unwrap();
            for body in [[vec![0; 5], message].concat(), compressed] {
                assert_eq!(check_count(&body).is_ok(), count == BATCH_MAX);
            }
        }
    }
}
