//! Remembers the credentials that were revoked or replaced, so that an outdated file on one host cannot bring one back.
//!
//! The state has only their ids, which are hashes. A line of a shared secret is retired when the last replica has dropped
//! it, so a mistake in one host's file retires nothing that the others still use.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::record::{OldRule, Refusal, SharedSecretKind, SharedSecretLines, WorkerId, limits};
use crate::state::State;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Credentials {
    /// The ids of tokens, recovery keys and lines of shared secrets, oldest first.
    pub(super) retired: VecDeque<[u8; 16]>,
    /// The lines that each replica has reported. No record is empty.
    pub(crate) lines: BTreeMap<(SharedSecretKind, WorkerId), SharedSecretLines>,
}

impl Credentials {
    pub(super) fn from_parts(retired: Vec<[u8; 16]>, lines: Vec<SharedSecretLines>) -> Self {
        let lines = lines.into_iter().map(|it| ((it.kind, it.replica), it)).collect();
        Self { retired: retired.into(), lines }
    }
}

impl State {
    /// Checks whether the token, recovery key or line of a shared secret with this id was revoked or replaced.
    pub fn is_retired(&self, id: [u8; 16]) -> bool {
        self.credentials.retired.contains(&id)
    }

    /// Returns the ids of the lines that a replica has last reported for a shared secret.
    pub fn reported_lines(&self, kind: SharedSecretKind, replica: WorkerId) -> BTreeSet<[u8; 16]> {
        self.credentials.lines.get(&(kind, replica)).map_or_default(|it| it.ids.clone())
    }

    pub(crate) fn check_not_retired(&self, id: [u8; 16]) -> Result<(), Refusal> {
        if self.is_retired(id) { Err(Refusal::CredentialRetired) } else { Ok(()) }
    }

    pub(crate) fn retire(&mut self, id: [u8; 16]) {
        if self.level.replays(OldRule::NoRetiredCredentials) || self.is_retired(id) {
            return;
        }
        let retired = &mut self.credentials.retired;
        if retired.len() >= limits::RETIRED_CREDENTIALS_MAX {
            retired.pop_front();
        }
        retired.push_back(id);
    }

    /// Replaces a replica's lines of a shared secret, and retires those that no replica has any more. If no usable line
    /// is left at all, the secret has not been replaced, and may return with the next replica.
    pub(crate) fn replace_lines(&mut self, new: SharedSecretLines) {
        let (kind, all) = (new.kind, &mut self.credentials.lines);
        let key = (kind, new.replica);
        let previous = if new.ids.is_empty() { all.remove(&key) } else { all.insert(key, new) };
        let Some(previous) = previous else { return };
        let of_kind = all.values().filter(|it| it.kind == kind);
        let in_use: BTreeSet<_> = of_kind.flat_map(|it| &it.ids).copied().collect();
        if in_use.iter().any(|id| !self.is_retired(*id)) {
            previous.ids.difference(&in_use).for_each(|id| self.retire(*id));
        }
    }
}
