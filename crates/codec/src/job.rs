//! Encodes jobs for history.

use prost::Message as _;
use stint_core::{Job, Status};
use stint_proto::log::v1 as pb;

use crate::convert::{Convert, from_wire};
use crate::{Decoded, decode};

/// Encodes a job record.
pub fn encode_job(job: &Job) -> Vec<u8> {
    Convert::<pb::Job>::to_wire(job).encode_to_vec()
}

/// Decodes a job record.
pub fn decode_job(bytes: &[u8]) -> Decoded<Job> {
    from_wire(decode::<pb::Job>("job", bytes)?)
}

/// Returns the status number and the stored bytes of an encoded job, by which history counts records. Decodes only
/// those fields. An undecodable record has `u8::MAX`, which is no valid status.
pub fn kind_of_job(bytes: &[u8]) -> (u8, u64) {
    let job = CountedFields::decode(bytes).ok();
    job.and_then(|job| Some((u8::try_from(job.status).ok()?, job.stored_bytes)))
        .unwrap_or((u8::MAX, 0))
}

/// Converts a result of [`kind_of_job`] to a status, or to `None` for an undecodable record.
pub fn status_of_kind(kind: u8) -> Option<Status> {
    from_wire(u32::from(kind)).ok()
}

/// A [`pb::Job`] reduced to the fields that history counts.
#[derive(Clone, PartialEq, prost::Message)]
struct CountedFields {
    #[prost(uint32, tag = "4")]
    status: u32,
    #[prost(uint64, tag = "115")]
    stored_bytes: u64,
}
