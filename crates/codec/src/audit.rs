//! Encodes request origins and audit records.

use bytes::Bytes;
use prost::Message as _;
use stint_proto::log::v1 as pb;

use crate::audited::{AuditRecord, Origin};
use crate::convert::{Convert, from_wire, required};
use crate::{Decoded, decode};

/// Appends the origin to an encoded command. Concatenated protobuf messages decode as one message.
pub fn with_origin(command: &Bytes, origin: &Origin) -> Bytes {
    let suffix = pb::Proposal { origin: Some(origin.to_wire()), ..pb::Proposal::default() };
    let mut bytes = Vec::with_capacity(command.len() + suffix.encoded_len());
    bytes.extend_from_slice(command);
    bytes.extend(suffix.encode_to_vec());
    bytes.into()
}

record! {
    Origin => Origin { user, token, remote, request_id }
    // The index is the record's key in storage.
    AuditRecord => AuditRecord { index = 0, at: at_ms, origin, operation, object, refusal }
}

convert! {
    Origin => Option<pb::Origin> { |origin| Some(origin.to_wire()), |wire| required(wire, "origin") }
}

/// Encodes an audit record without its index.
pub fn encode_audit(record: &AuditRecord) -> Vec<u8> {
    Convert::<pb::AuditRecord>::to_wire(record).encode_to_vec()
}

/// Decodes the audit record of the entry at `index`.
pub fn decode_audit(index: u64, bytes: &[u8]) -> Decoded<AuditRecord> {
    Ok(AuditRecord { index, ..from_wire(decode::<pb::AuditRecord>("audit record", bytes)?)? })
}

#[cfg(test)]
mod tests {
    use stint_core::{Command, JobId, Refusal, TokenId};

    use super::*;
    use crate::{at, decode_audited, encode_command, stamp};

    fn someone() -> Origin {
        Origin {
            user: "ann".to_owned(),
            token: Some(TokenId::from_bytes([6; 16])),
            remote: "127.0.0.1:50000".to_owned(),
            request_id: "build-42".to_owned(),
        }
    }

    #[test]
    fn a_proposal_round_trips_with_its_origin() {
        let command = Command::Cancel { job: JobId::from_bytes([1; 16]) };
        let bare = encode_command(&command);
        for origin in [None, Some(Origin::default()), Some(someone())] {
            let bytes = origin.as_ref().map_or(bare.clone(), |origin| with_origin(&bare, origin));
            let entry = stamp(at(5), &bytes);
            assert_eq!(decode_audited(&entry), Ok((at(5), command.clone(), origin)));
        }
    }

    #[test]
    fn an_audit_record_round_trips() {
        for refusal in [None, Some(Refusal::ClusterIsOpen)] {
            let command = Command::Cancel { job: JobId::from_bytes([1; 16]) };
            let mut record = AuditRecord::begin(7, at(5), someone(), &command);
            record.refusal = refusal;
            assert_eq!(decode_audit(7, &encode_audit(&record)), Ok(record));
        }
        assert!(decode_audit(7, &[]).unwrap_err().to_string().contains("origin"));
    }
}
