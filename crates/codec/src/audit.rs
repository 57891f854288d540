//! Encodes request origins and audit records.

use bytes::Bytes;
use prost::Message as _;
use stint_proto::log::v1 as pb;

use crate::audited::{AuditRecord, Origin, hide_tokens, subject};
use crate::convert::{Convert, from_wire, required};
use crate::limits::{
    AUDIT_BYTES_MAX, DESCRIBED_BYTES_MAX, OBJECT_BYTES_MAX, ORIGIN_TEXT_BYTES_MAX,
};
use crate::shorten::{shorten, shorten_refusal};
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

/// Encodes an audit record without its index. Long texts are truncated, so that it fits [`AUDIT_BYTES_MAX`].
pub fn encode_audit(record: &AuditRecord) -> Vec<u8> {
    let encode = |record| Convert::<pb::AuditRecord>::to_wire(record).encode_to_vec();
    let whole = encode(record);
    if whole.len() <= AUDIT_BYTES_MAX {
        return whole;
    }
    let mut short = record.clone();
    let Origin { user, token: _, remote, request_id } = &mut short.origin;
    for text in [user, remote, request_id] {
        shorten(text, ORIGIN_TEXT_BYTES_MAX);
    }
    shorten(&mut short.object, OBJECT_BYTES_MAX);
    short.refusal.iter_mut().for_each(shorten_refusal);
    encode(&short)
}

/// Names the command and the user of an encoded proposal for an operator, as far as they can be decoded.
pub fn describe_proposal(bytes: &[u8]) -> String {
    let mut proposal = decode::<pb::Proposal>("proposal", bytes).unwrap_or_default();
    let by = match proposal.origin.take() {
        None => "no user".to_owned(),
        Some(origin) if origin.user.is_empty() => "an anonymous user".to_owned(),
        Some(origin) => format!("user {:?}", origin.user),
    };
    let Ok(command) = from_wire(proposal) else { return format!("an invalid command, {by}") };
    let (operation, mut object) = subject(&command);
    hide_tokens(&mut object);
    shorten(&mut object, DESCRIBED_BYTES_MAX);
    let separator = if object.is_empty() { "" } else { " " };
    format!("command {operation}{separator}{}, {by}", object.escape_debug())
}

/// Decodes the audit record of the entry at `index`.
pub fn decode_audit(index: u64, bytes: &[u8]) -> Decoded<AuditRecord> {
    Ok(AuditRecord { index, ..from_wire(decode::<pb::AuditRecord>("audit record", bytes)?)? }
        .shown())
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
    fn an_audit_record_with_long_texts_is_truncated() {
        let long = || "x".repeat(100_000);
        let origin = Origin { user: long(), remote: long(), request_id: long(), ..someone() };
        let mut record = AuditRecord::begin(7, at(u64::MAX), origin, &Command::Tick);
        (record.object, record.refusal) = (long(), Some(Refusal::NoSuchAction(long())));
        let encoded = encode_audit(&record);
        assert!(encoded.len() <= AUDIT_BYTES_MAX, "{} bytes", encoded.len());
        let decoded = decode_audit(7, &encoded).unwrap();
        assert!(decoded.object.ends_with("x... (truncated from 100000 bytes)"));
        assert!(matches!(decoded.refusal, Some(Refusal::NoSuchAction(_))));
    }

    #[test]
    fn a_token_in_a_new_or_stored_record_is_hidden() {
        let token = format!("stint_{}abc", "aB3-_".repeat(8));
        let typed = format!("stint_backup/{token} é {token}");
        let hidden = "stint_backup/stint_... é stint_...";
        let origin = Origin { user: typed.clone(), request_id: typed.clone(), ..someone() };
        let command = Command::ResumeQueue { action: token.as_str().into() };
        let new = AuditRecord::begin(7, at(5), origin.clone(), &command);
        assert_eq!(new.object, "stint_...");
        let stored = encode_audit(&AuditRecord { origin, object: typed, ..new });
        let AuditRecord { origin, object, .. } = decode_audit(7, &stored).unwrap();
        assert_eq!([origin.user, origin.request_id, object], [hidden; 3]);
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
