//! Converts core types to and from the `stint.log.v1` protobuf encoding.
//!
//! Encoding cannot fail. Decoding validates everything and returns [`DecodeError`] for invalid bytes. A
//! replica that finds such bytes in its committed log stops. This crate knows nothing of Raft or storage.
//!
//! Each record is one table in `record/`, with a row for each field. Start reading at `table.rs`, which explains
//! the rows, and then `command.rs`. To store a new field, add it to `/proto/stint/log` and add its row.

#[macro_use]
mod table;

mod audit;
mod audit_kind;
mod audited;
mod command;
mod convert;
mod facet;
#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod golden;
mod job;
mod limits;
mod lines;
mod record;
mod reply;
#[cfg(test)]
mod samples;
mod shorten;
mod state;
mod version;
pub mod wire;

use stint_core::Level;
use thiserror::Error;

pub use audit::{decode_audit, describe_proposal, encode_audit, with_origin};
pub use audit_kind::{AuditKind, kind_of_audit};
pub use audited::{AuditRecord, Origin};
#[cfg(test)]
pub(crate) use command::decode_proposal;
pub use command::{bytes_max, check_unstamped, decode_audited, encode_command, level_of, stamp};
pub use facet::{Facet, facets_of_job, kind_of_status};
pub use job::{decode_job, encode_job, kind_of_job, status_of_kind};
pub use limits::{
    AUDIT_BYTES_MAX, CHUNK_BYTES_MAX, DECLARATIONS_BYTES_MAX, HEADER_BYTES_MAX, JOB_BYTES_MAX,
    PROPOSAL_BYTES_MAX, SECRET_NAMES_BYTES_MAX, STATS_BYTES_MAX,
};
pub use lines::{
    add_batch_time, batch_time, compress_lines, decode_lines, decode_timed_lines, encode_batch,
    encode_lines, expand_lines, is_chunk,
};
pub use record::revision::{RevisionBody, decode_revisions, encode_revisions};
pub use record::secret::{describe_secrets, secret_key_of};
pub use record::stats::{decode_stats, encode_stats};
pub use reply::{decode_answer, encode_answer};
pub use shorten::{shorten, shorten_answer};
pub use state::{
    Restored, decode_header, encode_chunks, encode_header, level_of_header, rebase_header,
};
pub use version::{VERSION, too_new};

/// Bytes that cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum DecodeError {
    /// The bytes are not a valid encoding.
    #[error("invalid {what}: {reason}")]
    Invalid { what: &'static str, reason: String },
    /// A newer version wrote the bytes, at a feature level that this version does not support.
    #[error("{what}: {}", too_new(*.level))]
    TooNew { what: &'static str, level: Level },
}

impl DecodeError {
    /// Creates the error for an invalid `what`.
    pub fn new(what: &'static str, reason: impl std::fmt::Display) -> Self {
        let reason = reason.to_string();
        Self::Invalid { what, reason }
    }
}

impl From<DecodeError> for std::io::Error {
    fn from(error: DecodeError) -> Self {
        Self::new(std::io::ErrorKind::InvalidData, error)
    }
}

type Decoded<T> = Result<T, DecodeError>;

fn missing(what: &'static str) -> DecodeError {
    DecodeError::new(what, "the field is missing")
}

fn decode<M: prost::Message + Default>(what: &'static str, bytes: &[u8]) -> Decoded<M> {
    M::decode(bytes).map_err(|error| DecodeError::new(what, error))
}

/// Decodes a message that all replicas must interpret identically. Protobuf skips unknown fields, which would
/// let replicas diverge silently. Two checks prevent that: the writer declares the required feature level,
/// and, in case it forgot to, the decoded message must re-encode to the input's length.
fn decode_strict<M: prost::Message + Default>(
    what: &'static str,
    bytes: &[u8],
    level: fn(&M) -> u32,
) -> Decoded<M> {
    let message: M = decode(what, bytes)?;
    let needed = Level::new(level(&message));
    if needed > Level::NEWEST {
        return Err(DecodeError::TooNew { what, level: needed });
    }
    let (decoded_len, total_len) = (message.encoded_len(), bytes.len());
    if decoded_len != total_len {
        let reason = format!(
            "version {VERSION} recognizes only {decoded_len} of {total_len} bytes: the data is corrupt or \
             was written by a newer version"
        );
        return Err(DecodeError::new(what, reason));
    }
    Ok(message)
}

/// Decodes a disk ID.
pub fn disk_of(bytes: &[u8]) -> Decoded<[u8; 16]> {
    convert::array("disk id", bytes)
}

/// Encodes a feature level. The first level is encoded as 0, so protobuf omits it.
pub fn wire_level(level: Level) -> u32 {
    if level == Level::FIRST { 0 } else { level.get() }
}

#[cfg(test)]
fn at(ms: u64) -> stint_core::Timestamp {
    stint_core::Timestamp::from_ms(ms)
}

/// Asserts that `value` is unchanged by a conversion to `W` and back.
#[cfg(test)]
fn round_trip<T: convert::Convert<W> + PartialEq + std::fmt::Debug, W>(value: &T) {
    assert_eq!(T::from_wire(value.to_wire()).as_ref(), Ok(value));
}
