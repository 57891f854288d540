//! Encodes renames, identities and the revisions of sets.

use std::collections::BTreeMap;

use prost::Message as _;
use stint_core::limits::REVISION_BYTES_MAX;
use stint_core::{
    ActionId, CronKey, LastRevision, NewRevision, Revision, RevisionNote, ScheduleId, SetName,
    Subject, SubjectId, SubjectName,
};
use stint_proto::log::v1 as pb;
use zlib_rs::{DeflateConfig, InflateConfig, ReturnCode};

use crate::convert::{Convert, from_wire, or_default};
use crate::limits::{COMPRESSION_LEVEL, REVISION_TEXT_BYTES_MAX};
use crate::{DecodeError, Decoded, decode};

/// The texts of a revision.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RevisionBody {
    /// The whole set as a jobs file. Empty if it was too large.
    pub text: String,
    /// The differences, as `stint apply` has shown them.
    pub differences: String,
    /// The identities of the set's schedules, and of those of its actions whose key differs from their name.
    pub identities: BTreeMap<Subject, SubjectId>,
}

record! {
    (Subject, Subject) => Rename (from, to)
    RevisionNote => RevisionNote { summary, actions, team, rollback_of, is_baseline }
    Revision => Revision { set, number, at: at_ms, user, note, team_identity, body_bytes }
    RevisionBody => RevisionBody { text, differences, identities }
}

convert! {
    RevisionNote => Option<pb::RevisionNote> { |note| Some(note.to_wire()), |wire| or_default(wire) }
    NewRevision => pb::NewRevision {
        |new| pb::NewRevision { note: new.note.to_wire(), body: new.body.clone() },
        |wire| Ok(Self { note: from_wire(wire.note)?, body: wire.body }),
    }
    SubjectId => String { |id| id.key(), |key| Ok(Self::from_key(&key)) }
    /// The name of an action, or that of a schedule after its action and NUL.
    Subject => String {
        |subject| match subject {
            Self::Schedule(key) => format!("{}\0{}", key.action, key.name.as_deref().unwrap_or_default()),
            Self::Action(_) | Self::Check(_) | Self::Condition(_) => subject.action().unwrap_or_default().to_owned(),
        },
        |text| Ok(match text.split_once('\0') {
            Some((action, name)) => schedule(action, name),
            None => Self::Action(text.into()),
        }),
    }
    /// An entry of the table of identities is stored like a rename from the keys to the name.
    (SubjectId, SubjectName) => pb::Rename {
        |(id, name)| {
            let id = match id {
                SubjectId::Action(action) => Subject::Action(action.key().into()),
                SubjectId::Schedule(action, own) => schedule(action.key(), own.key()),
            };
            let name = match name {
                SubjectName::Action(name) => Subject::Action(name.clone()),
                SubjectName::Schedule(action, name) => schedule(action.key(), name),
            };
            (id, name).to_wire()
        },
        |wire| match <(Subject, Subject)>::from_wire(wire)? {
            (Subject::Action(key), Subject::Action(name)) => {
                Ok((SubjectId::Action(ActionId::from_key(key)), SubjectName::Action(name)))
            }
            (Subject::Schedule(id), Subject::Schedule(name)) => Ok((
                SubjectId::Schedule(ActionId::from_key(id.action), ScheduleId::from_key(id.name.unwrap_or_default())),
                SubjectName::Schedule(ActionId::from_key(name.action), name.name.unwrap_or_default()),
            )),
            (other, _) => Err(DecodeError::new("identity", other)),
        },
    }
    (SetName, LastRevision) => pb::LastRevision {
        |(set, last)| pb::LastRevision { set: set.to_wire(), number: last.number, sequence: last.sequence },
        |wire| Ok((wire.set.into(), LastRevision { number: wire.number, sequence: wire.sequence })),
    }
}

impl RevisionBody {
    /// Compresses the body to at most [`REVISION_BYTES_MAX`], if necessary without its text.
    pub fn encode(self) -> Vec<u8> {
        self.compress()
            .or_else(|| Self { differences: self.differences, ..Self::default() }.compress())
            .unwrap_or_default()
    }

    /// Decompresses a body. Returns `None` if it is absent or invalid.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (size, data) = bytes.split_first_chunk()?;
        let size = usize::try_from(u32::from_be_bytes(*size)).ok()?;
        let mut buffer = vec![0; size.min(REVISION_TEXT_BYTES_MAX)];
        let (plain, ReturnCode::Ok) =
            zlib_rs::decompress_slice(&mut buffer, data, InflateConfig::default())
        else {
            return None;
        };
        decode::<pb::RevisionBody>("revision", plain).and_then(from_wire).ok()
    }

    fn compress(&self) -> Option<Vec<u8>> {
        let plain = Convert::<pb::RevisionBody>::to_wire(self).encode_to_vec();
        if plain.len() > REVISION_TEXT_BYTES_MAX {
            return None;
        }
        let mut buffer = vec![0; zlib_rs::compress_bound(plain.len())];
        let (data, code) =
            zlib_rs::compress_slice(&mut buffer, &plain, DeflateConfig::new(COMPRESSION_LEVEL));
        let mut body = u32::try_from(plain.len()).ok()?.to_be_bytes().to_vec();
        body.extend_from_slice(data);
        (code == ReturnCode::Ok && body.len() <= REVISION_BYTES_MAX).then_some(body)
    }
}

fn schedule(action: &str, name: &str) -> Subject {
    Subject::Schedule(CronKey {
        action: action.into(),
        name: (!name.is_empty()).then(|| name.into()),
    })
}

/// Encodes the list of a set's revisions.
pub fn encode_revisions(all: &[Revision]) -> Vec<u8> {
    pb::Revisions { revisions: all.iter().map(Convert::to_wire).collect() }.encode_to_vec()
}

/// Decodes the list of a set's revisions.
pub fn decode_revisions(bytes: &[u8]) -> Decoded<Vec<Revision>> {
    from_wire(decode::<pb::Revisions>("revisions", bytes)?.revisions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_keeps_the_identities_of_its_subjects() {
        let identities = [
            (Subject::Action("b".into()), "a\u{1f}1"),
            (schedule("b", ""), "a\u{1f}1\0daily"),
            (schedule("b", "daily"), "a\u{1f}1\0"),
        ];
        let identities = identities.map(|(name, key)| (name, SubjectId::from_key(key))).into();
        let body = RevisionBody { identities, ..RevisionBody::default() };
        assert_eq!(RevisionBody::decode(&body.clone().encode()), Some(body));
    }

    #[test]
    fn a_body_that_is_too_large_keeps_its_differences() {
        let body = |text: String| RevisionBody {
            text,
            differences: "+ action a".to_owned(),
            ..RevisionBody::default()
        };
        let small = body("set = 'a'".to_owned());
        assert_eq!(RevisionBody::decode(&small.clone().encode()), Some(small));
        let large = body("x".repeat(REVISION_TEXT_BYTES_MAX));
        assert_eq!(RevisionBody::decode(&large.encode()), Some(body(String::new())));
    }
}
